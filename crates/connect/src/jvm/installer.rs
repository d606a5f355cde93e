//! Installs and removes plug-ins, and runs Java while there are any.
//!
//! A change can take longer than a request may. So it runs by itself, and a caller repeats its
//! request, with the same id, until there is an outcome.

use super::{
    error::{Error, Result},
    folder::{Name, PluginClass},
    process::Event,
    supervisor::{START_TIMEOUT, Supervisor},
};
use crate::{
    catalogue::{Kind, names},
    config_def::Settings,
    distributed::link::GroupLink,
    runtime::{
        context::{WorkerContext, spawn},
        java_worker::Link,
    },
    settings::{
        java,
        jvm::{ENABLE, SUFFIX},
    },
};
use serde_json::json;
use std::{collections::VecDeque, fs, sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, oneshot, watch},
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

const REMEMBERED_CHANGES: usize = 32;
/// This file says that the last plug-in was removed on purpose.
const UNUSED_MARK: &str = "unused";
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(20);
const READY_POLL_INTERVAL: Duration = Duration::from_millis(300);

pub(crate) enum Change {
    Install {
        /// The size of all uploaded jars.
        bytes: u64,
        kafka_home: Option<String>,
    },
    Uninstall,
}

/// `None` while the change is under way.
type Outcome = Option<std::result::Result<(), Arc<Error>>>;

#[derive(Debug)]
pub(crate) struct Installer {
    supervisor: Arc<Supervisor>,
    phase: Mutex<Phase>,
    changes: Mutex<VecDeque<(Name, watch::Receiver<Outcome>)>>,
    /// Held during a change.
    turn: Mutex<()>,
}

#[derive(Debug)]
enum Phase {
    Idle,
    Running(oneshot::Sender<!>, JoinHandle<()>),
    /// The worker has stopped.
    Closed,
}

impl Phase {
    /// Starts Java if a plug-in was installed, or the settings ask for it.
    fn begin(supervisor: &Arc<Supervisor>) -> Self {
        let shared = &supervisor.shared;
        if shared.config.lowercase(ENABLE) != "true" && !supervisor.folder.plugins().exists() {
            shared.java.set_link(Link::Unused);
            return Self::Idle;
        }

        if shared
            .config
            .non_empty_string("mainstem.secrets.key.file")
            .is_some()
        {
            tracing::warn!(
                "the configurations of Java connectors are not encrypted; keep their passwords in \
                 a configuration provider"
            );
        }
        shared.java.set_link(Link::Starting);
        let (stop, stopped) = oneshot::channel();
        Self::Running(stop, spawn(supervisor.clone().run(stopped)))
    }

    async fn close(&mut self) {
        if let Self::Running(stop, task) = std::mem::replace(self, Self::Closed) {
            drop(stop);
            let _ = task.await;
        }
    }
}

impl Installer {
    /// Returns `None` if the settings forbid Java, or name a Java worker that somebody else runs.
    pub(crate) fn start(
        shared: &Arc<WorkerContext>,
        group: Option<Arc<GroupLink>>,
    ) -> Option<Arc<Self>> {
        if shared.java.is_used() || shared.config.lowercase(ENABLE) == "false" {
            return None;
        }

        let supervisor = Arc::new(Supervisor::new(shared.clone(), group.clone()));
        let phase = Phase::begin(&supervisor);
        if let (Phase::Idle, Some(group)) = (&phase, group)
            && !supervisor.folder.join(UNUSED_MARK).exists()
        {
            spawn(report_missing_plugins(shared.clone(), group));
        }

        Some(Arc::new(Self {
            phase: Mutex::new(phase),
            supervisor,
            changes: Mutex::default(),
            turn: Mutex::default(),
        }))
    }

    pub(crate) async fn stop(&self) {
        self.phase.lock().await.close().await;
    }

    pub(crate) fn installed(&self) -> Vec<(String, Vec<PluginClass>)> {
        self.supervisor.folder.installed()
    }

    /// Adds the next piece to a jar of an upload. It waits for the disk.
    pub(crate) fn append(&self, id: &Name, jar: &Name, offset: u64, piece: &[u8]) -> Result<()> {
        self.supervisor.folder.append(id, jar, offset, piece)
    }

    /// Begins a change unless its id is known, and waits a while for its outcome.
    pub(crate) async fn apply(self: Arc<Self>, id: Name, plugin: Name, change: Change) -> Outcome {
        let mut changes = self.changes.lock().await;
        let mut outcome = match changes.iter().find(|(known, _)| *known == id) {
            Some((_, outcome)) => outcome.clone(),
            None => {
                let (sender, outcome) = watch::channel(None);
                changes.truncate(REMEMBERED_CHANGES);
                changes.push_front((id.clone(), outcome.clone()));
                spawn(self.clone().carry_out(id, plugin, change, sender));
                outcome
            }
        };
        drop(changes);

        let _ = timeout(OUTCOME_TIMEOUT, outcome.wait_for(Option::is_some)).await;
        outcome.borrow().clone()
    }

    /// Waits until Java has joined its group, or has failed to start.
    pub(crate) async fn ready(&self) -> crate::Result<()> {
        let java = &self.supervisor.shared.java;
        let begun = Instant::now();
        while java.is_used() {
            let has_failed = matches!(java.link(), Link::Down(_));
            match java.connectors().await {
                Ok(_) => break,
                Err(error) if has_failed || begun.elapsed() > START_TIMEOUT => return Err(error),
                Err(_) => sleep(READY_POLL_INTERVAL).await,
            }
        }
        Ok(())
    }

    async fn carry_out(
        self: Arc<Self>,
        id: Name,
        plugin: Name,
        change: Change,
        outcome: watch::Sender<Outcome>,
    ) {
        let _turn = self.turn.lock().await;
        let result = match change {
            Change::Install { bytes, kafka_home } => {
                self.install(&id, &plugin, bytes, kafka_home.as_deref())
                    .await
            }
            Change::Uninstall => self.uninstall(&id, &plugin).await,
        };
        let _ = fs::remove_dir_all(self.supervisor.folder.upload(&id));
        outcome.send_replace(Some(result.map_err(Arc::new)));
    }

    async fn install(
        &self,
        id: &Name,
        plugin: &Name,
        bytes: u64,
        kafka_home: Option<&str>,
    ) -> Result<()> {
        let folder = &self.supervisor.folder;
        folder.check_upload(id, bytes)?;

        let toolchain = self.supervisor.toolchain(kafka_home).await?;
        let settings = json!({ "plugin.path": folder.upload(id).display().to_string() });
        let order = json!({ "scan": true, "settings": settings });
        let mut scan = toolchain.launch(&self.supervisor.shared.config, &order)?;
        let event = timeout(START_TIMEOUT, scan.next_event()).await;
        let Some(Event::Classes(classes)) =
            event.map_err(|_| Error::Timeout("Java", START_TIMEOUT))?
        else {
            return Err(scan.failure());
        };
        scan.finish("Java", START_TIMEOUT).await?;
        if classes.is_empty() {
            return Err(Error::NoClasses(scan.last_error.take()));
        }

        self.restart_after(|| folder.install(id, plugin, &classes))
            .await
    }

    async fn uninstall(&self, id: &Name, plugin: &Name) -> Result<()> {
        let (removed, others): (Vec<_>, Vec<_>) = self
            .installed()
            .into_iter()
            .partition(|(name, _)| name == plugin.as_str());
        if removed.is_empty() {
            return Err(Error::NotInstalled(plugin.as_str().to_owned()));
        }

        // A plug-in can be the reason why Java is down, so it can be removed then.
        let connectors = self.supervisor.shared.java.connectors().await.ok();
        for (name, connector) in connectors.iter().flatten() {
            let mut classes = java::plugins(&connector.config).into_iter();
            if classes.any(|(_, class)| provides(&removed, class) && !provides(&others, class)) {
                return Err(Error::InUse(name.clone()));
            }
        }

        let folder = &self.supervisor.folder;
        let is_last_use = connectors.is_some_and(|all| all.is_empty());
        self.restart_after(|| {
            folder.claim()?;
            folder.uninstall(id, plugin)?;
            // The removal fails unless the folder is empty.
            if is_last_use && fs::remove_dir(folder.plugins()).is_ok() {
                folder.write(UNUSED_MARK, "")?;
            }
            Ok(())
        })
        .await
    }

    /// Java loads classes lazily, so its jars may change only while it is stopped.
    async fn restart_after(&self, change: impl FnOnce() -> Result<()>) -> Result<()> {
        let mut phase = self.phase.lock().await;
        if matches!(*phase, Phase::Closed) {
            return change();
        }

        self.supervisor.shared.java.set_link(Link::Starting);
        phase.close().await;
        let changed = change();
        *phase = Phase::begin(&self.supervisor);
        drop(phase);

        changed?;
        self.ready()
            .await
            .map_err(|error| Error::NotStarted(error.to_string()))
    }
}

/// A worker that is new, or has lost its folder, would leave out the Java connectors in silence.
async fn report_missing_plugins(shared: Arc<WorkerContext>, group: Arc<GroupLink>) {
    let _ = group
        .group_view
        .clone()
        .wait_for(|view| view.is_ready)
        .await;
    let Ok(admin) = shared.clients.admin(&Settings::new()).await else {
        return;
    };

    let name = format!("{}{SUFFIX}", group.config.configs.name);
    let topics = admin.list_topics().await.unwrap_or_default();
    if topics.iter().any(|topic| *topic.name == *name) && !shared.java.is_used() {
        let reason = format!(
            "this worker has no Java plug-ins, but its group keeps Java connectors in the topic \
             {name}; run `mainstem connect install` again for each plug-in, or set \
             `{ENABLE}=false`"
        );
        tracing::warn!("{reason}");
        shared.java.set_link(Link::Down(reason));
    }
}

fn provides(plugins: &[(String, Vec<PluginClass>)], name: &str) -> bool {
    let mut classes = plugins.iter().flat_map(|(_, classes)| classes);
    classes.any(|it| names(&it.class, Kind::Source).contains(&name))
}
