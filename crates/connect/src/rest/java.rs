//! Forwards requests to the Java worker after their rights were checked, and hides passwords and
//! records in its responses.
//!
//! A connector stays on the worker that has it. Requests about a connector of this worker never
//! wait for the other one.

use super::{
    api::{ApiResult, Call, Endpoint, ErrorResponse, bad_request, endpoint},
    rights::on_connector,
};
use crate::{
    Error,
    config_def::{ConfigDef, Settings},
    connector::Step,
    runtime::{
        admission::readmit_to_java,
        denial::DENIAL,
        guard::owner_of,
        java_worker::{
            FORWARDED, JavaConnector, JavaWorker, Reservation, connector_path, items, message_of,
            settings_of,
        },
        messages::Problem,
    },
    settings::{
        java::{class_of, is_chosen, is_needed, plugins},
        jvm::OVERRIDES,
    },
};
use axum::{
    Json,
    response::{IntoResponse, Response},
};
use connect_api::secrets::{self, Secrets};
use serde_json::{Map, Value, json};
use std::sync::Arc;
use web::{Method, Operation, StatusCode, percent_encode};

const SAME_NAME: &str = "the Java worker has a connector of the same name, which is not shown; delete one, and give \
     each worker its own `group.id` and storage topics";

/// Like [`endpoint`], for a request that the Java worker gets if it has the connector in the path.
pub(super) fn relayed<F: Future<Output: IntoResponse> + Send + 'static>(
    handler: fn(Call) -> F,
) -> Endpoint {
    with_relay(endpoint(handler))
}

fn with_relay(own: Endpoint) -> Endpoint {
    Endpoint(Arc::new(move |mut call: Call| {
        let own = own.clone();
        Box::pin(async move {
            let name = call.name.clone();
            let located = call.locate(&name).await;
            match located {
                Ok(_) if call.is_forwarded => Box::pin(call.relay()).await.into_response(),
                Ok(_) => own.0(call).await,
                Err(error) => error.into_response(),
            }
        })
    }))
}

impl From<Error> for ErrorResponse {
    fn from(error: Error) -> Self {
        let status = match error.is_retriable() {
            true => StatusCode::SERVICE_UNAVAILABLE,
            false if error.trace().contains(DENIAL) => StatusCode::FORBIDDEN,
            false => StatusCode::BAD_REQUEST,
        };
        Self(status, error.to_string())
    }
}

/// Where a connector runs.
impl Call {
    pub(super) fn java_worker(&self) -> ApiResult<Option<Arc<JavaWorker>>> {
        let java = Some(self.api.connect.shared.java.clone()).filter(|java| java.is_used());
        if java.is_some() && self.headers.contains_key(FORWARDED) {
            let text = "this address is not Apache Kafka's worker, but one that forwards connectors \
                 itself";
            return Err(ErrorResponse(StatusCode::LOOP_DETECTED, text.to_owned()));
        }
        Ok(java)
    }

    fn java(&self) -> &JavaWorker {
        &self.api.connect.shared.java
    }

    /// Finds out which worker has a connector. Returns whether there are two workers, and neither
    /// has it.
    pub(super) async fn locate(&mut self, name: &str) -> ApiResult<bool> {
        let Some(java) = self.java_worker()? else {
            return Ok(false);
        };
        match self.api.connect.connector(name).await {
            Ok(_) => return Ok(false),
            Err(Problem::Unknown(_)) => {}
            Err(problem) => return Err(problem.into()),
        }
        self.java_connectors = java.connectors().await?;
        self.is_forwarded = self.java_connectors.contains_key(name);
        Ok(!self.is_forwarded)
    }

    /// Chooses the worker for a configuration. A class that both lack stays here, where its error
    /// has a suggestion.
    pub(super) fn choose_worker<'a>(
        &'a mut self,
        name: &'a str,
        settings: &'a Settings,
    ) -> Step<'a, ApiResult<()>> {
        Box::pin(async move {
            let needs_java = is_needed(self.api.connect.catalogue(), settings);
            let is_new = match self.locate(name).await {
                // A built-in connector does not depend on Java, unless that is known to have its name.
                Err(outage) if outage.0 == StatusCode::SERVICE_UNAVAILABLE && !needs_java => {
                    self.java_connectors = self.java().last_connectors();
                    if self.java_connectors.contains_key(name) {
                        return Err(outage);
                    }
                    true
                }
                located => located?,
            };

            if is_new && needs_java {
                self.is_forwarded =
                    is_chosen(settings) || self.java().has_class(class_of(settings)).await?;
            }
            Ok(())
        })
    }

    pub(super) fn reserve(&self, name: &str) -> ApiResult<Option<Reservation>> {
        let busy = || {
            ErrorResponse(
                StatusCode::CONFLICT,
                format!("Another request configures {name}; try again"),
            )
        };
        self.java_worker()?
            .map(|java| java.reserve(name).ok_or_else(busy))
            .transpose()
    }

    /// Returns the configuration of a connector that was located.
    pub(super) async fn stored_config(&self, name: &str) -> Result<Settings, Problem> {
        match self.java_connectors.get(name) {
            Some(connector) => Ok(connector.config.clone()),
            None => Ok(self.api.connect.connector(name).await?.config),
        }
    }
}

/// Requests to the Java worker.
impl Call {
    pub(super) async fn create_in_java(
        &self,
        name: &str,
        settings: Settings,
        state: Option<String>,
    ) -> ApiResult<Response> {
        connector_path(name, "")?;
        let (settings, mask) = self.with_passwords(name, settings).await?;
        let mut body = json!({ "name": name, "config": settings });
        // Old versions refuse this field.
        if let Some(state) = state {
            body["initial_state"] = state.to_ascii_uppercase().into();
        }
        self.require_default_converters(&settings).await?;
        let response = self.java().send(Method::POST, "/connectors", &body).await?;
        let (_, info) = self.with_remedy(mask.check(response), &settings).await?;
        self.java().remember(name, &info);
        Ok(self.configured(name, self.shown_info(&mask, info), true))
    }

    pub(super) fn put_in_java(&self, settings: Settings) -> Step<'_, ApiResult<Response>> {
        Box::pin(async move {
            let path = connector_path(&self.name, "/config")?;
            let (settings, mask) = self.with_passwords(&self.name, settings).await?;
            self.require_default_converters(&settings).await?;
            let response = self
                .java()
                .send(Method::PUT, &path, &json!(settings))
                .await?;
            let (status, info) = self.with_remedy(mask.check(response), &settings).await?;
            self.java().remember(&self.name, &info);
            Ok(self.configured(
                &self.name,
                self.shown_info(&mask, info),
                status == StatusCode::CREATED,
            ))
        })
    }

    pub(super) async fn validate_in_java(&self, settings: Settings) -> ApiResult<Value> {
        let name = settings.get("name").cloned().unwrap_or_default();
        let (settings, mask) = self.with_passwords(&name, settings).await?;
        let path = format!(
            "/connector-plugins/{}/config/validate",
            percent_encode(class_of(&settings))
        );
        let (_, mut result) = mask.check(
            self.java()
                .send(Method::PUT, &path, &json!(settings))
                .await?,
        )?;
        let shown = secrets::hide(Some(&mask.passwords), &settings);

        for entry in items_mut(&mut result, "configs")
            .iter_mut()
            .filter_map(|entry| entry.get_mut("value"))
        {
            // Java returns the values with their references resolved.
            if let Some(value) = entry["name"].as_str().and_then(|key| shown.get(key)) {
                entry["value"] = value.as_str().into();
            }
            items_mut(entry, "errors")
                .iter_mut()
                .for_each(|error| mask.hide(error));
        }
        Ok(result)
    }

    /// A child has the default converters of this worker, but Java's validation ignores defaults.
    async fn require_default_converters(&self, settings: &Settings) -> ApiResult<()> {
        let config = self.api.connect.config();
        for key in ["key.converter", "value.converter"] {
            let is_inherited = self.java().is_child()
                && !settings.contains_key(key)
                && !config.with_prefix(OVERRIDES).contains_key(key);
            let class = config.string(key);
            if is_inherited && !self.java().has_class(class).await? {
                let remedy = self.remedy(&format!("{key}."), class);
                return Err(bad_request(format!(
                    "The connector inherits the worker's `{key}`. {remedy}"
                )));
            }
        }
        Ok(())
    }

    /// Explains a refusal by the first class that Java lacks, if there is one.
    async fn with_remedy<T>(&self, result: ApiResult<T>, settings: &Settings) -> ApiResult<T> {
        let Err(ErrorResponse(StatusCode::BAD_REQUEST, message)) = result else {
            return result;
        };
        for (prefix, class) in plugins(settings) {
            if let Ok(false) = self.java().has_class(class).await {
                let remedy = self.remedy(&prefix, class);
                return Err(bad_request(format!("{remedy}. {message}")));
            }
        }
        Err(bad_request(message))
    }

    /// `prefix` is that of the class's settings.
    fn remedy(&self, prefix: &str, class: &str) -> String {
        let mut text = if self.java().is_child() {
            format!("Java lacks {class}; add its jars with `mainstem connect install`")
        } else {
            format!("Java lacks {class}; add its jars to the Java worker's `plugin.path`")
        };
        let key = prefix.trim_end_matches('.');
        if key.ends_with(".converter") {
            text += &format!(", or set `{key}=org.apache.kafka.connect.json.JsonConverter`");
        } else if !key.is_empty() && self.api.connect.catalogue().definition(class).is_some() {
            text += ", or do this step in SQL: built-in classes run only in built-in connectors";
        }
        text
    }

    /// Replaces `[hidden]` by the stored passwords. The caller has been admitted as the owner.
    async fn with_passwords(
        &self,
        name: &str,
        mut settings: Settings,
    ) -> ApiResult<(Settings, Mask)> {
        if let Some(known) = self.java_connectors.get(name) {
            secrets::restore(&mut settings, &known.config);
        }
        let mask = Mask::new(self.java(), &settings).await?;
        if let Some(key) = secrets::unknown(Some(&mask.passwords), &settings).next() {
            return Err(bad_request(format!(
                "{key} is `[hidden]`, but no such password is stored; write the password"
            )));
        }
        Ok((settings, mask))
    }

    async fn relay(&self) -> ApiResult<Response> {
        let java = self.java();
        let connector = &self.java_connectors[&self.name];
        let route: Vec<_> = self
            .path
            .split('/')
            .skip(3)
            .filter(|segment| !segment.is_empty())
            .collect();
        let mut rest = route
            .iter()
            .fold(String::new(), |path, segment| path + "/" + segment);

        match route[..] {
            ["tasks", task, _] if task.parse::<u32>().is_err() => {
                return Err(ErrorResponse(
                    StatusCode::NOT_FOUND,
                    "HTTP 404 Not Found".to_owned(),
                ));
            }
            ["accept-loss"] => {
                return Err(bad_request(
                    "The Java worker reports no losses; stop the connector, and set its offsets",
                ));
            }
            [.., "resume" | "restart"] => {
                readmit_to_java(&self.api.connect.shared, java, &self.name, connector).await?;
            }
            _ => {}
        }

        if route == ["restart"] {
            let [tasks, failed] =
                ["includeTasks", "onlyFailed"].map(|name| self.has_parameter(name, "true"));
            rest += &format!("?includeTasks={tasks}&onlyFailed={failed}");
        }

        let body = if self.method == Method::PATCH {
            self.body()?
        } else {
            Value::Null
        };
        let method = if self.method == Method::HEAD {
            Method::GET
        } else {
            self.method.clone()
        };
        let path = connector_path(&self.name, &rest)?;
        let mask = Mask::new(java, &connector.config).await?;
        let (status, body) = mask.check(java.send(method, &path, &body).await?)?;
        let body = match route[..] {
            _ if body.is_null() => return Ok(status.into_response()),
            [] => self.shown_info(&mask, body),
            ["config"] => self.shown_config(&mask, &body),
            ["tasks"] => items(&body)
                .iter()
                .map(|task| self.shown_task(&mask, task.clone()))
                .collect(),
            [.., "status" | "restart"] => self.shown_status(&mask, connector, body).await?,
            _ => body,
        };
        Ok((status, Json(body)).into_response())
    }

    /// Adds the connectors that the caller may see to a listing, with the parts that `expand` asks
    /// for.
    pub(super) async fn list_java(&self, listing: &mut Map<String, Value>) -> ApiResult<()> {
        let Some(java) = self
            .java_worker()?
            .filter(|_| !self.has_parameter("java", "false"))
        else {
            return Ok(());
        };

        let connectors = java.connectors().await?;
        let statuses = java.statuses(&connectors).await?;
        let rights = |operation| {
            connectors
                .keys()
                .map(|name| on_connector(operation, name))
                .collect::<Vec<_>>()
        };
        let is_visible = self.caller.has(&rights(Operation::Describe)).await?;
        let shows_config = self.caller.has(&rights(Operation::DescribeConfigs)).await?;

        for (index, ((name, connector), status)) in connectors.iter().zip(statuses).enumerate() {
            if let Some(own) = listing.get_mut(name) {
                if let Some(state) = own.pointer_mut("/status/connector") {
                    state["warnings"] = json!([SAME_NAME]);
                }
            } else if is_visible[index] {
                let mask = Mask::new(&java, &connector.config).await?;
                let mut parts = Map::new();
                if self.has_parameter("expand", "status") {
                    parts.insert(
                        "status".to_owned(),
                        self.shown_status(&mask, connector, status).await?,
                    );
                }
                if self.has_parameter("expand", "info") && shows_config[index] {
                    parts.insert(
                        "info".to_owned(),
                        self.shown_info(&mask, connector.info.clone()),
                    );
                }
                listing.insert(name.clone(), parts.into());
            }
        }

        listing.sort_keys();
        Ok(())
    }
}

/// What the caller sees of a response.
impl Call {
    fn shown_config(&self, mask: &Mask, config: &Value) -> Value {
        json!(
            self.api
                .connect
                .shown_by(Some(&mask.passwords), &settings_of(config))
        )
    }

    fn shown_info(&self, mask: &Mask, mut info: Value) -> Value {
        if let Some(config) = info.get_mut("config") {
            *config = self.shown_config(mask, config);
        }
        info
    }

    /// A connector can give its passwords to its tasks under other names.
    fn shown_task(&self, mask: &Mask, task: Value) -> Value {
        let mut task = self.shown_info(mask, task);
        if let Some(Value::Object(config)) = task.get_mut("config") {
            config.values_mut().for_each(|value| mask.hide(value));
        }
        task
    }

    /// Takes the status of a connector, or of one task.
    async fn shown_status(
        &self,
        mask: &Mask,
        connector: &JavaConnector,
        mut status: Value,
    ) -> ApiResult<Value> {
        items_mut(&mut status, "tasks")
            .iter_mut()
            .for_each(|task| mask.annotate(task));
        if status["connector"].is_object() {
            mask.annotate(&mut status["connector"]);
            if let Some(denial) = status["name"]
                .as_str()
                .and_then(|name| self.java().denial(name))
            {
                status["connector"]["trace"] = denial.into();
                status["connector"]["health"] = "unhealthy".into();
            }
            if let Some(owner) = owner_of(&connector.config) {
                status["owner"] = owner.principal().into();
            }
        } else {
            mask.annotate(&mut status);
        }

        self.redacted(connector.kind(), &connector.config, status)
            .await
    }
}

/// Takes the passwords of one connector out of responses.
struct Mask {
    passwords: ConfigDef,
    secrets: Secrets,
}

impl Mask {
    async fn new(java: &JavaWorker, settings: &Settings) -> ApiResult<Self> {
        let passwords = Box::pin(java.passwords(settings)).await?;
        Ok(Self {
            secrets: Secrets::new(Some(&passwords), settings, settings),
            passwords,
        })
    }

    fn hide(&self, value: &mut Value) {
        if let Value::String(text) = value {
            *text = self.secrets.hide(text);
        }
    }

    /// Passes a successful response through, and turns any other into an error.
    fn check(&self, (status, body): (StatusCode, Value)) -> ApiResult<(StatusCode, Value)> {
        let message = self.secrets.hide(message_of(&body));
        let status = match status {
            _ if status.is_success() => return Ok((status, body)),
            _ if message.contains("Failed to find any class") => StatusCode::BAD_REQUEST,
            // It is about the login of this worker, not the caller's.
            StatusCode::UNAUTHORIZED => StatusCode::BAD_GATEWAY,
            other => other,
        };
        Err(ErrorResponse(
            status,
            format!("{message} (from the Java worker)"),
        ))
    }

    /// Marks the state of a connector or a task. Java does not say whether one that runs gets work
    /// done.
    fn annotate(&self, state: &mut Value) {
        let health = if state["state"] == "FAILED" {
            "unhealthy"
        } else {
            "unknown"
        };
        let Value::Object(fields) = state else { return };
        if let Some(trace) = fields.get_mut("trace") {
            self.hide(trace);
            if let Some(explained) = trace.as_str().and_then(with_version_advice) {
                *trace = explained.into();
            }
        }
        fields.insert("health".to_owned(), health.into());
        fields.insert("runtime".to_owned(), "java".into());
    }
}

/// Explains a trace in which a plug-in misses a class or a method of Kafka itself. The advice goes
/// into the first line, because lists show only that.
fn with_version_advice(trace: &str) -> Option<String> {
    const LINKAGE_ERRORS: [&str; 3] = [
        "IllegalAccessError",
        "NoClassDefFoundError",
        "NoSuchMethodError",
    ];
    let is_mismatch = |line: &str| {
        LINKAGE_ERRORS.iter().any(|error| line.contains(error))
            && line.replace('/', ".").contains("org.apache.kafka.")
    };

    let (first, rest) = trace.split_once('\n')?;
    trace.lines().any(is_mismatch).then(|| {
        format!(
            "{first}; the plug-in seems to be built for another release of Kafka, so upgrade it, \
             or run that release's worker and name it in `mainstem.java.worker.url`\n{rest}"
        )
    })
}

fn items_mut<'a>(object: &'a mut Value, field: &str) -> &'a mut [Value] {
    object
        .get_mut(field)
        .and_then(Value::as_array_mut)
        .map(Vec::as_mut_slice)
        .unwrap_or_default()
}
