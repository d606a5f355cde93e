//! The client for Apache Kafka's worker, which runs the connectors whose classes this worker lacks.
//!
//! That worker alone stores its connectors, with their owners among the settings. Its last list is
//! kept only to know which names are taken during an outage.

use crate::{
    Error, Result,
    catalogue::{Kind, names},
    config_def::{Config, ConfigDef, Settings, keys},
    connector::Step,
    settings::java::{is_addressable, plugins},
};
use base::CollectOrdered;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use web::{Method, StatusCode, Url, percent_encode};

/// Marks the requests of this client, so that a worker notices when it is its own Java worker.
pub(crate) const FORWARDED: &str = "X-Mainstem-Java-Worker";
/// For what a Java worker has in memory. Its health check gives up after 10 seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
/// After a timeout, callers get their error before they give up on this worker.
const SILENT_LOOKUP_TIMEOUT: Duration = Duration::from_secs(4);
/// It gives up other requests after 90 seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(92);
/// How often a request is repeated while the children of a group rebalance.
const REBALANCE_RETRIES: usize = 20;
const REBALANCE_BACKOFF: Duration = Duration::from_millis(500);

pub(crate) struct JavaWorker {
    client: web::Client,
    state: Mutex<State>,
}

/// Where the Java worker is.
#[derive(Clone, Default)]
pub(crate) enum Link {
    /// There is none.
    #[default]
    Unused,
    /// Somebody else runs it.
    External(Url),
    /// It is a child of this process, as in the remaining cases.
    Child(Url),
    Starting,
    /// It has failed for this reason, and has not started since.
    Down(String),
}

#[derive(Default)]
struct State {
    link: Link,
    last_connectors: JavaConnectors,
    /// The settings of each class that are passwords.
    passwords: BTreeMap<String, Vec<String>>,
    /// The names of the connectors that are being created, on either worker.
    reserved: BTreeSet<String>,
    /// `None` if the last round of supervision has not reached the worker.
    report: Option<Report>,
    /// Whether the last lookup has timed out.
    is_silent: bool,
}

/// What a round of supervision has found, by connector.
#[derive(Default)]
pub(crate) struct Report {
    /// Why the owner may no longer run it.
    pub(crate) denials: BTreeMap<String, String>,
    pub(crate) failures: Vec<(String, u64)>,
}

#[derive(Clone)]
pub(crate) struct JavaConnector {
    pub(crate) config: Settings,
    /// The response to `GET /connectors/NAME`.
    pub(crate) info: Value,
}

pub(crate) type JavaConnectors = BTreeMap<String, JavaConnector>;

impl JavaConnector {
    fn new(info: &Value) -> Self {
        Self {
            config: settings_of(&info["config"]),
            info: info.clone(),
        }
    }

    pub(crate) fn kind(&self) -> Kind {
        if self.info["type"] == "sink" {
            Kind::Sink
        } else {
            Kind::Source
        }
    }
}

/// Keeps a name from being given to a connector on each worker at the same time.
pub(crate) struct Reservation(Arc<JavaWorker>, String);

impl Drop for Reservation {
    fn drop(&mut self) {
        self.0.state().reserved.remove(&self.1);
    }
}

impl std::fmt::Debug for JavaWorker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JavaWorker").finish_non_exhaustive()
    }
}

impl JavaWorker {
    pub(crate) fn new(config: &Config) -> Result<Arc<Self>> {
        let mut java = Self {
            client: web::Client::new().with_pool(),
            state: Mutex::default(),
        };
        java.client.timeout = Some(REQUEST_TIMEOUT);

        let Some(url) = config.non_empty_string("mainstem.java.worker.url") else {
            return Ok(Arc::new(java));
        };
        let url = Url::parse(url).map_err(|error| {
            Error::new(format!(
                "mainstem.java.worker.url must look like http://HOST:PORT, but {error}"
            ))
        })?;
        let mut tls = config.with_prefix("mainstem.java.worker.");
        tls.retain(|key, _| key.starts_with("ssl."));

        let (tls, notices) = client::Tls::from_settings(tls)
            .map_err(|error| Error::new(format!("mainstem.java.worker.ssl is wrong: {error}")))?;
        for notice in notices {
            tracing::warn!("for the Java worker: {notice}");
        }

        java.client.tls = tls;
        java.set_link(Link::External(url));
        Ok(Arc::new(java))
    }

    pub(crate) fn link(&self) -> Link {
        self.state().link.clone()
    }

    pub(crate) fn set_link(&self, link: Link) {
        self.state().link = link;
        self.set_report(None);
    }

    pub(crate) fn is_used(&self) -> bool {
        !matches!(self.link(), Link::Unused)
    }

    pub(crate) fn is_child(&self) -> bool {
        matches!(self.link(), Link::Child(_))
    }

    /// Whether the last round of supervision has reached the worker.
    pub(crate) fn is_up(&self) -> bool {
        self.state().report.is_some()
    }

    pub(crate) fn last_connectors(&self) -> JavaConnectors {
        self.state().last_connectors.clone()
    }

    /// Adds a connector that was just configured to the last list.
    pub(crate) fn remember(&self, name: &str, info: &Value) {
        self.state()
            .last_connectors
            .insert(name.to_owned(), JavaConnector::new(info));
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> Result<web::Request> {
        let (Link::External(url) | Link::Child(url)) = self.link() else {
            return Err(self.outage("is not running"));
        };
        let request = self.client.request(method, &url, path);
        Ok(request
            .header("Accept", "application/json")
            .header(FORWARDED, "true"))
    }

    pub(crate) async fn exchange(&self, request: web::Request) -> Result<(StatusCode, Value)> {
        let response = request
            .send()
            .await
            .map_err(|error| self.outage(error.reason()))?;
        Ok((
            response.status,
            serde_json::from_slice(&response.body).unwrap_or_default(),
        ))
    }

    /// Returns the status and the JSON of any response. Null stands for no body, in both
    /// directions.
    pub(crate) fn send<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        body: &'a Value,
    ) -> Step<'a, Result<(StatusCode, Value)>> {
        Box::pin(async move {
            let mut retries = if self.is_child() {
                REBALANCE_RETRIES
            } else {
                0
            };
            loop {
                let mut request = self.request(method.clone(), path)?;
                if !body.is_null() {
                    request = request.json(body.to_string());
                }

                match self.exchange(request).await? {
                    (StatusCode::CONFLICT, _) if retries > 0 => retries -= 1,
                    response => return Ok(response),
                }
                tokio::time::sleep(REBALANCE_BACKOFF).await;
            }
        })
    }

    async fn look_up(&self, path: &str) -> Result<(StatusCode, Value)> {
        let limit = if self.state().is_silent {
            SILENT_LOOKUP_TIMEOUT
        } else {
            LOOKUP_TIMEOUT
        };
        let response =
            tokio::time::timeout(limit, self.send(Method::GET, path, &Value::Null)).await;
        self.state().is_silent = response.is_err();
        response.unwrap_or_else(|_| Err(self.outage("does not respond")))
    }

    /// Gives a worker that counts as silent the whole time to respond, since it may only be slow.
    pub(crate) async fn probe(&self) {
        let is_silent = self.state().is_silent;
        if is_silent
            && tokio::time::timeout(
                LOOKUP_TIMEOUT,
                self.send(Method::GET, "/health", &Value::Null),
            )
            .await
            .is_ok()
        {
            self.state().is_silent = false;
        }
    }

    /// Returns the JSON of a successful response.
    pub(crate) async fn get(&self, path: &str) -> Result<Value> {
        match self.look_up(path).await? {
            (StatusCode::OK, body) if !body.is_null() => Ok(body),
            (status, body) => Err(self.unexpected(status, &body)),
        }
    }

    /// Returns all connectors, or fails: a part of them would look as if the others were deleted.
    pub(crate) fn connectors(&self) -> Step<'_, Result<JavaConnectors>> {
        Box::pin(async move {
            // A worker that starts lists only what it has read so far. Old versions lack this
            // route.
            let (status, health) = self.look_up("/health").await?;
            if status.is_server_error() {
                return Err(self.unexpected(status, &health));
            }

            let Value::Object(all) = self.get("/connectors?expand=info").await? else {
                return Err(self.outage("does not respond as Kafka Connect does"));
            };
            let connector =
                |(name, parts): (String, Value)| (name, JavaConnector::new(&parts["info"]));
            let connectors: JavaConnectors = all.into_iter().map(connector).collect_map();
            self.state().last_connectors.clone_from(&connectors);
            Ok(connectors)
        })
    }

    /// Returns the status of each of these connectors, in their order. A new one has none yet, and
    /// counts as unassigned.
    pub(crate) async fn statuses(&self, connectors: &JavaConnectors) -> Result<Vec<Value>> {
        let all = self.get("/connectors?expand=status").await?;
        let status = |(name, connector): (&String, &JavaConnector)| match &all[name]["status"] {
            status if status.is_object() => status.clone(),
            _ => json!({
                "name": name, "connector": { "state": "UNASSIGNED", "worker_id": "" }, "tasks": [], "type": connector.kind(),
            }),
        };
        Ok(connectors.iter().map(status).collect())
    }

    /// Whether the worker has a plug-in with this name or short name.
    pub(crate) async fn has_class(&self, name: &str) -> Result<bool> {
        let plugins = self.get("/connector-plugins?connectorsOnly=false").await?;
        let mut classes = items(&plugins)
            .iter()
            .filter_map(|plugin| plugin["class"].as_str());
        Ok(classes.any(|class| {
            [Kind::Source, Kind::Converter]
                .into_iter()
                .any(|kind| names(class, kind).contains(&name))
        }))
    }

    /// Returns the settings that the plug-ins of a connector declare as passwords.
    pub(crate) async fn passwords(&self, settings: &Settings) -> Result<ConfigDef> {
        let mut all = ConfigDef::new();
        for (prefix, class) in plugins(settings) {
            let every_setting = || {
                let names = settings.keys().filter_map(|key| key.strip_prefix(&prefix));
                names
                    .filter(|name| !["name", "connector.class", "type"].contains(name))
                    .map(str::to_owned)
                    .collect()
            };

            for name in self
                .passwords_of(class)
                .await?
                .unwrap_or_else(every_setting)
            {
                all = all.merge(ConfigDef::of(vec![keys::secret(
                    &format!("{prefix}{name}"),
                    "",
                )]));
            }
        }
        Ok(all)
    }

    /// A class that the worker lacks has none. `None` for one that it cannot load, which must not
    /// keep all connectors from being listed.
    async fn passwords_of(&self, class: &str) -> Result<Option<Vec<String>>> {
        let known = self.state().passwords.get(class).cloned();
        if known.is_some() {
            return Ok(known);
        }

        let (status, all) = self
            .look_up(&format!(
                "/connector-plugins/{}/config",
                percent_encode(class)
            ))
            .await?;
        if status == StatusCode::INTERNAL_SERVER_ERROR {
            return Ok(None);
        }
        if status.is_server_error() {
            return Err(self.unexpected(status, &all));
        }

        let passwords = items(&all).iter().filter(|key| key["type"] == "PASSWORD");
        let passwords: Vec<_> = passwords
            .filter_map(|key| key["name"].as_str())
            .map(str::to_owned)
            .collect();
        if status.is_success() {
            self.state()
                .passwords
                .insert(class.to_owned(), passwords.clone());
        }
        Ok(Some(passwords))
    }

    /// Returns the topics that a connector has used. `None` if the worker does not track them.
    pub(crate) async fn topics(&self, name: &str) -> Result<Option<Vec<String>>> {
        let (status, body) = self.look_up(&connector_path(name, "/topics")?).await?;
        let topics = items(&body[name]["topics"])
            .iter()
            .filter_map(Value::as_str)
            .map(str::to_owned);
        match status {
            StatusCode::OK => Ok(Some(topics.collect())),
            StatusCode::FORBIDDEN => Ok(None),
            _ => Err(self.unexpected(status, &body)),
        }
    }

    /// Returns `None` if another request has the name.
    pub(crate) fn reserve(self: &Arc<Self>, name: &str) -> Option<Reservation> {
        let is_free = self.state().reserved.insert(name.to_owned());
        is_free.then(|| Reservation(self.clone(), name.to_owned()))
    }

    pub(crate) fn set_report(&self, report: Option<Report>) {
        let mut state = self.state();
        // It may come back with other jars.
        if report.is_none() {
            state.passwords.clear();
        }
        state.report = report;
    }

    pub(crate) fn denial(&self, name: &str) -> Option<String> {
        self.state().report.as_ref()?.denials.get(name).cloned()
    }

    pub(crate) fn metrics(&self) -> String {
        if !self.is_used() {
            return String::new();
        }

        let (state, mut page) = (self.state(), telemetry::Encoder::default());
        let is_up = u64::from(state.report.is_some());
        page.gauge(
            "mainstem_connect_java_worker_up",
            "Whether the Java worker responds.",
            is_up,
        );

        let help =
            "Failed tasks of a connector on the Java worker. A failed connector counts as one.";
        let mut family = page.family(
            "mainstem_connect_java_failed_tasks",
            telemetry::Kind::Gauge,
            help,
        );
        for (name, count) in state.report.iter().flat_map(|report| &report.failures) {
            family.sample(&[("connector", name.as_str())], *count);
        }
        page.into_text()
    }

    fn unexpected(&self, status: StatusCode, body: &Value) -> Error {
        self.outage(&format!("responds with {status}: {}", message_of(body)))
    }

    fn outage(&self, what: &str) -> Error {
        Error::retriable(match self.link() {
            Link::External(url) => format!(
                "The Java worker at {} {what}; start it, or correct `mainstem.java.worker.url`",
                url.authority()
            ),
            Link::Starting => "The Java worker is starting; try again in a moment".to_owned(),
            Link::Down(reason) => {
                format!("The Java worker is down: {reason}")
            }
            Link::Child(_) | Link::Unused => {
                format!("The Java worker {what}; its lines are in this worker's log")
            }
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the path of a connector, followed by `rest`.
pub(crate) fn connector_path(name: &str, rest: &str) -> Result<String> {
    if !is_addressable(name) {
        return Err(Error::new(format!(
            "{name:?} cannot be the name of a connector on the Java worker; use letters, digits, \
             `-` and `_`"
        )));
    }
    Ok(format!("/connectors/{}{rest}", percent_encode(name)))
}

pub(crate) fn message_of(body: &Value) -> &str {
    body["message"].as_str().unwrap_or("no message")
}

pub(crate) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn settings_of(object: &Value) -> Settings {
    let entries = object.as_object().into_iter().flatten();
    entries
        .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
        .collect_map()
}
