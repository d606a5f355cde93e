//! Keeps Java running: starts it, and starts it again when it ends, hangs or needs a new login.

use super::{
    error::{Error, Result},
    folder::Folder,
    logins,
    process::{Event, Process},
    toolchain::Toolchain,
};
use crate::{
    config_def::Settings,
    distributed::link::GroupLink,
    runtime::{context::WorkerContext, java_worker::Link},
    settings::jvm::{self, Membership},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use ring::rand::{SecureRandom, SystemRandom};
use serde_json::json;
use std::{pin::pin, sync::Arc, time::Duration};
use tokio::{
    select,
    sync::{Mutex, oneshot},
    task::JoinSet,
    time::{Instant, sleep},
};

const FIRST_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Java scans all jars at its start, which takes minutes if there are many.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(600);
const SILENCE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(super) struct Supervisor {
    pub(super) shared: Arc<WorkerContext>,
    pub(super) folder: Folder,
    group: Option<Arc<GroupLink>>,
    /// Held while the toolchain writes to the folder.
    preparation: Mutex<()>,
}

impl Supervisor {
    pub(super) fn new(shared: Arc<WorkerContext>, group: Option<Arc<GroupLink>>) -> Self {
        Self {
            folder: Folder::new(&shared.config),
            shared,
            group,
            preparation: Mutex::default(),
        }
    }

    pub(super) async fn toolchain(&self, kafka_home: Option<&str>) -> Result<Toolchain> {
        let _turn = self.preparation.lock().await;
        Toolchain::prepare(&self.shared.config, &self.folder, kafka_home).await
    }

    /// Runs until the sender of `stop` is dropped, and then waits for Java's end.
    pub(super) async fn run(self: Arc<Self>, stop: oneshot::Receiver<!>) {
        let mut child = None;
        select! {
            _ = stop => {}
            () = Box::pin(self.keep_running(&mut child)) => {}
        }
        if let Some(child) = child {
            child.stop().await;
        }
    }

    async fn keep_running(&self, child: &mut Option<Process>) {
        let mut backoff = FIRST_BACKOFF;
        for attempt in 0..=usize::MAX {
            let begun = Instant::now();
            let link = match self.run_once(child, attempt).await {
                Ok(()) => {
                    tracing::info!("the worker's login has changed, so Java starts again");
                    Link::Starting
                }
                Err(error) => {
                    tracing::error!("the Java worker is down, and will be started again: {error}");
                    Link::Down(error.to_string())
                }
            };
            self.shared.java.set_link(link);
            if let Some(child) = child.take() {
                child.stop().await;
            }

            if begun.elapsed() > MAX_BACKOFF {
                backoff = FIRST_BACKOFF;
            }
            sleep(backoff).await;
            backoff = MAX_BACKOFF.min(backoff * 2);
        }
    }

    /// Succeeds when Java's settings are outdated.
    async fn run_once(&self, child: &mut Option<Process>, attempt: usize) -> Result<()> {
        let config = &self.shared.config;
        let toolchain = self.toolchain(None).await?;
        let settings = self.settings(attempt)?;
        let credentials = format!("mainstem:{}", random_hex::<24>()?);
        let order = json!({
            "settings": settings,
            "properties": logins::system_properties(&settings, config.list("mainstem.connector.oauth.allowlist")),
            "authorization": format!("Basic {}", BASE64.encode(&credentials)),
        });
        let child = child.insert(toolchain.launch(config, &order)?);

        let mut checks = pin!(self.watch(&settings, attempt));
        let mut relays = JoinSet::new();
        let mut has_started = false;
        loop {
            let event = select! {
                event = child.next_event() => event,
                outcome = &mut checks => return outcome,
                Some(Ok(response)) = relays.join_next() => {
                    child.send(&response);
                    continue;
                }
            };

            match event {
                Some(Event::Port(port)) => {
                    tracing::info!(pid = child.id(), port, "the Java worker has started");
                    let url = web::Url::parse(&format!("http://{credentials}@127.0.0.1:{port}"));
                    self.shared
                        .java
                        .set_link(Link::Child(url.expect("all its parts are valid")));
                    has_started = true;
                }
                Some(Event::Relay(relay)) => drop(relays.spawn(relay.send(self.group.clone()))),
                Some(_) => {}
                None => {
                    if has_started {
                        child.forget_output();
                    }
                    return Err(child.failure());
                }
            }
        }
    }

    /// Fails when Java hangs, and succeeds when a file with a password or a key has changed.
    async fn watch(&self, settings: &Settings, attempt: usize) -> Result<()> {
        let mut has_started = false;
        let mut last_response = Instant::now();
        loop {
            sleep(CHECK_INTERVAL).await;
            let java = &self.shared.java;
            let is_new = java.is_child() && !std::mem::replace(&mut has_started, true);
            let limit = if has_started {
                SILENCE_TIMEOUT
            } else {
                START_TIMEOUT
            };

            // This route responds also while the cluster is down, when a restart would not help.
            if is_new || java.get("/").await.is_ok() {
                last_response = Instant::now();
            } else if last_response.elapsed() > limit {
                return Err(Error::Timeout("Java", limit));
            }

            if self.settings(attempt).is_ok_and(|new| new != *settings) {
                return Ok(());
            }
        }
    }

    fn settings(&self, attempt: usize) -> Result<Settings> {
        let config = &self.shared.config;
        let membership = match &self.group {
            Some(group) => Membership::Group {
                worker_id: group.config.worker_id().to_owned(),
            },
            None => Membership::Alone {
                id: self.standalone_id()?,
            },
        };
        let installed = Some(self.folder.plugins()).filter(|folder| folder.exists());
        let installed = installed.map(|folder| folder.display().to_string());
        let mut settings = jvm::derive(&self.shared.catalogue, config, &membership, installed);

        for (prefix, mut client) in jvm::clients(config) {
            logins::translate(&mut client, attempt)?;
            settings.extend(
                client
                    .into_iter()
                    .map(|(key, value)| (format!("{prefix}{key}"), value)),
            );
        }
        for converter in ["key.converter", "value.converter"] {
            if !settings.contains_key(&format!("{converter}.schema.registry.url")) {
                for (key, value) in logins::registry(config, attempt)? {
                    settings
                        .entry(format!("{converter}.{key}"))
                        .or_insert(value);
                }
            }
        }

        settings.extend(config.with_prefix(jvm::OVERRIDES));
        Ok(settings)
    }

    /// Standalone workers can share a cluster, so each has a name for its Java's group and topics.
    fn standalone_id(&self) -> Result<String> {
        if let Some(id) = self.folder.read("id")? {
            return Ok(id.trim().to_owned());
        }
        let id = random_hex::<4>()?;
        self.folder.write("id", &id)?;
        Ok(id)
    }
}

fn random_hex<const BYTES: usize>() -> Result<String> {
    let mut bytes = [0; BYTES];
    SystemRandom::new()
        .fill(&mut bytes)
        .map_err(|_| Error::NoRandomness)?;
    Ok(base::hex::to_hex(&bytes))
}
