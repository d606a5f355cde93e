use super::{assignor::Assignor, offsets::Start};
use crate::{
    admin::IsolationLevel,
    setting::{INT, POSITIVE, Setting, setting},
};
use std::time::{Duration, SystemTime};

/// The settings of a consumer. The defaults are those of Kafka's Java client.
#[derive(Clone, Debug)]
pub struct Config {
    /// The consumer group (`group.id`). It is needed to subscribe to topics and to commit offsets.
    pub group_id: Option<String>,
    /// Name of a static member. After a restart, it gets the same partitions without a rebalance
    /// (`group.instance.id`).
    pub group_instance_id: Option<String>,
    /// The protocol of the group (`group.protocol`).
    pub group_protocol: GroupProtocol,
    /// How partitions are assigned in a classic group. The group uses the first one that all
    /// members have (`partition.assignment.strategy`).
    pub assignors: Vec<Assignor>,
    /// The broker's assignor for the protocol `consumer`. `None` lets the broker choose
    /// (`group.remote.assignor`).
    pub remote_assignor: Option<String>,
    /// A classic group removes this member if it sends no heartbeat for this long
    /// (`session.timeout.ms`).
    pub session_timeout: Duration,
    /// Time between two heartbeats to a classic group (`heartbeat.interval.ms`).
    pub heartbeat_interval: Duration,
    /// Longest time between two polls. After that, the group gives the partitions to other members
    /// (`max.poll.interval.ms`).
    pub max_poll_interval: Duration,
    /// How often offsets are committed automatically. Zero commits with each poll. With `None`,
    /// your program commits them (`enable.auto.commit`, `auto.commit.interval.ms`).
    pub auto_commit_interval: Option<Duration>,
    /// Whether subscribing to an unknown topic creates it, if the broker allows that
    /// (`allow.auto.create.topics`).
    pub allow_auto_create_topics: bool,
    /// Rack or zone of this consumer. It can then read from a nearby replica (`client.rack`).
    pub rack: Option<String>,
    /// How long a broker waits for `min_bytes` before it responds (`fetch.max.wait.ms`).
    pub max_wait: Duration,
    /// A broker responds as soon as it has this many bytes (`fetch.min.bytes`).
    pub min_bytes: i32,
    /// Largest response, in bytes (`fetch.max.bytes`).
    pub max_bytes: i32,
    /// Largest number of bytes of one partition in a response (`max.partition.fetch.bytes`).
    pub max_partition_bytes: i32,
    /// Whether the checksum of each batch is verified (`check.crcs`).
    pub check_crcs: bool,
    /// How many bytes are fetched ahead of the program. With 0, the next fetch begins when all
    /// records were taken.
    pub prefetch: usize,
    /// Largest size of a batch after decompression, in bytes.
    pub max_inflated: usize,
    /// Where to begin if there is no committed offset, or if the offset is no longer in the log
    /// (`auto.offset.reset`).
    pub on_out_of_range: OnOutOfRange,
    /// Whether records of open and aborted transactions are returned. By default they are not
    /// (`isolation.level`).
    pub isolation: IsolationLevel,
}

/// Who assigns partitions to the members of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// One of the members, which the coordinator chooses (KIP-62).
    Classic,
    /// The coordinator (KIP-848).
    Consumer,
}

/// What to do if there is no committed offset, or if the offset is not in the log
/// (`auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnOutOfRange {
    /// Return an error, so that the program decides.
    Fail,
    /// Begin at the log start offset.
    Earliest,
    /// Begin with the next record that is written. Unread records are skipped, as in Java's client.
    Latest,
    /// A new group begins with the next record that is written. Otherwise begin at the log start
    /// offset, so that neither retention nor a new partition makes the consumer skip records.
    ///
    /// A group is new if it has committed no offset for any topic of this consumer's assignment.
    /// So a member that looks up its partitions only after another has committed reads them from
    /// their starts. This is the default.
    LatestForNewGroup,
    /// Begin with the first record that is not older than this, or at the end if there is none
    /// (KIP-1106).
    ByDuration(Duration),
}

impl OnOutOfRange {
    /// Returns where to begin, unless the group is new. `None` if the program must decide.
    pub fn start(self, now: SystemTime) -> Option<Start> {
        match self {
            Self::Fail => None,
            Self::Earliest | Self::LatestForNewGroup => Some(Start::Earliest),
            Self::Latest => Some(Start::Latest),
            Self::ByDuration(age) => {
                let since_1970 = now
                    .duration_since(SystemTime::UNIX_EPOCH)
                    .unwrap_or_default();
                let ms = since_1970.saturating_sub(age).as_millis();
                Some(Start::Timestamp(i64::try_from(ms).unwrap_or(i64::MAX)))
            }
        }
    }
}

const AUTO_COMMIT_INTERVAL: Duration = Duration::from_secs(5);

impl Default for Config {
    fn default() -> Self {
        Self {
            group_id: None,
            group_instance_id: None,
            group_protocol: GroupProtocol::Classic,
            assignors: vec![Assignor::Range, Assignor::CooperativeSticky],
            remote_assignor: None,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            max_poll_interval: Duration::from_secs(300),
            auto_commit_interval: Some(AUTO_COMMIT_INTERVAL),
            allow_auto_create_topics: true,
            rack: None,
            max_wait: Duration::from_millis(500),
            min_bytes: 1,
            max_bytes: 50 << 20,
            max_partition_bytes: 1 << 20,
            check_crcs: true,
            prefetch: 16 << 20,
            max_inflated: records::DEFAULT_INFLATED_LIMIT,
            on_out_of_range: OnOutOfRange::LatestForNewGroup,
            isolation: IsolationLevel::ReadCommitted,
        }
    }
}

impl Config {
    /// Returns the largest response: at most a quarter of [`Config::prefetch`]. So a response from
    /// many partitions does not exceed that by much, and records are read while they are still in
    /// the processor's cache.
    pub(super) fn max_response_bytes(&self) -> i32 {
        let share = i32::try_from(self.prefetch / 4).unwrap_or(i32::MAX);
        self.max_bytes.min(share.max(self.max_partition_bytes))
    }
}

pub(crate) const SETTINGS: &[Setting<Config>] = &[
    setting("group.id", &[], |c, v| v.optional_text(&mut c.group_id)),
    setting("group.instance.id", &[], |c, v| {
        v.optional_text(&mut c.group_instance_id)
    }),
    setting("group.protocol", &[], |c, v| {
        let words = [
            ("classic", GroupProtocol::Classic),
            ("consumer", GroupProtocol::Consumer),
        ];
        v.choice(&mut c.group_protocol, &words)
    }),
    setting("partition.assignment.strategy", &[], |c, v| {
        let found: Result<Vec<Assignor>, _> = v.list().map(str::parse).collect();
        let expected = || {
            format!(
                "at least one of {}, separated by commas",
                Assignor::ALL.map(Assignor::name).join(", ")
            )
        };
        c.assignors = found
            .ok()
            .filter(|assignors| !assignors.is_empty())
            .ok_or_else(expected)?;
        Ok(())
    }),
    setting("group.remote.assignor", &[], |c, v| {
        v.optional_text(&mut c.remote_assignor)
    }),
    setting("session.timeout.ms", &[], |c, v| {
        v.millis(&mut c.session_timeout, POSITIVE)
    }),
    setting("heartbeat.interval.ms", &[], |c, v| {
        v.millis(&mut c.heartbeat_interval, POSITIVE)
    }),
    setting("max.poll.interval.ms", &[], |c, v| {
        v.millis(&mut c.max_poll_interval, POSITIVE)
    }),
    setting("enable.auto.commit", &["auto.commit.enable"], |c, v| {
        let mut commits = true;
        v.flag(&mut commits)?;
        c.auto_commit_interval =
            commits.then(|| c.auto_commit_interval.unwrap_or(AUTO_COMMIT_INTERVAL));
        Ok(())
    }),
    setting("auto.commit.interval.ms", &[], |c, v| {
        let mut interval = Duration::ZERO;
        v.millis(&mut interval, INT)?;
        c.auto_commit_interval = c.auto_commit_interval.map(|_| interval);
        Ok(())
    }),
    setting("allow.auto.create.topics", &[], |c, v| {
        v.flag(&mut c.allow_auto_create_topics)
    }),
    setting("client.rack", &[], |c, v| v.optional_text(&mut c.rack)),
    setting("fetch.max.wait.ms", &["fetch.wait.max.ms"], |c, v| {
        v.millis(&mut c.max_wait, INT)
    }),
    setting("fetch.min.bytes", &[], |c, v| {
        v.number(&mut c.min_bytes, INT)
    }),
    setting("fetch.max.bytes", &[], |c, v| {
        v.number(&mut c.max_bytes, INT)
    }),
    setting(
        "max.partition.fetch.bytes",
        &["fetch.message.max.bytes"],
        |c, v| v.number(&mut c.max_partition_bytes, INT),
    ),
    setting("check.crcs", &[], |c, v| v.flag(&mut c.check_crcs)),
    setting("queued.max.messages.kbytes", &[], |c, v| {
        v.kibibytes(&mut c.prefetch, POSITIVE)
    }),
    setting("auto.offset.reset", &[], |c, v| {
        let earliest =
            ["earliest", "smallest", "beginning"].map(|word| (word, OnOutOfRange::Earliest));
        let latest = ["latest", "largest", "end"].map(|word| (word, OnOutOfRange::Latest));
        let fail = ["none", "error"].map(|word| (word, OnOutOfRange::Fail));
        if let Some(duration) = v.as_str().strip_prefix("by_duration:") {
            let age = parse_duration(duration);
            c.on_out_of_range = OnOutOfRange::ByDuration(age.ok_or(
                "by_duration: and a time in the form of ISO 8601, such as PT1H or P7DT12H",
            )?);
            return Ok(());
        }
        let words = [&earliest[..], &latest, &fail].concat();
        let read = v.choice(&mut c.on_out_of_range, &words);
        read.map_err(|expected| format!("{expected}, by_duration:PT1H"))
    }),
    setting("isolation.level", &[], |c, v| {
        let words = [
            ("read_uncommitted", IsolationLevel::ReadUncommitted),
            ("read_committed", IsolationLevel::ReadCommitted),
        ];
        v.choice(&mut c.isolation, &words)
    }),
];

/// `PnDTnHnMn.nS` with at least one part, in any case, not negative.
fn parse_duration(text: &str) -> Option<Duration> {
    const DATE: &[(char, u32)] = &[('D', 86_400)];
    const TIME: &[(char, u32)] = &[('H', 3600), ('M', 60), ('S', 1)];
    let text = text.to_ascii_uppercase();
    let text = text.strip_prefix('P')?;
    let (days, time) = text
        .split_once('T')
        .map_or((text, None), |(days, time)| (days, Some(time)));
    if time.map_or(days, |time| time).is_empty() {
        return None;
    }
    parse_parts(days, DATE)?.checked_add(parse_parts(time.unwrap_or_default(), TIME)?)
}

/// Numbers, each with its unit, in the order of the units. Seconds may have a fraction.
fn parse_parts(mut text: &str, units: &[(char, u32)]) -> Option<Duration> {
    let mut sum = Duration::ZERO;
    let mut left = units.iter();
    while !text.is_empty() {
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (_, seconds) = left.find(|(unit, _)| text[end..].starts_with(*unit))?;
        let (whole, fraction) = text[..end].split_once('.').unwrap_or((&text[..end], ""));
        if !fraction.is_empty() && (*seconds != 1 || fraction.len() > 9) {
            return None;
        }
        let nanos: u32 = format!("{fraction:0<9}").parse().ok()?;
        let part = Duration::from_secs(whole.parse::<u64>().ok()?.checked_mul((*seconds).into())?);
        sum = sum
            .checked_add(part)?
            .checked_add(Duration::from_nanos(nanos.into()))?;
        text = &text[end + 1..];
    }
    Some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_durations_of_iso_8601() {
        for (text, ms) in [
            ("PT1H", Some(3_600_000)),
            ("P1D", Some(86_400_000)),
            ("p1dt2h3m4.5s", Some(93_784_500)),
            ("PT0.001S", Some(1)),
            ("PT0S", Some(0)),
            ("", None),
            ("P", None),
            ("PT", None),
            ("P1DT", None),
            ("1H", None),
            ("PT1", None),
            ("PT1M1H", None),
            ("PT1.5H", None),
            ("PT-1H", None),
            ("PT1.1.1S", None),
            ("P1M", None),
            ("PTéS", None),
            ("P99999999999999999999D", None),
            ("P9999999999999999D", None),
        ] {
            assert_eq!(
                parse_duration(text).map(|age| age.as_millis()),
                ms,
                "{text}"
            );
        }
    }

    #[test]
    fn an_answer_is_a_share_of_what_may_wait() {
        for (prefetch, max_bytes, max_partition_bytes, expected) in [
            (16 << 20, 50 << 20, 1 << 20, 4 << 20),
            (16 << 20, 2 << 20, 1 << 20, 2 << 20),
            (16 << 20, 50 << 20, 8 << 20, 8 << 20),
            (0, 50 << 20, 1 << 20, 1 << 20),
            (usize::MAX, 50 << 20, 1 << 20, 50 << 20),
        ] {
            let config = Config {
                prefetch,
                max_bytes,
                max_partition_bytes,
                ..Default::default()
            };
            assert_eq!(
                config.max_response_bytes(),
                expected,
                "{prefetch} {max_bytes} {max_partition_bytes}"
            );
        }
    }

    #[test]
    fn where_to_go_on() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(100);
        for (policy, start) in [
            (OnOutOfRange::Fail, None),
            (OnOutOfRange::Earliest, Some(Start::Earliest)),
            (OnOutOfRange::Latest, Some(Start::Latest)),
            (OnOutOfRange::LatestForNewGroup, Some(Start::Earliest)),
            (
                OnOutOfRange::ByDuration(Duration::from_secs(1)),
                Some(Start::Timestamp(99_000)),
            ),
            (
                OnOutOfRange::ByDuration(Duration::from_secs(101)),
                Some(Start::Timestamp(0)),
            ),
        ] {
            assert_eq!(policy.start(now), start, "{policy:?}");
        }
    }
}
