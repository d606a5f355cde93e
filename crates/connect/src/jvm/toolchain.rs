//! Finds Java and Apache Kafka's jars, and compiles the launcher against them.

use super::{
    error::{Error, Result},
    folder::{Folder, entries},
    process::Process,
};
use crate::{
    config_def::Config,
    settings::jvm::{CLASSPATH, JAVA_HOME, KAFKA_HOME, LOG_LEVEL, OPTIONS},
};
use serde_json::Value;
use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

const POM: &str = include_str!("launcher/pom.xml");
const LAUNCHER: [(&str, &str); 9] = [
    ("Launcher.java", include_str!("launcher/Launcher.java")),
    (
        "MissingConverter.java",
        include_str!("launcher/MissingConverter.java"),
    ),
    ("Parent.java", include_str!("launcher/Parent.java")),
    ("PortGuard.java", include_str!("launcher/PortGuard.java")),
    (
        "RelayClient.java",
        include_str!("launcher/RelayClient.java"),
    ),
    (
        "log4j2.properties",
        include_str!("launcher/log4j2.properties"),
    ),
    (
        "META-INF/services/org.apache.kafka.connect.rest.ConnectRestExtension",
        "mainstem.PortGuard",
    ),
    (
        "META-INF/services/org.apache.kafka.connect.storage.Converter",
        "mainstem.MissingConverter",
    ),
    (
        "META-INF/services/org.apache.kafka.connect.storage.HeaderConverter",
        "mainstem.MissingConverter",
    ),
];
/// Runs the compiler, with options for a short run. Old versions of Java refuse these arguments.
/// The launcher keeps to Java 17, because it must load wherever Kafka 4 does.
const COMPILER: [&str; 10] = [
    "-XX:TieredStopAtLevel=1",
    "-m",
    "jdk.compiler/com.sun.tools.javac.Main",
    "-source",
    "17",
    "-target",
    "17",
    "-proc:none",
    "-nowarn",
    "-Xlint:-options",
];
/// The names of Maven on Unix and on Windows.
const MAVEN: [&str; 2] = ["mvn", "mvn.cmd"];

const COMPILER_TIMEOUT: Duration = Duration::from_secs(300);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(1200);

pub(super) struct Toolchain {
    java: PathBuf,
    libraries: PathBuf,
    launcher: PathBuf,
}

impl Toolchain {
    /// Does only the work whose result is not in the folder yet. `kafka_home` is remembered there.
    pub(super) async fn prepare(
        config: &Config,
        folder: &Folder,
        kafka_home: Option<&str>,
    ) -> Result<Self> {
        folder.claim()?;
        let java = find_java(config).await?;

        let remembered = folder.read("kafka-home")?;
        let named = config
            .non_empty_string(KAFKA_HOME)
            .or(kafka_home)
            .or(remembered.as_deref());
        let of_environment =
            env::var_os("KAFKA_HOME").and_then(|home| libraries_in(home.as_ref()).ok());
        let libraries = match (named, of_environment) {
            (Some(home), _) => libraries_in(home.as_ref())?,
            (None, Some(libraries)) => libraries,
            (None, None) => download(folder).await?,
        };

        let toolchain = Self {
            java,
            libraries,
            launcher: folder.join("launcher"),
        };
        toolchain.compile(folder).await?;
        if let Some(home) = kafka_home {
            folder.write("kafka-home", home)?;
        }
        Ok(toolchain)
    }

    /// Starts the launcher, and tells it what to do.
    pub(super) fn launch(&self, config: &Config, order: &Value) -> Result<Process> {
        let mut class_path = vec![
            self.launcher.clone().into_os_string(),
            self.libraries.join("*").into_os_string(),
        ];
        class_path.extend(config.list(CLASSPATH).iter().map(OsString::from));

        let mut command = Command::new(&self.java);
        command
            .args([
                "-Xmx2g",
                "-XX:+ExitOnOutOfMemoryError",
                "-Djava.awt.headless=true",
            ])
            .arg(format!("-Dmainstem.log.level={}", config.string(LOG_LEVEL)))
            .args(config.string(OPTIONS).split_whitespace())
            .arg("-cp")
            .arg(env::join_paths(class_path).map_err(Error::ClassPath)?)
            .arg("mainstem.Launcher");

        let process = start_java(&mut command)?;
        process.send(order);
        Ok(process)
    }

    async fn compile(&self, folder: &Folder) -> Result<()> {
        let jars = entries(&self.libraries);
        let inputs = format!("{jars:?}\n{LAUNCHER:?}");
        if folder.read("launcher/compiled")?.as_ref() == Some(&inputs) {
            return Ok(());
        }

        // Only the command `javac` expands a wildcard, so the jars are listed.
        let mut command = Command::new(&self.java);
        command
            .args(COMPILER)
            .arg("-cp")
            .arg(env::join_paths(jars).map_err(Error::ClassPath)?)
            .arg("-d")
            .arg(&self.launcher);
        for (name, text) in LAUNCHER {
            folder.write(&format!("launcher/{name}"), text)?;
            if name.ends_with(".java") {
                command.arg(self.launcher.join(name));
            }
        }

        let mut compiler = start_java(&mut command)?;
        if !compiler.finish("Java's compiler", COMPILER_TIMEOUT).await? {
            return Err(Error::Compilation(
                self.libraries.clone(),
                compiler.output.trim().to_owned(),
            ));
        }
        folder.write("launcher/compiled", &inputs)
    }
}

async fn find_java(config: &Config) -> Result<PathBuf> {
    let home = config
        .non_empty_string(JAVA_HOME)
        .map(OsString::from)
        .or_else(|| env::var_os("JAVA_HOME").filter(|home| !home.is_empty()));
    let java = home.map_or_else(
        || "java".into(),
        |home| Path::new(&home).join("bin").join("java"),
    );

    let mut probe = start_java(Command::new(&java).args(COMPILER).arg("-version"))?;
    if !probe.finish("Java", COMPILER_TIMEOUT).await? {
        return Err(Error::NoJdk(java));
    }
    Ok(java)
}

fn start_java(command: &mut Command) -> Result<Process> {
    Process::start(command).map_err(|error| Error::NoJava(command.get_program().into(), error))
}

/// Takes Kafka's folder, or the one with its jars.
fn libraries_in(home: &Path) -> Result<PathBuf> {
    let major_version = |jar: &PathBuf| {
        let version = jar
            .file_name()?
            .to_str()?
            .strip_prefix("connect-runtime-")?;
        version.split('.').next()?.parse::<u32>().ok()
    };
    [home.join("libs"), home.to_owned()]
        .into_iter()
        .find(|folder| {
            entries(folder)
                .iter()
                .any(|jar| major_version(jar) >= Some(4))
        })
        .ok_or_else(|| Error::WrongKafka(home.to_owned()))
}

/// Maven knows the machine's mirrors and proxies. Jars that it has fetched once stay, so that a
/// later start needs no network.
async fn download(folder: &Folder) -> Result<PathBuf> {
    let home = folder.join("kafka");
    if let Ok(libraries) = libraries_in(&home) {
        return Ok(libraries);
    }

    let _ = fs::remove_dir_all(&home);
    folder.write("kafka/pom.xml", POM)?;
    let arguments = [
        "--quiet",
        "--batch-mode",
        "dependency:copy-dependencies",
        "-DoutputDirectory=incoming",
    ];
    let start = |name| Process::start(Command::new(name).args(arguments).current_dir(&home)).ok();

    let mut maven = MAVEN.into_iter().find_map(start).ok_or(Error::NoKafka)?;
    tracing::info!("fetching Apache Kafka's jars with Maven");
    if !maven.finish("Maven", DOWNLOAD_TIMEOUT).await? {
        return Err(Error::Download(
            maven.output.replace("\u{1b}[0m", "").trim().to_owned(),
        ));
    }
    fs::rename(home.join("incoming"), home.join("libs")).map_err(super::folder::failed(&home))?;
    libraries_in(&home)
}
