//! The settings of each group, worked out once for each state of the metadata. Every heartbeat and
//! share fetch reads them.
use ::metadata::{ConfigResource, ConfigValues, MetadataImage};
use base::Offset;
use config::GroupSettings;
use parking_lot::Mutex;
use std::{collections::BTreeMap, sync::Arc};
use wire::Text;

/// Has one entry for each group with settings of its own, and one for all others. So clients cannot
/// make it grow.
#[derive(Debug, Default)]
pub(super) struct GroupSettingsCache(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    /// The end of the metadata that the entries were made from.
    next_offset: Option<Offset>,
    by_group: BTreeMap<Option<Text>, Arc<GroupSettings>>,
}

impl GroupSettingsCache {
    /// Returns the settings of a group. If they are not known for this image, `resolve` makes them
    /// from the group's own values.
    pub(super) fn get(
        &self,
        image: &MetadataImage,
        group_id: &str,
        resolve: impl FnOnce(&ConfigValues) -> GroupSettings,
    ) -> Arc<GroupSettings> {
        let resource = ConfigResource::group(Text::copy_from(group_id));
        let own = image.config(&resource);
        let mut entries = self.0.lock();
        if entries.next_offset != Some(image.next_offset()) {
            *entries = Entries {
                next_offset: Some(image.next_offset()),
                by_group: BTreeMap::new(),
            };
        }
        let resolve = || Arc::new(resolve(own.unwrap_or(&ConfigValues::default())));
        entries
            .by_group
            .entry(own.map(|_| resource.name.clone()))
            .or_insert_with(resolve)
            .clone()
    }
}
