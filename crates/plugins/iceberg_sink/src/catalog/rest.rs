//! The client of a REST catalog.
//!
//! Source: Iceberg's `rest-catalog-open-api.yaml`.

use super::{
    Catalog, PREFIX, URI, Version, WAREHOUSE,
    session::{Reply, Session},
    signer::{self, CatalogSigner},
    split,
};
use crate::{
    spec::{
        items,
        metadata::{Definition, Metadata, Update},
    },
    storage::Storage,
};
use connect_api::{
    Result,
    config_def::{Config, Settings},
    resources::{self, FileCheck},
};
use file_io::store::s3;
use serde_json::{Value as Json, json};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use transport::http::url::percent_encode;

pub(super) struct RestCatalog {
    given: Settings,
    /// The given settings between the catalog's defaults and its overrides.
    effective: OnceLock<Settings>,
    session: Arc<Mutex<Session>>,
    /// The folder for new tables, if the catalog chooses none.
    root: Option<String>,
    /// Whether the sink lets the catalog sign its requests, once the catalog has offered that.
    accepts_signing: OnceLock<bool>,
    /// The storage of a table is made after the task's start, when no check is current.
    file_check: FileCheck,
}

impl RestCatalog {
    pub(super) fn new(given: Settings) -> Result<Self> {
        // The catalog decides which folders, buckets and servers a task uses.
        resources::require_feature("iceberg.rest")?;
        for key in [URI, "iceberg.catalog.oauth2-server-uri"] {
            given
                .get(key)
                .map(|url| resources::require_url(url))
                .transpose()?;
        }
        Storage::new(&given, "", None)?;
        Ok(Self {
            session: Arc::new(Session::new(&given)?.into()),
            given,
            effective: OnceLock::new(),
            root: None,
            accepts_signing: OnceLock::new(),
            file_check: FileCheck::current(),
        })
    }

    /// Translates the settings of `GlueCatalog` into those of Glue's REST endpoint.
    pub(super) fn glue(config: &Config) -> Result<Self> {
        let mut settings = config.settings().clone();
        let region = Storage::new(&settings, "", None)?.access.s3.config().region;
        let default = s3::default_endpoint(config, "glue")
            .unwrap_or_else(|| format!("https://glue.{region}.amazonaws.com"));
        let endpoint = config
            .non_empty_string("iceberg.catalog.glue.endpoint")
            .unwrap_or(&default)
            .trim_end_matches('/');
        let root = settings.remove(WAREHOUSE);
        let properties = json!({
            "uri": format!("{endpoint}/iceberg"),
            "warehouse": config.non_empty_string("iceberg.catalog.glue.id"),
            "rest.sigv4-enabled": "true",
            "rest.signing-name": "glue",
        });
        overlay(&mut settings, &properties);
        Ok(Self {
            root,
            ..Self::new(settings)?
        })
    }

    fn call(&self, path: &str, body: Option<&Json>) -> Result<Reply> {
        self.session
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .call(path, body)
    }

    fn settings(&self) -> Result<&Settings> {
        if let Some(settings) = self.effective.get() {
            return Ok(settings);
        }
        let query = self
            .given
            .get(WAREHOUSE)
            .map(|name| format!("?warehouse={}", percent_encode(name)));
        let config = self
            .call(&format!("/v1/config{}", query.unwrap_or_default()), None)?
            .into_body("get the catalog's settings")?;
        let mut settings = Settings::new();
        overlay(&mut settings, &config["defaults"]);
        settings.extend(self.given.clone());
        overlay(&mut settings, &config["overrides"]);

        if let Some(uri) = config["overrides"]["uri"].as_str() {
            self.session
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .move_to(uri);
        }
        Ok(self.effective.get_or_init(|| settings))
    }

    /// Returns the paths of all namespaces, of the tables in a table's namespace, and of that
    /// table.
    fn paths(&self, name: &str) -> Result<[String; 3]> {
        let settings = self.settings()?;
        let prefix = settings
            .get("iceberg.catalog.prefix")
            .filter(|it| !it.is_empty())
            .map(|it| format!("/{}", it.trim_matches('/')));
        let separator = settings
            .get("iceberg.catalog.namespace-separator")
            .map_or("%1F", String::as_str);
        let (namespace, table) = split(name);
        let namespaces = format!("/v1{}/namespaces", prefix.unwrap_or_default());
        let tables = format!(
            "{namespaces}/{}/tables",
            percent_encode(namespace).replace('.', separator)
        );
        let table = format!("{tables}/{}", percent_encode(table));
        Ok([namespaces, tables, table])
    }
}

impl Catalog for RestCatalog {
    fn load(&self, name: &str) -> Result<Option<Version>> {
        let reply = self.call(&self.paths(name)?[2], None)?;
        if reply.status == 404 {
            return Ok(None);
        }

        let mut body = reply.into_body(&format!("load the table {name}"))?;
        let metadata =
            Metadata::parse(body.get_mut("metadata").map(Json::take).unwrap_or_default())?;

        // Each commit loads the table first, so vended credentials are fresh.
        let mut settings = self.settings()?.clone();
        overlay(&mut settings, &body["config"]);
        let folder = format!("{}/", metadata.location);
        let covered = |credential: &&Json| {
            credential["prefix"]
                .as_str()
                .filter(|it| folder.starts_with(*it))
                .map(str::len)
        };

        if let Some(credential) = items(&body["storage-credentials"])
            .iter()
            .max_by_key(covered)
            .filter(|it| covered(it).is_some())
        {
            overlay(&mut settings, &credential["config"]);
        }

        let mut storage = Storage::new(&settings, &metadata.location, None)?;
        storage.file_check = self.file_check.clone();

        let accepts_offer = CatalogSigner::is_offered(&self.given, &settings)
            && *self
                .accepts_signing
                .get_or_init(|| signer::accepts_offer(&storage.access.s3));
        if accepts_offer || CatalogSigner::is_wanted(&self.given) {
            let region = storage.access.s3.config().region;
            let token = body["config"]["token"].as_str();
            let signer = CatalogSigner::new(self.session.clone(), &settings, region, token);
            storage.access.s3.signer = Some(Arc::new(signer));
        }

        Ok(Some(Version {
            metadata,
            file: body["metadata-location"]
                .as_str()
                .unwrap_or_default()
                .to_owned(),
            storage: storage.into(),
        }))
    }

    fn create(&self, name: &str, definition: &Definition) -> Result<()> {
        let ([namespaces, tables, _], (namespace, table)) = (self.paths(name)?, split(name));
        let levels: Vec<_> = namespace.split('.').collect();
        for depth in 1..=levels.len() {
            let reply = self.call(
                &namespaces,
                Some(&json!({ "namespace": &levels[..depth], "properties": {} })),
            )?;
            // A login may have the right to create tables, and not namespaces.
            if !matches!(reply.status, 403 | 409) {
                reply.into_body(&format!("create the namespace {namespace}"))?;
            }
        }

        let Definition {
            schema,
            spec,
            properties,
            ..
        } = definition;
        let mut request = json!({ "name": table, "schema": schema, "partition-spec": spec, "properties": properties, "stage-create": false });
        request["properties"]["format-version"] = definition.version.to_string().into();
        if let Some(root) = &self.root {
            request["location"] =
                format!("{}/{namespace}.db/{table}", root.trim_end_matches('/')).into();
        }

        let reply = self.call(&tables, Some(&request))?;
        if reply.status == 409 {
            Ok(())
        } else {
            reply
                .into_body(&format!("create the table {name}"))
                .map(drop)
        }
    }

    fn commit(&self, name: &str, base: &Version, update: &Update) -> Result<bool> {
        let mut request = commit_request(&base.metadata, update);
        let (namespace, table) = split(name);
        request["identifier"] =
            json!({ "namespace": Vec::from_iter(namespace.split('.')), "name": table });

        let reply = self.call(&self.paths(name)?[2], Some(&request))?;
        // No requirement covers the sequence number, which a commit to another branch takes.
        let sequence = |version: &Version| version.metadata.counter("last-sequence-number");
        let is_overtaken = reply.status == 400
            && self
                .load(name)?
                .is_some_and(|now| sequence(&now) != sequence(base));
        if is_overtaken || matches!(reply.status, 404 | 409) {
            return Ok(false);
        }

        reply
            .into_body(&format!("commit to the table {name}"))
            .map(|_| true)
    }

    fn is_service(&self) -> bool {
        true
    }
}

fn commit_request(base: &Metadata, update: &Update) -> Json {
    let unmoved = |name: &str| json!({ "type": "assert-ref-snapshot-id", "ref": name, "snapshot-id": base.reference(name) });
    let mut requirements = vec![json!({ "type": "assert-table-uuid", "uuid": base.uuid })];
    let updates = match update {
        Update::Schema {
            schema,
            last_column_id,
        } => {
            requirements.push(json!({ "type": "assert-current-schema-id", "current-schema-id": base.counter("current-schema-id") }));
            requirements.push(json!({ "type": "assert-last-assigned-field-id", "last-assigned-field-id": base.last_column_id }));
            vec![
                json!({ "action": "add-schema", "schema": schema, "last-column-id": last_column_id }),
                json!({ "action": "set-current-schema", "schema-id": -1 }),
            ]
        }
        Update::Snapshot {
            branch,
            snapshot,
            properties,
        } => {
            requirements.push(unmoved(branch));
            let mut moved = base.moved_branch(branch, snapshot);
            moved["action"] = "set-snapshot-ref".into();
            moved["ref-name"] = branch.as_str().into();
            vec![
                json!({ "action": "add-snapshot", "snapshot": snapshot }),
                moved,
                json!({ "action": "set-properties", "updates": properties }),
            ]
        }
        Update::Expiry(ids) => {
            requirements.extend(
                base.json["refs"]
                    .as_object()
                    .into_iter()
                    .flatten()
                    .map(|(name, _)| unmoved(name)),
            );
            // Older catalogs take one snapshot in each update.
            ids.iter()
                .map(|id| json!({ "action": "remove-snapshots", "snapshot-ids": [id] }))
                .collect()
        }
    };
    json!({ "requirements": requirements, "updates": updates })
}

/// Lays the properties of a response over settings. Its keys for S3 replace the whole login.
fn overlay(settings: &mut Settings, properties: &Json) {
    if properties["s3.access-key-id"].is_string() {
        settings.retain(|key, _| {
            key != s3::ICEBERG.keys[2]
                && key != s3::ICEBERG.provider
                && !key.contains(".assume-role.")
        });
    }
    for (key, value) in properties.as_object().into_iter().flatten() {
        settings.extend(
            value
                .as_str()
                .map(|value| (format!("{PREFIX}{key}"), value.to_owned())),
        );
    }
}
