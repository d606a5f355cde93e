//! Chooses the dialect of a `CREATE FUNCTION` that both can parse.
//!
//! What ksqlDB's dialect accepts must keep working in its queries. So a session in PostgreSQL's
//! dialect gives such a function both, and each query calls it by its own rules.
use super::ViewSession;
use crate::statements::{commit::commit, editor::Editor, routing::ViewRequest};
use query::{
    Result, SqlState, Type,
    definition::{Change, CreateFunction},
    is_built_in_function,
};
use sql_catalog::engine::{Response, Session, Topics, object_changes::Edit};
use sql_plan::{functions::Functions, text::ParsedStatement};
use sql_runtime::request::dialect::{Dialect, differing_constructs, words_of};

impl ViewSession<'_> {
    /// Returns `None` if the function is ksqlDB's alone, or if that dialect should explain its mistake.
    pub(super) fn create_function_in_either(
        &mut self,
        request: &ViewRequest,
        create: &CreateFunction,
        parsed: &ParsedStatement,
    ) -> Result<Option<Response>> {
        let engine = self.client.engine();
        let mut session = Session::clone(&self.client.session);
        let is_postgres_session = request.dialect.is_none_or(|it| it == Dialect::Postgres);

        if self
            .client
            .planning()
            .prepare(&engine, parsed, &mut session, &Topics::new(), 0)
            .is_err()
        {
            return match self.change(&request.text, &Change::CreateFunction(create.clone())) {
                Err(_) if !is_postgres_session => Ok(None),
                Err(_) if !engine.ksql_definitions(&create.function.name).is_empty() => Ok(None),
                outcome => outcome.map(Some),
            };
        }
        if !is_postgres_session || was_written_for_ksql(&create.function.body) {
            return Ok(None);
        }

        // Like any statement of ksqlDB's, this acts at once.
        self.run_in_ksql(&parsed.text)?;
        let name = &create.function.name;
        let edit = self.postgres_function(create);
        match edit.and_then(|edit| commit(&self.client, vec![edit])) {
            Ok(()) => self.warn_of_two_meanings(create),
            Err(error) if error.code() == SqlState::QUERY_CANCELED => return Err(error),
            Err(reason) => self.client.warn(format!(
                "the function {name} has only ksqlDB's dialect. In PostgreSQL's, {reason}"
            )),
        }

        if create.replaces
            && let Some(users) = engine.users_of_function(&name.to_ascii_uppercase())
        {
            self.client.warn(format!(
                "these keep the earlier definition until they are replaced: {users}"
            ));
        }
        Ok(Some(Response::Done(format!(
            "Function {} created.",
            name.to_ascii_uppercase()
        ))))
    }

    fn warn_of_two_meanings(&self, create: &CreateFunction) {
        let function = &create.function;
        let mut constructs = differing_constructs(&function.body);
        if function.returns == Type::Numeric {
            constructs.push("the scale of the result".to_owned());
        }

        if !constructs.is_empty() {
            self.client.warn(format!(
                "the function {} follows the dialect of each caller, and these differ in {}",
                function.name,
                constructs.join(", ")
            ));
        }
    }

    fn postgres_function(&self, create: &CreateFunction) -> Result<Edit> {
        // The latest overload is the last.
        let scope = self.client.scope(&[])?;
        let in_ksql = scope.engine().ksql_definitions(&create.function.name).pop();
        let mut editor = Editor::new(&scope)?;
        editor.create_function(create, in_ksql)?;
        editor.finish("")
    }
}

/// Whether a body calls a built-in function that only ksqlDB's dialect has.
fn was_written_for_ksql(body: &str) -> bool {
    /// PostgreSQL's grammar has these, under other names than its functions.
    const SYNTAX: [&str; 4] = ["cast", "extract", "position", "trim"];

    let is_foreign = |name: &str| {
        Functions::built_in()
            .get(&name.to_ascii_uppercase())
            .is_some()
            && !is_built_in_function(name)
            && !SYNTAX.contains(&name)
    };
    words_of(body)
        .windows(2)
        .any(|pair| pair[1] == "(" && is_foreign(&pair[0]))
}
