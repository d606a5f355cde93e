//! Lets `ROLLBACK` reverse what a transaction has done to the views of ksqlDB's dialect.
//!
//! Such a statement acts at once, because programs read the view in that dialect before they
//! commit, or never commit. So the way back is another statement, with the caller's rights.
use super::session::ViewSession;
use postgres_wire::codes;
use query::{Error, Result};
use sql_catalog::{
    catalog::relation::{Relation, Target},
    engine::Engine,
};
use sql_plan::text::quoted;
use std::sync::Arc;

/// What the name of a view stands for.
#[derive(PartialEq)]
struct Meaning {
    query: Option<String>,
    /// Set if the view has both dialects.
    in_postgres: Option<Arc<Relation>>,
}

impl Meaning {
    fn of(name: &str, engine: &Engine) -> Self {
        Self {
            query: engine.catalogue().view(name).map(ToString::to_string),
            in_postgres: engine
                .objects()
                .by_target(&Target::Declared(name.to_owned()))
                .cloned(),
        }
    }
}

/// The way back from one statement.
pub struct Undo {
    name: String,
    before: Meaning,
    after: Meaning,
    /// The number of earlier statements of its transaction that can be undone.
    pub position: usize,
}

impl Undo {
    /// Returns `None` if the view is the same before and after the statement.
    pub fn new(name: String, engines: [&Engine; 2], position: usize) -> Option<Self> {
        let [before, after] = engines.map(|engine| Meaning::of(&name, engine));
        (before != after).then_some(Self {
            name,
            before,
            after,
            position,
        })
    }

    /// It also warns of its success, because other sessions may have used the view meanwhile.
    pub fn run(&self, session: &ViewSession<'_>) {
        let name = &self.name;
        session.client.warn(match self.restore(session) {
            Ok(()) => {
                format!("the change of the view {name} was undone; COMMIT would have kept it")
            }
            Err(error) => format!("the change of the view {name} was not undone: {error}"),
        });
    }

    fn restore(&self, session: &ViewSession<'_>) -> Result<()> {
        if Meaning::of(&self.name, &session.client.engine()) != self.after {
            return Err(Error::new(
                codes::SERIALIZATION_FAILURE,
                "it has been changed again",
            ));
        }

        let name = quoted(&self.name);
        session.run_in_ksql(&match &self.before.query {
            Some(query) => format!("CREATE OR REPLACE VIEW {name} AS {query};"),
            None => format!("DROP VIEW {name};"),
        })?;
        match &self.before.in_postgres {
            Some(view) => session.add_postgres_reading(Relation::clone(view)),
            None => Ok(()),
        }
    }
}
