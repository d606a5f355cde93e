//! Compares the ends of the source's logs with the positions that are committed in the target.

use super::{Comparison, Report, Severity, Stage, schemas};
use crate::{
    logs::Logs,
    names::Patterns,
    position::{Gap, Position},
    records::source_partition,
    topic_settings::value_of,
    topics::{list, settings},
};
use base::CollectOrdered;
use client::{
    TopicPartition,
    consumer::{ConsumedRecord, Start},
};
use connect_api::{Result, record::Document};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::sleep;

/// How long the source is watched for producers.
pub(crate) const QUIET_TIME: Duration = Duration::from_secs(2);
const OFFSETS_CHANGE: &str = "offsets change, so readers that store their own, such as Spark and \
    Flink, skip or repeat records; a new mirror with --keep-offsets keeps them";

pub(super) type Positions = BTreeMap<TopicPartition, Position>;

impl Comparison {
    pub(super) async fn compare_records(
        &self,
        stage: Stage,
        report: &mut Report,
    ) -> Result<String> {
        let policy = &self.topics.policy;
        let mut left_out = list(&self.topics.source, "list the topics of the source").await?;
        left_out.retain(|it| !self.topics.is_copied(&it.name) && !it.internal);
        report.add_left_out(&left_out.iter().map(|it| &*it.name).collect::<Vec<_>>());
        report.add(Severity::Note, "", OFFSETS_CHANGE);

        // Offsets first, so that none lies behind the end of its log.
        let positions = self.positions().await?;
        let runs = if stage == Stage::Start {
            BTreeMap::new()
        } else {
            self.runs().await?
        };
        let [source, target] = self.logs().await?;
        if source.is_empty() {
            report.add(
                Severity::Conflict,
                "",
                "the source has no topic to copy; check `topics` and the user's rights",
            );
        }
        let registry = TopicPartition::new(schemas::TOPIC, 0);
        if target.contains_key(&registry)
            && (stage == Stage::Cutover || !positions.contains_key(&registry))
        {
            self.compare_schemas(report).await?;
        }
        if stage == Stage::Start {
            let new = source
                .keys()
                .filter(|at| !positions.contains_key(at))
                .map(|at| policy.remote_partition(at));
            let starts: Vec<_> = new
                .filter(|at| target.contains_key(at))
                .map(|at| (at, Start::Earliest))
                .collect();

            self.find_existing_records(&starts, report).await?;
        } else {
            self.compare_positions(&positions, [&source, &target], report)
                .await?;
            self.find_missing_copies((&positions, &runs), [&source, &target], report)
                .await?;
            self.find_producers(&source, report).await?;
        }
        Ok(format!(
            "partitions that are copied to their ends: {}",
            source.len()
        ))
    }

    /// Names the topics that have records in the target before their first copy. It is fatal if the
    /// source has the same ones, as it does when a mirror is turned around.
    async fn find_existing_records(
        &self,
        starts: &[(TopicPartition, Start)],
        report: &mut Report,
    ) -> Result<()> {
        let existing = self.target.first_records(starts).await?;
        let mut doubled = BTreeSet::new();
        if self.topics.policy.keeps_names {
            // Retention differs, so the oldest record of either side may be gone from the other.
            let earliest: Vec<_> = existing
                .keys()
                .map(|at| (at.clone(), Start::Earliest))
                .collect();
            let originals = self.source.first_records(&earliest).await?;
            doubled.extend(self.source.topics_with(&existing).await?);
            doubled.extend(self.target.topics_with(&originals).await?);
        }

        for topic in existing.into_keys().map(|at| at.topic).collect_set() {
            let is_doubled = doubled.contains(&topic);
            let message = if is_doubled {
                "has records in the target already that the source has too, and would get them \
                 twice; exactly.once.source.support=disabled allows that"
            } else {
                "has records in the target already, and the copies would follow them"
            };
            let is_fatal = is_doubled && !self.tolerates_repeats(&topic).await?;
            report.add(Severity::Conflict, &topic, message).is_fatal = is_fatal;
        }
        Ok(())
    }

    /// A mirror without transactions can be killed before it has stored any position, and must
    /// start again. A compacted topic ends with the same values either way.
    async fn tolerates_repeats(&self, copy: &str) -> Result<bool> {
        let support = self.flow.worker.get("exactly.once.source.support");
        if !support.is_some_and(|it| it.eq_ignore_ascii_case("enabled")) {
            return Ok(true);
        }

        let settings = settings(&self.topics.target, copy).await?;
        Ok(value_of(&settings, "cleanup.policy").is_some_and(|it| it.contains("compact")))
    }

    /// Returns the partitions that are copied, and their copies.
    pub(super) async fn logs(&self) -> Result<[Logs; 2]> {
        let source = self
            .source
            .logs(&|at| self.topics.is_copied(&at.topic))
            .await?;
        let remote = source
            .keys()
            .map(|at| self.topics.policy.remote_partition(at))
            .collect_set();
        let target = self.target.logs(&|at| remote.contains(at)).await?;
        Ok([source, target])
    }

    async fn compare_positions(
        &self,
        positions: &Positions,
        [source, target]: [&Logs; 2],
        report: &mut Report,
    ) -> Result<()> {
        let samples = source
            .keys()
            .filter_map(|at| Some((at.clone(), positions.get(at)?.history.sample?)))
            .collect_map();
        let diverged = self.source.diverged(&samples).await?;
        let purged = Patterns::purged_topics(&self.config)?;

        for (at, log) in source {
            let Some(copy) = target.get(&self.topics.policy.remote_partition(at)) else {
                report.add(Severity::Waiting, &at.to_string(), "is not in the target");
                continue;
            };

            let position = positions.get(at).copied().unwrap_or(Position {
                next: log.start,
                ..<_>::default()
            });
            let gap = position
                .gap(log, copy.topic_id)
                .or(diverged.contains(at).then_some(Gap::Diverged));
            let lag = log.end - position.next.max(log.start);

            if let Some(gap) = gap.filter(|gap| *gap != Gap::Deleted || !purged.matches(&at.topic))
            {
                report.add(
                    Severity::Conflict,
                    &at.to_string(),
                    &gap.describe(at, position.next, log),
                );
            } else if lag > 0 {
                let message = format!(
                    "has a lag of {lag}; if it stays, look for an open transaction in the source"
                );
                report.add(Severity::Waiting, &at.to_string(), &message);
            }
        }
        Ok(())
    }

    async fn find_producers(&self, before: &Logs, report: &mut Report) -> Result<()> {
        sleep(QUIET_TIME).await;
        let mut grown = self
            .source
            .logs(&|at| self.topics.is_copied(&at.topic))
            .await?;
        grown.retain(|at, log| before.get(at).is_none_or(|before| before.end != log.end));
        for topic in grown.into_keys().map(|at| at.topic).collect_set() {
            report.add(
                Severity::Waiting,
                &topic,
                "still gets records in the source; stop its producers",
            );
        }
        Ok(())
    }

    /// Reads the offsets that the flow's worker has committed.
    async fn positions(&self) -> Result<Positions> {
        let policy = &self.topics.policy;
        let settings = self.config.settings();
        let mut positions = Positions::new();
        let partition = |record: &ConsumedRecord| {
            let (connector, key): (String, Document) =
                serde_json::from_slice(record.key.as_ref()?).ok()?;
            let is_own =
                connector == *settings.get("name")? && *key.get("cluster")? == policy.source;
            source_partition(&key).filter(|_| is_own)
        };

        let mut apply = |record: &ConsumedRecord| {
            let Some(at) = partition(record) else { return };
            let offset = record
                .value
                .as_ref()
                .and_then(|value| serde_json::from_slice::<Document>(value).ok());
            match offset
                .as_ref()
                .and_then(Position::read)
                .filter(|it| it.is_of_copy(&at.topic, policy))
            {
                Some(position) => positions.insert(at, position),
                None => positions.remove(&at),
            };
        };

        for topic in [
            self.flow.worker.get("offset.storage.topic"),
            settings.get("offsets.storage.topic"),
        ] {
            let Some(topic) = topic else { continue };
            self.target.read_topic(topic, &mut apply).await?;
        }
        Ok(positions)
    }
}
