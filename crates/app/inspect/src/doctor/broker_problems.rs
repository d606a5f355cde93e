//! Pure: turns the problems that a Mainstem broker reports about itself into findings.
use super::{ClusterState, Finding, Severity};
use terminal::{byte_size, counted, word};

/// Returns a finding for each line that this release knows.
pub(super) fn findings(state: &ClusterState) -> impl Iterator<Item = Finding> {
    state.broker_problems.iter().filter_map(|(broker, line)| {
        match line.split(' ').collect::<Vec<_>>()[..] {
            [kind, ref words @ ..] if kind.starts_with("tier-") => super::tiers::finding(*broker, kind, words),
["isolated"] => Some(Finding {
                severity: Severity::Broken,
                subject: format!("broker {broker}"),
                what: "is cut off from the controllers and the other brokers, and serves no partition that has other replicas".to_owned(),
                next_step: "start the nodes that are down, or repair the network between them and this broker".to_owned(),
            }),
            ["session-expired"] => Some(Finding {
                severity: Severity::Broken,
                subject: format!("broker {broker}"),
                what: "has no session with a controller, so its partitions cannot get other leaders or in-sync replicas".to_owned(),
                next_step: "start controllers until a majority of them runs, and check that the broker can reach them".to_owned(),
            }),
            ["metadata-damaged"] => Some(Finding {
                severity: Severity::Broken,
                subject: format!("controller {broker}"),
                what: "has a damaged metadata log, and has not repaired it yet".to_owned(),
                next_step: "keep it running, because the repair needs its memory; its log says what is in the way".to_owned(),
            }),
            ["metadata-repaired"] => Some(Finding {
                severity: Severity::Note,
                subject: format!("controller {broker}"),
                what: "has repaired its metadata log".to_owned(),
                next_step: "check its disk; its log names the damaged file".to_owned(),
            }),
            [kind, topic, index, count, ref rest @ ..] => {
                let log = DamagedLog { broker: *broker, topic, index: index.parse().ok()? };
                log.finding(state, kind, count.parse().ok()?, rest.first().copied())
            }
            _ => None,
        }
    })
}

struct DamagedLog<'a> {
    broker: i32,
    topic: &'a str,
    index: i32,
}

impl DamagedLog<'_> {
    fn finding(
        &self,
        state: &ClusterState,
        kind: &str,
        count: u64,
        offset: Option<&str>,
    ) -> Option<Finding> {
        let Self {
            broker,
            topic,
            index,
        } = *self;
        let what = match kind {
            "damaged" => format!(
                "has {}, the first at offset {}",
                counted(count, "damaged place"),
                offset?
            ),
            "missing" => format!("has lost the records of {}", counted(count, "offset")),
            "set-aside" => format!(
                "has {} of records that recovery set aside",
                byte_size(count)
            ),
            _ => return None,
        };

        let (severity, next_step) = match kind {
            "set-aside" => (
                Severity::Warning,
                "look at the files `*.set-aside` in its folder with `mainstem dump`, and delete them when nobody needs them".to_owned(),
            ),
            _ if self.has_other_replica(state) => (
                Severity::Warning,
                "wait: the broker copies these records from another replica; if this stays, see its log".to_owned(),
            ),
            "damaged" => (
                Severity::Broken,
                format!(
                    "consumers stop there; restore a backup, or move each group behind the damage with `mainstem group reset GROUP --topic {} \
                     --to-offset OFFSET --execute`; `mainstem dump` shows the offsets",
                    word(&format!("{topic}:{index}"))
                ),
            ),
            _ => (
                Severity::Warning,
                "start the other replicas, if there are any; without them consumers skip these offsets; restore a backup, or write the records again".to_owned(),
            ),
        };
        Some(Finding {
            severity,
            subject: format!("{topic}-{index} on broker {broker}"),
            what,
            next_step,
        })
    }

    /// Whether another replica is in sync, and so has the records.
    fn has_other_replica(&self, state: &ClusterState) -> bool {
        let topic = state.topics.iter().find(|topic| *topic.name == *self.topic);
        let partition = topic.and_then(|topic| topic.partition(self.index));
        partition.is_some_and(|partition| partition.isr.iter().any(|id| id.0 != self.broker))
    }
}
