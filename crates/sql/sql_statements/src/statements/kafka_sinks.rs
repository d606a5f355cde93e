//! `SHOW SINKS` and `SHOW SINK` for the sinks that write a topic, and so have no connector.
use super::{
    scope::Scope,
    view_status::{owner, status},
};
use postgres_wire::PUBLIC;
use query::{Result, definition::Subject};
use sql_catalog::catalog::{relation::Relation, sink::KAFKA};
use sql_relations::{
    connectors::{connect::ManagedStatus, upstream::HIDDEN_WARNING},
    views::report::status::ViewStatus,
};

/// Returns the sink that a statement means, if it is one of these.
pub(super) fn find(scope: &Scope<'_>, subject: &Subject) -> Result<Option<Relation>> {
    let Subject::Sink(name, _) = subject else {
        return Ok(None);
    };
    Ok(scope.sink_view(name)?.filter(Relation::is_kafka_sink))
}

/// Returns their rows of `SHOW SINKS`.
pub(super) fn list(scope: &Scope<'_>) -> Result<Vec<Vec<String>>> {
    let mut rows = Vec::new();
    for view in scope.materialized()?.iter().filter(|it| it.is_kafka_sink()) {
        let mut name = view.full_name();
        name.schema.take_if(|it| it == PUBLIC);

        let status = status_of(scope, view)?;
        rows.push(vec![
            name.to_string(),
            inputs_of(scope, view),
            KAFKA.to_owned(),
            state(&status),
            owner(&view.privileges),
            status.delay_ms.to_string(),
            message(scope, view, status)?,
        ]);
    }
    Ok(rows)
}

/// Returns the only row of `SHOW SINK`, which is about the topic.
pub(super) fn topic_row(scope: &Scope<'_>, view: &Relation) -> Result<Vec<String>> {
    let status = status_of(scope, view)?;
    let events = view.emits().then(|| status.written_events.to_string());
    Ok(vec![
        view.read_topic().unwrap_or_default().to_owned(),
        state(&status),
        events.unwrap_or_default(),
        status.delay_ms.to_string(),
        message(scope, view, status)?,
    ])
}

pub(super) fn inputs_of(scope: &Scope<'_>, view: &Relation) -> String {
    let names = view.query.inputs.iter().map(|input| {
        scope
            .objects()
            .by_target(&input.target)
            .map_or_else(|| input.name.clone(), |it| it.full_name().to_string())
    });
    Vec::from_iter(names).join(", ")
}

/// Adds the status of a sink's own view to that of its connector.
pub(super) fn add_view_status(
    scope: &Scope<'_>,
    view: &Relation,
    whole: &mut ManagedStatus,
) -> Result<()> {
    let status = status_of(scope, view)?;
    if whole.state == "running" && view.definition().is_some() {
        whole.state = state(&status);
    }

    if let Some(definition) = view.definition().filter(|_| view.emits()) {
        let client = scope.client;
        let of_connector = client.relations.views.delivery_delay(definition);
        let of_query = status.delay_ms.max(0).unsigned_abs();
        let delay = client.control.wait(of_connector)?;
        whole.event_delay_ms = delay.map(|it| of_query.max(it.as_millis() as u64));
    }

    let message = Some(message(scope, view, status)?).filter(|it| !it.is_empty());
    whole.error = whole.error.take().or(message);
    Ok(())
}

fn status_of(scope: &Scope<'_>, view: &Relation) -> Result<ViewStatus> {
    view.definition()
        .map_or_else(|| Ok(ViewStatus::default()), |it| status(scope, view, it))
}

/// Uses the words of the sinks with a connector.
fn state(status: &ViewStatus) -> String {
    match status.state {
        "ERROR" => "failed",
        "BUILDING" => "copying",
        other => other,
    }
    .to_lowercase()
}

fn message(scope: &Scope<'_>, view: &Relation, status: ViewStatus) -> Result<String> {
    let late_rows = status.late_rows_note();
    let moved_keys = status.moved_keys_note();
    let rejected_rows = status.open_rejected_rows();
    let has_lost_rows = status.open_rejections.is_some_and(|it| it.has_lost_rows);
    let own = match (status.error, rejected_rows, status.failing_rows) {
        (Some(error), ..) => error,
        (None, count @ 1.., _) => format!("rejected rows: {count}"),
        (None, _, count @ 1..) => format!("failing rows: {count}"),
        _ => String::new(),
    };

    let mut parts = Vec::from_iter(Some(own).filter(|it| !it.is_empty()));
    parts.extend(has_lost_rows.then(|| "rejected rows have expired".to_owned()));
    parts.extend(late_rows);
    parts.extend(moved_keys.map(str::to_owned));
    parts.extend(upstream_warnings(scope, view)?);
    Ok(parts.join("; "))
}

/// Returns why the rows that a sink gets from a relation may be wrong. Only its owner sees the reasons.
pub(super) fn upstream_warnings(scope: &Scope<'_>, input: &Relation) -> Result<Vec<String>> {
    let connectors = &scope.client.relations.connectors;
    let warnings = connectors.upstream_warnings(scope.objects(), input);
    if warnings.is_empty() || scope.execution.roles_as_owner(input)?.is_some() {
        return Ok(Vec::from_iter(warnings));
    }
    Ok(vec![HIDDEN_WARNING.to_owned()])
}
