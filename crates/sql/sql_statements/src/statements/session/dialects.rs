//! Chooses the dialect of a `CREATE VIEW` that both can parse.
//!
//! What ksqlDB's dialect accepts must keep working. With `auto`, such a view stays ksqlDB's. On the
//! PostgreSQL port it gets both dialects: ksqlDB's statements expand its text, and PostgreSQL's
//! queries read it by PostgreSQL's rules. Like any statement of ksqlDB's, that acts at once.
use super::ViewSession;
use crate::{
    adhoc::tables::columns_of,
    statements::{commit::commit, editor::Editor, routing::ViewRequest},
};
use query::{
    Column, Error, Result, SqlState, Type,
    definition::{Change, CreateView},
};
use sql_catalog::{
    catalog::relation::Relation,
    engine::{Engine, Outcome, Response, Session, Topics},
};
use sql_plan::text::{ParsedStatement, ViewStatement};
use sql_runtime::request::dialect::{DIALECT_SETTING, differing_constructs};

const PREFER_KSQL: &str = "mainstem.sql.views.prefer.ksql";

impl ViewSession<'_> {
    /// Returns `None` if the view is ksqlDB's alone, or if that dialect explains its mistake better.
    pub(super) fn create_in_either(
        &mut self,
        request: &ViewRequest,
        create: &CreateView,
        parsed: &ParsedStatement,
    ) -> Result<Option<Response>> {
        let engine = self.client.engine();
        let mut session = Session::clone(&self.client.session);

        let in_postgres = Change::CreateView(create.clone());
        if !self.edits.is_empty() {
            return self.change(&request.text, &in_postgres).map(Some);
        }

        let gets_both = request.dialect.is_none() && !engine.is_enabled(&session, PREFER_KSQL);
        match self
            .client
            .planning()
            .prepare(&engine, parsed, &mut session, &Topics::new(), 0)
        {
            Ok(Outcome::Write(_)) if gets_both => {
                match self.postgres_reading(&engine, create, parsed) {
                    Ok(view) => {
                        let response = self.create_in_both(view, parsed)?;
                        self.warn_of_differences(create);
                        Ok(Some(response))
                    }
                    Err(reason) => {
                        if reason.code() == SqlState::QUERY_CANCELED {
                            return Err(reason);
                        }
                        self.client.warn(format!("the view has ksqlDB's dialect. To get PostgreSQL's, name it public.{}. There, {reason}", create.name));
                        Ok(None)
                    }
                }
            }
            Ok(_) => Ok(None),
            Err(_) => match self.change(&request.text, &in_postgres) {
                Err(error) if error.code() == SqlState::SYNTAX_ERROR => Ok(None),
                // The caller may not see a source, and ksqlDB's dialect names the missing right.
                Err(error)
                    if error.code() == SqlState::UNDEFINED_TABLE
                        && has_declared_sources(&engine, parsed) =>
                {
                    Ok(None)
                }
                outcome => outcome.map(Some),
            },
        }
    }

    /// Warns if the rows of a view with both dialects can depend on who reads it.
    fn warn_of_differences(&self, create: &CreateView) {
        let constructs = differing_constructs(&create.query);
        if constructs.is_empty() {
            return;
        }

        self.client.warn(format!(
            "this port reads the view by PostgreSQL's rules, and ksqlDB's statements by their own. \
             They differ in {}. For PostgreSQL's rules alone, name it public.{}; for ksqlDB's, \
             SET {PREFER_KSQL} = true before you create it",
            constructs.join(", "),
            create.name
        ));
    }

    /// Returns the view in PostgreSQL's dialect, if its readers get the same names and types.
    fn postgres_reading(
        &self,
        engine: &Engine,
        create: &CreateView,
        parsed: &ParsedStatement,
    ) -> Result<Relation> {
        let differs = |what: &str| Error::new(SqlState::DATATYPE_MISMATCH, what);
        let scope = self.client.scope(&[])?;
        let mut view = Editor::new(&scope)?.new_view(create)?;
        let query = match parsed.statement.as_view() {
            Some(ViewStatement::Create { name, query, .. }) if name == view.ksql_name() => query,
            _ => return Err(differs("its quoted name has another meaning")),
        };

        // A view that no pull query can read has no readers on this port so far.
        if let Ok(query) = engine.catalogue().without_views(&query)
            && let Ok(selection) =
                self.client
                    .planning()
                    .select_without_key(engine, &query, &Session::default())
        {
            let (old, new) = (columns_of(&selection.schema), view.table().columns);
            if old.len() != new.len() || !old.iter().zip(&new).all(|(old, new)| is_alike(old, new))
            {
                return Err(differs("its columns have other names or types"));
            }
        }

        self.check_servers()?;
        if let Some(old) = engine.objects().relation(&view.schema, &view.name)
            && scope.execution.roles()?.owns(&old.privileges)
        {
            view = Relation {
                query: view.query,
                ..Relation::clone(old)
            };
        }
        Ok(Relation {
            is_in_both_dialects: true,
            ..view
        })
    }

    fn create_in_both(&self, view: Relation, parsed: &ParsedStatement) -> Result<Response> {
        self.run_in_ksql(&parsed.text)?;
        self.add_postgres_reading(view)?;
        Ok(Response::Done("View created".to_owned()))
    }

    pub(crate) fn run_in_ksql(&self, statement: &str) -> Result<()> {
        let client = &self.client;
        // The text has the values of all variables already.
        let mut session = Session {
            properties: client.session.properties.clone(),
            ..Session::default()
        };
        // Commands store the settings of their session, and earlier versions do not know this one.
        session.properties.remove(DIALECT_SETTING);

        let running = client
            .runner
            .ksql()
            .run(&client.access, statement, &mut session);
        for response in client.wait(running)? {
            for warning in response.warning_messages() {
                client.warn(warning);
            }
        }
        Ok(())
    }

    /// Gives a view of ksqlDB's dialect both dialects.
    pub(crate) fn add_postgres_reading(&self, view: Relation) -> Result<()> {
        let scope = self.client.scope(&[])?;
        let mut editor = Editor::new(&scope)?;
        editor.objects.put(view);
        commit(&self.client, vec![editor.finish("")?])
    }
}

fn has_declared_sources(engine: &Engine, parsed: &ParsedStatement) -> bool {
    let Some(ViewStatement::Create { query, .. }) = parsed.statement.as_view() else {
        return false;
    };
    query.sources().iter().all(|name| engine.is_declared(name))
}

/// Whether a column keeps its name, and its type unless that is a number which gets wider.
fn is_alike(old: &Column, new: &Column) -> bool {
    let is_wider = matches!(
        (old.kind, new.kind),
        (Type::Int4, Type::Int8)
            | (Type::Int4 | Type::Int8 | Type::Float8, Type::Numeric)
            | (Type::Int4 | Type::Int8, Type::Float8)
    );
    old.name == new.name && (old.kind == new.kind || is_wider)
}
