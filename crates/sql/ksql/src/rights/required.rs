//! Pure: the rights that a statement needs, and those that decide which items of a list a caller
//! sees.
//!
//! A stream or table has the rights of its topic, and a connector those of the group
//! `connect-NAME`. What belongs to no topic needs a right on the cluster.
use crate::state::{
    ExternalRequest, KsqlEngine, Outcome, QueryDescription, QuerySummary, Response, Selection,
    SourceDescription, Write, flows::sink_topic,
};
use ksql_plan::{
    catalogue::{DeclaredTiming, SourceProperties},
    plan::{DdlCommand, Step},
    text::{
        Alteration, Description, FunctionStatement, Query, QuerySelection, Statement,
        ViewStatement, quoted,
    },
};
use sql_catalog::engine::{DEAD_LETTER_TOPIC, Engine, Ownership, find_setting, to_text};
use sql_runtime::rights::{credentials::are_checked_by_connect, roles::Roles};
use web::{
    Operation::{self, Alter, AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read},
    Right,
};

/// Returns what a statement needs before the engine prepares it. That computes values and asks the
/// schema registry, and its errors name columns.
pub fn before_preparing(engine: &Engine, statement: &Statement) -> Vec<Right> {
    let changed = |name: &str| Vec::from_iter(on_source(engine, Operation::Write, name));
    match statement {
        _ if schema_of_function(engine, statement).is_some() => Vec::new(),
        _ if statement.as_function_text().is_some() => vec![Alter.on_cluster()],
        _ if let Some(ViewStatement::Create { query, .. }) = statement.as_view() => {
            before_selecting(engine, &query)
        }
        _ if let Some(alteration) = statement.as_alteration() => {
            let id = engine.ksql().altered_id(&alteration);
            let mut rights = on_sinks(engine, &QuerySelection::Id(id.clone()));
            if let Alteration::Rebuild(clause) = alteration.action {
                rights.extend(of_stores(engine, &id));
                rights.extend(
                    clause
                        .query
                        .iter()
                        .flat_map(|query| before_selecting(engine, query)),
                );
            }
            rights
        }
        Statement::Query(query) => before_selecting(engine, query),
        Statement::InsertValues(insert) => changed(&insert.target),
        Statement::InsertInto { target, query, .. } => {
            [before_selecting(engine, query), changed(target)].concat()
        }
        Statement::AlterSource { name, .. } => changed(name),
        Statement::CreateAs(create)
            if create.if_not_exists && engine.ksql().catalogue().source(&create.name).is_some() =>
        {
            Vec::new()
        }
        Statement::CreateAs(create) if create.or_replace => [
            before_selecting(engine, &create.query),
            changed(&create.name),
        ]
        .concat(),
        Statement::CreateAs(create) => before_selecting(engine, &create.query),
        Statement::CreateSource(create) => {
            let topic = SourceProperties::read(&create.properties, false)
                .ok()
                .and_then(|it| it.topic);
            let inferred = topic
                .filter(|_| engine.ksql().registry().is_some())
                .map(|topic| Read.on_topic(topic));
            let replaced = on_source(engine, Operation::Write, &create.name)
                .filter(|_| create.or_replace && !create.if_not_exists);
            inferred.into_iter().chain(replaced).collect()
        }
        Statement::Explain(explained) => {
            let mut rights = before_preparing(engine, explained);
            rights
                .iter_mut()
                .for_each(|right| right.operation = Describe);
            rights
        }
        _ => Vec::new(),
    }
}

/// Returns the schema of a function in SQL that a statement creates or drops. The right on that
/// schema takes the place of the right on the cluster. Modules are shared, so they still need that.
pub fn schema_of_function<'a>(engine: &'a Engine, statement: &Statement) -> Option<&'a str> {
    match FunctionStatement::parse_all(statement.as_function_text()?)
        .ok()?
        .pop()?
    {
        FunctionStatement::Create { definition, .. } if definition.export().is_some() => None,
        function => engine.objects().schema_of(function.name()),
    }
}

/// Returns what a SELECT needs before it is planned, which computes its keys.
pub fn before_selecting(engine: &Engine, query: &Query) -> Vec<Right> {
    engine
        .ksql()
        .sources_behind(query)
        .iter()
        .filter_map(|name| on_source(engine, Read, name))
        .collect()
}

/// Returns what a persistent query needs for as long as it runs.
pub fn of_running(plan: &Step, ownership: &Ownership<'_>) -> Vec<Right> {
    let written = sink_topic(plan)
        .into_iter()
        .chain(ownership.dead_letter_topic);
    let reads = plan.topics().into_iter().map(|topic| Read.on_topic(topic));
    reads
        .chain(written.map(|topic| Operation::Write.on_topic(topic)))
        .collect()
}

/// The same for the queries that a statement names.
pub fn of_selected(engine: &Engine, selection: &QuerySelection) -> Vec<Right> {
    let mut rights = Vec::new();
    for (id, query) in engine
        .ksql()
        .queries()
        .filter(|(id, _)| is_selected(engine, selection, id))
    {
        rights.extend(of_running(
            &query.plan.physical_plan,
            &Ownership::of(&engine.settings_of(id)),
        ));
    }
    rights
}

/// Returns what a member needs to give a query to their group: the rights of the query, and for
/// that of another owner also Alter on its sink.
pub fn of_hand_over(engine: &Engine, id: &str, principal: Option<&str>) -> Vec<Right> {
    let selection = QuerySelection::Id(id.to_owned());
    let mut rights = on_sinks(engine, &selection);
    if engine
        .ksql()
        .owner_of(engine.ksql().present_id(id))
        .as_deref()
        != principal
    {
        rights.iter_mut().for_each(|right| right.operation = Alter);
    }

    rights.extend(of_selected(engine, &selection));
    rights
}

/// Returns what only others than the owner need: Write on the topics of a view, and Alter on those of
/// a view or a query.
pub fn of_protection(
    engine: &Engine,
    statement: &Statement,
    outcome: &Outcome,
    principal: Option<&str>,
) -> Vec<Right> {
    let is_own =
        |id: &str| principal.is_some() && engine.ksql().owner_of(id).as_deref() == principal;

    if let (Outcome::Write(_), Some(view)) = (outcome, statement.as_view()) {
        let name = view.name().unwrap_or_default();
        if principal.is_some() && engine.creator_of(name) == principal {
            return Vec::new();
        }
        let mut rights = on_view(engine, Operation::Write, name);
        rights.extend(on_view(engine, Alter, name));
        return rights;
    }

    let name = match statement {
        _ if !matches!(outcome, Outcome::Write(_)) => return Vec::new(),
        Statement::Terminate(selection)
        | Statement::Pause(selection)
        | Statement::Resume(selection) => {
            let others = engine
                .ksql()
                .queries()
                .filter(|(id, _)| is_selected(engine, selection, id) && !is_own(id));
            return others
                .filter_map(|(_, query)| on_source(engine, Alter, &query.plan.sink))
                .collect();
        }
        _ if let Some(alteration) = statement.as_alteration() => {
            let ends_query =
                Statement::Terminate(QuerySelection::Id(engine.ksql().altered_id(&alteration)));
            return of_protection(engine, &ends_query, outcome, principal);
        }
        Statement::DropSource { name, .. } | Statement::AlterSource { name, .. } => name,
        Statement::CreateSource(create) => &create.name,
        Statement::CreateAs(create) => &create.name,

        _ => return Vec::new(),
    };

    // Any writer can add an INSERT INTO, so only the query that has made a source counts.
    let is_derived = engine
        .ksql()
        .catalogue()
        .source(name)
        .is_some_and(|source| source.derived);
    let mut writers = engine
        .ksql()
        .queries()
        .filter(|(_, query)| query.plan.sink == *name);
    let owns_source = is_derived
        && engine.ksql().creating_query(name).is_some()
        && writers.all(|(id, _)| is_own(id));
    Vec::from_iter(on_source(engine, Alter, name).filter(|_| !owns_source))
}

/// Returns what a statement needs before its outcome takes effect.
pub fn of_outcome(engine: &Engine, statement: &Statement, outcome: &Outcome) -> Vec<Right> {
    match outcome {
        Outcome::Response(Response::SourceDescription(described)) => {
            vec![Describe.on_topic(&described.source.topic)]
        }
        Outcome::Response(Response::QueryDescription(query)) => of_description(engine, query),
        Outcome::Response(_) | Outcome::SessionChanged => Vec::new(),
        Outcome::Insert(record) => vec![Operation::Write.on_topic(&record.topic)],
        Outcome::InsertAll(records) => {
            let mut topics: Vec<_> = records.iter().map(|record| &record.topic).collect();
            topics.dedup();
            topics
                .into_iter()
                .map(|topic| Operation::Write.on_topic(topic))
                .collect()
        }
        Outcome::Write(write) => of_command(engine, statement, write),
        Outcome::External(request) => of_external(engine, request),
    }
}

pub fn of_selection(selection: &Selection) -> Vec<Right> {
    selection
        .plan
        .physical_plan
        .topics()
        .into_iter()
        .map(|topic| Read.on_topic(topic))
        .collect()
}

/// The stores of a query have rows and columns that never reach its sink, so they need the rights
/// of its sources.
pub fn of_stores(engine: &Engine, query_id: &str) -> Vec<Right> {
    match engine.ksql().plans().find(|plan| plan.query_id == query_id) {
        Some(plan) => plan
            .physical_plan
            .topics()
            .into_iter()
            .map(|topic| Read.on_topic(topic))
            .collect(),
        None => vec![Alter.on_cluster()],
    }
}

/// Returns what a caller needs so that a command registers schemas. They bind all producers of the
/// topic.
pub(crate) fn of_schemas(write: &Write) -> Vec<Right> {
    Vec::from_iter(
        write
            .created()
            .map(|create| Operation::Write.on_topic(&create.topic_name)),
    )
}

/// Returns the right on the topic of a stream or table, if there is one with this name.
pub fn on_source(engine: &Engine, operation: Operation, name: &str) -> Option<Right> {
    engine
        .ksql()
        .catalogue()
        .source(name)
        .map(|source| operation.on_topic(&source.topic))
}

/// Returns the rights on the topics that a view reads, if there is one with this name.
fn on_view(engine: &Engine, operation: Operation, name: &str) -> Vec<Right> {
    if let Some(view) = engine.postgres_view(name) {
        return Roles::default().reads(engine, view).rights(operation);
    }

    let sources = engine
        .ksql()
        .catalogue()
        .view(name)
        .map(|query| engine.ksql().sources_behind(query))
        .unwrap_or_default();
    sources
        .iter()
        .filter_map(|source| on_source(engine, operation, source))
        .collect()
}

/// Returns what a caller needs to see the status of a command. Its id is `KIND/NAME/ACTION`.
pub(crate) fn of_status(engine: &Engine, command_id: &str) -> Right {
    let name = command_id
        .split_once('/')
        .and_then(|(_, rest)| rest.rsplit_once('/'))
        .map(|(name, _)| name);
    let source = engine
        .ksql()
        .catalogue()
        .sources()
        .find(|source| name == Some(quoted(&source.name).as_str()));
    source.map_or_else(
        || Describe.on_cluster(),
        |source| Describe.on_topic(&source.topic),
    )
}

/// Returns for each item of a list what a caller needs to see it. The statements in a description
/// are items, too.
pub(crate) fn of_items(engine: &Engine, response: &Response) -> Vec<Vec<Right>> {
    let topic = |name: &String| vec![Describe.on_topic(name)];
    match response {
        Response::Sources(_, sources) => {
            sources.iter().map(|source| topic(&source.topic)).collect()
        }
        Response::SourceDescription(described) => of_statements(engine, described),
        Response::SourceDescriptions(all) => {
            let mut items = Vec::new();
            for described in all {
                items.extend(of_statements(engine, described));
                items.push(topic(&described.source.topic));
            }
            items
        }
        Response::Views(views) => views
            .iter()
            .map(|(name, _)| on_view(engine, Describe, name))
            .collect(),
        Response::Topics { topics, .. } => topics.keys().map(topic).collect(),
        Response::Queries(queries) => queries
            .iter()
            .map(|query| of_summary(engine, query))
            .collect(),
        Response::QueryDescriptions(queries) => queries
            .iter()
            .map(|query| of_description(engine, query))
            .collect(),
        Response::Connectors(all) => all
            .iter()
            .map(|connector| vec![on_connector(Describe, &connector.name)])
            .collect(),
        _ => Vec::new(),
    }
}

/// Keeps the items of a list for which `stays` returns true. It is asked in the order of
/// [`of_items`].
pub(crate) fn retain_items(response: &mut Response, mut stays: impl FnMut() -> bool) {
    match response {
        Response::Sources(_, sources) => sources.retain(|_| stays()),
        Response::SourceDescription(described) => retain_statements(described, &mut stays),
        Response::SourceDescriptions(all) => all.retain_mut(|described| {
            retain_statements(described, &mut stays);
            stays()
        }),
        Response::Views(views) => views.retain(|_| stays()),
        Response::Topics { topics, .. } => topics.retain(|_, _| stays()),
        Response::Queries(queries) => queries.retain(|_| stays()),
        Response::QueryDescriptions(queries) => queries.retain(|_| stays()),
        Response::Connectors(all) => all.retain(|_| stays()),
        _ => {}
    }
}

/// Returns what a caller needs to see each reader, each writer, and the statement of a stream or
/// table.
fn of_statements(engine: &Engine, described: &SourceDescription) -> Vec<Vec<Right>> {
    let queries = described.readers.iter().chain(&described.writers);
    let mut items: Vec<_> = queries.map(|query| of_summary(engine, query)).collect();
    items.push(
        match described
            .writers
            .iter()
            .find(|query| query.statement == described.statement)
        {
            Some(query) => of_summary(engine, query),
            None if !described.source.derived => Vec::new(),
            // The query was terminated, so its sources are no longer known.
            None => vec![Describe.on_cluster()],
        },
    );
    items
}

/// Asks in the order of [`of_statements`].
fn retain_statements(described: &mut SourceDescription, stays: &mut dyn FnMut() -> bool) {
    described.readers.retain(|_| stays());
    described.writers.retain(|_| stays());
    if !stays() {
        "[hidden]".clone_into(&mut described.statement);
    }
}

fn of_summary(engine: &Engine, summary: &QuerySummary) -> Vec<Right> {
    match engine.ksql().queries().find(|(id, _)| *id == summary.id) {
        Some((_, query)) => of_query(engine, query.plan.sources.iter().chain(&summary.sink)),
        None => vec![Describe.on_cluster()],
    }
}

fn of_description(engine: &Engine, query: &QueryDescription) -> Vec<Right> {
    of_query(engine, query.sources.iter().chain(&query.sink))
}

/// The text of a query tells about its sources and its sink, which have these names.
fn of_query<'a>(engine: &Engine, names: impl Iterator<Item = &'a String>) -> Vec<Right> {
    let rights: Vec<_> = names
        .filter_map(|name| on_source(engine, Describe, name))
        .collect();
    // A command that has failed has no sources.
    if rights.is_empty() {
        vec![Describe.on_cluster()]
    } else {
        rights
    }
}

fn of_command(engine: &Engine, statement: &Statement, write: &Write) -> Vec<Right> {
    let Some(plan) = &write.command.plan else {
        return match statement {
            // The rights depend on the members of the group, so `QueryOwners` checks them.
            _ if statement
                .as_owner_change()
                .is_some_and(|(_, owner)| owner.starts_with("Group:")) =>
            {
                Vec::new()
            }
            _ if statement.as_view().is_some() || statement.as_function_text().is_some() => {
                before_preparing(engine, statement)
            }
            _ if statement.as_alteration().is_some() => before_preparing(engine, statement),
            Statement::Resume(queries) => {
                [on_sinks(engine, queries), of_selected(engine, queries)].concat()
            }
            Statement::Terminate(queries) | Statement::Pause(queries) => on_sinks(engine, queries),
            _ => vec![Alter.on_cluster()],
        };
    };

    let mut rights = Vec::new();
    let changed = |name: &str| on_source(engine, Operation::Write, name);
    match &plan.ddl_command {
        Some(DdlCommand::CreateStream(create) | DdlCommand::CreateTable(create)) => {
            let operation = if matches!(statement, Statement::CreateSource(_)) {
                Read
            } else {
                Operation::Write
            };
            rights.push(operation.on_topic(&create.topic_name));
            rights.extend(changed(&create.source_name));
            // The declaration holds the windows of all queries that read the topic.
            if let Statement::CreateSource(source) = statement
                && DeclaredTiming::read(&source.properties) != Ok(DeclaredTiming::default())
            {
                rights.push(Operation::Write.on_topic(&create.topic_name));
            }
        }
        Some(
            DdlCommand::DropSource { source_name } | DdlCommand::AlterSource { source_name, .. },
        ) => {
            rights.extend(changed(source_name));
        }
        Some(DdlCommand::RegisterType { .. } | DdlCommand::DropType { .. }) => {
            rights.push(Alter.on_cluster());
        }
        None => {}
    }

    if let Some(query) = &plan.query_plan {
        rights.extend(
            query
                .physical_plan
                .topics()
                .into_iter()
                .map(|topic| Read.on_topic(topic)),
        );
        rights.extend(changed(&query.sink));

        // The internal topics of `A` can be taken for those of `A-B`, which deletes them at its
        // end.
        let extends = |id: &str| {
            query
                .query_id
                .strip_prefix(id)
                .is_some_and(|rest| rest.starts_with('-'))
        };

        for (id, other) in engine.ksql().queries().filter(|(id, _)| extends(id)) {
            rights.extend(
                of_stores(engine, id)
                    .into_iter()
                    .chain(changed(&other.plan.sink)),
            );
        }

        if let Some(topic) = find_setting(
            &to_text(&write.command.streams_properties),
            DEAD_LETTER_TOPIC,
        ) {
            rights.extend([Operation::Write.on_topic(topic), Create.on_topic(topic)]);
        }
    }

    rights.extend(
        write
            .creates
            .iter()
            .map(|topic| Create.on_topic(&topic.name)),
    );
    rights.extend(write.deletes.iter().map(|topic| Delete.on_topic(topic)));
    rights
}

fn is_selected(engine: &Engine, selection: &QuerySelection, id: &str) -> bool {
    !matches!(selection, QuerySelection::Id(wanted) if engine.ksql().present_id(wanted) != id)
}

fn on_sinks(engine: &Engine, selection: &QuerySelection) -> Vec<Right> {
    let queries = engine
        .ksql()
        .queries()
        .filter(|(id, _)| is_selected(engine, selection, id));
    let on_sink =
        |sink| on_source(engine, Operation::Write, sink).unwrap_or_else(|| Alter.on_cluster());
    let rights: Vec<_> = queries
        .map(|(_, query)| on_sink(&query.plan.sink))
        .collect();
    if rights.is_empty() {
        vec![Alter.on_cluster()]
    } else {
        rights
    }
}

/// Connect checks its rights, too, but it may have no login, or get the server's own credentials.
fn of_external(engine: &Engine, request: &ExternalRequest) -> Vec<Right> {
    match request {
        ExternalRequest::AssertTopic { topic, .. } => vec![Describe.on_topic(topic)],
        ExternalRequest::AssertSchema {
            subject: Some(subject),
            ..
        } => {
            let topic = subject
                .strip_suffix("-key")
                .or_else(|| subject.strip_suffix("-value"));
            vec![Describe.on_topic(topic.unwrap_or(subject))]
        }
        ExternalRequest::AssertSchema { subject: None, .. } => vec![Describe.on_cluster()],
        ExternalRequest::Connect(statement) => match &**statement {
            Statement::List(_) => Vec::new(),
            Statement::Describe(Description::Connector(name)) => {
                vec![on_connector(DescribeConfigs, name)]
            }
            Statement::DropConnector { name, .. } => vec![on_connector(Delete, name)],
            Statement::CreateConnector { name, .. } => {
                let of_cluster = (!are_checked_by_connect(engine)).then(|| Alter.on_cluster());
                of_cluster
                    .into_iter()
                    .chain([on_connector(AlterConfigs, name.trim())])
                    .collect()
            }
            _ => vec![Alter.on_cluster()],
        },
    }
}

fn on_connector(operation: Operation, name: &str) -> Right {
    operation.on_group(format!("connect-{name}"))
}
