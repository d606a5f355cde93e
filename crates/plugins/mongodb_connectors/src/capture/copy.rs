//! Pure: the collections of a copy, and where it goes on after an interruption.

use crate::{
    bson::{Bson, Document},
    client::Namespace,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use ring::digest::{SHA256, digest};
use std::collections::VecDeque;

/// One collection of a copy.
pub(super) struct CopyPart {
    /// A hash of its name and the names of all collections before it.
    pub(super) path_hash: String,
    pub(super) from: Namespace,
    pub(super) pipeline: Vec<Bson>,
    /// Where the results have their document's `_id`, if they are read in its order.
    pub(super) id_path: Option<&'static str>,
}

/// The newest document that has become a record. That record may not have been sent, and another
/// shard can have the same `_id`. So the copy goes on with this document, and not behind it.
#[derive(Clone, PartialEq)]
pub(super) struct CopyPosition {
    path_hash: String,
    /// `None` if the collection must begin again.
    id: Option<Bson>,
}

impl CopyPart {
    pub(super) fn path_hash(previous: Option<&Self>, from: &Namespace) -> String {
        let before = previous.map_or("", |part| part.path_hash.as_str());
        BASE64_STANDARD.encode(digest(&SHA256, format!("{before} {from}").as_bytes()))
    }

    pub(super) fn position_of(&self, document: &Document) -> CopyPosition {
        // An id whose invalid UTF-8 was replaced has another place in the order.
        let is_exact = |id: &&Bson| id.as_str().is_none_or(|text| !text.contains('\u{fffd}'));
        let id = self.id_path.and_then(|path| document.find(path));
        CopyPosition {
            path_hash: self.path_hash.clone(),
            id: id.filter(is_exact).cloned(),
        }
    }

    fn has(&self, position: &CopyPosition) -> bool {
        self.path_hash == position.path_hash
    }

    /// Returns the pipeline that reads the rest of the collection.
    pub(super) fn stages(&self, position: Option<&CopyPosition>) -> Vec<Bson> {
        let mut stages = Vec::new();
        if self.id_path.is_some() {
            if let Some(id) = position
                .filter(|it| self.has(it))
                .and_then(|it| it.id.clone())
            {
                // Outside `$expr`, a comparison would leave out the ids of other types.
                let operands = vec![Bson::from("$_id"), Document::of("$literal", id).into()];
                let filter = Document::of("$expr", Document::of("$gte", operands));
                stages.push(Bson::from(Document::of("$match", filter)));
            }
            stages.push(Document::of("$sort", Document::of("_id", 1)).into());
        }

        stages.extend_from_slice(&self.pipeline);
        stages
    }
}

impl CopyPosition {
    /// Removes the finished collections. If their names have changed, the copy begins again.
    pub(super) fn skip_finished(&self, parts: &mut VecDeque<CopyPart>) {
        if let Some(index) = parts.iter().position(|part| part.has(self)) {
            parts.drain(..index);
        }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let document = Document::decode(&BASE64_STANDARD.decode(text).ok()?).ok()?;
        Some(Self {
            path_hash: document.text("collections")?.to_owned(),
            id: document.get("id").cloned(),
        })
    }

    pub(super) fn to_text(&self) -> Option<String> {
        let mut document = Document::of("collections", self.path_hash.as_str());
        if let Some(id) = &self.id {
            document.set("id", id.clone());
        }
        Some(BASE64_STANDARD.encode(document.encode().ok()?))
    }
}
