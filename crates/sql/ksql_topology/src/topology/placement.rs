//! Pure: makes sure that each key of a source is in the partition in which its joins and stores
//! look for it.
//!
//! Java's producer hashes keys with murmur2, librdkafka with CRC-32, and other clients in other
//! ways. So each record of a [key group](super::survey) is checked. The first misplaced one stops
//! the query before it is processed, and the query starts again with a repartition topic for that
//! source. Its state stays valid, because only well-placed keys have gone into it.
//!
//! That is not true of state from ksqlDB or from an earlier release. If it was built from misplaced
//! keys, the sources stay as they are, and only proof that a join misses rows stops the query.
//!
//! A source that has got more partitions than the state has is repartitioned to the count of the
//! state.
use super::{
    Flow, Relation, Result, TopologyBuilder,
    edges::{Key, KeySerde},
    internal::InternalCodec,
    states::StoredColumn,
    stream,
};
use crate::{
    catalogue::{Format, FormatInfo},
    plan::{SourceStep, Step},
    text::Error,
};
use bytes::Bytes;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};
use streams::{
    Repartitioned,
    serde::{DynSerde, Serde},
};

/// Returns the partition that Java's partitioner chooses.
pub(super) fn partition_of(key: &[u8], partitions: i32) -> i32 {
    let partitions = usize::try_from(partitions).unwrap_or_default().max(1);
    i32::try_from(client::partition_for_key(key, partitions)).unwrap_or_default()
}

/// Stops a query. The record is not at fault, so it must not be skipped.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct MisplacedKey(String);

/// Checks the keys of one source.
#[expect(missing_debug_implementations, reason = "serdes cannot be printed")]
pub struct PartitionCheck {
    /// The name of the repartition topic that the source gets if it needs one.
    pub name: String,
    /// The topic of the source.
    pub topic: String,
    /// Its number of partitions.
    pub partitions: i32,
    /// Whether a stream looks rows up in the topic, so that one misplaced key can make any task
    /// wrong.
    pub is_looked_up: bool,
    group: usize,
    source_keys: KeySerde,
    group_keys: DynSerde<Key>,
    rule: Rule,
    has_misplaced_key: AtomicBool,
}

enum Rule {
    /// A misplaced key asks for a repartition topic.
    Repartition,
    /// A misplaced key is an error, because the other side of the join is repartitioned.
    Refuse,
    /// A key in two partitions is an error.
    Agree(Arc<SeenKeys>),
}

/// The partitions of recent keys, in all topics of a join. Each slot has 48 bits of a hash, and a
/// partition.
struct SeenKeys(Box<[AtomicU64]>);

impl SeenKeys {
    const SLOTS: usize = 1 << 16;
    const PARTITION: u64 = 0xffff;

    fn new() -> Self {
        Self(
            std::iter::repeat_with(AtomicU64::default)
                .take(Self::SLOTS)
                .collect(),
        )
    }

    /// Notes a key, and returns another partition in which it was seen.
    fn note(&self, key: &[u8], partition: i32) -> Option<i32> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let hash = hasher.finish();
        let entry =
            (hash & !Self::PARTITION) | (u64::from(partition.unsigned_abs()) & Self::PARTITION);
        let before = self.0[(hash & Self::PARTITION) as usize].swap(entry, Relaxed);
        (before != entry && (before ^ entry) <= Self::PARTITION)
            .then_some((before & Self::PARTITION) as i32)
    }
}

impl PartitionCheck {
    /// Whether the source has shown that it needs a repartition topic.
    pub fn has_misplaced_key(&self) -> bool {
        self.has_misplaced_key.load(Relaxed)
    }

    /// Checks the key of a record in the topic. One that cannot be read is skipped by the query, so
    /// it passes.
    pub fn check_bytes(&self, key: &Bytes, partition: i32) -> std::result::Result<(), String> {
        self.source_keys
            .deserialize(&self.topic, key)
            .map_or(Ok(()), |key| self.check(&key, partition))
    }

    /// Whether a key is where Java's partitioner puts it. It notes nothing.
    #[inline]
    pub(super) fn is_well_placed(&self, key: &Key, partition: i32, buffer: &mut Vec<u8>) -> bool {
        buffer.clear();
        if self.group_keys.try_append(key, buffer) {
            return partition_of(buffer, self.partitions) == partition;
        }
        self.group_keys
            .serialize("", key)
            .is_ok_and(|bytes| partition_of(&bytes, self.partitions) == partition)
    }

    /// Checks the key of a record that is processed now.
    pub(super) fn require(
        &self,
        key: &Key,
        partition: i32,
    ) -> std::result::Result<(), MisplacedKey> {
        self.check(key, partition).map_err(MisplacedKey)
    }

    fn check(&self, key: &Key, partition: i32) -> std::result::Result<(), String> {
        let Self {
            topic, group_keys, ..
        } = self;
        let bytes = group_keys
            .serialize("", key)
            .map_err(|error| error.to_string())?;
        let bytes = if key.window.is_some() {
            group_keys.partition_bytes(&bytes)
        } else {
            bytes
        };
        let expected = match &self.rule {
            Rule::Agree(seen) => seen.note(&bytes, partition).unwrap_or(partition),
            Rule::Repartition | Rule::Refuse => partition_of(&bytes, self.partitions),
        };
        if expected == partition {
            return Ok(());
        }

        let found = format!("a key of topic `{topic}` is in partition {partition}");
        if matches!(self.rule, Rule::Repartition) {
            self.has_misplaced_key.store(true, Relaxed);
            return Err(format!(
                "{found}, and not in partition {expected}, so the topic is repartitioned"
            ));
        }

        Err(format!(
            "{found}, but the join also has it in partition {expected}, so it misses rows. The \
             producers use different partitioners or key formats: librdkafka's default is not \
             Java's. The query's state was built that way by ksqlDB or an earlier version. Drop \
             the query and create it again, and it repartitions its input"
        ))
    }
}

impl TopologyBuilder<'_> {
    /// Whether a source goes through the repartition topic that ksqlDB uses for keys of another
    /// format.
    pub(super) fn converts_keys(&self, step: &Step, source: &SourceStep) -> bool {
        !self.is_released() && self.state.survey.has_other_key_format(step, source)
    }

    /// Reads a stream. If its key is relied on, each record ends up in the partition of its key.
    pub(super) fn stream_source(&mut self, step: &Step, source: &SourceStep) -> Result<Relation> {
        let relation = self.source(source)?;
        if self.converts_keys(step, source) {
            let moved = stream(relation.flow)?.flat_map_records(|record| vec![record]);
            return Ok(Relation {
                flow: Flow::Stream(moved),
                ..relation
            });
        }
        self.placed(step, source, relation)
    }

    /// Adds a check of the keys behind a source, or a repartition topic if that is known to be
    /// needed.
    pub(super) fn placed(
        &mut self,
        step: &Step,
        source: &SourceStep,
        relation: Relation,
    ) -> Result<Relation> {
        let is_stream = matches!(step, Step::StreamSource(_));
        let open = self
            .unshared_source(&source.topic_name)
            .filter(|_| is_stream);
        let partitions = self
            .state
            .layout
            .partitions
            .get(&source.topic_name)
            .copied();
        let Some((group, partitions)) = self.state.survey.group_of(step).zip(partitions) else {
            self.keep_open(step, open);
            return Ok(relation);
        };

        let name = self.name(step, "ByKey");
        let topic = self.state.layout.topic(&name, "repartition");
        let group_keys = self.keys(step, (&relation.key, relation.window), &topic);
        let layout = &self.state.layout;
        let members = &self.state.survey.groups[group];
        let first = || layout.partitions.get(members.topics.first()?);
        let of_state = layout.group_partitions.get(&group);
        let wanted = of_state.or_else(first).map_or(partitions, |it| *it);

        if layout.has_foreign_partitioning
            && of_state.is_some_and(|count| *count < partitions)
            && !layout.partitions.contains_key(&topic)
        {
            return Err(Error::new(format!(
                "topic `{}` has {partitions} partitions now, and the state of the query has \
                 {wanted}. ksqlDB or an earlier version has built that state with another \
                 partitioner than Java's, so the topic cannot be repartitioned to fit it. Drop \
                 the query and create it again",
                source.topic_name
            )));
        }

        let existing = layout.partitions.get(&topic).copied();
        let records = stream(relation.flow)?;
        if existing.is_some() || partitions != wanted || layout.misplaced.contains(&name) {
            let columns = relation
                .columns
                .iter()
                .cloned()
                .map(StoredColumn::same)
                .collect();
            let format = FormatInfo::plain(Format::Json);
            let rows = InternalCodec::new(
                (&format, &[]),
                &relation.columns,
                columns,
                self.host.topic(&topic, false),
            );
            let topic = Repartitioned::with(group_keys, rows).name(name);
            let moved =
                records.repartition(topic.partitions(existing.unwrap_or(wanted).unsigned_abs()));
            self.state
                .inventory
                .repartitioned
                .push(source.topic_name.clone());
            return Ok(Relation {
                flow: Flow::Stream(moved),
                ..relation
            });
        }

        let rule = match (
            layout.has_foreign_partitioning,
            members.has_repartition,
            members.is_join,
        ) {
            _ if partitions == 1 => None,
            (false, ..) => Some(Rule::Repartition),
            (true, true, _) => Some(Rule::Refuse),
            (true, false, true) => Some(Rule::Agree(self.seen_keys(group))),
            (true, false, false) => None,
        };

        let Some(rule) = rule else {
            self.keep_open(step, open);
            return Ok(Relation {
                flow: Flow::Stream(records),
                ..relation
            });
        };

        let is_table = matches!(step, Step::TableSource(_) | Step::TableSourceV1(_));
        let is_looked_up = is_table
            && self.state.survey.groups[group].has_lookup
            && matches!(rule, Rule::Repartition);
        let check = Arc::new(PartitionCheck {
            name,
            topic: source.topic_name.clone(),
            partitions,
            is_looked_up,
            group,
            source_keys: KeySerde::of_source(source, &self.host)?,
            group_keys,
            rule,
            has_misplaced_key: AtomicBool::new(false),
        });
        self.state.inventory.checks.push(Arc::clone(&check));

        if let Some(open) = open.filter(|_| !matches!(check.rule, Rule::Agree(_))) {
            open.check.get_or_init(|| check);
            self.keep_open(step, Some(open));
            return Ok(Relation {
                flow: Flow::Stream(records),
                ..relation
            });
        }

        let checked = records.try_map_records(move |record, context| {
            if let (Some(key), Some((at, _))) = (&record.key, context.origin) {
                check.require(key, at.partition)?;
            }
            Ok(record)
        });
        Ok(Relation {
            flow: Flow::Stream(checked),
            ..relation
        })
    }

    fn seen_keys(&self, group: usize) -> Arc<SeenKeys> {
        let known = self
            .state
            .inventory
            .checks
            .iter()
            .find_map(|check| match &check.rule {
                Rule::Agree(seen) if check.group == group => Some(Arc::clone(seen)),
                _ => None,
            });
        known.unwrap_or_else(|| Arc::new(SeenKeys::new()))
    }
}
