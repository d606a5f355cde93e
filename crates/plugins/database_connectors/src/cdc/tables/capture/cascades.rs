//! Finds the tables that a foreign key may have changed, which MySQL does not log. They have a
//! warning until they are read again.

use super::{Capture, within};
use crate::cdc::{database::Change, names::TableId};
use connect_api::Result;
use tokio::time::Instant;

impl Capture<'_> {
    /// Adds the present cascades. A dropped one stays, because the log can be older than that.
    pub(super) async fn read_cascades(&mut self) -> Result<()> {
        for cascade in within(self.query_timeout(), self.database.cascades()).await? {
            if !self.context.settings.reads(&cascade.parent) {
                self.context.settings.report.warn(format!(
                    "what {0} cascades into {1} is not noticed; name {0} in FOR TABLES too",
                    cascade.parent, cascade.child
                ));
            }
            if !self.log.cascades.contains(&cascade) {
                self.log.cascades.push(cascade);
            }
        }
        Ok(())
    }

    pub(super) fn note_cascades(&mut self, change: &Change) {
        let Some(before) = change
            .before
            .as_ref()
            .filter(|_| !self.log.cascades.is_empty())
        else {
            return;
        };
        let parent = &self.log.tables[&change.table].description;

        let mut children = Vec::<&TableId>::new();
        for cascade in self.log.cascades.iter().filter(|it| it.parent == parent.id) {
            let acts = match &change.after {
                None => cascade.on_delete,
                Some(after) => {
                    cascade.on_update
                        && parent
                            .position(&cascade.column)
                            .is_none_or(|it| before.get(it) != after.get(it))
                }
            };
            children.extend(acts.then_some(&cascade.child));
        }

        let mut next = 0;
        while let Some(&child) = children.get(next) {
            next += 1;
            for further in &self.log.cascades {
                if further.parent == *child && !children.contains(&&further.child) {
                    children.push(&further.child);
                }
            }

            let Some(table) = self.tables.get_mut(child).filter(|it| it.takes_changes()) else {
                continue;
            };
            table.cascaded_at = Some(Instant::now());
            if table.doubt.is_none() {
                let name = super::Source::of(&self.context.settings).qualified(&table.name);
                table.doubt = Some(format!(
                    "{name} may be wrong, because the log lacks what a change of {} has cascaded \
                     into it; the source reads it again soon, and at once for: FLUSH {name};",
                    parent.id
                ));
                table.store(&mut self.writer);
            }
        }
    }
}
