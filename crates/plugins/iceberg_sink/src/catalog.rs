//! A catalog knows the current metadata of each table, and replaces it atomically.

mod folder;
mod jdbc;
mod metadata_file;
mod rest;
mod session;
mod signer;

use super::{
    spec::metadata::{Definition, Metadata, Update},
    storage::Storage,
};
use connect_api::{
    Result,
    config_def::{Config, Settings},
};
use file_io::{
    format::excerpt,
    settings::{refusal, simple_name},
    store::Location,
};
use std::sync::Arc;

pub(super) const PREFIX: &str = "iceberg.catalog.";
pub(super) const URI: &str = "iceberg.catalog.uri";
pub(super) const WAREHOUSE: &str = "iceberg.catalog.warehouse";
const MAX_NAME_LENGTH: usize = 255;

pub(super) trait Catalog: Send + Sync {
    fn load(&self, name: &str) -> Result<Option<Version>>;

    /// Creates a table with its namespace, unless it exists.
    fn create(&self, name: &str, definition: &Definition) -> Result<()>;

    /// Returns `false` if another commit came first. Only the next load tells for sure whether the
    /// update was applied.
    fn commit(&self, name: &str, base: &Version, update: &Update) -> Result<bool>;

    /// Whether readers can ask this catalog themselves. Otherwise the worker serves its tables.
    fn is_service(&self) -> bool;

    /// Returns the names of all tables of a catalog that is no service.
    fn names(&self) -> Result<Vec<String>> {
        Ok(Vec::new())
    }
}

/// A table at one moment.
pub(super) struct Version {
    pub(super) metadata: Metadata,
    /// Where the metadata is stored.
    pub(super) file: String,
    pub(super) storage: Arc<Storage>,
}

/// The catalogs that are built in.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Hadoop,
    Rest,
    Glue,
    Jdbc,
}

impl Kind {
    pub(super) fn of(settings: &Settings) -> Result<Self> {
        let get = |key: &str| {
            settings
                .get(key)
                .map(|it| it.trim())
                .filter(|it| !it.is_empty())
        };
        let keys = ["iceberg.catalog.catalog-impl", "iceberg.catalog.type"];
        let Some((key, kind)) = keys.into_iter().find_map(|key| Some((key, get(key)?))) else {
            return match get(URI) {
                None => Ok(Self::Hadoop),
                // Hive is the default of Apache's sink.
                Some(uri) if uri.starts_with("thrift:") => Err(unknown(URI, "that of Hive")),
                Some(_) => Ok(Self::Rest),
            };
        };

        match simple_name(kind)
            .to_ascii_lowercase()
            .trim_end_matches("catalog")
        {
            "hadoop" => Ok(Self::Hadoop),
            "rest" => Ok(Self::Rest),
            "glue" => Ok(Self::Glue),
            "jdbc" => Ok(Self::Jdbc),
            _ => Err(unknown(key, kind)),
        }
    }
}

fn unknown(key: &str, kind: &str) -> connect_api::Error {
    refusal(
        key,
        format!(
            "is {kind}; use rest, glue, jdbc or hadoop. Hive, Nessie and BigQuery also have REST \
             endpoints. Or run Apache's sink, which has no upserts, on a Java worker, with \
             mainstem.java.worker=true"
        ),
    )
}

/// Creates the client of a catalog. It sends no request yet.
pub(super) fn open(config: &Config) -> Result<Arc<dyn Catalog>> {
    Ok(match Kind::of(config.settings())? {
        Kind::Hadoop => Arc::new(folder::FolderCatalog::new(config)?),
        Kind::Rest => Arc::new(rest::RestCatalog::new(config.settings().clone())?),
        Kind::Glue => Arc::new(rest::RestCatalog::glue(config)?),
        Kind::Jdbc => Arc::new(jdbc::JdbcCatalog::new(config)?),
    })
}

/// Returns a warehouse as the metadata of its tables names it.
fn warehouse_uri(given: &str, root: &Location) -> String {
    if root.store == "file:" {
        format!("file://{}", root.path)
    } else {
        given.trim_end_matches('/').to_owned()
    }
}

/// Returns the namespace of a table, and its name there.
fn split(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

/// Fails unless a name is safe as a path and in a URL. A record can choose it.
pub(super) fn check_name(name: &str, catalog: &dyn Catalog) -> Result<(), String> {
    let is_plain = |part: &str| {
        !part.is_empty()
            && part
                .chars()
                .all(|it| it.is_alphanumeric() || "_-".contains(it))
    };

    if name.len() <= MAX_NAME_LENGTH
        && name.split('.').all(is_plain)
        && (name.contains('.') || !catalog.is_service())
    {
        return Ok(());
    }

    Err(format!(
        "{} is no name of a table; write NAMESPACE.TABLE with letters, digits, _ and -",
        excerpt(name)
    ))
}
