//! Finds the tables of a sink in its manifest, and their columns and moments in their journals.

use super::session::read_error;
use crate::{
    Error, Result,
    config_def::Settings,
    runtime::guard::{Guard, denial},
};
use client::{Admin, Cluster, admin::DescribeClusterOptions};
use connect_api::{
    managed,
    table_sink::{MANIFEST, TableLayout, TargetColumn},
};
use std::collections::{BTreeMap, BTreeSet};
use table::{
    Directory, Loss, RowCodec, TableState, TopicIdentity,
    feed::RowFormat,
    manifest::{ManifestReader, Origin, Relation, is_result_log_of},
};
use web::Operation;

pub(super) struct Inputs {
    cluster: Cluster,
    guard: Guard,
    /// As in [`TableLayout::owner`].
    owner: String,
    manifest: ManifestReader,
    relations: Vec<Relation>,
    /// The topics that a grant opens in this pass over the tables, and since when.
    granted: BTreeMap<String, i64>,
    journals: BTreeMap<TopicIdentity, Directory>,
    /// The journals that were read in this pass over the tables.
    fresh: BTreeSet<TopicIdentity>,
}

/// A relation with the columns of one version.
pub(super) struct Input {
    pub log: TopicIdentity,
    pub format: RowFormat,
    pub layout: TableLayout,
    version: u32,
}

impl Input {
    pub(super) fn describes(&self, state: Option<&TableState>) -> bool {
        state.is_none_or(|it| it.version == self.version && it.topic == self.log)
    }
}

impl Inputs {
    pub(super) async fn open(cluster: &Cluster, guard: Guard, settings: &Settings) -> Result<Self> {
        let setting = |key: &str| settings.get(key).map_or("", String::as_str);
        let described = Admin::new(cluster)
            .describe_cluster(DescribeClusterOptions::default())
            .await?;
        Ok(Self {
            cluster: cluster.clone(),
            guard,
            owner: format!(
                "{} in the cluster {}",
                setting("name"),
                described.cluster_id.unwrap_or_default()
            ),
            manifest: ManifestReader::new(cluster, setting(MANIFEST), setting(managed::ID)),
            relations: Vec::new(),
            granted: BTreeMap::new(),
            journals: BTreeMap::new(),
            fresh: BTreeSet::new(),
        })
    }

    /// Begins a pass over the tables. Returns them if they are not those of the last one.
    pub(super) async fn changed_relations(&mut self) -> Result<Option<Vec<Relation>>> {
        self.fresh.clear();
        let trusts_grants = self.guard.trusts_grants_in(self.manifest.topic());
        let manifest = self.manifest.latest().await.map_err(read_error)?;
        let manifest = manifest.ok_or_else(|| {
            Error::retriable(
                "no SQL server lists this sink; if SHOW SINKS lacks it, delete the connector",
            )
        })?;

        self.granted.clear();
        for (topic, grant) in &manifest.grants {
            if trusts_grants
                && let Some(time_ms) = Box::pin(self.guard.granted_since_ms(topic, grant)).await
            {
                self.granted.insert(topic.clone(), time_ms);
            }
        }

        if manifest.relations == self.relations {
            return Ok(None);
        }

        self.relations.clone_from(&manifest.relations);
        self.journals.retain(|known, _| {
            self.relations
                .iter()
                .any(|it| matches!(&it.origin, Origin::Table { journal, .. } if journal == known))
        });
        Ok(Some(self.relations.clone()))
    }

    /// Returns a table at the last moment. A view has its moments in its own log.
    pub(super) async fn state(&mut self, relation: &Relation) -> Result<Option<TableState>> {
        // A grant can end between two rounds.
        self.require_reader(relation)?;
        let Origin::Table { journal, id } = &relation.origin else {
            return Ok(None);
        };
        if !self.fresh.contains(journal) {
            Box::pin(self.read_journal(journal))
                .await
                .map_err(read_error)?;
        }

        let moment = self.journals[journal].moment();
        let state = moment
            .tables
            .get(id)
            .filter(|it| it.topic.name == relation.topic);
        let state = state.ok_or_else(|| read_error(table::Error::Dropped))?;
        match &state.error {
            Some(reason) => Err(Error::new(format!("its source has stopped it: {reason}"))),
            None => Ok(Some(state.clone())),
        }
    }

    /// Returns the columns that belong to the last [`Inputs::state`], if the owner may read them.
    pub(super) fn describe(&self, relation: &Relation) -> Result<Input> {
        self.require_reader(relation)?;
        let (log, format, version, generation) = match &relation.origin {
            Origin::Table { journal, id } => {
                let directory = &self.journals[journal];
                let versions = directory
                    .versions(id)
                    .ok_or_else(|| read_error(Loss::Unreadable.into()))?;
                let state = &directory.moment().tables[id];
                (
                    &state.topic,
                    RowFormat::Table(Box::new(RowCodec::new(&versions))),
                    state.version,
                    0,
                )
            }
            // Otherwise anybody could write a manifest that pairs another's view with a topic of
            // their own.
            Origin::View { log, .. } if !is_result_log_of(&log.name, self.manifest.topic()) => {
                return Err(denial("the manifest names a view of another service"));
            }
            Origin::View {
                log,
                layout,
                columns,
            } => (
                log,
                RowFormat::View {
                    layout: *layout,
                    columns: columns.clone(),
                },
                0,
                *layout,
            ),
        };

        let columns = format.columns().into_iter().map(|column| TargetColumn {
            id: column.id,
            name: column.name,
            type_name: column.type_name,
            modifier: column.modifier,
            missing_value: column.missing_value,
        });
        let layout = TableLayout {
            name: relation.name.clone(),
            owner: self.owner.clone(),
            topic: relation.topic.clone(),
            origin: format!("{} {generation}", log.id),
            columns: columns.collect(),
            key: format.key(),
        };
        Ok(Input {
            log: log.clone(),
            format,
            layout,
            version,
        })
    }

    /// Returns the time of the owner's grant, unless an ACL gives the topic's history anyway.
    pub(super) fn visible_since_ms(&self, relation: &Relation) -> Option<i64> {
        let time_ms = *self.granted.get(&relation.topic)?;
        (!self.guard.has(Operation::Read.on_topic(&relation.topic))).then_some(time_ms)
    }

    fn require_reader(&self, relation: &Relation) -> Result<()> {
        if self.granted.contains_key(&relation.topic) {
            return Ok(());
        }
        self.guard
            .require(Operation::Read.on_topic(&relation.topic))
    }

    async fn read_journal(&mut self, journal: &TopicIdentity) -> table::Result<()> {
        // After an error it is read from its start, because it may have lost its end.
        let directory = match self.journals.remove(journal) {
            Some(mut known) => known.refresh().await.map(|()| known)?,
            None => Directory::open(&self.cluster, &journal.name)
                .await?
                .filter(|it| it.journal() == journal)
                .ok_or_else(|| Loss::Deleted(journal.name.clone()))?,
        };
        self.journals.insert(journal.clone(), directory);
        self.fresh.insert(journal.clone());
        Ok(())
    }
}

/// Whether two layouts are of one log, whose deletions then cover the rows of both.
pub(super) fn have_same_log(one: &TableLayout, other: &TableLayout) -> bool {
    one.origin.split(' ').next() == other.origin.split(' ').next()
}
