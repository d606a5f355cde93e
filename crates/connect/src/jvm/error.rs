//! Why a plug-in cannot be installed, or Java does not run.

use std::{io, path::PathBuf, time::Duration};

const INSTALL_JDK: &str = "install a JDK 17 or later on the worker's machine, such as the package \
     `default-jdk-headless`, or name one in `mainstem.java.home`";
const NAME_KAFKA: &str = "unpack Apache Kafka 4 on the worker's machine, and name its folder with \
     `--kafka-home` or in `mainstem.java.kafka.home`";

pub(super) type Result<T> = std::result::Result<T, Error>;

/// The causes are part of the text, because it goes into responses as it is.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("plug-ins need Java, but {0} cannot be run: {1}; {INSTALL_JDK}")]
    NoJava(PathBuf, io::Error),
    #[error("{0} is too old or has no compiler; {INSTALL_JDK}")]
    NoJdk(PathBuf),
    #[error(
        "plug-ins need Apache Kafka's jars; install Maven, which fetches them, or {NAME_KAFKA}"
    )]
    NoKafka,
    #[error("{0} has no connect-runtime jar of version 4 or later; {NAME_KAFKA}")]
    WrongKafka(PathBuf),
    #[error("Maven cannot fetch Apache Kafka's jars: {0}; correct that, or {NAME_KAFKA}")]
    Download(String),
    #[error("the jars in {0} do not fit this release: {1}; use those of Apache Kafka 4.4")]
    Compilation(PathBuf, String),
    #[error("cannot use {0}: {1}; `mainstem.java.dir` names the folder for plug-ins")]
    Folder(PathBuf, io::Error),
    #[error("cannot make Java's class path: {0}; rename that folder or jar")]
    ClassPath(std::env::JoinPathsError),
    #[error("another worker uses {0}; give each its own `mainstem.java.dir`")]
    FolderInUse(PathBuf),
    #[error("cannot read {0} for Java's login: {1}")]
    LoginFile(String, io::Error),
    #[error(
        "{0:?} is no valid name; use up to 200 letters, digits and `-_.+`, and begin with a letter or a digit"
    )]
    InvalidName(String),
    #[error("the upload has {found} bytes where {expected} were expected; run the command again")]
    IncompleteUpload { expected: u64, found: u64 },
    #[error(
        "Java finds no connector, converter, transformation or predicate in these jars{}; install \
         the whole plug-in with its libraries, in one command",
        .0.as_ref().map(|cause| format!(" ({cause})")).unwrap_or_default()
    )]
    NoClasses(Option<String>),
    #[error("no plug-in `{0}` is installed; `mainstem connect plugins` lists them")]
    NotInstalled(String),
    #[error("the connector {0} uses this plug-in; delete it first")]
    InUse(String),
    #[error("Java has ended with {0}")]
    Ended(String),
    #[error("{0} has not responded for {1:?}")]
    Timeout(&'static str, Duration),
    #[error("the plug-ins were changed, but Java does not work yet. {0}")]
    NotStarted(String),
    #[error("the system gives no random numbers")]
    NoRandomness,
}
