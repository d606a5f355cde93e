//! Validates and applies CREATE FUNCTION, CREATE AGGREGATE and DROP FUNCTION.
//!
//! Their commands have no plan. Their statement has all types written out, and the hash of its module.
use super::{Command, KsqlEngine, KsqlState, Outcome, Response, Result, Write};
use ksql_plan::{
    functions::{Function, Functions},
    plan::Planner,
    text::{Definition, Error, FunctionStatement},
};
use sql_catalog::engine::{
    Catalog, CommandId, Engine, Session, guest::GuestNames, ownership::OWNER,
};
use std::sync::Arc;

/// The functions of an engine, and where their modules are.
#[derive(Clone, Debug)]
pub(super) struct UserFunctions {
    table: Arc<Functions>,
    pub library: Option<Arc<wasm::Library>>,
}

impl Default for UserFunctions {
    fn default() -> Self {
        ksql_plan::postgres::install();
        wasm::install();
        Self {
            table: Arc::new(Functions::over_built_in()),
            library: None,
        }
    }
}

impl KsqlState {
    /// Returns the built-in functions, and those of users.
    pub fn functions(&self) -> &Functions {
        &self.functions.table
    }

    pub fn library(&self) -> Option<&Arc<wasm::Library>> {
        self.functions.library.as_ref()
    }

    /// Applies a command if it is about a function, and returns its message.
    pub(super) fn apply_function(
        &mut self,
        catalog: &mut Catalog,
        command: &Command,
    ) -> Option<Result<String>> {
        let mut statement = FunctionStatement::parse_stored(&command.statement)
            .ok()?
            .pop()?;

        // A new function in the file must not change the ids of its queries, which would lose their state.
        self.next_number -= u64::from(self.is_headless);
        let mut message = format!("Function {} dropped.", statement.name());
        if let FunctionStatement::Create {
            definition,
            or_replace,
            ..
        } = &mut statement
        {
            definition.owner = command
                .stored(OWNER)
                .and_then(|it| Some(web::Owner::parse(&it)?.principal().to_owned()));
            message = format!("Function {} created.", definition.name);
            if *or_replace && let Some(ids) = self.queries_with(&|it| it.name == definition.name) {
                message += &format!(
                    " These queries keep the earlier definition until they are replaced: {ids}."
                );
            }
        }

        let name = statement.name().to_owned();
        let applied = Arc::make_mut(&mut self.functions.table).apply(statement);
        catalog.forget_outdated_functions(&name, &self.function_definitions(&name));
        Some(applied.map(|_| message))
    }

    /// Returns the function or the queries that need a version of a module.
    pub fn user_of(&self, version: &wasm::Version) -> Option<String> {
        let uses = |it: &Definition| {
            it.export().is_some_and(|it| {
                it.module == version.name && it.hash.as_ref() == Some(&version.hash)
            })
        };
        match self
            .functions()
            .iter()
            .find(|function| function.definitions().any(|it| uses(it)))
        {
            Some(function) => Some(format!("the function {}", function.name)),
            None => self
                .queries_with(&uses)
                .map(|ids| format!("the query {ids}")),
        }
    }

    /// Lists the queries whose plans have such a definition, if there are any.
    fn queries_with(&self, is_wanted: &dyn Fn(&Definition) -> bool) -> Option<String> {
        let found = self
            .queries()
            .filter(|(_, query)| query.plan.physical_plan.definitions().iter().any(is_wanted));
        Some(found.map(|(id, _)| id).collect::<Vec<_>>().join(", ")).filter(|ids| !ids.is_empty())
    }
}

pub fn list_functions(engine: &Engine) -> Response {
    if !engine.objects().functions.is_empty() {
        return Response::FunctionTable(Arc::new(listed_functions(engine)));
    }

    if engine
        .ksql()
        .functions()
        .iter()
        .all(|function| function.definitions().next().is_none())
    {
        return Response::Functions(Functions::built_in().iter().collect());
    }
    Response::FunctionTable(Arc::clone(&engine.ksql().functions.table))
}

pub fn describe_function(engine: &Engine, name: &str) -> Result<Response> {
    if engine.is_postgres_function(name) {
        return listed_functions(engine)
            .find(name)
            .cloned()
            .map(Response::UserFunction);
    }

    match engine.ksql().functions().find(name)? {
        own if own.definitions().next().is_some() => Ok(Response::UserFunction(own.clone())),
        _ => Functions::built_in().find(name).map(Response::Function),
    }
}

pub fn prepare_function(engine: &Engine, text: &str, session: &Session) -> Result<Outcome> {
    let mut statement = FunctionStatement::parse_all(text)?
        .pop()
        .ok_or_else(|| Error::new("there is no statement"))?;
    let name = statement.name().to_owned();
    if engine.is_postgres_function(&name) {
        let error = Error::new(format!("{name} is a function in PostgreSQL's dialect."));
        return Err(error.advise(&format!("DROP FUNCTION {name} removes it.")));
    }

    let mut action = "create";
    let mut unchanged = "already exists";

    if let FunctionStatement::Create { definition, .. } = &mut statement {
        definition.resolve_types(&|kind| engine.ksql().catalogue.resolved(kind))?;
        wasm::resolve(definition, engine.ksql().functions.library.as_deref())
            .map_err(|error| Error::new(format!("Cannot create the function {name}: {error}")))?;
    } else if let FunctionStatement::Drop { parameters, .. } = &mut statement {
        (action, unchanged) = ("drop", "does not exist");
        for kind in parameters.iter_mut().flatten() {
            *kind = engine.ksql().catalogue.resolved(kind)?;
        }
    }

    let Some(changed) = engine.ksql().functions().changed_by(&statement)? else {
        return Ok(Outcome::Response(Response::Warning(format!(
            "The function {name} {unchanged}."
        ))));
    };

    check_views(engine, &changed, session)?;
    if action == "drop"
        && let Some(ids) = engine.ksql().queries_with(&|it| it.name == name)
    {
        let message = format!("Cannot drop the function {name}. These queries use it: {ids}.");
        return Err(Error::new(message).advise("Terminate or replace them first."));
    }

    if action == "drop"
        && let Some(views) = engine.materialized_views_calling(&name)
    {
        let message =
            format!("Cannot drop the function {name}. These materialized views use it: {views}.");
        return Err(Error::new(message).advise("Drop or replace them first."));
    }

    if action == "create" {
        check_callers_stay_right(engine, &changed, &name)?;
    }

    if action == "drop"
        && let Some(caller) = engine.postgres_caller_of(&name)
    {
        let message = format!("Cannot drop the function {name}, because {caller} uses it.");
        return Err(Error::new(message).advise("Drop or change that first."));
    }

    let stored = statement.to_string();
    FunctionStatement::parse_stored(&stored)?;
    let id = CommandId::new("function", &name, action);
    let command = engine.command(&stored, session, None);
    Ok(Outcome::Write(Box::new(Write {
        id,
        command,
        creates: None,
        deletes: None,
    })))
}

/// Refuses to replace a definition of which materialized views or sinks have a copy. They would go
/// on with that, and differ from their own queries.
fn check_callers_stay_right(engine: &Engine, changed: &Functions, name: &str) -> Result<()> {
    let definitions_in = |functions: &Functions| {
        let function = functions.get(name);
        let definitions = function.iter().flat_map(|it| it.definitions());
        definitions.map(ToString::to_string).collect::<Vec<_>>()
    };
    let before = definitions_in(engine.ksql().functions());
    let after = definitions_in(changed);
    if before.iter().all(|it| after.contains(it)) {
        return Ok(());
    }

    let Some(views) = engine.materialized_views_calling(name) else {
        return Ok(());
    };
    let message = format!(
        "Cannot replace the function {name}. These materialized views or sinks use it: {views}."
    );
    Err(Error::new(message)
        .advise("Create the new version under another name, and replace them to call that."))
}

/// Refuses a change that breaks a view.
fn check_views(engine: &Engine, changed: &Functions, session: &Session) -> Result<()> {
    let settings = engine.settings_for(session);
    let before = engine.ksql().planner(&settings);
    let after = Planner {
        functions: changed,
        ..before
    };

    for (name, query) in engine.ksql().catalogue.views() {
        if let Err(error) = after.view(query)
            && before.view(query).is_ok()
        {
            return Err(Error::new(format!(
                "The view {name} needs the function as it is: {}",
                error.message
            )));
        }
    }
    Ok(())
}

/// Returns the functions of both dialects for SHOW and DESCRIBE. Nothing can call the added ones.
fn listed_functions(engine: &Engine) -> Functions {
    let mut listed = engine.ksql().functions().clone();
    for stored in engine
        .objects()
        .functions
        .values()
        .filter(|it| it.in_ksql.is_none())
    {
        let name = &stored.function.name;
        let overloads = Vec::from_iter(engine.sql_functions(name).iter().map(ToString::to_string));
        listed.add(Function::new(
            name.to_uppercase(),
            overloads.join("\n"),
            Vec::new(),
        ));
    }
    listed
}
