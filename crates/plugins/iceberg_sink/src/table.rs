//! One branch of a table, as a task last saw it.

use super::{
    catalog::{Catalog, Version},
    spec::{
        manifest::{ContentFile, Entry, Manifest, Status},
        metadata::{Metadata, Snapshot, Update},
    },
};
use connect_api::{Error, Result};
use file_io::format::crc32;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// How often a commit is tried against other writers before the worker gets an error.
pub(super) const ATTEMPTS: usize = 10;
const MAX_BACKOFF_MS: u64 = 200;

pub(super) struct Table {
    pub(super) name: String,
    pub(super) branch: String,
    pub(super) version: Version,
    /// Whether the table was replaced, or its offsets have moved. What was prepared for it is then
    /// void.
    pub(super) is_stale: bool,
    catalog: Arc<dyn Catalog>,
    /// The live files of each manifest, without their details.
    files: BTreeMap<String, Vec<Arc<ContentFile>>>,
}

impl Table {
    pub(super) fn load(
        catalog: &Arc<dyn Catalog>,
        name: &str,
        branch: &str,
    ) -> Result<Option<Self>> {
        Ok(catalog.load(name)?.map(|version| Self {
            name: name.to_owned(),
            branch: branch.to_owned(),
            version,
            is_stale: false,
            catalog: catalog.clone(),
            files: BTreeMap::new(),
        }))
    }

    pub(super) fn metadata(&self) -> &Metadata {
        &self.version.metadata
    }

    pub(super) fn head(&self) -> Result<Option<&Snapshot>> {
        self.metadata().head(&self.branch)
    }

    pub(super) fn refresh(&mut self) -> Result<()> {
        let Some(version) = self
            .catalog
            .load(&self.name)?
            .filter(|it| it.metadata.uuid == self.metadata().uuid)
        else {
            return Err(self.mark_stale("was dropped"));
        };
        // The types of partition values follow the schema.
        if version.metadata.schema != self.metadata().schema {
            self.files.clear();
        }
        self.version = version;
        Ok(())
    }

    pub(super) fn mark_stale(&mut self, reason: &str) -> Error {
        self.is_stale = true;
        Error::retriable(format!("the table {} {reason}", self.name))
    }

    /// Offers an update, and loads the table again. Only the new metadata tells for sure whether it
    /// was applied.
    pub(super) fn propose(&mut self, update: &Update) -> Result<()> {
        if !self.catalog.commit(&self.name, &self.version, update)? {
            std::thread::sleep(Duration::from_millis(
                rand::random::<u64>() % MAX_BACKOFF_MS,
            ));
        }
        self.refresh()
    }

    pub(super) fn contention(&self) -> Error {
        Error::retriable(format!(
            "other writers of {} came first {ATTEMPTS} times; use fewer tasks, or commit less \
             often",
            self.name
        ))
    }

    /// Returns the folder for `data` or `metadata`.
    pub(super) fn folder(&self, kind: &str) -> String {
        let chosen = self.metadata().property(&format!("write.{kind}.path"));
        chosen.map_or_else(
            || format!("{}/{kind}", self.metadata().location),
            |path| path.trim_end_matches('/').to_owned(),
        )
    }

    /// Returns how the UUID begins in the name of each file that this sink writes for this table.
    pub(super) fn file_marker(&self) -> String {
        // Other writers use random UUIDs, which have the version 4.
        format!("{:08x}-6d73-8", crc32(self.metadata().uuid.as_bytes()))
    }

    /// Names a file as the Java library does, with a UUID in the middle. Some table buckets refuse
    /// other names.
    pub(super) fn new_path(&self, kind: &str, prefix: &str, suffix: &str) -> String {
        let marker = self.file_marker();
        let random = uuid::Uuid::new_v4().to_string();
        format!(
            "{}/{prefix}{marker}{}{suffix}",
            self.folder(kind),
            &random[marker.len()..]
        )
    }

    pub(super) fn read_list(&self, uri: &str) -> Result<Vec<Manifest>> {
        let mut manifests = Vec::new();
        self.version.storage.read_avro(uri, &mut |record| {
            Manifest::parse(record.view()).map(|it| manifests.push(it))
        })?;
        Ok(manifests)
    }

    /// Returns the manifests of the newest snapshot that have live files.
    pub(super) fn manifests(&self) -> Result<Vec<Manifest>> {
        let mut manifests = self
            .head()?
            .map_or(Ok(Vec::new()), |head| self.read_list(&head.manifest_list))?;
        manifests.retain(|manifest| manifest.live_files() > 0);
        Ok(manifests)
    }

    pub(super) fn live_entries(&self, manifest: &Manifest) -> Result<Vec<Entry>> {
        let spec = self.metadata().spec(manifest.spec_id)?;
        let mut entries = Vec::new();
        self.version
            .storage
            .read_avro(&manifest.path, &mut |record| {
                Entry::parse(record.view(), manifest, &spec).map(|it| entries.push(it))
            })?;
        entries.retain(|entry| entry.status != Status::Deleted);

        if entries.len() as i64 != manifest.live_files() {
            return Err(Error::new(format!(
                "the manifest {} is damaged: it has {} of {} files",
                manifest.path,
                entries.len(),
                manifest.live_files()
            )));
        }
        Ok(entries)
    }

    pub(super) fn files_of(&mut self, manifest: &Manifest) -> Result<&[Arc<ContentFile>]> {
        if !self.files.contains_key(&manifest.path) {
            let brief = |entry: Entry| {
                Arc::new(ContentFile {
                    details: Vec::new(),
                    ..entry.file
                })
            };
            let files = self
                .live_entries(manifest)?
                .into_iter()
                .map(brief)
                .collect();
            self.files.insert(manifest.path.clone(), files);
        }
        Ok(&self.files[&manifest.path])
    }

    /// Returns the files of the newest snapshot, without their details.
    pub(super) fn live_files(&mut self) -> Result<Vec<Arc<ContentFile>>> {
        let manifests = self.manifests()?;
        let mut files = Vec::new();
        self.files
            .retain(|path, _| manifests.iter().any(|manifest| manifest.path == *path));
        for manifest in &manifests {
            files.extend_from_slice(self.files_of(manifest)?);
        }
        Ok(files)
    }
}
