//! Compares the schemas of objects, and those of arrays.
//!
//! Much depends on the *content model*, which says what may stand beside the properties or items
//! that have a schema. An open one allows anything, a closed one nothing, and a partially open one
//! what matches a schema.

use super::{
    Additional, Array, Kind, NodeId, Object, Tree,
    compatibility::{
        Changes, Comparison, Verdict,
        Verdict::{Breaking, Compatible, Tolerated},
        limit_kinds,
    },
};

/// What a content model allows for one name or position.
#[derive(Clone, Copy)]
enum Content {
    Open,
    Partial(NodeId),
    Closed,
}

/// The kinds of change for properties, or for items.
struct Kinds {
    /// What the changes mean that only the lenient policy allows, and only for properties.
    doubtful: Verdict,
    removed_from_open: &'static str,
    /// If the schema of the content model covers it, and if not. So for `added_to_partial`.
    removed_from_partial: [&'static str; 2],
    /// If its schema was `false`, and if not.
    removed_from_closed: [&'static str; 2],
    added_to_partial: [&'static str; 2],
    /// The keyword, and the kinds for a content model that is allowed anew, forbidden, extended and
    /// narrowed.
    additional: (&'static str, [&'static str; 4]),
    unevaluated: (&'static str, [&'static str; 4]),
}

macro_rules! kinds {
    ($one:literal, $all:literal, $keyword:literal, $doubtful:expr) => {
        Kinds {
            doubtful: $doubtful,
            removed_from_open: concat!($one, "_REMOVED_FROM_OPEN_CONTENT_MODEL"),
            removed_from_partial: [
                concat!($one, "_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"),
                concat!($one, "_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"),
            ],
            removed_from_closed: [
                concat!($one, "_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
                concat!($one, "_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
            ],
            added_to_partial: [
                concat!($one, "_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"),
                concat!($one, "_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"),
            ],
            additional: (concat!("additional", $keyword), kinds!("ADDITIONAL_", $all)),
            unevaluated: (
                concat!("unevaluated", $keyword),
                kinds!("UNEVALUATED_", $all),
            ),
        }
    };
    ($model:literal, $all:literal) => {
        [
            concat!($model, $all, "_ADDED"),
            concat!($model, $all, "_REMOVED"),
            concat!($model, $all, "_EXTENDED"),
            concat!($model, $all, "_NARROWED"),
        ]
    };
}

const PROPERTIES: Kinds = kinds!("PROPERTY", "PROPERTIES", "Properties", Tolerated);
const ITEMS: Kinds = kinds!("ITEM", "ITEMS", "Items", Breaking);

impl Tree {
    fn content(&self, additional: Additional, unevaluated: Option<NodeId>) -> Content {
        match (additional, unevaluated.map(|id| (id, &self[id].kind))) {
            (Additional::Schema(id), _) => Content::Partial(id),
            (Additional::Forbidden, _) | (_, Some((_, Kind::Never))) => Content::Closed,
            (_, None | Some((_, Kind::Any))) => Content::Open,
            (_, Some((id, _))) => Content::Partial(id),
        }
    }

    /// An object with patterns is never open, even for a name that matches none of them.
    fn content_for(&self, object: &Object, name: &str) -> Content {
        let matching = object
            .patterns
            .iter()
            .find(|(pattern, _)| pattern.occurs_in(name) == Some(true));
        match (
            matching,
            self.content(object.additional, object.unevaluated),
        ) {
            (Some((_, id)), _) => Content::Partial(*id),
            (None, Content::Open) if !object.patterns.is_empty() => Content::Closed,
            (None, content) => content,
        }
    }

    fn has_default(&self, id: NodeId) -> bool {
        self[id].annotations.get("default").is_some()
    }
}

impl Comparison<'_> {
    pub(super) fn objects(
        &mut self,
        writer: &Object,
        reader: &Object,
        changes: &mut Changes,
    ) -> Option<()> {
        let patterns = 1 + writer.patterns.len() + reader.patterns.len();
        self.spend((writer.properties.len() + reader.properties.len()) * patterns)?;
        self.required(writer, reader, changes);
        for (name, written) in &writer.properties {
            let path = property_path("properties", name);
            match reader.property(name) {
                Some(read) => _ = self.nested(*written, read, &path, changes)?,
                None => self.removed(
                    *written,
                    self.reader.content_for(reader, name),
                    &PROPERTIES,
                    &path,
                    changes,
                )?,
            }
        }

        for (name, read) in reader
            .properties
            .iter()
            .filter(|(name, _)| writer.property(name).is_none())
        {
            let content = self.writer.content_for(writer, name);
            self.added_property(
                *read,
                content,
                reader.required.contains(name),
                &property_path("properties", name),
                changes,
            )?;
        }

        self.dependencies(writer, reader, changes)?;
        self.additional(writer.additional, reader.additional, &PROPERTIES, changes)?;
        self.unevaluated(writer.unevaluated, reader.unevaluated, &PROPERTIES, changes)?;
        changes.count(
            "maxProperties",
            limit_kinds!("MAX_PROPERTIES"),
            writer.length.max,
            reader.length.max,
        );
        changes.count(
            "minProperties",
            limit_kinds!("MIN_PROPERTIES"),
            writer.length.min,
            reader.length.min,
        );
        Some(())
    }

    /// Only properties that both schemas describe count here.
    fn required(&self, writer: &Object, reader: &Object, changes: &mut Changes) {
        for (name, _) in &writer.properties {
            let (verdict, kind) = match (
                reader.property(name),
                writer.required.contains(name),
                reader.required.contains(name),
            ) {
                (Some(_), true, false) => (Compatible, "REQUIRED_ATTRIBUTE_REMOVED"),
                (Some(id), false, true) if self.reader.has_default(id) => {
                    (Compatible, "REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED")
                }
                (Some(_), false, true) => (Breaking, "REQUIRED_ATTRIBUTE_ADDED"),
                _ => continue,
            };
            changes.add(verdict, kind, &property_path("required", name));
        }
    }

    /// `content` is that of the writer.
    fn added_property(
        &mut self,
        id: NodeId,
        content: Content,
        is_required: bool,
        path: &str,
        changes: &mut Changes,
    ) -> Option<()> {
        if let Content::Partial(model) = content {
            self.covered(
                model,
                id,
                (PROPERTIES.added_to_partial, Tolerated),
                path,
                changes,
            )?;
        }

        let (verdict, kind) = match (content, is_required, self.reader.has_default(id)) {
            (Content::Open, ..) if matches!(self.reader[id].kind, Kind::Any) => (
                Compatible,
                "PROPERTY_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL",
            ),
            (Content::Open, true, true) => (
                Tolerated,
                "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
            ),
            (Content::Open, true, false) => {
                (Breaking, "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL")
            }
            (Content::Open, false, _) => {
                (Tolerated, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL")
            }
            (_, true, true) => (
                Compatible,
                "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_UNOPEN_CONTENT_MODEL",
            ),
            (_, true, false) => (Breaking, "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"),
            (_, false, _) => (
                Compatible,
                "OPTIONAL_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
            ),
        };
        changes.add(verdict, kind, path);
        Some(())
    }

    /// `content` is that of the reader.
    fn removed(
        &mut self,
        id: NodeId,
        content: Content,
        kinds: &Kinds,
        path: &str,
        changes: &mut Changes,
    ) -> Option<()> {
        let [with_false, other] = kinds.removed_from_closed;
        match content {
            Content::Open => changes.add(Compatible, kinds.removed_from_open, path),
            Content::Partial(model) => {
                self.covered(
                    id,
                    model,
                    (kinds.removed_from_partial, kinds.doubtful),
                    path,
                    changes,
                )?;
            }
            Content::Closed if matches!(self.writer[id].kind, Kind::Never) => {
                changes.add(Compatible, with_false, path);
            }
            Content::Closed => changes.add(kinds.doubtful, other, path),
        }
        Some(())
    }

    /// Compares a property or an item with the schema of the other side's content model.
    fn covered(
        &mut self,
        writer: NodeId,
        reader: NodeId,
        ([covered, uncovered], doubtful): ([&'static str; 2], Verdict),
        path: &str,
        changes: &mut Changes,
    ) -> Option<()> {
        let (verdict, kind) = if self.nested(writer, reader, path, changes)? {
            (Compatible, covered)
        } else {
            (doubtful, uncovered)
        };
        changes.add(verdict, kind, path);
        Some(())
    }

    fn dependencies(
        &mut self,
        writer: &Object,
        reader: &Object,
        changes: &mut Changes,
    ) -> Option<()> {
        let path = |name: &str| property_path("dependencies", name);
        for (name, written) in &writer.dependent_required {
            self.spend(written.len())?;
            let (verdict, kind) = match reader.dependent_required.get(name) {
                None => (Compatible, "DEPENDENCY_ARRAY_REMOVED"),
                Some(read) if read == written => continue,
                Some(read) if read.is_superset(written) => (Breaking, "DEPENDENCY_ARRAY_EXTENDED"),
                Some(read) if read.is_subset(written) => (Compatible, "DEPENDENCY_ARRAY_NARROWED"),
                Some(_) => (Breaking, "DEPENDENCY_ARRAY_CHANGED"),
            };
            changes.add(verdict, kind, &path(name));
        }

        self.spend(
            reader.dependent_required.len()
                + reader.dependent_schemas.len()
                + writer.dependent_schemas.len(),
        )?;
        for name in reader
            .dependent_required
            .keys()
            .filter(|name| !writer.dependent_required.contains_key(*name))
        {
            changes.add(Breaking, "DEPENDENCY_ARRAY_ADDED", &path(name));
        }

        for (name, written) in &writer.dependent_schemas {
            match reader.dependent_schemas.get(name) {
                Some(read) => _ = self.nested(*written, *read, &path(name), changes)?,
                None => changes.add(Compatible, "DEPENDENCY_SCHEMA_REMOVED", &path(name)),
            }
        }

        for name in reader
            .dependent_schemas
            .keys()
            .filter(|name| !writer.dependent_schemas.contains_key(*name))
        {
            changes.add(Breaking, "DEPENDENCY_SCHEMA_ADDED", &path(name));
        }
        Some(())
    }

    fn additional(
        &mut self,
        writer: Additional,
        reader: Additional,
        kinds: &Kinds,
        changes: &mut Changes,
    ) -> Option<()> {
        let (keyword, [allowed, forbidden, extended, narrowed]) = kinds.additional;
        match (writer, reader) {
            (Additional::Forbidden, Additional::Forbidden) => {}
            (Additional::Forbidden, _) => changes.add(Compatible, allowed, keyword),
            (_, Additional::Forbidden) => changes.add(kinds.doubtful, forbidden, keyword),
            (Additional::Schema(writer), Additional::Schema(reader)) => {
                _ = self.nested(writer, reader, keyword, changes)?;
            }
            (Additional::Schema(_), _) => changes.add(Compatible, extended, keyword),
            (_, Additional::Schema(_)) => changes.add(kinds.doubtful, narrowed, keyword),
            _ => {}
        }
        Some(())
    }

    fn unevaluated(
        &mut self,
        writer: Option<NodeId>,
        reader: Option<NodeId>,
        kinds: &Kinds,
        changes: &mut Changes,
    ) -> Option<()> {
        let (keyword, [allowed, forbidden, extended, narrowed]) = kinds.unevaluated;
        match (
            writer.map(|id| &self.writer[id].kind),
            reader.map(|id| &self.reader[id].kind),
        ) {
            (None, None)
            | (Some(Kind::Never), Some(Kind::Never))
            | (Some(Kind::Any), Some(Kind::Any)) => {}
            (Some(Kind::Never), _) => changes.add(Compatible, allowed, keyword),
            (_, Some(Kind::Never)) => changes.add(kinds.doubtful, forbidden, keyword),
            (Some(_), None | Some(Kind::Any)) => changes.add(Compatible, extended, keyword),
            (None | Some(Kind::Any), Some(_)) => changes.add(kinds.doubtful, narrowed, keyword),
            (Some(_), Some(_)) => _ = self.nested(writer?, reader?, keyword, changes)?,
        }
        Some(())
    }

    pub(super) fn arrays(
        &mut self,
        writer: &Array,
        reader: &Array,
        changes: &mut Changes,
    ) -> Option<()> {
        match (writer.items, reader.items) {
            (Some(writer), Some(reader)) => _ = self.nested(writer, reader, "items", changes)?,
            (Some(_), None) => changes.add(Compatible, "SCHEMA_REMOVED", "items"),
            (None, Some(_)) => changes.add(Breaking, "SCHEMA_ADDED", "items"),
            (None, None) => {}
        }

        self.prefixes(writer, reader, changes)?;
        self.additional(writer.additional, reader.additional, &ITEMS, changes)?;
        self.unevaluated(writer.unevaluated, reader.unevaluated, &ITEMS, changes)?;
        changes.count(
            "maxItems",
            limit_kinds!("MAX_ITEMS"),
            writer.length.max,
            reader.length.max,
        );
        changes.count(
            "minItems",
            limit_kinds!("MIN_ITEMS"),
            writer.length.min,
            reader.length.min,
        );
        match (writer.is_unique, reader.is_unique) {
            (true, false) => changes.add(Compatible, "UNIQUE_ITEMS_REMOVED", "uniqueItems"),
            (false, true) => changes.add(Breaking, "UNIQUE_ITEMS_ADDED", "uniqueItems"),
            _ => {}
        }

        changes.count(
            "maxContains",
            limit_kinds!("MAX_CONTAINS"),
            writer.contained.max,
            reader.contained.max,
        );
        changes.count(
            "minContains",
            limit_kinds!("MIN_CONTAINS"),
            writer.contained.min,
            reader.contained.min,
        );
        Some(())
    }

    fn prefixes(&mut self, writer: &Array, reader: &Array, changes: &mut Changes) -> Option<()> {
        let written = self.writer.content(writer.additional, writer.unevaluated);
        let read = self.reader.content(reader.additional, reader.unevaluated);
        for index in 0..writer.prefix.len().max(reader.prefix.len()) {
            self.spend(1)?;
            let path = format!("items/{index}");
            match (writer.prefix.get(index), reader.prefix.get(index), written) {
                (Some(writer), Some(reader), _) => {
                    _ = self.nested(*writer, *reader, &path, changes)?;
                }
                (Some(writer), None, _) => self.removed(*writer, read, &ITEMS, &path, changes)?,
                (None, Some(reader), Content::Open)
                    if matches!(self.reader[*reader].kind, Kind::Any) =>
                {
                    changes.add(
                        Compatible,
                        "ITEM_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL",
                        &path,
                    );
                }
                (None, _, Content::Open) => {
                    changes.add(Breaking, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", &path);
                }
                (None, reader, Content::Partial(model)) => {
                    self.covered(
                        model,
                        *reader?,
                        (ITEMS.added_to_partial, Breaking),
                        &path,
                        changes,
                    )?;
                }
                (None, _, Content::Closed) => {
                    changes.add(Compatible, "ITEM_ADDED_TO_CLOSED_CONTENT_MODEL", &path);
                }
            }
        }
        Some(())
    }
}

/// Long names are cut, since each pair of schemas above repeats the path.
fn property_path(keyword: &str, name: &str) -> String {
    format!("{keyword}/{name:.250}")
}
