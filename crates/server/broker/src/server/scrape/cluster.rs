//! The broker as a replica of partitions, the controller, and the metadata that both go by.
use super::{MetricsWindow, PartitionScope};
use crate::{api::services::Services, context::contact::Contact};
use ::metadata::{MetadataImage, Partition};
use base::{CollectOrdered, Offset};
use quorum::{Quorum, QuorumDescription};
use std::collections::BTreeSet;
use telemetry::{Encoder, Kind};

pub(super) fn write(services: &Services, scope: PartitionScope, encoder: &mut Encoder) {
    let image = services.node.image();
    let hosted = HostedPartitions::of(services, &image);
    broker(services, encoder);
    replica_manager(services, &hosted, encoder);
    led_partitions(&hosted, encoder);
    controller(services, &image, encoder);
    quorum(services, encoder);
    cluster(&image, encoder);
    partitions(services, &image, scope, encoder);
}

/// A partition that this broker leads.
struct LedPartition<'a> {
    topic: &'a str,
    index: i32,
    partition: &'a Partition,
    /// Replicas that must be in sync: no more than there are can be. New ones count at the end of a
    /// reassignment.
    min_isr: usize,
}

impl LedPartition<'_> {
    fn is_under_min_isr(&self) -> bool {
        self.partition.isr.len() < self.min_isr
    }

    fn is_at_min_isr(&self) -> bool {
        self.partition.isr.len() == self.min_isr
    }

    fn is_under_replicated(&self) -> bool {
        self.partition.isr.len() < self.partition.replication_factor()
    }
}

/// The partitions that have a replica on this broker.
struct HostedPartitions<'a> {
    count: usize,
    /// Those of which the log cannot be used.
    offline: usize,
    led: Vec<LedPartition<'a>>,
    producer_ids: usize,
}

impl<'a> HostedPartitions<'a> {
    fn of(services: &Services, image: &'a MetadataImage) -> Self {
        let table = services.topics.load();
        let directories = services.storage.describe();
        let offline: BTreeSet<_> = directories
            .iter()
            .filter(|directory| directory.offline)
            .map(|directory| directory.directory_id)
            .collect_set();
        let mut hosted = Self {
            count: 0,
            offline: 0,
            led: Vec::new(),
            producer_ids: 0,
        };

        for topic in image.topics() {
            let here = table.by_id(topic.id);
            let min_isr = here.map_or(1, |topic| {
                usize::try_from(topic.config.min_insync_replicas).unwrap_or(1)
            });
            for (index, partition) in &topic.partitions {
                if !partition.replicas.contains(&services.node.node_id) {
                    continue;
                }
                hosted.count += 1;

                let led = here
                    .and_then(|topic| topic.partitions.get(index))
                    .map(|partition| &partition.log);
                let followed = here
                    .and_then(|topic| topic.followed.get(index))
                    .map(|followed| &followed.log);
                let log = led
                    .or(followed)
                    .filter(|log| !offline.contains(&log.directory_id()));
                let Some(log) = log else {
                    hosted.offline += 1;
                    continue;
                };

                hosted.producer_ids += log.active_producers().len();
                if led.is_none() || services.node.leader_for_clients(partition) != partition.leader
                {
                    continue;
                }

                let min_isr = min_isr.min(partition.replication_factor());
                hosted.led.push(LedPartition {
                    topic: &topic.name,
                    index: *index,
                    partition,
                    min_isr,
                });
            }
        }
        hosted
    }

    fn led(&self, which: fn(&LedPartition<'a>) -> bool) -> usize {
        self.led.iter().filter(|led| which(led)).count()
    }
}

fn broker(services: &Services, encoder: &mut Encoder) {
    let sessions = services.fetch_sessions.len();
    let partitions = services.fetch_sessions.partition_count();
    let cache = "kafka_server_fetchsessioncache";
    let help = "Incremental fetch sessions.";
    encoder.gauge(
        &format!("{cache}_numincrementalfetchsessions"),
        help,
        sessions,
    );

    let help = "Partitions in fetch sessions.";
    encoder.gauge(
        &format!("{cache}_numincrementalfetchpartitionscached"),
        help,
        partitions,
    );
}

fn replica_manager(services: &Services, hosted: &HostedPartitions<'_>, encoder: &mut Encoder) {
    let gauges: [(&str, &str, usize); 8] = [
        ("leadercount", "Partitions led here.", hosted.led.len()),
        (
            "partitioncount",
            "Partitions with a replica here.",
            hosted.count,
        ),
        (
            "offlinereplicacount",
            "Replicas here whose log cannot be used.",
            hosted.offline,
        ),
        (
            "underreplicatedpartitions",
            "Partitions led here that lack replicas in sync.",
            hosted.led(LedPartition::is_under_replicated),
        ),
        (
            "underminisrpartitioncount",
            "Partitions led here with fewer replicas in sync than required.",
            hosted.led(LedPartition::is_under_min_isr),
        ),
        (
            "atminisrpartitioncount",
            "Partitions led here with just as many replicas in sync as required.",
            hosted.led(LedPartition::is_at_min_isr),
        ),
        (
            "reassigningpartitions",
            "Partitions led here whose replicas are being changed.",
            hosted.led(|led| led.partition.is_reassigning()),
        ),
        (
            "produceridcount",
            "Producers that are remembered.",
            hosted.producer_ids,
        ),
    ];

    for (name, help, value) in gauges {
        encoder.gauge(&format!("kafka_server_replicamanager_{name}"), help, value);
    }
    let counters = &services.node.metrics.metadata;
    let help = "Times that a partition led here lost a replica in sync.";
    encoder.counter(
        "kafka_server_replicamanager_isrshrinks_total",
        help,
        counters.isr_shrinks.get(),
    );

    let help = "Times that a partition led here gained a replica in sync.";
    encoder.counter(
        "kafka_server_replicamanager_isrexpands_total",
        help,
        counters.isr_expands.get(),
    );
}

type LedGauge = (&'static str, &'static str, fn(&LedPartition<'_>) -> usize);

const LED_GAUGES: [LedGauge; 5] = [
    ("underreplicated", "1 if a replica is not in sync.", |led| {
        led.is_under_replicated().into()
    }),
    ("insyncreplicascount", "Replicas in sync.", |led| {
        led.partition.isr.len()
    }),
    (
        "underminisr",
        "1 if fewer replicas are in sync than required.",
        |led| led.is_under_min_isr().into(),
    ),
    (
        "atminisr",
        "1 if just as many replicas are in sync as required.",
        |led| led.is_at_min_isr().into(),
    ),
    ("replicascount", "Replicas of the partition.", |led| {
        led.partition.replicas.len()
    }),
];

fn led_partitions(hosted: &HostedPartitions<'_>, encoder: &mut Encoder) {
    for (short, help, gauge) in LED_GAUGES {
        let mut family = encoder.family(
            &format!("kafka_cluster_partition_{short}"),
            Kind::Gauge,
            help,
        );
        for led in &hosted.led {
            let labels = [("topic", led.topic), ("partition", &*led.index.to_string())];
            family.sample(&labels, gauge(led));
        }
    }
}

fn controller(services: &Services, image: &MetadataImage, encoder: &mut Encoder) {
    let partitions = |which: fn(&Partition) -> bool| -> usize {
        image
            .topics()
            .map(|topic| {
                topic
                    .partitions
                    .values()
                    .filter(|partition| which(partition))
                    .count()
            })
            .sum()
    };

    let counters = &services.node.metrics.metadata;
    let apply_errors = usize::try_from(counters.apply_errors.get()).unwrap_or(usize::MAX);
    let gauges: [(&str, &str, usize); 7] = [
        (
            "globaltopiccount",
            "Topics of the cluster.",
            image.topic_count(),
        ),
        (
            "globalpartitioncount",
            "Partitions of the cluster.",
            image.partition_count(),
        ),
        (
            "activebrokercount",
            "Brokers that are not fenced.",
            image.live_brokers().count(),
        ),
        (
            "fencedbrokercount",
            "Brokers that are fenced.",
            image.brokers().filter(|broker| broker.fenced).count(),
        ),
        (
            "offlinepartitionscount",
            "Partitions without a leader.",
            partitions(|partition| partition.leader.is_none()),
        ),
        (
            "preferredreplicaimbalancecount",
            "Partitions that another replica leads than the first.",
            partitions(|partition| partition.leader != partition.preferred_leader()),
        ),
        (
            "metadataerrorcount",
            "Changes of metadata that could not be carried out.",
            apply_errors,
        ),
    ];

    for (name, help, value) in gauges {
        encoder.gauge(
            &format!("kafka_controller_kafkacontroller_{name}"),
            help,
            value,
        );
    }

    let applied = "kafka_controller_kafkacontroller_lastappliedrecordoffset";
    encoder.gauge(
        applied,
        "Offset of the last metadata record.",
        image.last_offset().0,
    );

    let name = "kafka_controller_controllerstats_uncleanleaderelections_total";
    let help = "Leaders that may not have had all committed records.";
    encoder.counter(name, help, counters.unclean_leader_elections.get());
}

/// Writes the rate under the name that Confluent's rules for the JMX exporter give it.
pub(super) fn write_unclean_elections(lately: &MetricsWindow<'_>, encoder: &mut Encoder) {
    let count = lately
        .totals
        .unclean_elections
        .saturating_sub(lately.earlier.unclean_elections);
    encoder.gauge(
        "kafka_controller_controllerstats_uncleanleaderelectionspersec",
        "Recent unclean leader elections per second.",
        count as f64 / lately.elapsed.as_secs_f64().max(1.0),
    );
}

fn quorum(services: &Services, encoder: &mut Encoder) {
    let raft = |short| format!("kafka_server_raftmetrics_{short}");
    let quorum = services
        .controller
        .voter()
        .map_or_else(|| observed_quorum(services), Quorum::describe);
    let own = quorum
        .voters
        .iter()
        .find(|voter| voter.key.id == services.node.node_id);
    let role = match quorum.leader {
        Some(leader) if leader == services.node.node_id => "leader",
        Some(_) if own.is_some() => "follower",
        Some(_) => "observer",
        None => "unattached",
    };
    let help = "What this node is in the metadata quorum.";
    encoder
        .family(&raft("current_state"), Kind::Gauge, help)
        .sample(&[("current_state", role)], 1);

    let help = "Node that leads the metadata quorum; -1 if none does.";
    encoder.gauge(
        &raft("current_leader"),
        help,
        quorum.leader.map_or(-1, |leader| leader.0),
    );
    encoder.gauge(
        &raft("current_epoch"),
        "Epoch of the metadata quorum's leader.",
        quorum.leader_epoch.0,
    );

    let help = "Everything below it is committed in the metadata log.";
    encoder.gauge(&raft("high_watermark"), help, quorum.high_watermark.0);
    if let Some(end) = own
        .map(|own| own.log_end_offset)
        .filter(|end| *end != Offset::NONE)
    {
        encoder.gauge(
            &raft("log_end_offset"),
            "The offset that the next metadata record will get.",
            end.0,
        );
    }

    let broker = |short| format!("kafka_server_brokermetadatametrics_{short}");
    let help = "Offset of the last metadata record that is in force on this broker.";
    encoder.gauge(
        &broker("last_applied_record_offset"),
        help,
        services.node.applied_offset().0,
    );

    let help = "Changes of metadata that could not be carried out on this broker.";
    encoder.gauge(
        &broker("metadata_apply_error_count"),
        help,
        services.node.metrics.metadata.apply_errors.get(),
    );
}

/// What a broker without a voter knows of the quorum.
fn observed_quorum(services: &Services) -> QuorumDescription {
    let controller = services.node.metadata.controller();
    let image = services.node.image();
    let has_session = services.node.contact() == Contact::Controller;
    QuorumDescription {
        leader: controller
            .as_ref()
            .filter(|_| has_session)
            .map(|controller| controller.id),
        leader_epoch: controller.map_or_else(|| image.epoch(), |controller| controller.epoch),
        high_watermark: image.next_offset(),
        voters: Vec::new(),
        observers: Vec::new(),
    }
}

type PartitionGauge = (&'static str, &'static str, fn(&Partition) -> i64);

const PARTITION_GAUGES: [PartitionGauge; 5] = [
    (
        "leader",
        "Node that leads the partition; -1 if none does.",
        |partition| partition.leader.map_or(-1, |leader| leader.0.into()),
    ),
    ("replicas", "Replicas of the partition.", |partition| {
        partition.replicas.len() as i64
    }),
    ("in_sync_replica", "Replicas in sync.", |partition| {
        partition.isr.len() as i64
    }),
    (
        "leader_is_preferred",
        "1 if the first replica leads.",
        |partition| {
            (partition.leader.is_some() && partition.leader == partition.preferred_leader()).into()
        },
    ),
    (
        "under_replicated_partition",
        "1 if a replica is not in sync.",
        |partition| (partition.isr.len() < partition.replicas.len()).into(),
    ),
];

/// What kafka_exporter tells of brokers.
fn cluster(image: &MetadataImage, encoder: &mut Encoder) {
    encoder.gauge(
        "kafka_brokers",
        "Brokers in the cluster.",
        image.live_brokers().count(),
    );

    let mut family = encoder.family(
        "kafka_broker_info",
        Kind::Gauge,
        "A broker and where it is.",
    );
    for broker in image.live_brokers() {
        if let Some(endpoint) = broker.endpoints.first() {
            let address = format!("{}:{}", endpoint.host, endpoint.port);
            family.sample(&[("id", &broker.id.to_string()), ("address", &address)], 1);
        }
    }
}

/// What kafka_exporter tells of partitions.
fn partitions(
    services: &Services,
    image: &MetadataImage,
    scope: PartitionScope,
    encoder: &mut Encoder,
) {
    // Without any live broker, the controllers must tell that no partition has a leader.
    let substitute = image.live_brokers().map(|broker| broker.id).min();
    let is_reported = |partition: &Partition| {
        let reporter = partition.leader.or(substitute);
        scope == PartitionScope::All || reporter.is_none_or(|id| id == services.node.node_id)
    };

    let mut family = encoder.family(
        "kafka_topic_partitions",
        Kind::Gauge,
        "Partitions of the topic.",
    );
    for topic in services.topics.load().iter() {
        if image
            .partition(topic.id, 0)
            .is_some_and(|first| is_reported(first))
        {
            family.sample(&[("topic", &*topic.name)], topic.partition_count);
        }
    }

    for (short, help, gauge) in PARTITION_GAUGES {
        let mut family =
            encoder.family(&format!("kafka_topic_partition_{short}"), Kind::Gauge, help);
        for topic in image.topics() {
            for (index, partition) in topic.partitions.iter().filter(|(_, it)| is_reported(it)) {
                let labels = [("topic", &*topic.name), ("partition", &*index.to_string())];
                family.sample(&labels, gauge(partition));
            }
        }
    }
}
