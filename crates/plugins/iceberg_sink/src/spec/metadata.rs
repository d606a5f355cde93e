//! A table's metadata. It stays JSON, so that a commit keeps what other writers have added.

use super::{
    column::Type,
    id, invalid, items,
    partition::{FIRST_FIELD_ID, Spec},
    text,
};
use base::{ColdSort, CollectOrdered};
use connect_api::{Error, Result, config_def::Settings};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

pub(crate) const MAIN: &str = "main";
pub(crate) const MAX_SNAPSHOT_AGE: &str = "history.expire.max-snapshot-age-ms";
const NAME_MAPPING: &str = "schema.name-mapping.default";
const DEFAULT_SNAPSHOT_AGE_MS: i64 = 5 * 24 * 3_600_000;

pub(crate) struct Metadata {
    pub(crate) json: Json,
    pub(crate) version: i32,
    pub(crate) uuid: String,
    pub(crate) location: String,
    pub(crate) schema: Type,
    pub(crate) last_column_id: i32,
    pub(crate) snapshots: BTreeMap<i64, Snapshot>,
}

pub(crate) struct Snapshot {
    pub(crate) id: i64,
    pub(crate) sequence: i64,
    pub(crate) manifest_list: String,
    pub(crate) parent: Option<i64>,
    timestamp_ms: i64,
}

/// What a table is created with.
pub(crate) struct Definition {
    pub(crate) version: i32,
    pub(crate) schema: Json,
    pub(crate) last_column_id: i32,
    pub(crate) spec: Json,
    pub(crate) properties: Settings,
}

/// An atomic change of the metadata.
pub(crate) enum Update {
    Schema {
        schema: Json,
        last_column_id: i32,
    },
    Snapshot {
        branch: String,
        snapshot: Json,
        properties: Settings,
    },
    Expiry(Vec<i64>),
}

impl Metadata {
    pub(crate) fn parse(json: Json) -> Result<Self> {
        let version = id(&json, "format-version")?;
        if !matches!(version, 2 | 3) {
            return Err(Error::new(format!(
                "the table has format version {version}; set its property format-version to 2"
            )));
        }

        if !json["properties"]["encryption.key-id"].is_null() {
            return Err(Error::new(
                "the table is encrypted, and the sink writes only plain files; use the \
                 encryption of the bucket",
            ));
        }

        let mut snapshots = BTreeMap::new();
        for snapshot in items(&json["snapshots"]) {
            let number = |key| {
                snapshot
                    .get(key)
                    .and_then(Json::as_i64)
                    .ok_or_else(|| invalid(key))
            };
            let snapshot = Snapshot {
                id: number("snapshot-id")?,
                sequence: number("sequence-number").unwrap_or(0),
                manifest_list: text(snapshot, "manifest-list")?.to_owned(),
                parent: number("parent-snapshot-id").ok(),
                timestamp_ms: number("timestamp-ms")?,
            };
            snapshots.insert(snapshot.id, snapshot);
        }

        if let Some(key) = ["refs", "properties"]
            .into_iter()
            .find(|key| !json[*key].is_object() && !json[*key].is_null())
        {
            return Err(invalid(key));
        }

        let mut schema = Type::parse(find(
            &json["schemas"],
            "schema-id",
            &json["current-schema-id"],
        ))?;
        if let Some(text) = json["properties"][NAME_MAPPING].as_str() {
            schema.map_names(&serde_json::from_str(text).map_err(|_| invalid(NAME_MAPPING))?);
        }

        Ok(Self {
            version,
            uuid: text(&json, "table-uuid")?.to_owned(),
            location: text(&json, "location")?.trim_end_matches('/').to_owned(),
            schema,
            last_column_id: id(&json, "last-column-id")?,
            snapshots,
            json,
        })
    }

    pub(crate) fn schema_json(&self) -> &Json {
        find(
            &self.json["schemas"],
            "schema-id",
            &self.json["current-schema-id"],
        )
    }

    pub(crate) fn summary(&self, snapshot: &Snapshot) -> &Json {
        &find(&self.json["snapshots"], "snapshot-id", &snapshot.id.into())["summary"]
    }

    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        self.json["properties"][key].as_str()
    }

    pub(crate) fn numeric_property(&self, key: &str) -> Option<i64> {
        self.property(key)?.trim().parse().ok()
    }

    pub(crate) fn flag(&self, key: &str) -> Option<bool> {
        self.property(key)
            .map(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns a number at the top of the metadata, or 0.
    pub(crate) fn counter(&self, key: &str) -> i64 {
        self.json[key].as_i64().unwrap_or(0)
    }

    pub(crate) fn default_spec(&self) -> Result<Spec> {
        self.spec(id(&self.json, "default-spec-id")?)
    }

    pub(crate) fn spec(&self, spec_id: i32) -> Result<Spec> {
        let find_dropped = |column_id| {
            items(&self.json["schemas"])
                .iter()
                .rev()
                .find_map(|it| Some(Type::parse(it).ok()?.find(column_id)?.1.kind.clone()))
        };
        Spec::parse(
            find(&self.json["partition-specs"], "spec-id", &spec_id.into()),
            &self.schema,
            &find_dropped,
        )
    }

    /// Returns the id of a branch's newest snapshot, if the branch exists.
    pub(crate) fn reference(&self, branch: &str) -> Option<i64> {
        let current = self.json["current-snapshot-id"]
            .as_i64()
            .filter(|id| branch == MAIN && *id != -1);
        self.json["refs"][branch]["snapshot-id"]
            .as_i64()
            .or(current)
    }

    /// Returns the parent of the next commit to a branch. A new branch starts from `main`.
    pub(crate) fn head(&self, branch: &str) -> Result<Option<&Snapshot>> {
        if self.json["refs"][branch]["type"] == "tag" {
            return Err(Error::new(format!(
                "{branch} is a tag; name a branch in commit-branch"
            )));
        }
        let id = self.reference(branch).or_else(|| self.reference(MAIN));
        id.map(|id| self.snapshots.get(&id).ok_or_else(|| invalid("refs")))
            .transpose()
    }

    /// Returns a snapshot and those before it, the newest first.
    pub(crate) fn ancestors(&self, id: Option<i64>) -> impl Iterator<Item = &Snapshot> {
        let first = id.and_then(|id| self.snapshots.get(&id));
        std::iter::successors(first, |snapshot| self.snapshots.get(&snapshot.parent?))
            .take(self.snapshots.len())
    }

    /// Returns the sequence numbers around one that a rollback has taken out of the history of
    /// `head`. Expired history proves nothing.
    pub(crate) fn gap_around(&self, head: Option<i64>, sequence: i64) -> Option<[i64; 2]> {
        let mut after = self.counter("last-sequence-number") + 1;
        for snapshot in self.ancestors(head) {
            if snapshot.sequence <= sequence {
                return (snapshot.sequence < sequence).then_some([snapshot.sequence, after]);
            }
            after = snapshot.sequence;
        }
        head.is_none().then_some([0, after])
    }

    /// Returns a branch that is moved to a snapshot, with its rules of retention.
    pub(crate) fn moved_branch(&self, branch: &str, snapshot: &Json) -> Json {
        let mut moved = Json::Object(
            self.json["refs"][branch]
                .as_object()
                .cloned()
                .unwrap_or_default(),
        );
        moved["snapshot-id"] = snapshot["snapshot-id"].clone();
        moved["type"] = "branch".into();
        moved
    }

    pub(crate) fn schema_update(&self, schema: &Type, last_column_id: i32) -> Update {
        let last_id = items(&self.json["schemas"])
            .iter()
            .filter_map(|it| it["schema-id"].as_i64())
            .max();
        let mut schema = schema.to_json();
        schema["schema-id"] = (last_id.unwrap_or(0) + 1).into();
        schema["identifier-field-ids"] = self.identifier_ids().into();
        Update::Schema {
            schema,
            last_column_id,
        }
    }

    pub(crate) fn identifier_ids(&self) -> Vec<i32> {
        items(&self.schema_json()["identifier-field-ids"])
            .iter()
            .filter_map(|id| id.as_i64()?.try_into().ok())
            .collect()
    }

    pub(crate) fn max_snapshot_age_ms(&self) -> i64 {
        self.numeric_property(MAX_SNAPSHOT_AGE)
            .unwrap_or(DEFAULT_SNAPSHOT_AGE_MS)
    }

    /// Returns the snapshots that neither their age, a branch nor a tag keeps, the oldest first.
    pub(crate) fn expired(&self, now_ms: i64) -> Vec<i64> {
        let age_ms = |snapshot: &Snapshot| now_ms.saturating_sub(snapshot.timestamp_ms);
        let mut expired = self
            .snapshots
            .values()
            .filter(|it| age_ms(it) > self.max_snapshot_age_ms())
            .map(|it| it.id)
            .collect_set();
        let names = self.json["refs"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, _)| name.as_str());

        for name in names.chain([MAIN]) {
            let rules = &self.json["refs"][name];
            let count = rules["min-snapshots-to-keep"]
                .as_i64()
                .or(self.numeric_property("history.expire.min-snapshots-to-keep"));
            for (index, snapshot) in (0..).zip(self.ancestors(self.reference(name))) {
                if index == 0
                    || Some(index) < count
                    || Some(age_ms(snapshot)) <= rules["max-snapshot-age-ms"].as_i64()
                {
                    expired.remove(&snapshot.id);
                }
            }
        }

        let mut expired = Vec::from_iter(expired);
        expired.cold_sort_by_key(|id| self.snapshots[id].sequence);
        expired
    }

    /// Returns how many earlier metadata files are kept.
    pub(crate) fn max_previous_versions(&self) -> i64 {
        self.numeric_property("write.metadata.previous-versions-max")
            .unwrap_or(100)
            .max(1)
    }

    /// Returns the metadata after an update, as a catalog service would. `file` is where this
    /// version is stored.
    pub(crate) fn apply(&self, update: &Update, file: &str, now_ms: i64) -> Json {
        let mut json = self.json.clone();
        let updated_ms = self.counter("last-updated-ms");
        json["last-updated-ms"] = now_ms.max(updated_ms).into();
        let log = list(&mut json, "metadata-log");
        log.push(json!({ "timestamp-ms": updated_ms, "metadata-file": file }));
        log.drain(
            ..log
                .len()
                .saturating_sub(self.max_previous_versions() as usize),
        );

        match update {
            Update::Schema {
                schema,
                last_column_id,
            } => {
                list(&mut json, "schemas").push(schema.clone());
                json["current-schema-id"] = schema["schema-id"].clone();
                json["last-column-id"] = (*last_column_id).into();
            }
            Update::Snapshot {
                branch,
                snapshot,
                properties,
            } => {
                list(&mut json, "snapshots").push(snapshot.clone());
                json["last-sequence-number"] = snapshot["sequence-number"].clone();
                json["refs"][branch] = self.moved_branch(branch, snapshot);
                if branch == MAIN {
                    json["current-snapshot-id"] = snapshot["snapshot-id"].clone();
                    let entry = json!({ "timestamp-ms": snapshot["timestamp-ms"], "snapshot-id": snapshot["snapshot-id"] });
                    list(&mut json, "snapshot-log").push(entry);
                }
                if let Some(rows) = snapshot["added-rows"].as_i64() {
                    json["next-row-id"] = (self.counter("next-row-id") + rows).into();
                }
                for (key, value) in properties {
                    json["properties"][key] = value.as_str().into();
                }
            }
            Update::Expiry(ids) => {
                let is_expired = |entry: &Json| {
                    entry["snapshot-id"]
                        .as_i64()
                        .is_some_and(|id| ids.contains(&id))
                };
                for key in ["snapshots", "statistics", "partition-statistics"] {
                    list(&mut json, key).retain(|entry| !is_expired(entry));
                }
                // A gap in the log would send a query for that time to the wrong snapshot.
                let log = list(&mut json, "snapshot-log");
                let first_kept = log.iter().rposition(is_expired).map_or(0, |last| last + 1);
                log.drain(..first_kept);
            }
        }
        json
    }
}

impl Definition {
    pub(crate) fn to_metadata(&self, uuid: &str, location: &str, now_ms: i64) -> Json {
        let mut json = json!({
            "format-version": self.version,
            "table-uuid": uuid,
            "location": location,
            "last-sequence-number": 0,
            "last-updated-ms": now_ms,
            "last-column-id": self.last_column_id,
            "current-schema-id": 0,
            "schemas": [self.schema],
            "default-spec-id": 0,
            "partition-specs": [self.spec],
            "last-partition-id": FIRST_FIELD_ID + items(&self.spec["fields"]).len() - 1,
            "default-sort-order-id": 0,
            "sort-orders": [{ "order-id": 0, "fields": [] }],
            "properties": self.properties,
            "snapshots": [],
        });

        if self.version == 3 {
            json["next-row-id"] = 0.into();
        }
        json
    }
}

fn find<'a>(array: &'a Json, key: &str, id: &Json) -> &'a Json {
    items(array)
        .iter()
        .rfind(|item| item[key] == *id)
        .unwrap_or(&Json::Null)
}

fn list<'a>(json: &'a mut Json, key: &str) -> &'a mut Vec<Json> {
    if !json[key].is_array() {
        json[key] = Json::Array(Vec::new());
    }
    json[key].as_array_mut().expect("it is an array now")
}
