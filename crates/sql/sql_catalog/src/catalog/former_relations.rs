//! Pure: the names of dropped relations, so that `mainstem undo list` can say whose a topic was, and
//! a view with retention can tell what its predecessor had.
//!
//! They follow from the commands that drop them, and are stored nowhere.
use super::{definition::Extent, objects::Objects, relation::Relation};
use std::{collections::BTreeSet, sync::Arc};

/// Each command copies the catalog.
const MAX_RELATIONS: usize = 1000;

#[derive(Debug, PartialEq)]
pub struct FormerRelation {
    /// With its schema.
    pub name: String,
    pub topic: String,
    /// The ids in the names of its internal topics, and of those of its family.
    pub view_ids: BTreeSet<String>,
    /// For a view with retention, what its streams had at first.
    pub retained_streams: Option<Vec<Extent>>,
}

impl Objects {
    pub(crate) fn note_former_relation(&mut self, dropped: &Relation) {
        let Some(topic) = dropped.read_topic().filter(|_| !dropped.is_source()) else {
            return;
        };
        let trunks = dropped.families().map(|it| &it.trunk);
        let retained = dropped.definition().filter(|_| dropped.has_retention());
        let retained_streams = retained.map(|view| {
            let sources = view.sources.iter().zip(&view.extents);
            let streams = sources.filter(|(source, _)| source.is_append_only());
            streams.map(|(_, extent)| extent.clone()).collect()
        });

        let former = FormerRelation {
            retained_streams,
            name: dropped.full_name().to_string(),
            topic: topic.to_owned(),
            view_ids: dropped
                .definitions()
                .chain(trunks)
                .map(|it| it.id.clone())
                .collect(),
        };

        // Tools drop the same views again and again.
        let known = &mut self.former_relations;
        known.retain(|it| **it != former);
        if known.len() == MAX_RELATIONS {
            known.pop_front();
        }
        known.push_back(Arc::new(former));
    }
}
