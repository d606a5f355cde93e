//! Pure: which metrics a client must send, and how often. That is the union of all subscriptions
//! that match it.
use ::metadata::ConfigValues;
use regex::{Regex, RegexBuilder};
use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(300);
const MAX_PATTERN_BYTES: usize = 1 << 20;
/// The prefix that stands for all metrics.
const ALL: &str = "*";

/// One config resource of the type for client metrics.
#[derive(Debug)]
pub(crate) struct Subscription {
    prefixes: Vec<String>,
    interval: Duration,
    /// All must match.
    selectors: Vec<(String, Regex)>,
}

/// What one client is asked for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Demand {
    /// Beginnings of the names of metrics.
    pub prefixes: BTreeSet<String>,
    pub interval: Duration,
}

impl Subscription {
    /// Fails for a pattern that is no regular expression. The other values were checked when they
    /// were set.
    pub(crate) fn new(values: &ConfigValues) -> Result<Self, String> {
        let list = |key: &str| {
            let items = values.get(key).map_or("", |text| text).split(',');
            items.map(str::trim).filter(|item| !item.is_empty())
        };
        let selector = |pair: &str| {
            let (name, pattern) = pair.split_once('=').unwrap_or((pair, ""));
            let compile = |pattern: &str| {
                RegexBuilder::new(pattern)
                    .size_limit(MAX_PATTERN_BYTES)
                    .build()
            };
            // By itself first, because `a)|(b` would be valid in brackets.
            let regex =
                compile(pattern).and_then(|_| compile(&format!("^(?:{})$", pattern.trim())));
            let invalid = |_| {
                format!(
                    "`match` cannot have `{pair}`: expected a regular expression without \
                     look-around"
                )
            };
            Ok((name.trim().to_owned(), regex.map_err(invalid)?))
        };

        let interval = list("interval.ms").next().and_then(|ms| ms.parse().ok());
        Ok(Self {
            prefixes: list("metrics").map(str::to_owned).collect(),
            interval: interval.map_or(DEFAULT_INTERVAL, Duration::from_millis),
            selectors: list("match").map(selector).collect::<Result<_, String>>()?,
        })
    }
}

impl Demand {
    /// `client` has the value of each selector. As in Kafka, the interval is never longer than the
    /// default.
    pub(super) fn of(subscriptions: &[Subscription], client: &[(&str, &str)]) -> Self {
        let matches = |(selector, regex): &(String, Regex)| {
            client
                .iter()
                .any(|(name, value)| name == selector && regex.is_match(value))
        };
        let mut demand = Self {
            prefixes: BTreeSet::new(),
            interval: DEFAULT_INTERVAL,
        };

        for subscription in subscriptions
            .iter()
            .filter(|subscription| subscription.selectors.iter().all(matches))
        {
            demand
                .prefixes
                .extend(subscription.prefixes.iter().cloned());
            demand.interval = demand.interval.min(subscription.interval);
        }

        if demand.prefixes.contains(ALL) {
            demand.prefixes.retain(|prefix| prefix == ALL);
        }
        demand
    }

    /// The subscription id. It depends only on the content, so a client can go on at another
    /// broker.
    pub(crate) fn id(&self) -> i32 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish() as i32
    }

    pub(super) fn includes(&self, metric: &str) -> bool {
        self.prefixes
            .iter()
            .any(|prefix| prefix == ALL || metric.starts_with(prefix.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::Text;

    fn subscription(
        [metrics, interval, selectors]: [&'static str; 3],
    ) -> Result<Subscription, String> {
        let pairs = [
            ("metrics", metrics),
            ("interval.ms", interval),
            ("match", selectors),
        ];
        Subscription::new(
            &pairs
                .into_iter()
                .map(|(key, value)| (Text::from(key), Text::from(value)))
                .collect(),
        )
    }

    #[test]
    fn a_client_gets_the_union_of_what_matches_it_wholly() {
        let subscriptions = [
            ["a., b.", "2000", "client_id=app-.*"],
            ["c.", "1000", "client_id=app-1, client_software_name=java"],
            ["*", "", "client_id=all"],
        ];
        let subscriptions = subscriptions.map(|values| subscription(values).unwrap());

        for (id, software, expected) in [
            ("app-1", "java", "a. b. c. 1"),
            ("app-1", "rust", "a. b. 2"),
            ("my-app-1", "java", " 300"),
            ("all", "", "* 300"),
        ] {
            let demand = Demand::of(
                &subscriptions,
                &[("client_id", id), ("client_software_name", software)],
            );
            assert_eq!(
                format!(
                    "{} {}",
                    Vec::from_iter(demand.prefixes).join(" "),
                    demand.interval.as_secs()
                ),
                expected
            );
        }
        assert!(subscription(["", "", "client_id=a)|(b"]).is_err());
    }
}
