//! Pure: what the broker remembers of each client instance: when it may ask and send again, and its
//! latest values.
//!
//! Clients choose their ids and their values, so both the number of instances and the memory of the
//! values are bounded. An instance that is forgotten loses nothing but its values, because its
//! subscription id is computed anew.
use super::{otlp, subscriptions::Demand};
use base::ColdSort;
use protocol::ErrorCode;
use std::{collections::HashMap, sync::Arc, time::Duration};
use uuid::Uuid;

const MAX_INSTANCES: usize = 16_384;
/// Memory for the values of all instances, and of one.
const MAX_BYTES: usize = 16 << 20;
const MAX_REPORT_BYTES: usize = 256 << 10;
/// What a string or a series takes beside its text.
const OVERHEAD: usize = 48;
/// An instance is forgotten after three intervals of silence, but not before a scrape can have seen
/// it.
const MIN_EXPIRY: Duration = Duration::from_secs(60);
/// Labels that the broker sets. A client cannot claim them.
pub(crate) const OWN_LABELS: [&str; 3] = ["client_id", "client_instance_id", "user"];

#[derive(Debug, Default)]
pub(super) struct Instances {
    instances: HashMap<Uuid, Instance>,
    bytes: usize,
}

#[derive(Debug)]
struct Instance {
    subscription_id: i32,
    last_request: Option<(Request, Duration)>,
    /// After an error that tells the client to ask for its subscription, it may do that at once.
    must_ask: bool,
    has_terminated: bool,
    expires: Duration,
    report: Option<Arc<Report>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Request {
    Get,
    Push,
}

/// The values of one push, with Prometheus' names.
#[derive(Debug)]
pub(crate) struct Report {
    /// The values of [`OWN_LABELS`].
    pub client: [String; 3],
    pub series: Vec<Series>,
    bytes: usize,
}

#[derive(Debug)]
pub(crate) struct Series {
    pub name: String,
    pub is_counter: bool,
    /// Sorted by name, which is unique.
    pub labels: Vec<(String, String)>,
    pub value: f64,
}

impl Instances {
    /// Decides on GetTelemetrySubscriptions.
    pub(super) fn get(
        &mut self,
        id: Uuid,
        demand: &Demand,
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let instance = self.instance(id, demand, now);
        let is_early = instance
            .last_request
            .is_some_and(|(_, at)| now < at + demand.interval);
        if is_early && !instance.must_ask {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }
        (instance.last_request, instance.must_ask) = (Some((Request::Get, now)), false);
        Ok(())
    }

    /// Decides on PushTelemetry, in Kafka's order. `fault` is what is wrong with the request apart
    /// from its time.
    pub(super) fn push(
        &mut self,
        id: Uuid,
        demand: &Demand,
        (is_last, fault): (bool, Option<ErrorCode>),
        now: Duration,
    ) -> Result<(), ErrorCode> {
        let instance = self.instance(id, demand, now);
        if instance.has_terminated {
            return Err(ErrorCode::INVALID_REQUEST);
        }

        // The first push comes after a random part of the interval.
        let is_early = matches!(instance.last_request, Some((Request::Push, at)) if now < at + demand.interval);
        if is_early && !is_last {
            return Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        }

        (instance.last_request, instance.has_terminated) = (Some((Request::Push, now)), is_last);
        instance.must_ask = matches!(
            fault,
            Some(ErrorCode::UNKNOWN_SUBSCRIPTION_ID | ErrorCode::UNSUPPORTED_COMPRESSION_TYPE)
        );
        if is_last {
            instance.expires = now + MIN_EXPIRY;
        }
        fault.map_or(Ok(()), Err)
    }

    /// Replaces the values of an instance. Returns `false` if there is no memory for them.
    pub(super) fn store(&mut self, id: Uuid, report: Report, now: Duration) -> bool {
        if self.bytes + report.bytes > MAX_BYTES {
            self.retain(|instance| now < instance.expires);
        }
        let Some(instance) = self.instances.get_mut(&id) else {
            return false;
        };
        self.bytes -= instance.report.take().map_or(0, |earlier| earlier.bytes);
        let fits = self.bytes + report.bytes <= MAX_BYTES;
        if fits {
            self.bytes += report.bytes;
            instance.report = Some(Arc::new(report));
        }
        fits
    }

    /// Returns the number of instances, and the values of those that have any.
    pub(super) fn reports(&mut self, now: Duration) -> (usize, Vec<Arc<Report>>) {
        self.retain(|instance| now < instance.expires);
        (
            self.instances.len(),
            self.instances
                .values()
                .filter_map(|instance| instance.report.clone())
                .collect(),
        )
    }

    /// An instance whose subscription has changed begins anew.
    fn instance(&mut self, id: Uuid, demand: &Demand, now: Duration) -> &mut Instance {
        let subscription_id = demand.id();
        let is_outdated =
            |known: &Instance| known.subscription_id != subscription_id || known.expires <= now;
        if self.instances.get(&id).is_some_and(is_outdated) {
            self.bytes -= self
                .instances
                .remove(&id)
                .and_then(|old| old.report)
                .map_or(0, |report| report.bytes);
        }

        if self.instances.len() >= MAX_INSTANCES && !self.instances.contains_key(&id) {
            // Those with values go last.
            let worth = |instance: &Instance| {
                (
                    instance.report.is_some() && now < instance.expires,
                    instance.expires,
                )
            };
            let mut worths: Vec<_> = self.instances.values().map(worth).collect();
            let median = *worths.select_nth_unstable(MAX_INSTANCES / 2).1;
            self.retain(|instance| worth(instance) > median);
        }

        let new = Instance {
            subscription_id,
            last_request: None,
            must_ask: false,
            has_terminated: false,
            expires: now,
            report: None,
        };

        let instance = self.instances.entry(id).or_insert(new);
        if !instance.has_terminated {
            instance.expires = now + MIN_EXPIRY.max(3 * demand.interval);
        }
        instance
    }

    fn retain(&mut self, stays: impl Fn(&Instance) -> bool) {
        self.instances.retain(|_, instance| stays(instance));
        self.bytes = self
            .instances
            .values()
            .filter_map(|instance| Some(instance.report.as_ref()?.bytes))
            .sum();
    }
}

impl Report {
    /// Reads the metrics that were asked for. Returns also how many values are left out, for their
    /// kind or for lack of memory.
    pub(super) fn read(
        data: &[u8],
        client: [String; 3],
        demand: &Demand,
    ) -> Result<(Self, u64), otlp::Malformed> {
        // A scrape repeats the client's labels for each series.
        let client_bytes = client.iter().map(String::len).sum::<usize>();
        let mut report = Self {
            client,
            series: Vec::new(),
            bytes: client_bytes,
        };
        let mut dropped = 0;
        let skipped = otlp::read(data, &mut |point| {
            if !demand.includes(point.name) {
                return;
            }
            let labels = point
                .attributes
                .iter()
                .map(|(key, value)| key.len() + value.len() + 2 * OVERHEAD);
            let bytes = client_bytes + point.name.len() + 2 * OVERHEAD + labels.sum::<usize>();
            if report.bytes + bytes > MAX_REPORT_BYTES {
                dropped += 1;
                return;
            }
            report.bytes += bytes;
            report.series.push(Series::new(&point));
        })?;
        Ok((report, dropped + skipped))
    }
}

impl Series {
    fn new(point: &otlp::Point<'_>) -> Self {
        // The attributes of the point win over those of the resource.
        let mut labels: Vec<_> = point
            .attributes
            .iter()
            .rev()
            .map(|(key, value)| (label_name(key), value.clone()))
            .collect();
        labels.retain(|(name, value)| !value.is_empty() && !OWN_LABELS.contains(&name.as_str()));
        labels.cold_sort_by(|a, b| a.0.cmp(&b.0));
        labels.dedup_by(|a, b| a.0 == b.0);

        let name = point
            .name
            .strip_prefix("org.apache.kafka.")
            .unwrap_or(point.name);
        Self {
            name: format!("mainstem_pushed_{}", sanitized(name)),
            is_counter: point.is_counter,
            labels,
            value: point.value,
        }
    }
}

fn sanitized(name: &str) -> String {
    name.chars()
        .map(|character| {
            if character.is_ascii_alphanumeric() {
                character
            } else {
                '_'
            }
        })
        .collect()
}

fn label_name(key: &str) -> String {
    let prefix = if key.starts_with(|first: char| first.is_ascii_alphabetic()) {
        ""
    } else {
        "key_"
    };
    format!("{prefix}{}", sanitized(key))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn demand(seconds: u64) -> Demand {
        Demand {
            prefixes: ["*".to_owned()].into(),
            interval: Duration::from_secs(seconds),
        }
    }

    #[test]
    fn a_client_may_send_once_in_an_interval_and_once_at_its_end() {
        let mut instances = Instances::default();
        let id = Uuid::from_bytes([1; 16]);
        let at = Duration::from_secs;
        let early = Err(ErrorCode::THROTTLING_QUOTA_EXCEEDED);
        let unknown = ErrorCode::UNKNOWN_SUBSCRIPTION_ID;
        assert_eq!(
            [0, 1].map(|now| instances.get(id, &demand(10), at(now))),
            [Ok(()), early]
        );
        assert_eq!(
            [2, 11, 12].map(|now| instances.push(id, &demand(10), (false, None), at(now))),
            [Ok(()), early, Ok(())]
        );
        assert_eq!(
            instances.push(id, &demand(20), (false, Some(unknown)), at(13)),
            Err(unknown)
        );
        assert_eq!(instances.get(id, &demand(20), at(13)), Ok(()));

        let pushes = [false, true, false]
            .map(|is_last| instances.push(id, &demand(20), (is_last, None), at(14)));
        assert_eq!(pushes, [Ok(()), Ok(()), Err(ErrorCode::INVALID_REQUEST)]);
        assert_eq!([73, 74].map(|now| instances.reports(at(now)).0), [1, 0]);
    }

    #[test]
    fn instances_and_their_values_take_bounded_memory() {
        let mut instances = Instances::default();
        let demand = demand(10);
        let mut stored = 0;
        for number in 0..20_000_u32 {
            let id = Uuid::from_bytes(u128::from(number).to_be_bytes());
            let now = Duration::from_millis(number.into());
            instances.get(id, &demand, now).unwrap();
            let report = Report {
                client: Default::default(),
                series: Vec::new(),
                bytes: MAX_REPORT_BYTES,
            };
            stored += usize::from(number < 100 && instances.store(id, report, now));
        }

        let (count, reports) = instances.reports(Duration::ZERO);
        assert!(count <= MAX_INSTANCES);
        assert_eq!((stored, reports.len()), (64, 64));
    }
}
