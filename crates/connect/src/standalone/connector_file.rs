//! Keeps the connectors of a standalone worker in a file, so that they outlast its process.
//!
//! A change is written before it is made. So whatever a request was told has succeeded is there
//! after a kill.

use crate::{
    Error, Result,
    config_def::Settings,
    herder::{Refusal, Request, Target},
    runtime::{context::WorkerContext, guard::Guard, offsets::replace},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::task::spawn_blocking;

/// The setting with the path.
pub(crate) const SETTING: &str = "connector.storage.file.filename";

#[derive(Debug, Default)]
pub(crate) struct ConnectorFile {
    /// `None` keeps nothing.
    path: Option<PathBuf>,
    connectors: BTreeMap<String, StoredConnector>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct StoredConnector {
    #[serde(with = "StoredTarget")]
    state: Target,
    config: Settings,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Target", rename_all = "UPPERCASE")]
enum StoredTarget {
    Running,
    Paused,
    Stopped,
}

/// Removes connectors from the file of a standalone worker that does not run. Their offsets stay.
#[doc(hidden)]
pub fn forget_connectors(path: &Path, names: &[String]) -> Result<()> {
    let mut connectors = ConnectorFile::open(Some(path.to_owned()))?.connectors;
    let count = connectors.len();
    connectors.retain(|name, _| !names.contains(name));
    if connectors.len() == count {
        return Ok(());
    }

    let bytes = serde_json::to_vec_pretty(&connectors).expect("texts can be written as JSON");
    replace(path, &bytes, 0o600)
        .map_err(|error| Error::new(format!("cannot write the connectors: {error}")))
}

impl ConnectorFile {
    /// Reads the file, if there is one.
    pub(crate) fn open(path: Option<PathBuf>) -> Result<Self> {
        let Some(path) = path else {
            return Ok(Self::default());
        };
        let failed = |error: &dyn fmt::Display| {
            let path = path.display();
            Error::new(format!(
                "cannot read the connectors in {path}: {error}; repair the file, or remove it to \
                 start without them"
            ))
        };
        let connectors = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| failed(&error))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(failed(&error)),
        };
        Ok(Self {
            path: Some(path),
            connectors,
        })
    }

    /// Returns the requests that create the stored connectors. They are not checked: one that no
    /// longer works fails when it starts, and shows why.
    pub(crate) async fn restore(&self, shared: &Arc<WorkerContext>) -> Vec<Request> {
        let mut requests = Vec::new();
        for (name, StoredConnector { state, config }) in &self.connectors {
            // This only finds the class and the limits, so it need not wait for the cluster to
            // judge the owner.
            let resolved = shared
                .resolve_for(&Guard::default(), config)
                .await
                .unwrap_or_else(|_| config.clone());
            requests.push(Request::Create(
                name.clone(),
                shared.describe(config.clone(), &resolved),
                *state,
            ));
        }
        requests
    }

    /// Writes what the request will change. A request that the herder refuses changes nothing here
    /// either.
    pub(crate) async fn record(&mut self, request: &Request) -> Result<(), Refusal> {
        let Some(path) = self.path.clone() else {
            return Ok(());
        };
        let name = request.connector();
        let known = self.connectors.get(name);
        let next = match (request, known) {
            (Request::Create(_, new, state), None) => Some(StoredConnector {
                state: *state,
                config: new.config.clone(),
            }),
            (Request::Put(_, new), _) => {
                let state = known.map_or(Target::Running, |known| known.state);
                Some(StoredConnector {
                    state,
                    config: new.config.clone(),
                })
            }
            (Request::SetTargetState(_, state), Some(known)) => Some(StoredConnector {
                state: *state,
                ..known.clone()
            }),
            (Request::Delete(_), _) => None,
            _ => return Ok(()),
        };

        if next.as_ref() == known {
            return Ok(());
        }
        let mut connectors = self.connectors.clone();
        match next {
            Some(next) => connectors.insert(name.to_owned(), next),
            None => connectors.remove(name),
        };
        let bytes = serde_json::to_vec_pretty(&connectors).expect("texts can be written as JSON");
        let shown = path.display().to_string();
        let written = spawn_blocking(move || replace(&path, &bytes, 0o600))
            .await
            .unwrap_or_else(|error| Err(error.into()));
        written.map_err(|error| {
            Refusal::Failed(format!("cannot write the connectors to {shown}: {error}"))
        })?;
        self.connectors = connectors;
        Ok(())
    }
}
