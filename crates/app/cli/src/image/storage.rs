//! Where a container keeps its data, and how that folder is formatted.
use super::variables::Variables;
use crate::{
    failure::{Exit, Failure},
    schema_registry::{IMAGE_FOLDER, URL_FILE},
};
use config::{Properties, ServerConfig};
use std::{
    env, fs,
    io::{self, Write},
    path::Path,
    process::{Command, Output},
};
use tempfile::NamedTempFile;

/// The data folder of Mainstem's image.
pub(crate) const OWN_FOLDER: &str = IMAGE_FOLDER;
/// Those of the other images.
const OTHER_FOLDERS: [&str; 5] = [
    "/var/lib/kafka/data",
    "/bitnami/kafka/data",
    "/tmp/kraft-combined-logs",
    "/tmp/kafka-logs",
    "/kafka/kafka-logs",
];
/// The id that Apache's image uses without `CLUSTER_ID`. Several controllers cannot each choose
/// their own.
const SHARED_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// Returns the folder that has data, or else the one that is in a volume. So a volume for another
/// image is not left empty while the records go away with the container.
pub(crate) fn data_folder() -> &'static str {
    let with_data = [OWN_FOLDER]
        .into_iter()
        .chain(OTHER_FOLDERS)
        .find(|folder| is_formatted(Path::new(folder)));
    with_data.unwrap_or_else(|| folder_in_volume(host::machine::mount_points()))
}

pub(super) fn folder_in_volume(mut volumes: Vec<String>) -> &'static str {
    // Mounts such as `/` are not meant for Kafka's data.
    volumes.retain(|path| path.contains("kafka") || path.contains("kraft") || *path == "/bitnami");
    let is_in_volume = |folder: &&str| {
        volumes
            .iter()
            .any(|volume| Path::new(folder).starts_with(volume))
    };
    OTHER_FOLDERS
        .into_iter()
        .find(is_in_volume)
        .unwrap_or(OWN_FOLDER)
}

/// Whether a broker has used this folder by itself. The whole platform also has a file for the
/// address of its registry.
pub(crate) fn is_of_broker_alone(folder: &Path) -> bool {
    is_formatted(folder) && !folder.join(URL_FILE).exists()
}

/// Marks a new folder as the platform's before it is formatted, because the container can be killed
/// during its first start.
pub(crate) fn mark_for_platform(folder: &Path) -> io::Result<()> {
    if is_formatted(folder) {
        return Ok(());
    }
    fs::create_dir_all(folder)?;
    fs::write(folder.join(URL_FILE), "")
}

pub(crate) fn is_formatted(folder: &Path) -> bool {
    folder.join("meta.properties").exists()
}

/// What a cluster begins with.
#[derive(Default)]
pub(crate) struct NewCluster {
    id: Option<String>,
    /// The value of `--initial-controllers`.
    pub(super) controllers: Option<String>,
    /// The values of `--add-scram`.
    pub(crate) credentials: Vec<String>,
    /// Why this broker seems to be one of several.
    pub(crate) sign_of_others: Option<String>,
}

impl NewCluster {
    pub(super) fn of(variables: &mut Variables, settings: &Properties) -> Result<Self, Failure> {
        let mut cluster = Self::default();
        for name in ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"] {
            if cluster.id.is_none() {
                cluster.id = variables.take_secret(name)?;
            }
        }
        if !settings.contains_key("controller.quorum.voters") {
            cluster.controllers = variables.take_secret("KAFKA_INITIAL_CONTROLLERS")?;
        }
        Ok(cluster)
    }

    /// Formats the new folders of a controller that needs more than an id. Returns the id that the
    /// server must have, if any.
    pub(crate) fn prepare(self, config: &ServerConfig) -> Result<Option<String>, Failure> {
        if !config.node.process_roles.controller || is_formatted(&config.metadata_log_dir()) {
            return Ok(self.id);
        }
        let voters = config.quorum.controller_quorum_voters.0.len();
        let has_others = voters > 1 || self.controllers.is_some();
        let id = self
            .id
            .or_else(|| has_others.then(|| SHARED_CLUSTER_ID.to_owned()));
        let joins = !has_others && config.other_controllers(broker::is_this_machine).is_some();

        // A server that will refuse its settings or its folders says so itself, and nothing is
        // written for it.
        let is_refused = broker::missing_feature(config).is_some()
            || broker::check_empty_folders(config).is_err()
            || (joins && id.is_none());
        if is_refused || (!joins && self.controllers.is_none() && self.credentials.is_empty()) {
            return Ok(id);
        }

        if joins {
            note!(
                "warning: this controller waits for a running cluster; the controllers of a new \
                 one need KAFKA_INITIAL_CONTROLLERS"
            );
        }

        let id = id.unwrap_or_else(|| storage::DirectoryId::random().to_string());
        let mut options = vec![format!("--cluster-id={}", id.trim())];
        options.extend(
            self.credentials
                .iter()
                .map(|credential| format!("--add-scram={credential}")),
        );
        match self.controllers {
            Some(controllers) => options.push(format!("--initial-controllers={controllers}")),
            None if voters == 0 => options.push("--no-initial-controllers".to_owned()),
            None => {}
        }

        let why = match run_format(&config.properties, &options) {
            Ok(output) if output.status.success() => return Ok(Some(id)),
            Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
            Err(error) => error.to_string(),
        };
        Err(Failure::new(
            Exit::Other,
            format!(
                "cannot format {}: {why}",
                config.metadata_log_dir().display()
            ),
        ))
    }
}

/// Runs `kafka-storage format`. Its options and its output have credentials, so they stay out of
/// the process list and the log.
fn run_format(settings: &Properties, options: &[String]) -> io::Result<Output> {
    let mut config = NamedTempFile::new()?;
    let mut arguments = NamedTempFile::new()?;
    config.write_all(file_text(settings).as_bytes())?;
    arguments.write_all(options.join("\n").as_bytes())?;
    let mut command = Command::new(env::current_exe()?);
    command
        .args(["kafka-storage", "format", "--config"])
        .arg(config.path());
    command
        .arg(format!("@{}", arguments.path().display()))
        .output()
}

/// Writes a `.properties` file that only this user can read.
pub(crate) fn write_settings(path: &Path, settings: &Properties) -> io::Result<()> {
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(file_text(settings).as_bytes())?;
    file.persist(path)?;
    Ok(())
}

fn file_text(settings: &Properties) -> String {
    let escaped = |value: &str| {
        value
            .replace('\\', "\\\\")
            .replace('\n', "\\n")
            .replace('\r', "\\r")
    };
    settings
        .iter()
        .map(|(key, value)| format!("{key}={}\n", escaped(value)))
        .collect()
}
