//! Tells a person which dialect `auto` has chosen, if there was a choice.
use super::Entrance;
use parking_lot::Mutex;
use sql_catalog::engine::Session;
use sql_runtime::{
    request::dialect::{Dialect, names_postgres_relation, words_of},
    rights::access::Access,
};
use sql_statements::adhoc::http_query::{AdHocPurpose, start_adhoc};
use std::{
    collections::HashMap,
    hash::{DefaultHasher, Hash, Hasher},
};

/// The classes of SQLSTATE for unsupported features, and for syntax or names.
const MISTAKES: [&str; 2] = ["0A", "42"];
const MAX_SHAPES: usize = 4096;

/// Whether PostgreSQL's dialect also takes a query, by the hash of its shape. Planning it there
/// costs more than a pull query, and those come again and again with other keys.
pub(crate) type QueryShapes = Mutex<HashMap<u64, bool>>;

impl Entrance {
    pub(crate) async fn dialect_note(
        &self,
        access: &Access,
        text: &str,
        session: &Session,
        chosen: Dialect,
    ) -> Option<String> {
        let had_choice = match chosen {
            Dialect::Postgres => !names_postgres_relation(&self.engine.current(), text),
            Dialect::Ksql | Dialect::Auto => self.is_valid_in_postgres(access, text, session).await,
        };
        had_choice.then(|| chosen.note(&self.engine.current(), text))?
    }

    /// In doubt it is, as when the server is too busy to plan it.
    async fn is_valid_in_postgres(&self, access: &Access, text: &str, session: &Session) -> bool {
        let engine = self.engine.current();
        let Ok(whole) = engine.substitute(text, session) else {
            return false;
        };
        let mut hasher = DefaultHasher::new();
        (
            engine.next_offset(),
            access.caller.principal(),
            shape_of(&whole),
        )
            .hash(&mut hasher);
        let shape = hasher.finish();
        if let Some(&is_valid) = self.query_shapes.lock().get(&shape) {
            return is_valid;
        }

        let purpose = AdHocPurpose::Check(engine);
        let planned = Box::pin(start_adhoc(&self.adhoc, access, text, session, purpose)).await;
        let is_valid =
            !planned.is_err_and(|error| MISTAKES.iter().any(|it| error.code().0.starts_with(it)));

        let mut shapes = self.query_shapes.lock();
        if shapes.len() >= MAX_SHAPES {
            shapes.clear();
        }
        shapes.insert(shape, is_valid);
        is_valid
    }
}

/// Returns the words of a query without the values of its literals, and then its quoted names.
fn shape_of(query: &str) -> Vec<String> {
    let mut words = words_of(query);
    for word in &mut words {
        if word.bytes().all(|it| it.is_ascii_digit()) {
            word.clear();
        }
    }
    words.extend(query.split('"').skip(1).step_by(2).map(str::to_owned));
    words
}
