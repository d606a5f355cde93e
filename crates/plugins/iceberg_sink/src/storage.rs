//! Reads and writes a table's files by their URIs.

use connect_api::{
    Error, Result,
    config_def::{
        Config, ConfigDef, Key, Settings,
        keys::{choice, secret},
    },
    resources::FileCheck,
};
use file_io::{
    format::{Fault, Input, Item, ReadFormat, Reader},
    settings::refusal,
    store::{self, Access, Entry, Location, Store, azure, gcs, hdfs, s3},
};
use schema::data::Data;
use std::{
    collections::BTreeMap,
    io::Read,
    sync::{Arc, Mutex, PoisonError},
};

const GOOGLE_TOKEN: &str = "iceberg.catalog.gcs.oauth2.token";

/// Other names of the stores' settings. One that ends in a dot is followed by an account.
pub(super) const ALIASES: [(&str, &str); 15] = [
    ("iceberg.catalog.s3.region", s3::ICEBERG.region),
    (
        "iceberg.catalog.client.assume-role.region",
        s3::ICEBERG.region,
    ),
    ("iceberg.hadoop.fs.s3a.endpoint", s3::ICEBERG.endpoint),
    ("iceberg.hadoop.fs.s3a.access.key", s3::ICEBERG.keys[0]),
    ("iceberg.hadoop.fs.s3a.secret.key", s3::ICEBERG.keys[1]),
    (
        "iceberg.hadoop.fs.s3a.path.style.access",
        s3::ICEBERG.path_style,
    ),
    ("iceberg.hadoop.fs.s3a.session.token", s3::ICEBERG.keys[2]),
    ("iceberg.hadoop.fs.s3a.endpoint.region", s3::ICEBERG.region),
    (
        "iceberg.hadoop.fs.s3a.aws.credentials.provider",
        s3::ICEBERG.provider,
    ),
    ("iceberg.hadoop-conf-dir", "hadoop.conf.dir"),
    ("iceberg.catalog.gcs.service.host", "gcs.endpoint"),
    (
        "iceberg.catalog.adls.auth.shared-key.account.name",
        "azblob.account.name",
    ),
    (
        "iceberg.catalog.adls.auth.shared-key.account.key",
        "azblob.account.key",
    ),
    ("iceberg.catalog.adls.sas-token.", "azblob.sas.token"),
    ("iceberg.catalog.adls.connection-string.", "azblob.endpoint"),
];

pub(super) struct Storage {
    pub(super) access: Access,
    pub(super) file_check: FileCheck,
    /// No file outside this folder is touched, whatever the metadata names.
    root: Option<Location>,
    stores: Mutex<BTreeMap<String, Arc<dyn Store>>>,
}

impl Storage {
    pub(super) fn keys() -> Vec<Key> {
        [
            s3::Settings::keys(&s3::ICEBERG),
            vec![
                choice(
                    "iceberg.catalog.s3.sse.type",
                    &["none", "s3", "kms", "dsse-kms"],
                    "How S3 encrypts the files.",
                ),
                secret("iceberg.catalog.s3.sse.key", "The id of the key in KMS."),
                secret(
                    GOOGLE_TOKEN,
                    "An access token for Google's storage, which a catalog usually hands out. It \
                     takes the place of other credentials.",
                ),
            ],
            gcs::Settings::keys(),
            azure::Settings::keys(),
            hdfs::Settings::keys(),
        ]
        .concat()
    }

    /// `uri` is that of the warehouse or the table. It can name an account of Azure.
    pub(super) fn new(given: &Settings, uri: &str, root: Option<Location>) -> Result<Self> {
        let mut settings = given.clone();
        let mut suggest = |key: &str, value: Option<String>| {
            if let Some(value) = value {
                settings.entry(key.to_owned()).or_insert(value);
            }
        };
        let account = split_azure(uri).map(|[_, account, _]| account);

        for (alias, key) in ALIASES {
            let is_alias = |name: &str| {
                name.strip_prefix(alias)
                    .is_some_and(|rest| rest.is_empty() || rest.split('.').next() == account)
            };
            suggest(
                key,
                given
                    .iter()
                    .find(|(name, _)| is_alias(name))
                    .map(|(_, value)| value.clone()),
            );
        }

        suggest("azblob.account.name", account.map(str::to_owned));
        suggest(s3::ICEBERG.region, default_region(given));

        let config = ConfigDef::of(Self::keys()).parse(&settings)?;
        let mut access = Access {
            hdfs: hdfs::Settings::new(&config)?,
            s3: s3::Settings::new(&config, &s3::ICEBERG)?,
            gcs: gcs::Settings::new(&config)?,
            azure: azure::Settings::new(&config)?,
        };
        access.s3.encryption = encryption(&config)?;
        if let Some(token) = config.non_empty_secret(GOOGLE_TOKEN) {
            access.gcs.use_token(token)?;
        }

        Ok(Self {
            access,
            file_check: FileCheck::current(),
            root,
            stores: Mutex::default(),
        })
    }

    /// Returns the store of a file, and its path there.
    pub(super) fn resolve(&self, uri: &str) -> Result<(Arc<dyn Store>, String)> {
        let location =
            locate(uri).map_err(|reason| Error::new(format!("the location {uri} {reason}")))?;
        if let Some(root) = self
            .root
            .as_ref()
            .filter(|root| !is_within(&location, root))
        {
            return Err(Error::new(format!(
                "{uri} is outside the warehouse {root}; a table that was moved needs its paths \
                 rewritten"
            )));
        }

        let mut stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner);
        if !stores.contains_key(&location.store) {
            let store = self.access.connect(&location, &self.file_check)?;
            stores.insert(location.store.clone(), store);
        }
        Ok((stores[&location.store].clone(), location.path))
    }

    /// Writes a file that appears whole, and returns its size.
    pub(super) fn write(&self, uri: &str, content: &mut dyn Read) -> Result<i64> {
        let (store, path) = self.resolve(uri)?;
        let mut counted = Read::take(content, u64::MAX);
        if store.has_atomic_writes() {
            store.write(&path, &mut counted)?;
        } else {
            let draft = store::temporary(&path);
            store.write(&draft, &mut counted)?;
            store.rename(&draft, &path)?;
        }
        Ok((u64::MAX - counted.limit()).cast_signed())
    }

    pub(super) fn open_if_found(&self, uri: &str) -> Result<Option<Input>> {
        let (store, path) = self.resolve(uri)?;
        let mut entry = Entry {
            path,
            size: 0,
            modified_ms: 0,
        };
        let input = store
            .open(&mut entry)
            .and_then(|reader| Input::new(reader, entry.size, uri.into(), true));
        Ok(store::if_found(input)?)
    }

    pub(super) fn open(&self, uri: &str) -> Result<Input> {
        // Its snapshot may just have expired.
        self.open_if_found(uri)?
            .ok_or_else(|| Error::retriable(format!("the table's file {uri} is missing")))
    }

    pub(super) fn exists(&self, uri: &str) -> Result<bool> {
        let (store, path) = self.resolve(uri)?;
        Ok(store::if_found(store.stat(&path))?.is_some())
    }

    pub(super) fn delete(&self, uri: &str) -> Result<()> {
        let (store, path) = self.resolve(uri)?;
        Ok(store.delete(&path)?)
    }

    /// Calls `found` for each file below a folder, with the rest of its path.
    pub(super) fn list(&self, uri: &str, found: &mut dyn FnMut(&str, &Entry)) -> Result<()> {
        let (store, path) = self.resolve(uri)?;
        let mut relay =
            |entry: Entry| found(entry.path.get(path.len() + 1..).unwrap_or_default(), &entry);
        store::if_found(store.list(&path, true, &mut relay))?;
        Ok(())
    }

    pub(super) fn read_avro(
        &self,
        uri: &str,
        found: &mut dyn FnMut(Data) -> Result<()>,
    ) -> Result<()> {
        let input = self.open(uri)?;
        let mut reader = ReadFormat::Avro
            .open(input.clone())
            .map_err(|fault| unreadable(&input, fault))?;
        read_all(&input, &mut *reader, found)
    }
}

fn default_region(settings: &Settings) -> Option<String> {
    match settings.get(s3::USES_ENVIRONMENT) {
        Some(value) if value.trim().eq_ignore_ascii_case("false") => {
            bucket::process_environment("AWS_REGION")
        }
        _ => bucket::aws::configured_region(&bucket::process_environment),
    }
}

fn encryption(config: &Config) -> Result<Vec<(&'static str, String)>> {
    let key = config.non_empty_secret("iceberg.catalog.s3.sse.key");
    let name = match (
        config.lowercase("iceberg.catalog.s3.sse.type").as_str(),
        key,
    ) {
        ("kms", _) => "aws:kms",
        ("dsse-kms", _) => "aws:kms:dsse",
        (_, Some(_)) => {
            return Err(refusal(
                "iceberg.catalog.s3.sse.key",
                "needs the type kms or dsse-kms",
            ));
        }
        ("s3", None) => "AES256",
        _ => return Ok(Vec::new()),
    };

    let mut options = vec![("aws_server_side_encryption", name.to_owned())];
    options.extend(key.map(|key| ("aws_sse_kms_key_id", key.to_owned())));
    Ok(options)
}

pub(super) fn read_all(
    input: &Input,
    reader: &mut dyn Reader,
    found: &mut dyn FnMut(Data) -> Result<()>,
) -> Result<()> {
    while let Some(item) = reader.next().map_err(|fault| unreadable(input, fault))? {
        match item {
            Item::Record(data) => found(data)?,
            Item::Bad { reason, .. } => return Err(unreadable(input, Fault::Invalid(reason))),
        }
    }
    Ok(())
}

/// Tells an outage of the store from a damaged file.
pub(super) fn unreadable(input: &Input, fault: Fault) -> Error {
    let (Fault::Incomplete(reason) | Fault::Invalid(reason)) = fault;
    input.outage().map_or_else(
        || Error::new(format!("cannot read {}: {reason}", input.name)),
        Error::from,
    )
}

/// Parses a URI. All names of a store give the same location.
pub(super) fn locate(uri: &str) -> Result<Location, String> {
    if let Some([container, _, path]) = split_azure(uri) {
        return Ok(Location::bucket("az", container).join(path));
    }
    match uri.split_once("://") {
        Some(("s3a" | "s3n", rest)) => Location::parse(&format!("s3://{rest}")),
        _ => Location::parse(uri),
    }
}

pub(super) fn is_within(location: &Location, folder: &Location) -> bool {
    location == folder || (location.store == folder.store && folder.contains(&location.path))
}

/// Splits `abfss://CONTAINER@ACCOUNT.HOST/PATH`.
fn split_azure(uri: &str) -> Option<[&str; 3]> {
    let ("abfs" | "abfss" | "wasb" | "wasbs", rest) = uri.split_once("://")? else {
        return None;
    };
    let (container, rest) = rest.split_once('@')?;
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    Some([container, host.split('.').next()?, path])
}
