//! Decides, from what is in the cluster, how a query continues.
//!
//! Nothing about this is stored: every server finds the same answer in the query's internal topics,
//! at each start.
//!
//! - Topics with the names or rows of an earlier release keep them. All others are ksqlDB's.
//! - State that cannot be continued is built anew, under an application id that ends with
//!   `-rebuilt`. The old state stays.
//! - A source whose keys are in other partitions than the query expects gets a repartition topic.
//! - State keeps its number of partitions when a source gets more.
mod samples;
mod watch;

use base::CollectOrdered;
use client::{
    Admin, TopicPartition,
    admin::{CommittedOffset, IsolationLevel, OffsetSpec, TopicRef},
    consumer::End,
};
use ksql_plan::{
    functions::Functions,
    plan::{QueryPlan, Step},
};
use ksql_topology::topology::{
    AggregateOptions, Host, Inventory, Layout, Naming, PartitionCheck, RowCounts, RowRules,
    StoredTable, laid_out_with,
};
use samples::{Finding, blocking};
use sql_runtime::{cluster::interface::ClusterError, runtime::applications::REBUILT};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use streams::Topology;
use watch::KeyWatch;

type Offsets = BTreeMap<TopicPartition, CommittedOffset>;
type Result<T> = std::result::Result<T, ClusterError>;

/// How a query must be started.
pub(crate) struct Prepared {
    pub topology: Topology,
    pub table: Option<StoredTable>,
    pub application_id: String,
    /// Whether partitions without a committed offset are read from their beginning, whatever the
    /// settings say.
    pub is_rebuilt: bool,
    /// What the operator should know about the query's state.
    pub notices: Vec<String>,
}

/// Prepares each start of one query, and remembers what its runs have found out.
#[derive(Default)]
pub(crate) struct Takeover {
    /// The names of the checks that have found a key in the wrong partition.
    misplaced: BTreeSet<String>,
    checks: Vec<Arc<PartitionCheck>>,
    keys: KeyWatch,
    /// The repartition topics that the last start has done without.
    unused_topics: Vec<String>,
    /// The partition counts of the sources at the last start.
    partitions: BTreeMap<String, i32>,
}

impl Takeover {
    /// Waits until the running query must start again with a repartition topic.
    pub(crate) async fn until_outdated(&mut self, admin: &Admin) {
        let topics = self
            .unused_topics
            .iter()
            .cloned()
            .map(TopicRef::Name)
            .collect();
        tokio::select! {
            () = self.keys.until_misplaced_key(admin) => {}
            () = watch::until_created(admin, topics) => {}
        }
    }

    /// Returns whether the last run has not fitted the partitions of its sources. The next start
    /// deals with that.
    pub(crate) async fn wants_restart(&mut self, admin: &Admin) -> bool {
        let unused = std::mem::take(&mut self.unused_topics);
        let partitions = std::mem::take(&mut self.partitions);
        let is_new = |topic: &Arc<client::Topic>| {
            unused.iter().any(|name| **name == *topic.name)
                || partitions
                    .get(&*topic.name)
                    .is_some_and(|known| *known < partition_count(topic))
        };
        self.note_misplaced_keys()
            || admin
                .list_topics()
                .await
                .is_ok_and(|topics| topics.iter().any(is_new))
    }

    /// Remembers the sources in which a check has found a key in the wrong partition. Returns
    /// whether there are any.
    fn note_misplaced_keys(&mut self) -> bool {
        let checks = std::mem::take(&mut self.checks);
        let mut misplaced = checks
            .iter()
            .filter(|check| check.has_misplaced_key())
            .peekable();
        let is_wanted = misplaced.peek().is_some();
        self.misplaced
            .extend(misplaced.map(|check| check.name.clone()));
        is_wanted
    }

    /// Builds the topology that fits the query's existing state and the partitioning of its
    /// sources.
    pub(crate) async fn prepare(
        &mut self,
        admin: &Admin,
        query: &QueryPlan,
        application_id: &str,
        host: &Arc<Host>,
        counts: &Arc<RowCounts>,
        (aggregate_options, rules): (AggregateOptions, RowRules),
    ) -> Result<Prepared> {
        let topics = admin.list_topics().await?;
        let partitions = topics
            .iter()
            .map(|topic| (topic.name.to_string(), partition_count(topic)))
            .collect_map();
        let layout = Layout {
            application_id: application_id.to_owned(),
            partitions,
            ..Layout::default()
        };
        let mut start = Start {
            admin,
            query,
            host,
            layout,
            rules: RowRules::default(),
            notices: Vec::new(),
        };

        if query.physical_plan.has_state() {
            start.continue_or_rebuild().await?;
            start.layout.group_partitions = start.build()?.1.group_partitions;
        }

        start.layout.counts = Arc::clone(counts);
        start.layout.aggregate_options = aggregate_options;
        start.rules = rules;

        // Each round that finds keys in unexpected partitions gives their source a repartition
        // topic, and builds the topology again.
        let (topology, table, repartitioned) = loop {
            if !start.layout.has_foreign_partitioning {
                start.layout.misplaced.clone_from(&self.misplaced);
            }
            let (topology, inventory) = start.build()?;
            self.checks = inventory.checks;

            let refusal = samples::check_sources(admin, &start.layout, &self.checks).await?;
            match refusal {
                None if self.has_misplaced_row(&start).await? => _ = self.note_misplaced_keys(),
                None => break (topology, inventory.table, inventory.repartitioned),
                Some(_) if self.note_misplaced_keys() => {}
                Some(reason) => return Err(ClusterError(reason)),
            }
        };

        let Start {
            layout,
            mut notices,
            ..
        } = start;
        self.unused_topics = self
            .checks
            .iter()
            .map(|check| layout.topic(&check.name, "repartition"))
            .collect();

        let count = |topic: &str| layout.partitions.get(topic).copied();
        let sources = query.physical_plan.topics().into_iter();
        self.partitions = sources
            .filter_map(|topic| Some((topic.to_owned(), count(topic)?)))
            .collect_map();

        let topology = topology.with_repartition_counts(&layout.application_id, &|topic| {
            count(topic).map(i32::unsigned_abs)
        });
        let notice = |topic| {
            format!(
                "topic `{topic}` is repartitioned, because it has another partitioner or \
                 partition count than the query needs"
            )
        };
        notices.extend(repartitioned.iter().map(notice));

        let is_rebuilt = layout.application_id != application_id;
        Ok(Prepared {
            topology,
            table,
            application_id: layout.application_id,
            is_rebuilt,
            notices,
        })
    }

    /// Checks all keys that the query has yet to read of the tables in which it looks rows up.
    async fn has_misplaced_row(&mut self, start: &Start<'_>) -> Result<bool> {
        let has_lookup = self.checks.iter().any(|check| check.is_looked_up);
        let committed = if has_lookup {
            start.offsets(&start.layout.application_id).await?
        } else {
            Offsets::new()
        };
        self.keys = KeyWatch::new(&self.checks, &committed);
        self.keys
            .finds_misplaced_key(start.admin, End::Latest)
            .await
    }
}

fn partition_count(topic: &client::Topic) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

/// One start of a query.
struct Start<'a> {
    admin: &'a Admin,
    query: &'a QueryPlan,
    host: &'a Arc<Host>,
    layout: Layout,
    rules: RowRules,
    notices: Vec<String>,
}

impl Start<'_> {
    fn build(&self) -> Result<(Topology, Inventory)> {
        self.build_with(self.layout.clone())
    }

    fn build_with(&self, layout: Layout) -> Result<(Topology, Inventory)> {
        laid_out_with(
            &self.query.physical_plan,
            Functions::built_in(),
            Arc::clone(self.host),
            layout,
            self.rules.clone(),
        )
        .map_err(|error| ClusterError(error.to_string()))
    }

    fn has_topic(&self, prefix: &str) -> bool {
        self.layout
            .partitions
            .keys()
            .any(|topic| topic.starts_with(prefix))
    }

    async fn continue_or_rebuild(&mut self) -> Result<()> {
        let old = self.layout.application_id.clone();
        let new = format!("{old}{REBUILT}");
        let reason = if self.has_topic(&format!("{new}-")) {
            "the state that it had could not be continued".to_owned()
        } else {
            let Some(reason) = self.inspect().await? else {
                return Ok(());
            };
            self.keep_stream_offsets(&old, &new).await?;
            reason
        };

        let effect = match self.query.physical_plan {
            Step::StreamSink(_) => {
                "Its tables are read again, and its streams go on with empty join windows"
            }
            _ => "Its results count only the records that its sources still have",
        };
        self.notices.push(format!(
            "its state is rebuilt as `{new}`, because {reason}. {effect}"
        ));

        let partitions = std::mem::take(&mut self.layout.partitions);
        self.layout = Layout {
            application_id: new,
            partitions,
            ..Layout::default()
        };
        Ok(())
    }

    /// Fits the layout to the existing state. Returns why the state cannot be continued.
    async fn inspect(&mut self) -> Result<Option<String>> {
        let id = self.layout.application_id.clone();
        if self.has_released_topics()? {
            self.layout.naming = Naming::Released;
        } else if self.has_foreign_join_of_ksqldb(&id).await? {
            return Ok(Some(
                "ksqlDB's state of a join by foreign key depends on the bytes that it wrote"
                    .to_owned(),
            ));
        }

        let samples =
            samples::of_changelogs(self.admin, &self.layout, &self.build()?.1.changelogs).await?;
        loop {
            let changelogs = self.build()?.1.changelogs;
            let layout = self.layout.clone();
            let samples = Arc::clone(&samples);
            match blocking(move || samples::examine(&changelogs, &layout, &samples)).await?? {
                Finding::Released if self.layout.naming != Naming::Released => {
                    self.layout.naming = Naming::Released;
                }
                Finding::KeySchema { ours, theirs } => {
                    self.layout.key_schema_ids.insert(ours, theirs);
                }
                Finding::Foreign(reason) if self.layout.naming == Naming::Ksqldb => {
                    return Ok(Some(reason));
                }
                Finding::Usable { is_placed } => {
                    self.layout.has_foreign_partitioning = !is_placed;
                    break;
                }
                Finding::Released | Finding::Foreign(_) => break,
            }
        }

        if self.layout.naming == Naming::Released {
            Ok(None)
        } else {
            self.refill_missing_changelogs().await
        }
    }

    /// Our joins by foreign key have ksqlDB's topics, and a changelog for their results that ksqlDB
    /// lacks.
    async fn has_foreign_join_of_ksqldb(&self, id: &str) -> Result<bool> {
        if !self.has_topic(&format!("{id}-KTABLE-FK-JOIN-")) || self.offsets(id).await?.is_empty() {
            return Ok(false);
        }
        // A server creates all topics before it commits, so they are listed after the offsets.
        let topics = self.admin.list_topics().await?;
        let prefix = format!("{id}-");
        Ok(!topics
            .iter()
            .any(|it| it.name.starts_with(&prefix) && it.name.ends_with("-ForeignJoin-changelog")))
    }

    /// Whether a topic exists that only an earlier release would use for this plan.
    fn has_released_topics(&self) -> Result<bool> {
        let topics = |(topology, _): (Topology, Inventory)| -> BTreeSet<Arc<str>> {
            let parts = topology.subtopologies(&self.layout.application_id);
            let changelogs = parts
                .iter()
                .flat_map(|part| &part.changelogs)
                .map(|it| &it.topic);
            changelogs
                .chain(parts.iter().flat_map(|part| &part.repartition_sinks))
                .cloned()
                .collect_set()
        };

        let current = topics(self.build()?);
        let released = self.build_with(Layout {
            naming: Naming::Released,
            ..self.layout.clone()
        });
        let released = released.map(topics).unwrap_or_default();
        Ok(released
            .difference(&current)
            .any(|topic| self.layout.partitions.contains_key(&**topic)))
    }

    /// Before 6.1, ksqlDB used the topic of a table as its changelog. Returns the reason if such a
    /// store cannot be filled alone.
    async fn refill_missing_changelogs(&mut self) -> Result<Option<String>> {
        let mut missing = self.build()?.1.changelogs;
        missing.retain(|store| !self.layout.partitions.contains_key(&store.topic));
        if missing.is_empty() {
            return Ok(None);
        }

        let group = self.layout.application_id.clone();
        let mut offsets = self.offsets(&group).await?;
        offsets.retain(|_, committed| committed.offset > 0);
        if offsets.is_empty() {
            return Ok(None);
        }

        // Another server may have created the topics and committed since they were listed.
        let topics = self.admin.list_topics().await?;
        missing.retain(|store| topics.iter().all(|topic| *topic.name != *store.topic));
        let streams = self.stream_topics();
        let is_stuck = |table: &Option<String>| {
            table
                .as_deref()
                .is_none_or(|table| streams.contains(&table))
        };

        if let Some(store) = missing.iter().find(|store| is_stuck(&store.refilled_from)) {
            return Ok(Some(format!(
                "it has committed offsets, but no topic `{}`",
                store.topic
            )));
        }

        let tables: Vec<&str> = missing
            .iter()
            .filter_map(|store| store.refilled_from.as_deref())
            .collect();
        offsets.retain(|at, _| tables.contains(&&*at.topic));

        let earliest = offsets
            .keys()
            .map(|at| (at.clone(), OffsetSpec::Earliest))
            .collect_map();
        for (at, first) in self
            .admin
            .list_offsets(&earliest, IsolationLevel::ReadUncommitted)
            .await
        {
            let offset = first?.offset.unwrap_or_default();
            offsets.insert(
                at,
                CommittedOffset {
                    offset,
                    leader_epoch: -1,
                    metadata: String::new(),
                },
            );
        }

        self.commit(&group, &offsets).await?;
        let notice = |table| {
            format!(
                "table `{table}` is read again from its beginning, because it had no \
                changelog"
            )
        };
        self.notices.extend(tables.iter().map(notice));
        Ok(None)
    }

    /// A stream must not get its rows twice, so a rebuilt query that writes one continues its
    /// streams where they were.
    async fn keep_stream_offsets(&self, old: &str, new: &str) -> Result<()> {
        if !matches!(self.query.physical_plan, Step::StreamSink(_))
            || !self.offsets(new).await?.is_empty()
        {
            return Ok(());
        }
        let mut offsets = self.offsets(old).await?;
        let streams = self.stream_topics();
        offsets.retain(|at, _| streams.contains(&&*at.topic));
        self.commit(new, &offsets).await
    }

    /// Returns the topics that are read as streams.
    fn stream_topics(&self) -> Vec<&str> {
        let mut topics = self.query.physical_plan.topics();
        for table in self.query.physical_plan.table_topics() {
            if let Some(index) = topics.iter().position(|topic| *topic == table) {
                topics.swap_remove(index);
            }
        }
        topics
    }

    async fn offsets(&self, group: &str) -> Result<Offsets> {
        Ok(self
            .admin
            .list_group_offsets(&[group.into()], false)
            .await
            .only()?
            .committed)
    }

    async fn commit(&self, group: &str, offsets: &Offsets) -> Result<()> {
        if !offsets.is_empty() {
            self.admin
                .alter_group_offsets(group, offsets)
                .await
                .all::<Vec<_>>()?;
        }
        Ok(())
    }
}
