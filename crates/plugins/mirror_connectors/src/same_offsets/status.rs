//! Compares the clusters, and names all that a client would miss in the target.
use super::{
    OffsetMirror,
    history::LogView,
    now_ms, one_line,
    pairs::{Pair, copied_sources},
    preparation::Cleanup,
    progress,
    requests::{self, Leader},
    roles::Role,
};
use crate::{
    Area, Finding, Severity,
    comparison::{Repair, Report, records::QUIET_TIME, schemas, setup::compare_partitions, state},
    topic_settings::portable,
    topics::{list, settings},
};
use base::CollectOrdered;
use client::{
    Topic, TopicPartition,
    admin::{ConfigSource, Resource, TransactionFilter},
};
use connect_api::{Error, Result};
use copies::ledger::Loss;
use futures_util::future::join_all;
use tokio::time::sleep;

/// The areas that do not belong to a topic.
const CLUSTER_AREAS: [Area; 4] = [Area::Defaults, Area::Quotas, Area::Acls, Area::Users];
/// A new leader takes a moment to serve.
const ATTEMPTS: usize = 5;
/// Clients stand still during a cutover, and each partition costs several round trips.
const TOPICS_AT_ONCE: usize = 4;
const PARTITIONS_AT_ONCE: usize = 8;

impl OffsetMirror {
    /// Returns the conflicts that keep topics from being copied.
    pub async fn before_start(&self) -> Result<Vec<Finding>> {
        let mut report = Report::new(Area::Records);
        for pair in self.settled_pairs().await? {
            if let Role::Conflict(conflict) = pair.role {
                report.add(Severity::Conflict, &pair.source.name, conflict.message());
            }
        }
        Ok(report.findings)
    }

    /// Whether a topic of the source has a copy, or had one.
    pub async fn has_begun(&self) -> Result<bool> {
        let pairs = self.settled_pairs().await?;
        Ok(pairs
            .iter()
            .any(|pair| matches!(pair.role, Role::Copy | Role::Promoted)))
    }

    /// Returns at least one finding for each area.
    pub async fn status(&self) -> Result<Vec<Finding>> {
        Ok(self.compare(&self.settled_pairs().await?).await)
    }

    pub(super) async fn settled_pairs(&self) -> Result<Vec<Pair>> {
        for _ in 1..ATTEMPTS {
            match self.pairs().await {
                Err(error) if error.is_retriable() => sleep(QUIET_TIME).await,
                pairs => return pairs,
            }
        }
        self.pairs().await
    }

    pub(super) async fn compare(&self, pairs: &[Pair]) -> Vec<Finding> {
        let mut findings = Vec::new();
        for area in [Area::Records, Area::Groups, Area::Settings]
            .into_iter()
            .chain(CLUSTER_AREAS)
            .chain([Area::State])
        {
            findings.extend(Box::pin(self.compare_area(area, pairs)).await);
        }
        findings
    }

    /// Copies ACLs, quotas and defaults. An area that fails does not hold up the others.
    pub(super) async fn copy_cluster_setup(&self) -> Result<()> {
        let pairs = self.settled_pairs().await?;
        let mut result = Ok(());
        if pairs.iter().all(|pair| pair.role == Role::Promoted) {
            return result;
        }

        for area in CLUSTER_AREAS {
            let findings = Box::pin(self.compare_area(area, &pairs)).await;
            let obstacle = findings
                .iter()
                .find(|it| it.severity == Severity::Conflict && it.name.is_empty());
            if let Some(Finding { message, .. }) = obstacle {
                let area = area.name();
                result = result.and(Err(Error::new(format!(
                    "{area} are not copied: {message}; correct that, or use --skip {area}"
                ))));
            }
            result = result.and(self.repair(findings).await.map(drop));
        }
        result.and(Box::pin(self.follow_removed_acls()).await)
    }

    async fn compare_area(&self, area: Area, pairs: &[Pair]) -> Vec<Finding> {
        let mut report = Report::new(area);
        if self.skipped.contains(&area) {
            report.add(Severity::Note, "", "skipped");
            return report.findings;
        }

        let summary = match area {
            Area::Records => self.compare_records(pairs, &mut report).await,
            Area::Groups => self.compare_groups(pairs, &mut report).await,
            Area::Settings => self.compare_settings(pairs, &mut report).await,
            Area::Acls => self.compare_acls(&mut report).await,
            Area::State => {
                let names = pairs.iter().map(|pair| &*pair.source.name).collect();
                return state::findings(&self.topics().source, &names).await;
            }
            Area::Quotas => self.comparison.compare_quotas(&mut report).await,
            Area::Users => self.comparison.compare_users(&mut report).await,
            Area::Defaults => {
                let copies = copied_sources(pairs)
                    .into_iter()
                    .map(|it| &*it.name)
                    .collect_set();
                self.comparison.compare_defaults(&copies, &mut report).await
            }
        };
        report.conclude(summary)
    }

    async fn compare_records(&self, pairs: &[Pair], report: &mut Report) -> Result<String> {
        self.name_other_topics(pairs, report).await?;

        let sources = copied_sources(pairs);
        let before = requests::ends(&self.topics().source, &sources).await?;
        for some in pairs.chunks(TOPICS_AT_ONCE) {
            for findings in join_all(some.iter().map(|pair| self.compare_topic(pair))).await {
                report.findings.extend(findings?);
            }
        }

        if !sources.is_empty() {
            sleep(QUIET_TIME).await;
        }
        let mut grown = requests::ends(&self.topics().source, &sources).await?;
        grown.retain(|at, end| before.get(at) != Some(&*end));
        for topic in grown.into_keys().map(|at| at.topic).collect_set() {
            report.add(
                Severity::Waiting,
                &topic,
                "still gets records in the source; stop its producers",
            );
        }
        Ok(format!(
            "topics that are promoted with their offsets: {}",
            pairs.len()
        ))
    }

    async fn name_other_topics(&self, pairs: &[Pair], report: &mut Report) -> Result<()> {
        let topics = self.topics();
        let sources = list(&topics.source, "list the topics of the source").await?;
        let left_out = sources
            .iter()
            .filter(|it| !topics.is_copied(&it.name) && !it.internal);
        report.add_left_out(&left_out.map(|it| &*it.name).collect::<Vec<_>>());

        let names = sources.iter().map(|it| &*it.name).collect_set();
        if pairs.is_empty() {
            report.add(
                Severity::Conflict,
                "",
                "the source has no topic to copy; check `topics` and the user's rights",
            );
        } else if !names.contains(schemas::TOPIC) {
            report.add(
                Severity::Note,
                schemas::TOPIC,
                "is not in the source; a hosted registry needs `mainstem schema copy`",
            );
        }

        for (copy, _) in self.standby.copies().await? {
            if !names.contains(&*copy.name) {
                report.add(
                    Severity::Note,
                    &copy.name,
                    "is a copy of a topic that the source lacks; only --force promotes it",
                );
            }
        }
        Ok(())
    }

    async fn compare_topic(&self, pair: &Pair) -> Result<Vec<Finding>> {
        let name = &pair.source.name;
        let mut report = Report::new(Area::Records);
        match (&pair.role, pair.copy()) {
            (_, Some(copy)) => self.compare_copy(pair, copy, &mut report).await?,
            (Role::Promoted, _) => self.compare_promoted(pair, &mut report).await?,
            (Role::Conflict(conflict), _) => {
                report.add(Severity::Conflict, name, conflict.message());
            }
            _ => _ = report.add(Severity::Waiting, name, "has no copy yet"),
        }
        Ok(report.findings)
    }

    async fn compare_copy(&self, pair: &Pair, copy: &Topic, report: &mut Report) -> Result<()> {
        let cleanup = self.cleanup(&copy.name).await?;
        let partitions: Vec<_> = requests::partitions(&pair.source).collect();
        let mut differences = Vec::new();
        for some in partitions.chunks(PARTITIONS_AT_ONCE) {
            let comparisons = some
                .iter()
                .map(|at| self.compare_partition(pair, copy, at, cleanup));
            differences.extend(join_all(comparisons).await);
        }

        for (at, difference) in partitions.iter().zip(differences) {
            let difference =
                difference.unwrap_or_else(|error| Some((Severity::Waiting, one_line(&error))));
            if let Some((severity, message)) = difference {
                report.add(severity, &at.to_string(), &message);
            }
        }

        if report.findings.iter().all(|it| it.severity.is_safe()) {
            report.add(
                Severity::Unfinished,
                &copy.name,
                "is copied to its end, and not promoted yet",
            );
        }
        Ok(())
    }

    async fn compare_partition(
        &self,
        pair: &Pair,
        copy: &Topic,
        at: &TopicPartition,
        cleanup: Cleanup,
    ) -> Result<Option<(Severity, String)>> {
        let conflict = |loss: Loss| {
            Ok(Some((
                Severity::Conflict,
                format!("{loss}; {}", loss.next_step()),
            )))
        };
        let progress = pair.progress.as_ref();
        if let Some(loss) = progress.and_then(|it| it.losses.get(&at.partition)) {
            return conflict(*loss);
        }

        let source_leader = Leader::of(&pair.source, at.partition)?;
        let copy_leader = Leader::of(copy, at.partition)?;
        let copy = LogView::open(self.topics().target.cluster(), &copy_leader).await?;
        let source = LogView::open(self.topics().source.cluster(), &source_leader).await?;
        if let Some(offset) = copy
            .divergence(&source, cleanup.tombstone_retention_ms.is_some())
            .await?
        {
            return conflict(Loss::Diverged(offset));
        }
        if let Some(loss) =
            progress::deleted(&source.offsets, &copy.offsets).filter(|_| !cleanup.is_purged)
        {
            return conflict(loss);
        }

        if let lag @ 1.. = source.offsets.end - copy.offsets.end {
            let cause = match self.open_transaction(at, copy.offsets.end).await {
                Some(id) => format!(", and waits for the open transaction of {id}"),
                None => progress
                    .and_then(|it| it.failure.as_ref())
                    .map(|it| format!(": {it}"))
                    .unwrap_or_default(),
            };
            return Ok(Some((
                Severity::Waiting,
                format!("has a lag of {lag}{cause}"),
            )));
        }

        compare_starts(&source, &copy, cleanup).await
    }

    /// Names the transaction that begins at an offset, as far as the source tells.
    async fn open_transaction(&self, at: &TopicPartition, offset: i64) -> Option<String> {
        let source = &self.topics().source;
        let producers = source
            .describe_producers(std::slice::from_ref(at), None)
            .await
            .only()
            .ok()?;
        let producer = producers
            .iter()
            .find(|it| it.transaction_start_offset == Some(offset))?
            .producer_id;

        let filter = TransactionFilter {
            producer_ids: vec![producer],
            ..TransactionFilter::default()
        };
        let listed = source
            .list_transactions(&filter)
            .await
            .and_then(|listed| listed.all());
        Some(match listed.unwrap_or_default().pop() {
            Some(transaction) => format!("`{}`", transaction.transactional_id),
            None => format!("producer {producer}"),
        })
    }

    async fn compare_promoted(&self, pair: &Pair, report: &mut Report) -> Result<()> {
        let name = &pair.source.name;
        let ends = requests::ends(&self.topics().source, &[&*pair.source]).await?;
        match &pair.link.promoted_at {
            Some(promoted_at) if !ends.values().eq(promoted_at) => {
                let message =
                    "has records in the source that came after its promotion, and are not copied";
                report.add(Severity::Conflict, name, message);
            }
            None if pair.is_in_ledger => {
                let message =
                    "has lost mainstem.copy.of without a check; confirm that with `finish --force`";
                report.add(Severity::Conflict, name, message);
            }
            _ => {}
        }
        Ok(())
    }

    async fn compare_settings(&self, pairs: &[Pair], report: &mut Report) -> Result<String> {
        for pair in pairs {
            let Some(copy) = pair.copy() else { continue };
            let name = &*copy.name;
            compare_partitions(&pair.source, copy, report);

            for (key, value) in self.final_settings(name).await? {
                let message = format!("needs {key}={}", value.as_deref().unwrap_or("its default"));
                let repair = Repair::Setting(Resource::Topic(name.to_owned()), (key, value));
                report.add(Severity::Unfinished, name, &message).repair = Some(repair);
            }

            let mut own = settings(&self.topics().source, name).await?;
            let copied = portable(own.clone(), &settings(&self.topics().target, name).await?);
            own.retain(|entry| entry.source == ConfigSource::Topic && !copied.contains(entry));
            for entry in own {
                report.add(
                    Severity::Note,
                    name,
                    &format!("has {}, which is not copied", entry.name),
                );
            }
        }

        self.comparison.compare_group_settings(report).await?;
        Ok("topics and groups have their settings".to_owned())
    }
}

/// Retention removes whole segments, and those of the two sides end at other offsets. Younger
/// records are missing if somebody has deleted them in the copy, or brought them back in the source.
async fn compare_starts(
    source: &LogView<'_>,
    copy: &LogView<'_>,
    cleanup: Cleanup,
) -> Result<Option<(Severity, String)>> {
    let missing = source.offsets.start..copy.offsets.start;
    let Some(timestamp) = source.last_timestamp(missing.clone()).await? else {
        return Ok(None);
    };

    let what = format!(
        "has the offsets {} to {} only in the source",
        missing.start,
        missing.end - 1
    );
    let age_ms = now_ms().saturating_sub(timestamp);
    Ok(Some(
        if cleanup.min_age_ms.is_some_and(|min| age_ms < min) {
            (
                Severity::Conflict,
                format!("{what}; delete the copy to have it made anew"),
            )
        } else {
            (
                Severity::Note,
                format!("{what}, because the target has deleted them"),
            )
        },
    ))
}
