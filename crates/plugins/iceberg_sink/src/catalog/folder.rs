//! The catalog without a service, in the layout of Iceberg's `HadoopCatalog`.
//!
//! Whoever creates `vN.metadata.json` first has made commit N. `version-hint.text` only says where
//! to begin the search.

use super::{Catalog, Version, WAREHOUSE, metadata_file, warehouse_uri};
use crate::{
    spec::metadata::{Definition, Update},
    storage::{Storage, locate},
};
use connect_api::{Error, Result, config_def::Config};
use file_io::{
    settings::{now_ms, refusal},
    store::ErrorKind,
};
use serde_json::Value as Json;
use std::sync::Arc;

const HINT: &str = "/metadata/version-hint.text";

pub(super) struct FolderCatalog {
    warehouse: String,
    storage: Arc<Storage>,
}

impl FolderCatalog {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let missing = || {
            refusal(
                WAREHOUSE,
                "is missing; name a folder or a bucket, or a REST catalog in iceberg.catalog.uri",
            )
        };
        let given = config.non_empty_string(WAREHOUSE).ok_or_else(missing)?;
        let root = locate(given).map_err(|reason| refusal(WAREHOUSE, reason))?;
        let warehouse = warehouse_uri(given, &root);
        let storage = Storage::new(config.settings(), given, Some(root.clone()))?;
        storage.access.require(&root)?;
        Ok(Self {
            warehouse,
            storage: storage.into(),
        })
    }

    fn location(&self, name: &str) -> String {
        format!("{}/{}", self.warehouse, name.replace('.', "/"))
    }

    fn file(&self, name: &str, number: i64) -> String {
        format!("{}/metadata/v{number}.metadata.json", self.location(name))
    }

    fn newest_listed(&self, name: &str) -> Result<Option<i64>> {
        let mut newest = None;
        let mut foreign = None;
        self.storage.list(
            &format!("{}/metadata", self.location(name)),
            &mut |file, _| match number_of(file) {
                None if file.ends_with(".metadata.json") => foreign = Some(file.to_owned()),
                number => newest = newest.max(number),
            },
        )?;
        foreign.map_or(Ok(newest), |file| {
            Err(Error::new(format!(
                "the table {name} has the metadata file {file}, which is compressed or of \
                 another catalog; use a REST catalog"
            )))
        })
    }

    /// Returns `false` if the version exists.
    fn create_version(&self, name: &str, number: i64, json: &Json) -> Result<bool> {
        let (store, path) = self.storage.resolve(&self.file(name, number))?;
        match store.create(&path, json.to_string().as_bytes()) {
            Err(error) if error.kind == ErrorKind::Exists => Ok(false),
            created => Ok(created.map(|()| true)?),
        }
    }

    fn write_hint(&self, name: &str, number: i64) -> Result<()> {
        self.storage
            .write(
                &(self.location(name) + HINT),
                &mut number.to_string().as_bytes(),
            )
            .map(drop)
    }
}

impl Catalog for FolderCatalog {
    fn load(&self, name: &str) -> Result<Option<Version>> {
        // Reading it fails while another task replaces it. An outage fails the listing too.
        let hint = metadata_file::read(&self.storage, &(self.location(name) + HINT))
            .ok()
            .flatten();
        let hint = hint
            .and_then(|bytes| str::from_utf8(&bytes).ok()?.trim().parse::<u32>().ok())
            .map(i64::from);
        let first = match hint {
            Some(number) if self.storage.exists(&self.file(name, number))? => hint,
            _ => self.newest_listed(name)?,
        };
        let Some(mut number) = first else {
            return Ok(None);
        };
        while self.storage.exists(&self.file(name, number + 1))? {
            number += 1;
        }

        // Each commit is followed by a load. So this also repairs the hint after a crash, for
        // readers that trust it.
        if hint != Some(number) {
            self.write_hint(name, number)?;
        }

        metadata_file::load(&self.storage, self.file(name, number)).map(Some)
    }

    fn create(&self, name: &str, definition: &Definition) -> Result<()> {
        if self.newest_listed(name)?.is_some() {
            return Ok(());
        }
        let json = definition.to_metadata(
            &uuid::Uuid::new_v4().to_string(),
            &self.location(name),
            now_ms(),
        );

        // The second attempt tests the store.
        if self.create_version(name, 1, &json)? && self.create_version(name, 1, &json)? {
            self.storage.delete(&self.file(name, 1))?;
            return Err(refusal(
                WAREHOUSE,
                "is in a store that ignores conditional writes, so commits could be lost; use a \
                 REST catalog",
            ));
        }
        Ok(())
    }

    fn commit(&self, name: &str, base: &Version, update: &Update) -> Result<bool> {
        let number = number_of(&base.file).expect("this catalog has named the file");
        let oldest = number - base.metadata.max_previous_versions();
        if oldest > 0
            && base
                .metadata
                .flag("write.metadata.delete-after-commit.enabled")
                == Some(true)
        {
            self.storage.delete(&self.file(name, oldest))?;
        }

        // A task that was frozen can find a deleted number free again. No load finds that version,
        // so the task sees that it has lost.
        self.create_version(
            name,
            number + 1,
            &base.metadata.apply(update, &base.file, now_ms()),
        )
    }

    fn is_service(&self) -> bool {
        false
    }

    fn names(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        self.storage.list(&self.warehouse, &mut |path, _| {
            names.extend(path.strip_suffix(HINT).map(|it| it.replace('/', ".")));
        })?;
        Ok(names)
    }
}

fn number_of(file: &str) -> Option<i64> {
    file.rsplit('/')
        .next()?
        .strip_prefix('v')?
        .strip_suffix(".metadata.json")?
        .parse::<u32>()
        .ok()
        .map(i64::from)
}
