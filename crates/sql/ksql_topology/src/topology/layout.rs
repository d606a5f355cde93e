//! Pure: the names and formats of a query's stores and repartition topics.
//!
//! They are ksqlDB's, so that a query continues from what ksqlDB has left. A query of an earlier
//! release keeps its own.
use super::{
    RowCounts, StoredTable, TopologyBuilder,
    edges::{Key, KeySerde, RowSerde},
    internal::{InEachSubject, InternalCodec, InternalKeys, SchemaId, values_end},
    placement::PartitionCheck,
    rows::Row,
    states::StoredColumn,
    survey::Survey,
};
use crate::{
    catalogue::{Formats, WindowInfo},
    plan::Step,
    text::Field,
};
use base::CollectOrdered;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use streams::serde::DynSerde;

/// Whose names and formats the internal topics of a query have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Naming {
    /// Those of ksqlDB, which every new query gets.
    #[default]
    Ksqldb,
    /// Those of this server's first releases: rows are JSON, and names have one more part.
    Released,
}

/// What the cluster says about how a plan must be built.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// Begins the names of internal topics, and their subjects in the registry.
    pub application_id: String,
    /// Whose names and formats the internal topics have.
    pub naming: Naming,
    /// The partition counts of the cluster's topics. Without them, no partitioning is checked.
    pub partitions: BTreeMap<String, i32>,
    /// The sources that need a repartition topic, by [`PartitionCheck::name`].
    pub misplaced: BTreeSet<String>,
    /// The partition counts of the existing state, by [`Inventory::group_partitions`]. Sources may
    /// have grown since.
    pub group_partitions: BTreeMap<usize, i32>,
    /// Whether the state lies where another partitioner than Java's has put its keys. Then the
    /// sources must stay as they are.
    pub has_foreign_partitioning: bool,
    /// The ids that the keys in the state have for their schemas, by the ids that we would write.
    pub key_schema_ids: BTreeMap<SchemaId, SchemaId>,
    /// Whether the query gets a record of [`START_TOPIC`](super::START_TOPIC).
    pub is_pull_query: bool,
    /// From the settings of the query.
    pub aggregate_options: AggregateOptions,
    /// Where the topology counts its rows.
    pub counts: Arc<RowCounts>,
}

/// What becomes of the rows of a query.
#[derive(Clone, Debug, Default)]
pub struct RowRules {
    /// Where the results go.
    pub destination: Destination,
    /// Which rows of a stream go to the error policy if their filter or projection fails.
    pub failed_rows: FailedRows,
    /// Whether a table stores what it has computed with the clock. Earlier releases computed an
    /// old row again, and their queries have no such store.
    pub stores_unrepeatable_rows: bool,
}

/// Where the results of a query go.
#[derive(Clone, Debug, Default)]
pub enum Destination {
    /// To the topic of the plan.
    #[default]
    Sink,
    /// To this topic, with the bytes that the sink would get.
    Staged(String),
    /// Nowhere, because the query only builds its state.
    Discarded,
}

/// Which failures of an expression fail its whole row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailedRows {
    /// None: the value is NULL, as in ksqlDB, and a call without fuel stops the query.
    #[default]
    None,
    /// A call in WebAssembly that runs out of fuel.
    OutOfFuel,
    /// All for which the row is to blame.
    All,
}

/// What the settings of a query say about its aggregates.
#[derive(Clone, Copy, Debug, Default)]
pub struct AggregateOptions {
    /// How many values COLLECT_LIST keeps. `None` keeps all.
    pub list_limit: Option<usize>,
    /// The same for COLLECT_SET.
    pub set_limit: Option<usize>,
    /// Whether a row is merged into a closed session that the store still has.
    pub reopens_sessions: bool,
}

impl Layout {
    /// Returns the layout for a query whose state lives only in memory.
    pub fn transient() -> Self {
        Self {
            naming: Naming::Released,
            ..Self::default()
        }
    }

    /// Returns the name of an internal topic. `kind` is `changelog` or `repartition`.
    pub fn topic(&self, name: &str, kind: &str) -> String {
        format!("{}-{name}-{kind}", self.application_id)
    }

    /// Returns the numbers in the names of the existing stores for joins of streams. They differ
    /// between ksqlDB's versions.
    fn join_numbers(&self) -> Vec<u32> {
        let number = |topic: &String| {
            let name = topic
                .strip_prefix(&self.application_id)?
                .strip_prefix("-KSTREAM-")?;
            name.split_once("THIS-")?
                .1
                .strip_suffix("-store-changelog")?
                .parse()
                .ok()
        };
        let numbers: BTreeSet<u32> = self.partitions.keys().filter_map(number).collect_set();
        numbers.into_iter().collect()
    }
}

/// A changelog whose records can be checked before the query starts.
#[expect(missing_debug_implementations, reason = "serdes cannot be printed")]
pub struct StateTopic {
    /// The name of the changelog.
    pub topic: String,
    pub(super) keys: DynSerde<Key>,
    pub(super) values: DynSerde<Row>,
    /// The bytes that a store with windows appends to each key.
    pub(super) key_suffix: usize,
    /// The source that can fill the store again without any effect on results.
    pub refilled_from: Option<String>,
}

/// The state and the checks of a topology.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "serdes cannot be printed")]
pub struct Inventory {
    /// One for each store that ksqlDB also has.
    pub changelogs: Vec<StateTopic>,
    /// One for each source whose partitioning the query relies on.
    pub checks: Vec<Arc<PartitionCheck>>,
    /// The sources that have failed their check, or have another partition count than their join.
    pub repartitioned: Vec<String>,
    /// For each key group that has an internal topic in the cluster, its number of partitions.
    pub group_partitions: BTreeMap<usize, i32>,
    /// Set if the table that the query writes follows from one of its stores.
    pub table: Option<StoredTable>,
}

/// What a builder knows about the state of its plan.
pub(super) struct StatePlan {
    pub layout: Layout,
    pub survey: Survey,
    pub inventory: Inventory,
    /// The names of the header columns of the sources that are built so far.
    pub header_columns: Vec<String>,
    /// The key serde of each key group, made by the first member that asks.
    keys: BTreeMap<usize, DynSerde<Key>>,
}

impl StatePlan {
    pub(super) fn new(plan: &Step, layout: Layout) -> Self {
        let mut survey = Survey::of(plan);
        let existing = layout.join_numbers();
        if existing.len() == survey.join_numbers.len() {
            survey.join_numbers = existing;
        }
        Self {
            layout,
            survey,
            inventory: Inventory::default(),
            header_columns: Vec::new(),
            keys: BTreeMap::new(),
        }
    }
}

impl TopologyBuilder<'_> {
    pub(super) fn is_released(&self) -> bool {
        self.state.layout.naming == Naming::Released
    }

    /// Returns the name of a step's operator. Earlier releases appended `part` to it.
    pub(super) fn operator_name(&mut self, step: &Step, part: &str) -> String {
        if self.is_released() {
            self.name(step, part)
        } else {
            self.unique(&step.properties().query_context)
        }
    }

    /// Returns the serde for the keys of a step's key group. `topic` gives the subject for their
    /// schema.
    pub(super) fn keys(
        &mut self,
        step: &Step,
        (fields, window): (&[Field], Option<WindowInfo>),
        topic: &str,
    ) -> DynSerde<Key> {
        let StatePlan {
            layout,
            survey,
            keys,
            inventory,
            ..
        } = &mut self.state;
        inventory.group_partitions.extend(
            survey
                .group_of(step)
                .zip(layout.partitions.get(topic).copied()),
        );

        let group = survey
            .group_of(step)
            .filter(|_| layout.naming == Naming::Ksqldb);
        let Some((index, group)) = group.map(|index| (index, &survey.groups[index])) else {
            return Arc::new(KeySerde::internal(fields, window));
        };
        let Some(format) = &group.format else {
            return Arc::new(KeySerde::internal(fields, window));
        };

        let host = Arc::clone(&self.host);
        let info = format.clone();
        let fields = fields.to_vec();
        let schema_ids = layout.key_schema_ids.clone();
        let for_topic = move |topic: &str| -> DynSerde<Key> {
            let codec =
                InternalKeys::new(&info, &fields, host.topic(topic, true), schema_ids.clone());
            Arc::new(KeySerde::new(codec, &fields, window))
        };
        let make =
            || InEachSubject::serde(format.format, (&layout.application_id, topic), for_topic);
        Arc::clone(keys.entry(index).or_insert_with(make))
    }

    /// Returns the serde for rows that ksqlDB stores as they are.
    pub(super) fn rows(&self, formats: &Formats, fields: &[Field], topic: &str) -> DynSerde<Row> {
        self.converted_rows(
            formats,
            (
                fields,
                fields.iter().cloned().map(StoredColumn::same).collect(),
            ),
            topic,
        )
    }

    /// Returns the serde for rows that ksqlDB stores with other columns.
    pub(super) fn converted_rows(
        &self,
        formats: &Formats,
        (fields, columns): (&[Field], Vec<StoredColumn>),
        topic: &str,
    ) -> DynSerde<Row> {
        if self.is_released() {
            return Arc::new(RowSerde::new(fields));
        }
        let values_end = values_end(fields, &self.state.header_columns);
        let host = Arc::clone(&self.host);
        let formats = formats.clone();
        let fields = fields.to_vec();
        InEachSubject::serde(
            formats.value_format.format,
            (&self.state.layout.application_id, topic),
            move |topic| -> DynSerde<Row> {
                let format = (&formats.value_format, formats.value_features.as_slice());
                let mut codec =
                    InternalCodec::new(format, &fields, columns.clone(), host.topic(topic, false));
                codec.values_end = values_end;
                Arc::new(codec)
            },
        )
    }

    /// Notes a store for the checks before the start.
    pub(super) fn note_store(
        &mut self,
        topic: String,
        keys: &DynSerde<Key>,
        values: &DynSerde<Row>,
        key_suffix: usize,
    ) {
        let keys = Arc::clone(keys);
        let values = Arc::clone(values);
        self.state.inventory.changelogs.push(StateTopic {
            topic,
            keys,
            values,
            key_suffix,
            refilled_from: None,
        });
    }
}

/// A changelog key of a window store ends with the window's start and a sequence number.
pub(super) const WINDOW_SUFFIX: usize = 12;
/// That of a session store ends with the session's end and start.
pub(super) const SESSION_SUFFIX: usize = 16;

impl StateTopic {
    /// Returns the key of a changelog record without its window.
    pub fn key_of(&self, key: &bytes::Bytes) -> bytes::Bytes {
        key.slice(..key.len().saturating_sub(self.key_suffix))
    }

    /// Returns the bytes that the query writes for a key that it has read.
    pub fn rewritten(
        &self,
        key: &bytes::Bytes,
    ) -> Result<bytes::Bytes, streams::serde::SerdeError> {
        self.keys
            .serialize(&self.topic, &self.keys.deserialize(&self.topic, key)?)
    }

    /// Checks that the query can read a value.
    pub fn check_value(&self, value: &bytes::Bytes) -> Result<(), streams::serde::SerdeError> {
        self.values.deserialize(&self.topic, value).map(drop)
    }

    /// Whether Java's partitioner puts a key into this partition.
    pub fn is_placed(&self, key: &bytes::Bytes, partition: i32, partitions: i32) -> bool {
        super::placement::partition_of(&self.keys.partition_bytes(key), partitions) == partition
    }
}
