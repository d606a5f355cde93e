//! Controls a worker: [`Connect`] checks configurations, passes requests on to the worker, and waits for what they do.
//!
//! One task owns the state of a worker and is the only one that changes it. It is in the module `standalone` for a worker by
//! itself, and in `distributed` for one in a group. Everybody else sends it a message and waits for the response.
mod positions;

use crate::{
    Error, Result,
    catalogue::{Catalogue, Kind},
    config_def::{ConfigInfos, Settings},
    connector::Finding,
    distributed::{
        self, Channels,
        config::GroupConfig,
        fencing::{FencingMessage, GroupLink},
        forward::GroupView,
        topics::TopicOffsets,
    },
    plugins::providers::Providers,
    runtime::{
        budget::Budget,
        clients::Clients,
        connector_file::{self, ConnectorFile},
        exactly_once,
        failures::Restarts,
        herder::{Connector, Herder, NewConnector, Refusal, Request, State, Target, TaskId},
        metrics::Metrics,
        offsets::{FileOffsets, OffsetStore},
        preview::{self, PreviewResult},
        secrets::{self, Secrets},
        standalone, validation,
        worker::{EndSignal, WorkerContext, panic_message},
        worker_settings::{self, review_settings},
    },
};
use client::{ByteCount, admin::DescribeClusterOptions};
pub use positions::Position;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::timeout,
};

/// How long a request may take, as in Kafka Connect.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a connector may try to reach its other system when it is checked.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a request was not carried out.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The request itself is wrong.
    #[error("{0}")]
    Invalid(String),
    /// It is about something that does not exist.
    #[error("{0}")]
    Unknown(String),
    /// It does not fit what there is.
    #[error("{0}")]
    Conflict(String),
    /// The request is right, but something else went wrong.
    #[error("{0}")]
    Failed(String),
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let text = refusal.to_string();
        match refusal {
            Refusal::Exists(_) => Self::Conflict(text),
            Refusal::UnknownConnector(_) | Refusal::UnknownTask(_) => Self::Unknown(text),
            Refusal::Rebalancing => Self::Conflict(text),
            Refusal::Failed(_) => Self::Failed(text),
        }
    }
}

fn failed(error: &Error) -> Problem {
    Problem::Failed(error.trace())
}

/// A worker. Clones are the same worker.
#[derive(Clone, Debug)]
pub struct Connect {
    shared: Arc<WorkerContext>,
    messages: mpsc::Sender<Message>,
    /// Changes with the state of the herder.
    changes: watch::Receiver<u64>,
    /// The worker's place in its group, if it has one.
    group_view: Option<watch::Receiver<GroupView>>,
}

/// A configuration that was checked.
struct Validation {
    infos: ConfigInfos,
    /// The configuration with its references looked up.
    resolved: Settings,
    secrets: Secrets,
}

pub(crate) type Inspection = Box<dyn FnOnce(&Herder) + Send>;

pub(crate) enum Message {
    Request(Request, oneshot::Sender<Result<Option<Connector>, Refusal>>),
    Inspection(Inspection),
    /// Asks for the ends of tasks that were told to stop.
    Ends(String, oneshot::Sender<Vec<EndSignal>>),
    /// Tells the leader of a group how a connector has divided its work.
    Tasks(String, Vec<Settings>, oneshot::Sender<Result<(), Refusal>>),
    /// Sets the level of a logger in all workers of a group.
    LogLevel(String, String, oneshot::Sender<Result<(), Refusal>>),
    Fencing(FencingMessage),
    Stop(oneshot::Sender<()>),
}

impl Connect {
    /// Starts a worker on the current tokio runtime. `settings` are those of Kafka's `worker.properties`. With `group.id`, it
    /// shares its work with the other workers of this group.
    ///
    /// In standalone mode, it connects to its cluster when the first connector starts.
    ///
    /// It logs the settings that have no effect, and fails for those that [`review_settings`] refuses.
    pub fn start(catalogue: Catalogue, settings: &Settings) -> Result<Self> {
        for notice in review_settings(&catalogue, settings).unwrap_or_default() {
            tracing::warn!("{notice}");
        }
        Self::start_without_notices(catalogue, settings)
    }

    /// Like [`Connect::start`], for a caller that shows the result of [`review_settings`] itself.
    pub fn start_without_notices(catalogue: Catalogue, settings: &Settings) -> Result<Self> {
        review_settings(&catalogue, settings).map_err(|refusals| Error::new(refusals.to_string()))?;
        let providers = Providers::new(settings)?;
        let config = worker_settings::definition().parse(&providers.resolve(settings)?)?;
        let path = config.optional_string("offset.storage.file.filename").map(Into::into);
        let group = GroupConfig::new(&config)?;
        let security = crate::rest::security::open(&config)?;
        let (messages, inbox) = mpsc::channel(64);
        let (group_view, seen) = watch::channel(GroupView::default());
        let link = group.clone().map(|group| {
            let offsets = Arc::new(TopicOffsets::new(group.offsets.name.clone(), Clients::new(&config)));
            GroupLink::new(group, offsets, messages.downgrade(), seen.clone())
        });
        let offsets: Arc<dyn OffsetStore> = match &link {
            Some(link) => link.offsets.clone(),
            None => Arc::new(FileOffsets::open(path)?),
        };
        let memory = ByteCount(u64::try_from(config.int("connect.memory.bytes")).unwrap_or_default());
        let shared = Arc::new(WorkerContext {
            defaults: validation::defaults(&catalogue, &config),
            providers,
            clients: Clients::new(&config),
            offsets,
            group: link,
            budget: Budget::new(memory),
            metrics: Metrics::default(),
            security,
            catalogue,
            config,
        });
        let (changed, changes) = watch::channel(0);
        let Some(group) = group else {
            let file =
                ConnectorFile::open(shared.config.optional_string(connector_file::SETTING).map(Into::into))?;
            tokio::spawn(standalone::run(shared.clone(), file, inbox, changed));
            return Ok(Self { shared, messages, changes, group_view: None });
        };
        let channels = Channels { messages: messages.downgrade(), changed, group_view };
        tokio::spawn(distributed::run(shared.clone(), group, channels, inbox));
        Ok(Self { shared, messages, changes, group_view: Some(seen) })
    }

    /// Returns the plug-ins of the worker.
    pub fn catalogue(&self) -> &Catalogue {
        &self.shared.catalogue
    }

    /// Returns the worker's place in its group. `None` if it works alone.
    pub(crate) fn group_view(&self) -> Option<GroupView> {
        self.group_view.as_ref().map(|group_view| group_view.borrow().clone())
    }

    /// Waits until the worker can carry out requests. In a group, it must have joined.
    pub async fn ready(&self) {
        if let Some(group_view) = &self.group_view {
            let _ = group_view.clone().wait_for(|group_view| group_view.is_ready).await;
        }
    }

    /// Returns as soon as the worker knows why it cannot join its group. A worker that can join never returns.
    pub(crate) async fn cannot_join(&self) -> String {
        if let Some(group_view) = &self.group_view
            && let Ok(group_view) =
                group_view.clone().wait_for(|group_view| group_view.problem.is_some()).await
        {
            return group_view.problem.clone().unwrap_or_default();
        }
        std::future::pending().await
    }

    /// Notes as the leader how a connector has divided its work.
    pub(crate) async fn put_tasks(&self, name: String, tasks: Vec<Settings>) -> Result<(), Problem> {
        Ok(self.send(|sender| Message::Tasks(name, tasks, sender)).await??)
    }

    /// Fences as the leader the earlier tasks of a source connector.
    pub(crate) async fn fence(&self, name: &str) -> Result<(), Problem> {
        let group = self.shared.group.as_ref().ok_or(Refusal::Rebalancing)?;
        group.fence(&self.shared, name).await
    }

    /// Sets the level of a logger in all workers of the group.
    pub(crate) async fn set_log_level(&self, logger: String, level: String) -> Result<(), Problem> {
        Ok(self.send(|sender| Message::LogLevel(logger, level, sender)).await??)
    }

    /// Returns the worker's settings.
    pub fn config(&self) -> &crate::config_def::Config {
        &self.shared.config
    }

    /// Returns the TLS and the login of the REST API.
    pub fn security(&self) -> &web::Security {
        &self.shared.security
    }

    /// Returns the id of the Kafka cluster. `None` if it cannot be reached now.
    pub async fn cluster_id(&self) -> Option<String> {
        let described = async {
            let admin = self.shared.clients.admin(&Settings::new()).await.ok()?;
            admin.describe_cluster(DescribeClusterOptions::default()).await.ok()?.cluster_id
        };
        timeout(Duration::from_secs(5), described).await.ok().flatten()
    }

    async fn send<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Result<T, Problem> {
        let stopped = || Problem::Failed("the worker has stopped".to_owned());
        let (sender, response) = oneshot::channel();
        self.messages.send(message(sender)).await.map_err(|_| stopped())?;
        response.await.map_err(|_| stopped())
    }

    /// Looks at the connectors.
    pub async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Herder) -> T + Send + 'static,
    ) -> Result<T, Problem> {
        self.send(|sender| {
            Message::Inspection(Box::new(|herder| {
                let _ = sender.send(look(herder));
            }))
        })
        .await
    }

    /// Returns a connector.
    pub async fn connector(&self, name: &str) -> Result<Connector, Problem> {
        let key = name.to_owned();
        let found = self.look(move |herder| herder.connector(&key).cloned()).await?;
        found.ok_or_else(|| Refusal::UnknownConnector(name.to_owned()).into())
    }

    /// Carries out a request. Returns the connector as it is right after it; one that was deleted is gone.
    pub async fn request(&self, request: Request) -> Result<Option<Connector>, Problem> {
        Ok(self.send(|sender| Message::Request(request, sender)).await??)
    }

    /// Waits until it is known which tasks a connector has.
    async fn settled(&self, name: &str) -> Result<Connector, Problem> {
        self.until(name, Connector::is_settled).await
    }

    /// Waits until a connector has started again.
    pub(crate) async fn restarted(&self, name: &str) -> Result<Connector, Problem> {
        self.until(name, |connector| connector.status.state != State::Restarting).await
    }

    async fn until(&self, name: &str, is_so: impl Fn(&Connector) -> bool) -> Result<Connector, Problem> {
        let mut changes = self.changes.clone();
        let seen = async {
            loop {
                changes.mark_unchanged();
                let connector = self.connector(name).await?;
                if is_so(&connector) || changes.changed().await.is_err() {
                    return Ok(connector);
                }
            }
        };
        let late =
            || Err(Problem::Failed("Request timed out. The connector does not divide its work".to_owned()));
        timeout(REQUEST_TIMEOUT, seen).await.unwrap_or_else(|_| late())
    }

    /// Returns what is wrong with a configuration. If nothing is, the connector tries to reach its other system.
    pub async fn validate(&self, settings: &Settings) -> Result<ConfigInfos, Problem> {
        let Validation { mut infos, resolved, secrets } = self.check(&self.restored(settings).await).await?;
        if infos.error_count > 0 {
            return Ok(infos);
        }
        let shared = self.shared.clone();
        // In a task of its own, so that a panic of the connector is a response.
        let tried = tokio::spawn(async move {
            let mut connector = shared.connector(&resolved)?;
            let late = |_| {
                Error::new(format!("the connector does not reach its other system within {CHECK_TIMEOUT:?}"))
            };
            let findings = timeout(CHECK_TIMEOUT, connector.check()).await.map_err(late)?;
            if findings.is_empty() { preview::findings(&shared, &resolved).await } else { Ok(findings) }
        });
        match tried.await {
            Ok(Ok(findings)) => {
                for finding in findings {
                    infos.add_error(&finding.key, secrets.hide(&finding.message));
                }
            }
            Ok(Err(error)) => infos.add_error("connector.class", secrets.hide(&error.to_string())),
            Err(error) => infos.add_error("connector.class", secrets.hide(&panic_message(error))),
        }
        Ok(infos)
    }

    /// Returns the first records that a connector would move, without moving them.
    pub async fn preview(&self, settings: &Settings, count: usize) -> Result<PreviewResult, Problem> {
        let Validation { infos, resolved, secrets } = self.check(&self.restored(settings).await).await?;
        if let Some(refusal) = infos.refusal() {
            return Err(Problem::Invalid(refusal));
        }
        let shared = self.shared.clone();
        let preview = tokio::spawn(async move { preview::preview(&shared, &resolved, count).await });
        let preview = preview.await.map_err(|error| Problem::Failed(secrets.hide(&panic_message(error))))?;
        let mut previewed = preview.map_err(|error| Problem::Failed(secrets.hide(&error.trace())))?;
        previewed.warnings.iter_mut().for_each(|warning| *warning = secrets.hide(warning));
        Ok(previewed)
    }

    /// Puts known passwords into a configuration that a worker has shown and that somebody wants to try.
    async fn restored(&self, settings: &Settings) -> Settings {
        let mut settings = settings.clone();
        let name = settings.get("name").map_or("", String::as_str);
        if let Ok(known) = self.connector(name).await {
            secrets::restore(&mut settings, &known.config);
        }
        settings
    }

    /// Checks a configuration without trying it, and logs its settings without effect.
    async fn check(&self, settings: &Settings) -> Result<Validation, Problem> {
        let invalid = |error: Error| Problem::Invalid(error.to_string());
        let resolved = self.shared.resolve(settings).await.map_err(invalid)?;
        let definition = self.shared.definition(&resolved).ok();
        let secrets = Secrets::new(definition.as_ref(), settings, &resolved);
        let (mut infos, notices) =
            validation::validate(&self.shared.catalogue, &self.shared.defaults, &resolved)
                .map_err(|error| Problem::Invalid(secrets.hide(&error.to_string())))?;
        for notice in notices {
            tracing::warn!(connector = settings.get("name"), "{}", secrets.hide(&notice.to_string()));
        }
        for value in infos.configs.iter_mut().map(|info| &mut info.value) {
            value.value.iter_mut().chain(&mut value.errors).for_each(|text| *text = secrets.hide(text));
        }
        for key in secrets::unknown(definition.as_ref(), &resolved) {
            let error = "the password is `[hidden]`, which stands for a known one, but no connector of this name has one; write the password";
            infos.add_error(key, error.to_owned());
        }
        if infos.error_count == 0 {
            // The connector knows which settings do not fit each other. In a task of its own, so that a panic is a response.
            let (shared, settings) = (self.shared.clone(), resolved.clone());
            let create = async move {
                let plugin = validation::plugin(&shared.catalogue, &settings)?;
                let connector = shared.connector(&settings)?;
                if plugin.kind() != Kind::Source {
                    return Ok::<_, Error>(Vec::new());
                }
                let config = shared.definition(&settings)?.parse(&settings)?;
                Ok(exactly_once::findings(&shared.defaults, &config, &*connector))
            };
            match tokio::spawn(create).await {
                Ok(Ok(findings)) => {
                    findings.into_iter().for_each(|finding| infos.add_error(&finding.key, finding.message));
                }
                Ok(Err(error)) => {
                    // The response to a request shows errors without their keys.
                    let message = secrets.hide(&error.trace());
                    infos.add_error(&error.into_finding().key, message);
                }
                Err(error) => infos.add_error("connector.class", secrets.hide(&panic_message(error))),
            }
        }
        Ok(Validation { infos, resolved, secrets })
    }

    /// Creates a connector. Fails if there is one of that name.
    pub async fn create(&self, name: &str, settings: Settings, target: Target) -> Result<Connector, Problem> {
        let new = self.new_connector(name, settings, None).await?;
        self.request(Request::Create(name.to_owned(), new, target)).await?;
        self.settled(name).await
    }

    /// Creates a connector or changes its configuration. Returns whether it is new.
    pub async fn put(&self, name: &str, settings: Settings) -> Result<(Connector, bool), Problem> {
        let known = self.connector(name).await.ok();
        let is_new = known.is_none();
        let new = self.new_connector(name, settings, known.as_ref()).await?;
        self.request(Request::Put(name.to_owned(), new)).await?;
        Ok((self.settled(name).await?, is_new))
    }

    async fn new_connector(
        &self,
        name: &str,
        mut settings: Settings,
        known: Option<&Connector>,
    ) -> Result<NewConnector, Problem> {
        if let Some(known) = known {
            secrets::restore(&mut settings, &known.config);
        }
        let own = settings.entry("name".to_owned()).or_insert_with(|| name.to_owned());
        if own != name {
            let text = format!(
                "Connector name configuration ({own}) doesn't match connector name in the URL ({name})"
            );
            return Err(Problem::Invalid(text));
        }
        let Validation { mut infos, resolved, secrets } = self.check(&settings).await?;
        if infos.error_count == 0 {
            let (shared, tried) = (self.shared.clone(), resolved.clone());
            let masks = tokio::spawn(async move { preview::misspelled_masks(&shared, &tried).await });
            // A system that is unavailable now is tried again by the task.
            for Finding { key, message } in masks.await.ok().and_then(Result::ok).unwrap_or_default() {
                let advice = "Otherwise it goes out in clear. If only some records have it, choose them with a predicate";
                infos.add_error(&key, secrets.hide(&format!("{message} {advice}")));
            }
        }
        if let Some(refusal) = infos.refusal() {
            return Err(Problem::Invalid(refusal));
        }
        let invalid = |error: Error| Problem::Invalid(error.to_string());
        let plugin = validation::plugin(&self.shared.catalogue, &resolved).map_err(invalid)?;
        let definition = self.shared.definition(&resolved).map_err(invalid)?;
        let config = definition.parse(&resolved).map_err(|error| Problem::Invalid(error.to_string()))?;
        let limit = usize::try_from(config.int("tasks.max")).ok();
        Ok(NewConnector {
            kind: plugin.kind(),
            version: plugin.connector.version.clone(),
            restarts: Restarts::new(&config),
            limit: limit.filter(|_| config.boolean("tasks.max.enforce")),
            config: settings,
        })
    }

    /// Returns settings as they can be shown.
    pub fn shown(&self, settings: &Settings) -> Settings {
        if !self.shared.config.boolean("rest.hide.passwords") {
            return settings.clone();
        }
        secrets::hide(self.shared.definition(settings).ok().as_ref(), settings)
    }

    /// Returns when a task made its last step on this worker, in milliseconds since 1970.
    pub(crate) fn last_progress_ms(&self, task: &TaskId) -> Option<u64> {
        self.shared.metrics.last_progress_ms(task)
    }

    /// Returns what a task on this worker waits for.
    pub(crate) fn waits_for(&self, task: &TaskId) -> Option<String> {
        self.shared.metrics.waits_for(task)
    }

    /// Returns the metrics of the worker for Prometheus.
    pub async fn metrics(&self) -> Result<String, Problem> {
        let shared = self.shared.clone();
        self.look(move |herder| shared.metrics.page(herder, &shared.budget)).await
    }

    /// Stops all connectors, and waits until their positions are committed.
    pub async fn stop(&self) {
        let _ = self.send(Message::Stop).await;
    }
}
