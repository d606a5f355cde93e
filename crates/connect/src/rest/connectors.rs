//! `/connectors`: everything about connectors, their tasks and their offsets.

use super::{
    api::{Api, ApiResult, Call, ErrorResponse, bad_request, endpoint, settings, text},
    java::relayed,
    owners::hand_over,
    rights::{DELETE, DESCRIBE, OPERATE, READ_CONFIG, on_connector},
    tables,
};
use crate::{
    config_def::Settings,
    control::Position,
    herder::{Connector, Refusal, Request, State, Status, Target, TaskId},
    runtime::{guard::owner_of, messages::Problem},
};
use axum::{
    Json,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use connect_api::status::{ConnectorStatus, TaskStatus};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::time::Instant;
use web::{Need, Operation, Routes};

pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    routes
        .get("/connectors", Need::Login, endpoint(list))
        .post("/connectors", Need::Login, endpoint(create))
        .get("/connectors/{name}", READ_CONFIG, relayed(info))
        .delete("/connectors/{name}", DELETE, relayed(delete))
        .get("/connectors/{name}/config", READ_CONFIG, relayed(config))
        .put("/connectors/{name}/config", OPERATE, endpoint(put_config))
        .patch("/connectors/{name}/config", OPERATE, endpoint(patch_config))
        .put("/connectors/{name}/owner", OPERATE, endpoint(hand_over))
        .get("/connectors/{name}/status", DESCRIBE, relayed(status))
        .get("/connectors/{name}/tables", DESCRIBE, endpoint(status))
        .post(
            "/connectors/{name}/tables",
            Need::Login,
            endpoint(tables::ask),
        )
        .post("/connectors/{name}/restart", OPERATE, relayed(restart))
        .post(
            "/connectors/{name}/accept-loss",
            OPERATE,
            relayed(accept_loss),
        )
        .put("/connectors/{name}/pause", OPERATE, relayed(pause))
        .put("/connectors/{name}/resume", OPERATE, relayed(resume))
        .put("/connectors/{name}/stop", OPERATE, relayed(stop))
        .get("/connectors/{name}/tasks", READ_CONFIG, relayed(tasks))
        .get(
            "/connectors/{name}/tasks/{task}/status",
            DESCRIBE,
            relayed(task_status),
        )
        .post(
            "/connectors/{name}/tasks/{task}/restart",
            OPERATE,
            relayed(restart_task),
        )
        .get("/connectors/{name}/offsets", DESCRIBE, relayed(offsets))
        .patch(
            "/connectors/{name}/offsets",
            OPERATE,
            relayed(alter_offsets),
        )
        .delete(
            "/connectors/{name}/offsets",
            OPERATE,
            relayed(reset_offsets),
        )
        .get("/connectors/{name}/topics", DESCRIBE, relayed(topics))
        .put(
            "/connectors/{name}/topics/reset",
            OPERATE,
            relayed(reset_topics),
        )
}

impl Api {
    fn info(&self, name: &str, connector: &Connector) -> Value {
        let tasks = (0..connector.tasks.len()).map(|task| TaskId {
            connector: name.to_owned(),
            task,
        });
        json!({
            "name": name,
            "config": self.connect.shown(&connector.config),
            "tasks": tasks.collect::<Vec<_>>(),
            "type": connector.kind,
        })
    }

    fn state(&self, status: &Status, connector: &Connector) -> TaskStatus {
        let worker_id = status.worker_id.as_deref().unwrap_or(&self.worker_id);
        TaskStatus {
            state: text_of(status.state),
            worker_id: Some(worker_id.to_owned()),
            version: Some(connector.version.clone()),
            trace: status.trace.clone(),
            ..TaskStatus::default()
        }
    }

    fn status(&self, name: &str, connector: &Connector) -> ConnectorStatus {
        let task = |(id, task): (usize, &crate::herder::Task)| {
            let mut state = self.state(&task.status, connector);
            state.id = Some(id);

            let is_here = task
                .status
                .worker_id
                .as_deref()
                .is_none_or(|worker| worker == &*self.worker_id);
            let id = TaskId {
                connector: name.to_owned(),
                task: id,
            };
            let is_healthy = if is_here {
                self.add_progress(&id, &mut state)
            } else {
                task.status.trace.as_ref().map(|_| false)
            };
            let health = match (task.status.state, is_healthy) {
                (State::Failed, _) | (_, Some(false)) => "unhealthy",
                (State::Running, Some(true)) => "healthy",
                _ => "unknown",
            };
            state.health = Some(health.to_owned());
            state
        };

        ConnectorStatus {
            name: name.to_owned(),
            connector: self.state(&connector.status, connector),
            tasks: connector.tasks.iter().enumerate().map(task).collect(),
            kind: Some(text_of(connector.kind)),
            sql_name: connector.config.get(connect_api::managed::NAME).cloned(),
            owner: owner_of(&connector.config).map(|it| it.principal().to_owned()),
        }
    }

    /// Adds what only the worker of a task knows. Returns whether the task is healthy.
    fn add_progress(&self, id: &TaskId, state: &mut TaskStatus) -> Option<bool> {
        let metrics = self.connect.shared.metrics.find(id)?;
        let now = Instant::now();
        let health = metrics.health().clone();
        let numbers = health
            .numbers(now)
            .into_iter()
            .chain([("dropped_records", metrics.errors.skipped.get())]);
        let numbers = numbers
            .chain(Some(("last_error_ms", metrics.errors.last_ms.get())).filter(|(_, at)| *at > 0));

        state.last_progress_ms = self.connect.last_progress_ms(id);
        state.waits_for = health.awaited(now);
        state.wait_kind = health.awaited_kind().map(|kind| kind.name().to_owned());
        state.warnings = health.warnings().into_iter().cloned().collect();
        state.past_warnings = health.past_warnings(now);
        state.progress = numbers.collect();
        state.urgent.clone_from(&health.progress.urgent);
        state.tables = health.tables(now);
        health.is_healthy(now)
    }
}

/// Returns the word that JSON has for a variant.
fn text_of(variant: impl serde::Serialize) -> String {
    json!(variant).as_str().unwrap_or_default().to_owned()
}

impl Call {
    /// Returns the status as the caller may see it.
    async fn status(&self, name: &str, connector: &Connector) -> ApiResult<Value> {
        self.redacted(
            connector.kind,
            &connector.config,
            json!(self.api.status(name, connector)),
        )
        .await
    }

    /// Gives the connector in the path this configuration, on the worker that was chosen.
    async fn configure(&self, config: Settings) -> ApiResult<Response> {
        let config = self.with_owner(&self.name, config).await?;
        if self.is_forwarded {
            return self.put_in_java(config).await;
        }
        let (connector, is_new) = self.api.connect.put(&self.name, config).await?;
        Ok(self.configured(&self.name, self.api.info(&self.name, &connector), is_new))
    }
}

async fn list(call: Call) -> ApiResult<Json<Value>> {
    let all = call.api.connect.look(|herder| {
        herder
            .connectors()
            .map(|(name, connector)| (name.to_owned(), connector.clone()))
            .collect::<Vec<_>>()
    });
    let mut all = all.await?;
    let rights = |all: &[(String, Connector)], operation| {
        all.iter()
            .map(|(name, _)| on_connector(operation, name))
            .collect::<Vec<_>>()
    };
    let mut is_visible = call
        .caller
        .has(&rights(&all, Operation::Describe))
        .await?
        .into_iter();
    all.retain(|_| is_visible.next() == Some(true));

    let expanded: Vec<_> = call.parameters("expand").collect();
    let shows_config = call
        .caller
        .has(&rights(&all, Operation::DescribeConfigs))
        .await?;
    let mut listing = Map::new();

    for ((name, connector), shows_config) in all.into_iter().zip(shows_config) {
        let mut parts = Map::new();
        if expanded.contains(&"status") {
            parts.insert("status".to_owned(), call.status(&name, &connector).await?);
        }
        if expanded.contains(&"info") && shows_config {
            parts.insert("info".to_owned(), call.api.info(&name, &connector));
        }
        listing.insert(name, parts.into());
    }

    Box::pin(call.list_java(&mut listing)).await?;
    Ok(Json(if expanded.is_empty() {
        listing.keys().cloned().collect()
    } else {
        listing.into()
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Create {
    name: Option<String>,
    config: Option<Map<String, Value>>,
    initial_state: Option<String>,
}

async fn create(mut call: Call) -> ApiResult<Response> {
    let Create {
        name,
        config,
        initial_state,
    } = call.body()?;
    let config = settings(config.ok_or_else(|| bad_request("The request has no `config`"))?)?;
    let name = name
        .or_else(|| config.get("name").cloned())
        .unwrap_or_default()
        .trim()
        .to_owned();
    call.caller
        .require(&[on_connector(Operation::AlterConfigs, &name)])
        .await?;

    let target = match initial_state
        .as_deref()
        .map(str::to_ascii_uppercase)
        .as_deref()
    {
        None | Some("RUNNING") => Target::Running,
        Some("PAUSED") => Target::Paused,
        Some("STOPPED") => Target::Stopped,
        Some(other) => {
            return Err(bad_request(format!(
                "initial_state must be RUNNING, PAUSED or STOPPED, not {other}"
            )));
        }
    };

    let reservation = call.reserve(&name)?;
    call.choose_worker(&name, &config).await?;

    // The worker that has the name may lack the class, and would report only that.
    if reservation.is_some() && call.stored_config(&name).await.is_ok() {
        return Err(Problem::from(Refusal::Exists(name)).into());
    }

    let config = call.with_owner(&name, config).await?;
    if call.is_forwarded {
        return Box::pin(call.create_in_java(&name, config, initial_state)).await;
    }

    let connector = call.api.connect.create(&name, config, target).await?;
    Ok(call.configured(&name, call.api.info(&name, &connector), true))
}

async fn info(Call { api, name, .. }: Call) -> ApiResult<Json<Value>> {
    Ok(Json(api.info(&name, &api.connect.connector(&name).await?)))
}

async fn config(Call { api, name, .. }: Call) -> ApiResult<Response> {
    let connector = api.connect.connector(&name).await?;
    Ok(Json(api.connect.shown(&connector.config)).into_response())
}

async fn put_config(mut call: Call) -> ApiResult<Response> {
    let name = call.name.clone();
    let config = settings(call.body()?)?;
    let _reservation = call.reserve(&name)?;
    call.choose_worker(&name, &config).await?;
    call.configure(config).await
}

async fn patch_config(mut call: Call) -> ApiResult<Response> {
    let name = call.name.clone();
    call.locate(&name).await?;
    let mut config = call.stored_config(&name).await?;
    for (key, value) in call.body::<Map<_, _>>()? {
        match text(&key, value)? {
            Some(value) => config.insert(key, value),
            None => config.remove(&key),
        };
    }
    call.configure(config).await
}

async fn status(call: Call) -> ApiResult<Json<Value>> {
    let name = &call.name;
    match call.api.connect.connector(name).await {
        Ok(connector) => Ok(Json(call.status(name, &connector).await?)),
        Err(Problem::Unknown(_)) => Err(ErrorResponse(
            StatusCode::NOT_FOUND,
            format!("No status found for connector {name}"),
        )),
        Err(problem) => Err(problem.into()),
    }
}

async fn tasks(Call { api, name, .. }: Call) -> ApiResult<Json<Value>> {
    let connector = api.connect.connector(&name).await?;
    let info = |(task, of): (usize, &crate::herder::Task)| json!({ "id": { "connector": name, "task": task }, "config": api.connect.shown(&of.config) });
    Ok(Json(connector.tasks.iter().enumerate().map(info).collect()))
}

/// Reads the number of a task in a path.
fn task_id(connector: String, task: &str) -> ApiResult<TaskId> {
    let unknown = |_| ErrorResponse(StatusCode::NOT_FOUND, "HTTP 404 Not Found".to_owned());
    Ok(TaskId {
        connector,
        task: task.parse().map_err(unknown)?,
    })
}

async fn task_status(call: Call) -> ApiResult<Json<Value>> {
    let id = task_id(call.name.clone(), &call.task)?;
    let status = match call.api.connect.connector(&id.connector).await {
        Ok(connector) => call.status(&id.connector, &connector).await?["tasks"]
            .get(id.task)
            .cloned()
            .unwrap_or_default(),
        Err(Problem::Unknown(_)) => Value::Null,
        Err(problem) => return Err(problem.into()),
    };

    match status {
        Value::Null => Err(ErrorResponse(
            StatusCode::NOT_FOUND,
            format!("No status found for task {id}"),
        )),
        status => Ok(Json(status)),
    }
}

async fn restart(call: Call) -> ApiResult<Response> {
    let includes_tasks = call.has_parameter("includeTasks", "true");
    let only_failed = call.has_parameter("onlyFailed", "true");
    let request = Request::Restart {
        name: call.name.clone(),
        includes_tasks,
        only_failed,
    };
    let connector = call.api.connect.request(request).await?;

    match connector.filter(|_| includes_tasks || only_failed) {
        Some(connector) => Ok((
            StatusCode::ACCEPTED,
            Json(call.status(&call.name, &connector).await?),
        )
            .into_response()),
        None => {
            call.api.connect.restarted(&call.name).await?;
            Ok(StatusCode::NO_CONTENT.into_response())
        }
    }
}

async fn accept_loss(call: Call) -> ApiResult<Json<Value>> {
    let connector = call.api.connect.connector(&call.name).await?;
    let accepted = json!({ "accepted": call.api.connect.accept_loss(&call.name).await? });
    Ok(Json(
        call.redacted(connector.kind, &connector.config, accepted)
            .await?,
    ))
}

async fn restart_task(
    Call {
        api, name, task, ..
    }: Call,
) -> ApiResult<StatusCode> {
    api.connect
        .request(Request::RestartTask(task_id(name, &task)?))
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn set_target_state(
    api: &Api,
    name: String,
    target: Target,
    done: StatusCode,
) -> ApiResult<StatusCode> {
    match api
        .connect
        .request(Request::SetTargetState(name.clone(), target))
        .await
    {
        Ok(_) => Ok(done),
        Err(Problem::Unknown(_)) => Err(ErrorResponse(
            StatusCode::NOT_FOUND,
            format!("Unknown connector {name}"),
        )),
        Err(problem) => Err(problem.into()),
    }
}

async fn pause(Call { api, name, .. }: Call) -> ApiResult<StatusCode> {
    set_target_state(&api, name, Target::Paused, StatusCode::ACCEPTED).await
}

async fn resume(Call { api, name, .. }: Call) -> ApiResult<StatusCode> {
    set_target_state(&api, name, Target::Running, StatusCode::ACCEPTED).await
}

async fn stop(Call { api, name, .. }: Call) -> ApiResult<StatusCode> {
    set_target_state(&api, name, Target::Stopped, StatusCode::NO_CONTENT).await
}

async fn delete(Call { api, name, .. }: Call) -> ApiResult<StatusCode> {
    api.connect.request(Request::Delete(name)).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn offsets(Call { api, name, .. }: Call) -> ApiResult<Json<Value>> {
    Ok(Json(
        json!({ "offsets": api.connect.offsets(&name).await? }),
    ))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Offsets {
    #[serde(default)]
    offsets: Vec<Position>,
}

async fn alter_offsets(call: Call) -> ApiResult<Json<Value>> {
    let Offsets { offsets } = call.body()?;
    call.api
        .connect
        .alter_offsets(&call.name, Some(offsets))
        .await?;
    Ok(Json(
        json!({ "message": "The offsets for this connector have been altered successfully" }),
    ))
}

async fn reset_offsets(Call { api, name, .. }: Call) -> ApiResult<Json<Value>> {
    api.connect.alter_offsets(&name, None).await?;
    Ok(Json(
        json!({ "message": "The offsets for this connector have been reset successfully" }),
    ))
}

/// Fails if the worker's settings forbid something about topics.
fn check_topics(api: &Api, key: &str, text: &str) -> ApiResult<()> {
    if api.connect.config().boolean(key) {
        Ok(())
    } else {
        Err(ErrorResponse(StatusCode::FORBIDDEN, text.to_owned()))
    }
}

async fn topics(Call { api, name, .. }: Call) -> ApiResult<Json<Value>> {
    check_topics(&api, "topic.tracking.enable", "Topic tracking is disabled.")?;
    let key = name.clone();
    let topics = api.connect.look(move |herder| {
        herder
            .connector(&key)
            .map(|connector| connector.topics.clone())
    });
    Ok(Json(
        json!({ name: { "topics": topics.await?.unwrap_or_default() } }),
    ))
}

async fn reset_topics(Call { api, name, .. }: Call) -> ApiResult<StatusCode> {
    check_topics(&api, "topic.tracking.enable", "Topic tracking is disabled.")?;
    check_topics(
        &api,
        "topic.tracking.allow.reset",
        "Topic tracking reset is disabled.",
    )?;
    match api
        .connect
        .request(Request::ResetTopics(name.clone()))
        .await
    {
        Err(problem) if problem != Refusal::UnknownConnector(name).into() => Err(problem.into()),
        _ => Ok(StatusCode::ACCEPTED),
    }
}
