//! The catalog in a database, with the tables of Iceberg's `JdbcCatalog`.
//!
//! A row names the current metadata file of a table. A commit writes a new file, and changes the
//! row only if that still names the old one.

use super::{Catalog, URI, Version, WAREHOUSE, metadata_file, split};
use crate::{
    spec::{
        items,
        metadata::{Definition, Update},
    },
    storage::{Storage, locate},
};
use connect_api::{Result, config_def::Config, resources};
use database_connectors::session::Session;
use file_io::settings::{now_ms, refusal};
use serde_json::Value as Json;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::runtime::Handle;
use uuid::Uuid;

/// The name of the catalog in Apache's sink.
const DEFAULT_NAME: &str = "iceberg";
const ROW: &str = "catalog_name = ? AND table_namespace = ? AND table_name = ?";
const SCHEMA: [&str; 2] = [
    "CREATE TABLE IF NOT EXISTS iceberg_namespace_properties (catalog_name VARCHAR(255) NOT NULL, \
     namespace VARCHAR(255) NOT NULL, property_key VARCHAR(255) NOT NULL, \
     property_value VARCHAR(1000), PRIMARY KEY (catalog_name, namespace, property_key))",
    "CREATE TABLE IF NOT EXISTS iceberg_tables (catalog_name VARCHAR(255) NOT NULL, \
     table_namespace VARCHAR(255) NOT NULL, table_name VARCHAR(255) NOT NULL, \
     metadata_location VARCHAR(1000), previous_metadata_location VARCHAR(1000), \
     iceberg_type VARCHAR(5), PRIMARY KEY (catalog_name, table_namespace, table_name))",
];

pub(super) struct JdbcCatalog {
    name: String,
    warehouse: String,
    creates_schema: bool,
    storage: Arc<Storage>,
    session: Mutex<Session>,
}

impl JdbcCatalog {
    pub(super) fn new(config: &Config) -> Result<Self> {
        // The rows decide which folders and buckets a task uses.
        resources::require_feature("iceberg.jdbc")?;
        let required = |key: &str| {
            config
                .non_empty_string(key)
                .ok_or_else(|| refusal(key, "is missing; a JDBC catalog needs it"))
        };

        let given = required(WAREHOUSE)?;
        let root = locate(given).map_err(|reason| refusal(WAREHOUSE, reason))?;
        let storage = Storage::new(config.settings(), given, None)?;
        storage.access.require(&root)?;

        // All other properties are for the driver. Both versions of the schema work here.
        let mut properties = config.with_prefix("iceberg.catalog.jdbc.");
        properties.remove("schema-version");
        let creates_schema = properties
            .remove("init-catalog-tables")
            .is_none_or(|value| value.eq_ignore_ascii_case("true"));
        let session = Session::new(required(URI)?, properties)
            .map_err(|error| refusal(URI, format!("cannot be used: {error}")))?;

        Ok(Self {
            name: config
                .non_empty_string("iceberg.catalog")
                .unwrap_or(DEFAULT_NAME)
                .to_owned(),
            warehouse: super::warehouse_uri(given, &root),
            creates_schema,
            storage: storage.into(),
            session: session.into(),
        })
    }

    fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, sql: &str, parameters: &[&str]) -> Result<()> {
        Handle::current().block_on(self.session().change(sql, parameters))
    }

    fn current_file(&self, name: &str) -> Result<Option<String>> {
        let (namespace, table) = split(name);
        let sql = format!("SELECT metadata_location FROM iceberg_tables WHERE {ROW}");
        Handle::current().block_on(self.session().text(&sql, &[&self.name, namespace, table]))
    }

    fn create_schema(&self) -> Result<()> {
        SCHEMA
            .iter()
            .try_for_each(|sql| Handle::current().block_on(self.session().define(sql)))
    }

    /// Writes a version under a name of its own, and returns that.
    fn write(&self, json: &Json, number: u64) -> Result<String> {
        let folder = match json["properties"]["write.metadata.path"].as_str() {
            Some(path) => path.trim_end_matches('/').to_owned(),
            None => {
                let location = json["location"].as_str().unwrap_or_default();
                format!("{}/metadata", location.trim_end_matches('/'))
            }
        };
        let file = format!("{folder}/{number:05}-{}.metadata.json", Uuid::new_v4());
        self.storage
            .write(&file, &mut json.to_string().as_bytes())?;
        Ok(file)
    }

    /// Deletes the versions that a commit has taken out of the log, if the table asks for that.
    fn delete_old_versions(&self, base: &Version, new: &Json) -> Result<()> {
        if base
            .metadata
            .flag("write.metadata.delete-after-commit.enabled")
            != Some(true)
        {
            return Ok(());
        }
        earlier_files(&base.metadata.json)
            .filter(|old| earlier_files(new).all(|kept| kept != *old))
            .try_for_each(|old| self.storage.delete(old))
    }
}

impl Catalog for JdbcCatalog {
    fn load(&self, name: &str) -> Result<Option<Version>> {
        let file = match self.current_file(name) {
            // A login may have the right to use the catalog's tables, and not to create them.
            Err(error) if self.creates_schema && !error.is_retriable() => {
                self.create_schema()
                    .map_err(|cause| error.because(cause.to_string()))?;
                self.current_file(name)?
            }
            file => file?,
        };
        file.map(|file| metadata_file::load(&self.storage, file))
            .transpose()
    }

    fn create(&self, name: &str, definition: &Definition) -> Result<()> {
        let location = format!("{}/{}", self.warehouse, name.replace('.', "/"));
        let json = definition.to_metadata(&Uuid::new_v4().to_string(), &location, now_ms());
        let file = self.write(&json, 0)?;

        // A namespace exists as soon as it has a table.
        let (namespace, table) = split(name);
        self.change(
            "INSERT INTO iceberg_tables (catalog_name, table_namespace, table_name, \
             metadata_location) VALUES (?, ?, ?, ?)",
            &[&self.name, namespace, table, &file],
        )
    }

    fn commit(&self, name: &str, base: &Version, update: &Update) -> Result<bool> {
        let json = base.metadata.apply(update, &base.file, now_ms());
        let file = self.write(
            &json,
            number_of(&base.file).map_or(0, |last| u64::from(last) + 1),
        )?;

        let (namespace, table) = split(name);
        let sql = format!(
            "UPDATE iceberg_tables SET metadata_location = ?, previous_metadata_location = ? \
             WHERE {ROW} AND metadata_location = ?"
        );
        self.change(
            &sql,
            &[&file, &base.file, &self.name, namespace, table, &base.file],
        )?;

        // Another commit may have followed already. Then its log tells which one has won.
        let Some(now) = self.load(name)? else {
            return Ok(false);
        };
        let history = || earlier_files(&now.metadata.json).chain([now.file.as_str()]);
        let has_won = history().any(|it| it == file);
        if has_won {
            self.delete_old_versions(base, &json)?;
        } else if history().any(|it| it == base.file) {
            self.storage.delete(&file)?;
        }
        Ok(has_won)
    }

    fn is_service(&self) -> bool {
        true
    }
}

fn earlier_files(metadata: &Json) -> impl Iterator<Item = &str> {
    items(&metadata["metadata-log"])
        .iter()
        .filter_map(|entry| entry["metadata-file"].as_str())
}

fn number_of(file: &str) -> Option<u32> {
    file.rsplit('/').next()?.split_once('-')?.0.parse().ok()
}
