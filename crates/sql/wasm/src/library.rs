//! Keeps modules in a compacted topic.
//!
//! A module is cut into records with the keys `piece/NAME@HASH/INDEX`. The record
//! `version/NAME@HASH` is written last, so a version that is listed is complete. The latest such
//! record of a name is its current version.
use crate::{
    Error,
    instance::Instance,
    module::{MAX_MODULE_BYTES, Module, hash_of},
};
use client::{
    Admin, Cluster, ErrorCode, Producer, Replay,
    admin::{CreateOptions, NewTopic},
    producer::Record,
};
use ksql_plan::eval::Scratch;
use serde::{Deserialize, Serialize};
use sql_values::shared::service::MODULES_TOPIC;
use std::{fmt, pin::Pin, time::Duration};
use tokio::runtime::{Builder, Handle, RuntimeFlavor};

const PIECE_BYTES: usize = 512 << 10;
const MAX_NAME_BYTES: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(30);

/// One version of a module.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Version {
    /// The name in statements.
    pub name: String,
    /// The SHA-256, in hexadecimal digits.
    pub hash: String,
    /// The size of the module.
    pub bytes: usize,
    /// The principal who has added it.
    pub owner: Option<String>,
    /// The exported functions.
    pub functions: Vec<String>,
}

impl Version {
    /// Returns `NAME@HASH`.
    pub fn reference(&self) -> String {
        format!("{}@{}", self.name, self.hash)
    }

    /// Returns the keys of its records, in the order in which they are written.
    fn keys(&self) -> Vec<String> {
        let reference = self.reference();
        let pieces = self.bytes.min(MAX_MODULE_BYTES).div_ceil(PIECE_BYTES);
        (0..pieces)
            .map(|index| format!("piece/{reference}/{index}"))
            .chain([format!("version/{reference}")])
            .collect()
    }
}

/// The modules of a cluster. All methods block, and let the other tasks of a multi-threaded runtime
/// go on.
pub struct Library {
    cluster: client::Config,
}

impl fmt::Debug for Library {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Library")
    }
}

type Visitor<'a> = &'a mut (dyn FnMut(&str, Option<&[u8]>) + Send);

impl Library {
    pub(crate) fn new(cluster: client::Config) -> Self {
        Self { cluster }
    }

    /// Checks a module, and stores it as the current version of its name.
    pub fn add(&self, name: &str, bytes: &[u8], owner: Option<String>) -> Result<Version, Error> {
        let module = blocking(|| check_new(name, bytes))?;
        let name = name.to_owned();
        let functions = module.functions();
        let version = Version {
            name,
            hash: module.hash,
            bytes: bytes.len(),
            owner,
            functions,
        };
        let json = serde_json::to_vec(&version).expect("a version has only strings and numbers");
        let values = bytes.chunks(PIECE_BYTES).chain([&json[..]]).map(Some);
        self.write(version.keys().into_iter().zip(values).collect())?;
        Ok(version)
    }

    /// Returns all versions, oldest first.
    pub fn list(&self) -> Result<Vec<Version>, Error> {
        let mut versions: Vec<Version> = Vec::new();
        self.scan("version/", &mut |reference, value| {
            versions.retain(|known| reference.split_once('@') != Some((&known.name, &known.hash)));
            versions.extend(value.and_then(|value| serde_json::from_slice(value).ok()));
        })?;
        Ok(versions)
    }

    /// Removes the version `NAME@HASH`, or all versions of a name. `user_of` returns what still
    /// uses a version.
    pub fn remove(
        &self,
        reference: &str,
        user_of: &dyn Fn(&Version) -> Option<String>,
    ) -> Result<Vec<Version>, Error> {
        let mut versions = self.list()?;
        versions.retain(|version| version.name == reference || version.reference() == reference);
        if versions.is_empty() {
            return Err(Error::NotFound(reference.to_owned()));
        }

        if let Some(user) = versions.iter().find_map(user_of) {
            return Err(Error::Invalid(format!(
                "{user} uses the module `{reference}`; remove that first"
            )));
        }

        self.write(
            versions
                .iter()
                .flat_map(Version::keys)
                .rev()
                .map(|key| (key, None))
                .collect(),
        )?;
        Ok(versions)
    }

    pub(crate) fn find(&self, name: &str, hash: Option<&str>) -> Result<Version, Error> {
        let found = self
            .list()?
            .into_iter()
            .rfind(|it| it.name == name && hash.is_none_or(|hash| it.hash == hash));
        found.ok_or_else(|| {
            Error::NotFound(hash.map_or_else(|| name.to_owned(), |hash| format!("{name}@{hash}")))
        })
    }

    pub(crate) fn read(&self, name: &str, hash: &str) -> Result<Module, Error> {
        let mut pieces = vec![Vec::new(); MAX_MODULE_BYTES / PIECE_BYTES];
        self.scan(&format!("piece/{name}@{hash}/"), &mut |index, value| {
            if let Some(piece) = index
                .parse()
                .ok()
                .and_then(|index: usize| pieces.get_mut(index))
            {
                *piece = value.unwrap_or_default().to_vec();
            }
        })?;

        match pieces.concat() {
            bytes if bytes.is_empty() => Err(Error::NotFound(format!("{name}@{hash}"))),
            bytes if hash_of(&bytes) == hash => blocking(|| Module::compile(&bytes)),
            _ => Err(Error::Invalid(format!(
                "the stored module `{name}` does not have its hash {hash}; add it again"
            ))),
        }
    }

    /// Visits the records whose keys have a prefix, with the rest of the key.
    fn scan(&self, prefix: &str, visit: Visitor<'_>) -> Result<(), Error> {
        run(Box::pin(async move {
            let cluster = Cluster::connect(self.cluster.clone()).await?;
            let mut replay = match Replay::open(&cluster, [MODULES_TOPIC], Default::default()).await
            {
                Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                    return Ok(());
                }
                opened => opened?,
            };
            let apply = |record: client::consumer::ConsumedRecord| {
                let key = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
                if let Some(rest) = key.strip_prefix(prefix) {
                    visit(rest, record.value.as_deref());
                }
            };
            replay.catch_up(apply).await
        }))
    }

    fn write(&self, records: Vec<(String, Option<&[u8]>)>) -> Result<(), Error> {
        run(Box::pin(async move {
            let cluster = Cluster::connect(self.cluster.clone()).await?;
            create_topic(&cluster).await?;
            let producer = Producer::new(&cluster, Default::default());
            for (key, value) in records {
                let key = Some(key.as_bytes());
                let record = Record {
                    topic: MODULES_TOPIC,
                    partition: Some(0),
                    timestamp: None,
                    key,
                    value,
                    headers: &[],
                };
                producer.send(record).await?.wait().await?;
            }
            Ok(())
        }))
    }
}

/// Compiles a new module, and starts it once.
pub(crate) fn check_new(name: &str, bytes: &[u8]) -> Result<Module, Error> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.bytes().all(is_plain) {
        return Err(Error::Invalid(format!(
            "the name `{name}` must have 1 to {MAX_NAME_BYTES} letters, digits, `.`, `_` or `-`"
        )));
    }
    let module = Module::compile(bytes)?;
    Instance::start(&module, &mut Scratch::new(0, 0)).map_err(Error::Invalid)?;
    Ok(module)
}

async fn create_topic(cluster: &Cluster) -> Result<(), client::Error> {
    let admin = Admin::new(cluster);
    if admin.describe_topic(MODULES_TOPIC).await.is_ok() {
        return Ok(());
    }

    let configs = [
        ("cleanup.policy", "compact"),
        ("max.message.bytes", "1048588"),
        ("segment.bytes", "67108864"),
    ];
    let topic = NewTopic {
        name: MODULES_TOPIC.to_owned(),
        partitions: Some(1),
        replication_factor: admin.safe_replication_factor(MODULES_TOPIC).await,
        assignment: Vec::new(),
        configs: configs
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
    };

    match admin.create_topic(&topic, CreateOptions::default()).await {
        Err(error) if error.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS) => Err(error),
        _ => Ok(()),
    }
}

/// Runs requests on a thread and a runtime of their own, because expressions cannot await, and
/// their thread may be inside a runtime.
fn run(
    requests: Pin<Box<dyn Future<Output = Result<(), client::Error>> + Send + '_>>,
) -> Result<(), Error> {
    let work = || {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| error.to_string())?;
        let done = runtime.block_on(async { tokio::time::timeout(TIMEOUT, requests).await });
        runtime.shutdown_background();
        done.map_err(|_| format!("no response within {TIMEOUT:?}"))?
            .map_err(|error| error.to_string())
    };
    let joined = blocking(|| std::thread::scope(|scope| scope.spawn(work).join()));
    joined
        .unwrap_or_else(|_| Err("its client has panicked".to_owned()))
        .map_err(Error::Unavailable)
}

fn blocking<R>(call: impl FnOnce() -> R) -> R {
    match Handle::try_current() {
        Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
            tokio::task::block_in_place(call)
        }
        _ => call(),
    }
}
