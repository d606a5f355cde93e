//! Turns copies into ordinary topics: after a check of both clusters, or by force.
use super::{
    OffsetMirror, forced_offsets,
    ledger::LedgerTopic,
    pairs::{copied_sources, origins},
    requests::{self, Leader},
    schema_ids,
};
use crate::{
    Area, Finding, Flow, Severity,
    clusters::{self, Side},
    comparison::{Report, schemas, state},
    names::Filter,
    settings,
    topics::{alter, list},
};
use bytes::Bytes;
use client::{Admin, Topic, admin::Resource};
use connect_api::{Error, Result};
use copies::{
    COPY_OF, NOT_A_COPY, PartitionWrite,
    ledger::{self, Entry, Link},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::{sleep, timeout};

const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(30);
const BACKOFF: Duration = Duration::from_millis(50);

/// The target of a mirror that keeps offsets. It needs no source.
pub struct Standby {
    admin: Admin,
    filter: Filter,
    pub(super) ledger: LedgerTopic,
    /// Whether its brokers know `mainstem.copy.of`.
    pub(super) has_copies: bool,
}

impl std::fmt::Debug for Standby {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Standby").finish_non_exhaustive()
    }
}

impl Standby {
    /// Connects to the target of a flow.
    pub async fn connect(flow: &Flow) -> Result<Self> {
        let config = settings::source().parse(&flow.connectors[0])?;
        let admin = clusters::admin(&config, Side::Target).await?;

        // Only a broker that knows the request responds to its write.
        let write = PartitionWrite {
            topic: ledger::TOPIC.to_owned(),
            ..PartitionWrite::default()
        };
        let probe =
            async { requests::send_writes_on(&admin.cluster().any().await?, vec![write]).await };
        let response = probe
            .await
            .map_err(|error| error.for_setting("target.cluster.bootstrap.servers"))?;
        Ok(Self {
            filter: Filter::topics(&config)?,
            ledger: LedgerTopic::new(&admin),
            has_copies: !response.responses.is_empty(),
            admin,
        })
    }

    /// Whether a mirror that keeps offsets has ever written to the target of a flow, and the
    /// flow's own worker has not.
    pub async fn exists(flow: &Flow) -> Result<bool> {
        let config = settings::source().parse(&flow.connectors[0])?;
        let admin = clusters::admin(&config, Side::Target).await?;
        let topics = list(&admin, "list the topics of the target").await?;
        let has = |name: &str| topics.iter().any(|topic| *topic.name == *name);
        let has_worker = flow
            .worker
            .get("offset.storage.topic")
            .is_some_and(|name| has(name));
        Ok(has(ledger::TOPIC) && !has_worker)
    }

    /// Promotes the chosen copies as they are, and says how far each has got.
    pub async fn promote_by_force(&self) -> Result<Vec<Finding>> {
        let copies = self.copies().await?;
        let Some((_, first)) = copies.first() else {
            return Err(Error::new(
                "the target has no such copy; check --to and --topics",
            ));
        };
        if copies
            .iter()
            .any(|(_, link)| link.source_cluster() != first.source_cluster())
        {
            return Err(Error::new(
                "these copies are from several clusters; choose those of one with --topics",
            ));
        }

        let ledger = self.ledger.read(&self.admin.list_topics().await?).await?;
        let mut report = Report::new(Area::Records);
        let names: BTreeSet<_> = copies.iter().map(|(copy, _)| &*copy.name).collect();

        // An interrupted command must leave no promoted topic without the marks.
        Box::pin(forced_offsets::mark(&self.admin, &names)).await;
        for (copy, link) in copies.clone() {
            let ends = requests::ends(&self.admin, &[&*copy]).await?;
            if *copy.name == *schemas::TOPIC && self.has_copies {
                schema_ids::jump(self.admin.cluster(), &copy, &link.origin).await?;
            }
            self.promote(&copy, link, ends.into_values().collect())
                .await?;

            let progress = ledger.progress.get(&copy.id.to_string());
            let time =
                progress.and_then(|it| jiff::Timestamp::from_millisecond(it.complete_ms).ok());
            let message = match (progress, time) {
                (Some(progress), Some(time)) => format!(
                    "is promoted, and may lack what the source got after {time:.0}; its last known lag is {}",
                    progress.lag
                ),
                _ => "is promoted, and nothing says what it lacks".to_owned(),
            };
            report.add(Severity::Note, &copy.name, &message);
        }

        // A mirror that still reaches its source has replaced the first marks.
        report
            .findings
            .extend(Box::pin(forced_offsets::mark(&self.admin, &names)).await);
        report
            .findings
            .extend(state::findings(&self.admin, &names).await);
        Ok(report.findings)
    }

    /// Returns the chosen topics whose promotion is not complete.
    pub(super) async fn copies(&self) -> Result<Vec<(Arc<Topic>, Link)>> {
        let mut topics = list(&self.admin, "list the topics of the target").await?;
        let mut links = self.ledger.read(&topics).await?.links;
        topics.retain(|topic| self.filter.allows(&topic.name));
        let mut origins = origins(&self.admin, &topics).await?;

        let with_link = |topic: Arc<Topic>| {
            let stored = links.remove(&topic.id.to_string());
            let link = match origins.remove(&*topic.name) {
                Some(origin) => Link {
                    origin,
                    ..stored.unwrap_or_default()
                },
                None => stored.filter(|link| link.promoted_at.is_none())?,
            };
            Some((topic, link))
        };
        Ok(topics.into_iter().filter_map(with_link).collect())
    }

    /// The ends are stored first. After a crash in between, the topic is still a copy.
    async fn promote(&self, copy: &Topic, mut link: Link, ends: Vec<i64>) -> Result<()> {
        let origin = link.origin.clone();
        link.promoted_at = Some(ends);
        self.ledger
            .write(&[Entry::Link(copy.id.to_string(), link)])
            .await?;
        if !self.has_copies {
            return Ok(());
        }

        alter(
            &self.admin,
            Resource::Topic(copy.name.to_string()),
            (COPY_OF.to_owned(), None),
        )
        .await?;
        let late = || {
            Error::retriable(format!(
                "{} is promoted, but not all its leaders know that yet",
                copy.name
            ))
        };
        timeout(PROPAGATION_TIMEOUT, self.wait_for_leaders(copy, &origin))
            .await
            .map_err(|_| late())?
    }

    /// Producers do not retry the error that a copy gives them.
    async fn wait_for_leaders(&self, copy: &Topic, origin: &str) -> Result<()> {
        for partition in &copy.partitions {
            let leader = Leader::of(copy, partition.index)?;
            loop {
                let probe = vec![leader.write(origin, Bytes::new())];
                let response =
                    requests::send_writes(self.admin.cluster(), leader.node, probe).await?;
                let mut entries = response
                    .responses
                    .iter()
                    .flat_map(|it| &it.partition_responses);
                if entries.all(|entry| entry.error_code == NOT_A_COPY.0) {
                    break;
                }
                sleep(BACKOFF).await;
            }
        }
        Ok(())
    }
}

impl OffsetMirror {
    /// Copies what is unfinished, and promotes the copies. Returns what it did. It changes nothing
    /// while anything waits or is in conflict. The mirror may run meanwhile.
    pub async fn finish(&self) -> Result<Vec<Finding>> {
        let pairs = self.settled_pairs().await?;
        let findings = self.compare(&pairs).await;
        if findings
            .iter()
            .any(|it| matches!(it.severity, Severity::Waiting | Severity::Conflict))
        {
            return Ok(Vec::new());
        }

        let mut done = Report::new(Area::Records);
        done.findings = self.repair(findings).await?;
        Box::pin(self.remove_acls_if_asked()).await?;
        self.copy_groups(&self.source_groups().await?, &pairs)
            .await?;

        let copies: Vec<&Topic> = pairs.iter().filter_map(|pair| pair.copy()).collect();
        let ends = requests::ends(&self.topics().target, &copies).await?;
        if ends != requests::ends(&self.topics().source, &copied_sources(&pairs)).await? {
            return Err(Error::new(
                "the source has got new records; stop its producers, and try again",
            ));
        }

        for pair in &pairs {
            let Some(copy) = pair.copy() else { continue };
            let own_ends = ends
                .iter()
                .filter(|(at, _)| at.topic == copy.name)
                .map(|(_, end)| *end);
            self.standby
                .promote(copy, pair.link.clone(), own_ends.collect())
                .await?;
            done.add(Severity::Note, &copy.name, "is promoted");
        }
        Ok(done.findings)
    }
}
