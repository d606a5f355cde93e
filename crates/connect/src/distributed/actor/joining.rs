//! How a worker comes into its group: it opens the topics, and says what it has.

use super::{MAX_BACKOFF, shared_statuses::note};
use crate::{
    Error, Result,
    config_def::Settings,
    distributed::{
        balance::{
            Leader, Membership,
            leader::JoinResult,
            messages::{Metadata, Protocol},
        },
        config::{GroupConfig, GroupTopic, RETRY_BACKOFF, worker_id},
        encryption::Encryption,
        forward::GroupView,
        release_level,
        state::{
            configs::{Change, Configs},
            statuses::Statuses,
        },
        topics::{self, RecordHandler},
    },
    runtime::context::WorkerContext,
    settings::exactly_once::SourceSupport,
};
use base::CollectOrdered;
use bytes::Bytes;
use client::{
    Cluster, Producer, Replay,
    consumer::ConsumedRecord,
    group::{JoinedMember, Member, Round},
    protocol::{ApiKey, release::OWN_LEVEL},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// How long it usually takes to open the topics.
const EXPECTED_OPEN_TIME: Duration = Duration::from_secs(5);

/// What this worker says in the group, and decides when it leads.
pub(super) struct Workers {
    pub(super) protocol: Protocol,
    pub(super) url: String,
    pub(super) configs: Configs,
    pub(super) encryption: Encryption,
    pub(super) membership: Membership,
    pub(super) leader: Leader,
    /// Hosts and ports of the workers in the last round that this one led.
    pub(super) present: BTreeSet<String>,
    pub(super) last_completed: Option<i32>,
    /// The lowest release level of the workers in the last round.
    pub(super) lowest_level: Option<i16>,
}

impl Workers {
    /// Takes the next record of the topic of configurations.
    pub(super) fn read(&mut self, record: &ConsumedRecord) -> Option<Change> {
        let key = record.key.as_deref().unwrap_or_default();
        let plain = self.encryption.decrypt(key, record.value.as_deref())?;
        let read = self
            .configs
            .read(record.offset, key, plain.value.as_deref());
        read.unwrap_or_else(|error| {
            tracing::warn!("{error}");
            None
        })
    }
}

impl client::group::Protocol for Workers {
    fn kind(&self) -> &str {
        "connect"
    }

    fn metadata(&mut self) -> Vec<(String, Bytes)> {
        let mut offers = self
            .membership
            .offers(self.protocol, &self.url, self.configs.offset());
        for (protocol, (_, metadata)) in self.protocol.and_older().zip(&mut offers) {
            *metadata = release_level::add_to_metadata(metadata, protocol);
        }
        offers
    }

    fn assign(&mut self, round: &Round, members: &[JoinedMember]) -> Vec<(String, Bytes)> {
        let protocol = Protocol::named(&round.protocol).unwrap_or(Protocol::Eager);
        let read = |member: &JoinedMember| match Metadata::decode(member.metadata.clone()) {
            Ok(metadata) => Some((member.member_id.clone(), metadata)),
            Err(error) => {
                tracing::warn!(member = member.member_id, "{error}; it gets no work");
                None
            }
        };

        let levels = members.iter().map(|it| release_level::read(&it.metadata));
        let lowest_level = levels.fold(OWN_LEVEL, i16::min);

        let members: BTreeMap<_, _> = members.iter().filter_map(read).collect_map();
        self.present = members
            .values()
            .map(|member| worker_id(&member.url).to_owned())
            .collect_set();

        let joined = JoinResult {
            generation: round.generation,
            last_completed: self.last_completed,
            protocol,
            leader: round.member_id.clone(),
            members,
        };

        let told = self.leader.decide(Instant::now(), joined, &self.configs);
        told.into_iter()
            .map(|(member, assignment)| {
                let bytes = assignment.encode(protocol);
                (
                    member,
                    release_level::add_to_assignment(&bytes, protocol, lowest_level),
                )
            })
            .collect()
    }
}

/// What a worker needs before it can join.
pub(super) struct GroupClients {
    pub(super) cluster: Cluster,
    pub(super) configs: Replay,
    pub(super) statuses: Replay,
    pub(super) producer: Producer,
    pub(super) member: Member<Workers>,
    pub(super) known: Statuses,
}

/// Opens the topics as soon as the cluster is there. Tells the REST API why that takes a while.
pub(super) async fn open(
    shared: &Arc<WorkerContext>,
    config: &GroupConfig,
    group_view: &watch::Sender<GroupView>,
) -> GroupClients {
    let explain = |reason: &str| {
        tracing::warn!("the worker cannot join its group yet: {reason}");
        let problem = format!("The worker cannot join its group yet: {reason}");
        group_view.send_modify(|group_view| group_view.problem = Some(problem));
    };
    let mut pause = RETRY_BACKOFF;

    loop {
        let mut attempt = Box::pin(try_open(shared, config));
        let opened = match timeout(EXPECTED_OPEN_TIME, &mut attempt).await {
            Ok(opened) => opened,
            Err(_) => {
                let servers = shared.config.settings().get("bootstrap.servers");
                let servers = servers.map_or("localhost:9092", String::as_str);
                explain(&format!("the Kafka cluster at {servers} does not respond"));
                attempt.await
            }
        };

        match opened {
            Ok(opened) => {
                group_view.send_modify(|group_view| group_view.problem = None);
                return opened;
            }
            Err(error) => explain(&error.trace().replace("\nCaused by", "")),
        }

        sleep(pause).await;
        pause = (pause * 2).min(MAX_BACKOFF);
    }
}

async fn try_open(shared: &Arc<WorkerContext>, config: &GroupConfig) -> Result<GroupClients> {
    let admin = shared.clients.admin(&Settings::new()).await?;
    let own_topics = [&config.configs, &config.offsets, &config.statuses];
    for topic in own_topics {
        admin.warn_of_missing_acl(&topic.name, &topic.name).await;
    }
    for topic in own_topics {
        topics::prepare(&admin, topic).await?;
    }
    admin.flush_definitions(&config.configs.name).await;

    let cluster = shared.clients.cluster().await?;
    // Earlier versions of Mainstem's broker lack this API, and a producer would wait for them
    // without an explanation.
    if config.exactly_once != SourceSupport::Disabled
        && !cluster.any().await?.has(ApiKey::WriteTxnMarkers)
    {
        return Err(Error::new(
            "`exactly.once.source.support` needs transactions, which a broker of this cluster \
             lacks; upgrade it, or set `disabled`",
        ));
    }

    let open =
        |topic: &GroupTopic| Replay::open(&cluster, [topic.name.clone()], topics::committed());
    let mut configs = open(&config.configs).await?;
    let mut statuses = open(&config.statuses).await?;
    let mut workers = Workers {
        protocol: config.protocol,
        url: config.url.clone(),
        configs: Configs::default(),
        encryption: Encryption::new(config.secret_keys.clone()),
        membership: Membership::default(),
        leader: Leader::new(config.max_delay),
        present: BTreeSet::new(),
        last_completed: None,
        lowest_level: None,
    };

    // Restarts and log levels that were asked for earlier mean nothing any longer. This does not
    // wait for the open transaction of a lost leader, because only the next leader aborts it.
    let apply: RecordHandler<'_> = &mut |record| drop(workers.read(&record));
    configs.catch_up(apply).await?;
    workers.encryption.check()?;

    let mut known = Statuses::default();
    let apply: RecordHandler<'_> = &mut |record| drop(note(&mut known, &record));
    statuses.catch_up(apply).await?;
    let producer = shared.clients.producer(&Settings::new()).await?;
    let member = Member::join(&cluster, config.member.clone(), workers);
    Ok(GroupClients {
        cluster,
        configs,
        statuses,
        producer,
        member,
        known,
    })
}
