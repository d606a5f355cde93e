//! `/java-plugins`: installs, lists and removes plug-ins in Java. Kafka Connect does not have this.
//!
//! A client uploads the jars in pieces, and then repeats a `POST` while the status is 202. In a
//! group, the leader passes each request to all workers in turn, so that they restart their Java
//! one after the other.

use super::api::{Api, ApiResult, Call, ErrorResponse, bad_request, endpoint};
use crate::{
    distributed::forward,
    jvm::{self, Change, Installer, Name},
    runtime::java_worker::message_of,
    settings::jvm::{ENABLE, INSTALLERS},
};
use axum::Json;
use serde::Deserialize;
use serde_json::{Value, json};
use std::sync::Arc;
use web::{Method, Need, Operation, Routes, StatusCode};

/// The id that a client gives to all requests of one change. The console does not pass this header
/// on, so it opens no way to a worker on loopback.
const CHANGE_ID: &str = "X-Mainstem-Change";
/// Says who has passed a request on: `follower` or `leader`.
const SENDER: &str = "X-Mainstem-Sender";

pub(super) fn add_routes(routes: Routes<Api>) -> Routes<Api> {
    const ADMINISTER: Need = Need::Cluster(Operation::Alter);
    routes
        .get(
            "/java-plugins",
            Need::Cluster(Operation::Describe),
            endpoint(list),
        )
        .put(
            "/java-plugins/{plugin}/jars/{jar}",
            ADMINISTER,
            endpoint(change),
        )
        .post("/java-plugins/{plugin}", ADMINISTER, endpoint(change))
        .delete("/java-plugins/{plugin}", ADMINISTER, endpoint(change))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Installation {
    bytes: u64,
    kafka_home: Option<String>,
}

fn response_to(error: &jvm::Error) -> ErrorResponse {
    use jvm::Error::{InUse, IncompleteUpload, InvalidName, NoClasses, NotInstalled, WrongKafka};
    let status = match error {
        InvalidName(_) | IncompleteUpload { .. } | NoClasses(_) | WrongKafka(_) => {
            StatusCode::BAD_REQUEST
        }
        NotInstalled(_) => StatusCode::NOT_FOUND,
        InUse(_) => StatusCode::CONFLICT,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    ErrorResponse(status, error.to_string())
}

impl From<jvm::Error> for ErrorResponse {
    fn from(error: jvm::Error) -> Self {
        response_to(&error)
    }
}

async fn list(call: Call) -> Json<Vec<Value>> {
    Json(call.installed_classes())
}

async fn change(call: Call) -> ApiResult<(StatusCode, Json<Value>)> {
    let installer = call.installer()?;
    let status = Box::pin(call.change_everywhere(installer)).await?;

    if call.method == Method::PUT {
        call.caller.audit_no_change();
        return Ok((status, Json(json!({}))));
    }
    let mut classes = call.installed_classes();
    classes.retain(|class| class["plugin"] == call.name);
    Ok((
        status,
        Json(json!({ "done": status == StatusCode::OK, "classes": classes })),
    ))
}

impl Call {
    fn installed_classes(&self) -> Vec<Value> {
        let connect = &self.api.connect;
        let mut listing = Vec::new();
        for (plugin, classes) in connect.installer.iter().flat_map(|it| it.installed()) {
            for class in classes {
                let mut entry = json!(class);
                entry["plugin"] = plugin.as_str().into();
                entry["built_in"] = connect
                    .catalogue()
                    .definition(&class.class)
                    .is_some()
                    .into();
                listing.push(entry);
            }
        }
        listing
    }

    /// A plug-in runs with all rights of the worker, so an open port must not take one.
    fn installer(&self) -> ApiResult<Arc<Installer>> {
        let connect = &self.api.connect;
        let is_open = connect.security().login.is_none() && !self.api.is_on_loopback;
        match connect.config().lowercase(INSTALLERS).as_str() {
            "nobody" => Err(bad_request(format!(
                "This worker has `{INSTALLERS}=nobody`; put the plug-in into its `plugin.path`, and \
                 set `{ENABLE}=true`"
            ))),
            "administrators" if is_open => Err(bad_request(format!(
                "Only administrators install plug-ins, but this worker has no login, and other \
                 machines can reach it; give it a login, or set `{INSTALLERS}=anybody` if you trust \
                 its network"
            ))),
            _ => connect.installer.clone().ok_or_else(|| {
                bad_request(format!(
                    "This worker runs no Java itself, because it has `mainstem.java.worker.url` or \
                     `{ENABLE}=false`; remove that setting"
                ))
            }),
        }
    }

    async fn change_everywhere(&self, installer: Arc<Installer>) -> ApiResult<StatusCode> {
        let workers = match (self.api.connect.group_view(), self.header(SENDER)) {
            (None, _) | (_, Some("leader")) => return self.change_here(installer).await,
            (Some(view), _) if view.is_leader && view.is_ready => view.workers,
            (Some(view), None) if view.is_ready => {
                return self.pass_to(&view.leader_url, "follower").await;
            }
            _ => {
                let text = "The workers are rebalancing; run the command again";
                return Err(ErrorResponse(
                    StatusCode::SERVICE_UNAVAILABLE,
                    text.to_owned(),
                ));
            }
        };

        let own_url = self
            .api
            .connect
            .group
            .as_ref()
            .map(|group| &group.config.url);
        let mut absences = 0;
        for worker in &workers {
            let outcome = if Some(worker) == own_url {
                self.change_here(installer.clone()).await
            } else {
                self.pass_to(worker, "leader").await
            };

            match outcome {
                Ok(StatusCode::OK) => {}
                Ok(unfinished) => return Ok(unfinished),
                // A worker that has joined later need not have the plug-in.
                Err(ErrorResponse(StatusCode::NOT_FOUND, _))
                    if self.method == Method::DELETE && absences + 1 < workers.len() =>
                {
                    absences += 1;
                }
                Err(ErrorResponse(status, text)) => {
                    return Err(ErrorResponse(
                        status,
                        format!("{text} (on the worker {worker})"),
                    ));
                }
            }
        }
        Ok(StatusCode::OK)
    }

    async fn change_here(&self, installer: Arc<Installer>) -> ApiResult<StatusCode> {
        let plugin = Name::new(&self.name)?;
        let id = Name::new(self.header(CHANGE_ID).ok_or_else(|| {
            bad_request(format!(
                "The header {CHANGE_ID} is missing; use `mainstem connect install`"
            ))
        })?)?;

        let change = match self.method {
            Method::PUT => return self.store_piece(installer, id).await,
            Method::DELETE => Change::Uninstall,
            _ => {
                let Installation { bytes, kafka_home } = self.body()?;
                Change::Install { bytes, kafka_home }
            }
        };
        match installer.apply(id, plugin, change).await {
            None => Ok(StatusCode::ACCEPTED),
            Some(Ok(())) => Ok(StatusCode::OK),
            Some(Err(error)) => Err(response_to(&error)),
        }
    }

    async fn store_piece(&self, installer: Arc<Installer>, id: Name) -> ApiResult<StatusCode> {
        let jar = Name::new(&self.task)?;
        let offset = self.offset()?;
        let piece = self.bytes.clone();

        tokio::task::spawn_blocking(move || installer.append(&id, &jar, offset, &piece))
            .await
            .map_err(|error| {
                ErrorResponse(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
            })??;
        Ok(StatusCode::OK)
    }

    /// The other worker checks the caller's login again.
    async fn pass_to(&self, worker: &str, sender: &str) -> ApiResult<StatusCode> {
        let mut headers = vec![(SENDER, sender.to_owned())];
        for name in ["Authorization", "Content-Type", CHANGE_ID] {
            headers.extend(self.header(name).map(|value| (name, value.to_owned())));
        }
        headers.extend(
            self.caller
                .address()
                .map(|address| (web::FORWARDED_FOR, address.to_string())),
        );

        let path = format!("{}?offset={}", self.path, self.offset()?);
        let tls = self.api.connect.security().client_tls();
        let response = forward::send(
            (worker, tls),
            self.method.clone(),
            &path,
            headers,
            self.bytes.clone(),
        )
        .await?;
        if response.status.is_success() {
            return Ok(response.status);
        }

        let body = serde_json::from_slice(&response.body).unwrap_or_default();
        Err(ErrorResponse(response.status, message_of(&body).to_owned()))
    }

    fn offset(&self) -> ApiResult<u64> {
        let text = self.parameters("offset").next().unwrap_or("0");
        text.parse()
            .map_err(|_| bad_request(format!("`offset` must be a number, not {text}")))
    }

    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}
