//! Whether the other servers in this process run. One that does not cannot say so itself, so the
//! broker reports it with its own metrics and problems.
use backup::standby::Readiness;
use parking_lot::Mutex;
use security::keyring::Keyring;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
};
use telemetry::{Encoder, Kind};

/// The state of each other server in a broker's process. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct PartStates {
    is_up: Arc<Mutex<BTreeMap<&'static str, bool>>>,
    key_files: Arc<Mutex<Option<Vec<PathBuf>>>>,
}

/// Returns the ids of all keys in these key files, or why one cannot be used.
///
/// # Errors
/// Where a file cannot be read, or is damaged.
pub fn key_ids(files: &[PathBuf]) -> Result<BTreeSet<String>, String> {
    let read = |path: &Path| {
        let text = base::text::read_file(path).map_err(|error| error.to_string())?;
        Keyring::parse(&text).map_err(|error| error.to_string())
    };

    let mut ids = BTreeSet::new();
    for path in files {
        let keys = read(path)
            .map_err(|why| format!("cannot use the key file {}: {why}", path.display()))?;

        // Each line has a key's state, its id and its secret.
        let text = keys.to_text();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        ids.extend(lines.filter_map(|line| Some(line.split(' ').nth(1)?.to_owned())));
    }
    Ok(ids)
}

impl PartStates {
    /// Notes whether a part has started, and has not failed since.
    pub fn set(&self, part: &'static str, is_up: bool) {
        self.is_up.lock().insert(part, is_up);
    }

    /// Names the key files of Connect and SQL, whose keys a standby needs too.
    pub fn set_key_files(&self, files: Vec<PathBuf>) {
        *self.key_files.lock() = Some(files);
    }

    /// Returns what a standby is compared with. The files are read again, as a rotation needs no
    /// restart.
    pub(crate) fn readiness(&self) -> Readiness {
        let files = self.key_files.lock().clone();
        let mut readiness = Readiness::of_this_version();
        readiness.key_ids = files.and_then(|files| key_ids(&files).ok());
        readiness
    }

    /// Returns why a probe that asks for the parts fails, if it does.
    pub(crate) fn reason_not_ready(&self) -> Option<&'static str> {
        let states = self.is_up.lock();
        if states.is_empty() {
            return Some("no part has started");
        }
        let is_any_down = states.values().any(|is_up| !is_up);
        is_any_down.then_some("a part is starting or has failed")
    }

    /// Returns a line for `doctor` about each part that does not run.
    pub(crate) fn problems(&self) -> Vec<String> {
        let states = self.is_up.lock();
        let down = states.iter().filter(|(_, is_up)| !**is_up);
        down.map(|(part, _)| format!("part-down {part}")).collect()
    }

    pub(crate) fn write_metrics(&self, encoder: &mut Encoder) {
        let states = self.is_up.lock();
        if states.is_empty() {
            return;
        }

        let help = "1 while this part of the process runs, and 0 while it starts or has failed.";
        let mut family = encoder.family("mainstem_part_up", Kind::Gauge, help);
        for (part, is_up) in states.iter() {
            family.sample(&[("part", *part)], usize::from(*is_up));
        }
    }
}
