//! Notices that MongoDB has lost what the sink wrote: a collection was dropped, or the server was
//! restored or has rolled back.
//!
//! Each partition has a bookmark of its last write. It is committed with the offset, so the next
//! task compares it too.

use super::collections::id_of;
use crate::{
    bson::{
        Bson, Document, read_json,
        write_json::{Dialect, JsonStyle},
    },
    client::{Client, Cursor, Namespace, OplogEntry, Request},
};
use client::TopicPartition;
use connect_api::Result;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Limits the collections that are watched although no partition has written to them last.
const MAX_COLLECTIONS: usize = 100;

/// A sign that documents are gone.
pub(super) struct Gap {
    /// `None` if it has another explanation.
    pub(super) loss_id: Option<String>,
    pub(super) reason: String,
}

struct Bookmark {
    namespace: Namespace,
    /// The UUID of the collection in a committed bookmark, until it is compared.
    stored_id: Option<String>,
    oplog_entry: Option<u64>,
    /// The `_id` of the last new document, for a server whose oplog cannot be read.
    document: Option<Bson>,
}

pub(super) struct History {
    bookmarks: BTreeMap<TopicPartition, Bookmark>,
    collection_ids: BTreeMap<Namespace, Option<String>>,
    can_read_oplog: bool,
    /// Whether the bookmarks were compared on this connection. A restore or a rollback closes it.
    is_compared: bool,
    pub(super) check_at: Instant,
}

impl History {
    pub(super) fn new() -> Self {
        Self {
            bookmarks: BTreeMap::new(),
            collection_ids: BTreeMap::new(),
            can_read_oplog: false,
            is_compared: false,
            check_at: Instant::now(),
        }
    }

    pub(super) fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        let Bookmark {
            namespace,
            stored_id,
            oplog_entry,
            document,
        } = self.bookmarks.get(at)?;
        let id = stored_id
            .clone()
            .or_else(|| self.collection_ids.get(namespace)?.clone());

        // Other ids can be long or personal.
        let document = document
            .clone()
            .filter(|id| matches!(id, Bson::ObjectId(_)) || id.as_i64().is_some());
        let mut fields = Document::of("ns", namespace.to_string());
        for (name, value) in [
            ("uuid", id.map(Bson::from)),
            ("ts", oplog_entry.map(Bson::Timestamp)),
            ("_id", document),
        ] {
            fields.0.extend(value.map(|value| (name.into(), value)));
        }
        Some(JsonStyle::compact(Dialect::Relaxed).document(&fields))
    }

    pub(super) fn restore(&mut self, at: &TopicPartition, bookmark: &str) {
        let fields = read_json::document(bookmark).unwrap_or_default();
        let Some(namespace) = fields.text("ns").map(Namespace::parse) else {
            return;
        };
        let bookmark = Bookmark {
            namespace,
            stored_id: fields.text("uuid").map(str::to_owned),
            oplog_entry: fields.timestamp("ts"),
            document: fields.get("_id").cloned(),
        };
        self.bookmarks.insert(at.clone(), bookmark);
        (self.is_compared, self.check_at) = (false, Instant::now());
    }

    pub(super) fn forget(&mut self, at: &TopicPartition) {
        self.bookmarks.remove(at);
    }

    /// Is called before a delete, which can remove the document of the bookmark.
    pub(super) fn forget_document(&mut self, at: &TopicPartition) {
        if let Some(bookmark) = self.bookmarks.get_mut(at) {
            bookmark.document = None;
        }
    }

    /// Takes the response to a write, and the partition of each of its statements.
    pub(super) fn note_write(
        &mut self,
        namespace: &Namespace,
        partitions: &[&TopicPartition],
        response: &Document,
    ) {
        let entry = response
            .timestamp("opTime.ts")
            .filter(|_| self.can_read_oplog);
        let mut end = 0;
        let mut upserts = response
            .items("upserted")
            .iter()
            .filter_map(Bson::as_document)
            .peekable();

        for run in partitions.chunk_by(|a, b| a == b) {
            end += run.len() as i64;
            let last =
                std::iter::from_fn(|| upserts.next_if(|upsert| upsert.int("index") < Some(end)))
                    .last();
            let old = self
                .bookmarks
                .remove(run[0])
                .filter(|old| old.namespace == *namespace);
            let document = last
                .and_then(|upsert| upsert.get("_id").cloned())
                .or_else(|| old?.document)
                .filter(|_| entry.is_none());
            self.bookmarks.insert(
                run[0].clone(),
                Bookmark {
                    namespace: namespace.clone(),
                    stored_id: None,
                    oplog_entry: entry,
                    document,
                },
            );
        }
    }

    /// Learns the UUIDs of the collections that were written for the first time.
    pub(super) async fn watch(&mut self, client: &mut Client) -> Result<()> {
        for Bookmark { namespace, .. } in self.bookmarks.values() {
            // A delete creates no collection, so an earlier write may have found no id.
            let known = self.collection_ids.get(namespace);
            if known.is_none_or(|id| id.as_deref() == Some("")) {
                let id = id_of(client, namespace).await?;
                self.collection_ids.insert(namespace.clone(), id);
            }
        }
        Ok(())
    }

    /// Returns each gap once, if a check is due.
    pub(super) async fn next_gap(&mut self, client: &mut Client) -> Result<Option<Gap>> {
        self.is_compared &= client.is_connected();
        if self.is_compared && Instant::now() < self.check_at {
            return Ok(None);
        }

        client.run(Request::admin("ping")).await?;
        if let Some(gap) = self.compare_collections(client).await? {
            return Ok(Some(gap));
        }

        if !self.is_compared {
            for bookmark in self.bookmarks.values_mut() {
                if let Some(gap) = bookmark.compare_write(client).await? {
                    (bookmark.oplog_entry, bookmark.document) = (None, None);
                    return Ok(Some(gap));
                }
            }
            self.can_read_oplog = client.committed_oplog_entry().await?.is_some();
        }

        (self.is_compared, self.check_at) = (true, Instant::now() + CHECK_INTERVAL);
        Ok(None)
    }

    async fn compare_collections(&mut self, client: &mut Client) -> Result<Option<Gap>> {
        self.watch(client).await?;
        if self.collection_ids.len() > MAX_COLLECTIONS {
            self.collection_ids.retain(|namespace, _| {
                self.bookmarks.values().any(|it| it.namespace == *namespace)
            });
        }

        let is_router = client.is_router().await?;
        for (namespace, known) in &mut self.collection_ids {
            let Some(found) = id_of(client, namespace).await? else {
                continue;
            };
            let mut bookmarks = self
                .bookmarks
                .values_mut()
                .filter(|it| it.namespace == *namespace)
                .peekable();

            // A collection of the past may be dropped on purpose, and resharding changes the UUID.
            let is_loss = bookmarks.peek().is_some() && (found.is_empty() || !is_router);
            let mut ids = known
                .replace(found.clone())
                .into_iter()
                .chain(bookmarks.filter_map(|it| it.stored_id.take()));

            if let Some(old) = ids.find(|id| !id.is_empty() && *id != found) {
                let reason = format!("the collection `{namespace}` was dropped or replaced");
                return Ok(Some(Gap {
                    loss_id: is_loss.then_some(old),
                    reason,
                }));
            }
        }
        Ok(None)
    }
}

impl Bookmark {
    async fn compare_write(&self, client: &mut Client) -> Result<Option<Gap>> {
        let namespace = &self.namespace;
        if let Some(time) = self.oplog_entry
            && let OplogEntry::Missing { next } = client.oplog_entry(time).await?
        {
            let reason = format!(
                "MongoDB was restored or has rolled back, and lacks writes to `{namespace}`"
            );
            return Ok(Some(Gap {
                loss_id: Some(format!("oplog before {next}")),
                reason,
            }));
        }

        let Some(id) = &self.document else {
            return Ok(None);
        };
        let filter = Document::of("_id", Document::of("$eq", id.clone()));
        let found = Cursor::new(client.send(Request::find_one(namespace, filter)).await?);
        let reason = format!(
            "the last new document of `{namespace}` is gone: it was deleted, or MongoDB was \
             restored"
        );
        Ok(found
            .is_ok_and(|cursor| cursor.batch.is_empty())
            .then_some(Gap {
                loss_id: None,
                reason,
            }))
    }
}
