//! Failover when a node falls silent.

use super::ServerConfig;
use crate::{Scope, config};
use std::time::Duration;

/// Whoever sets one of these has chosen how long a node may be silent.
const KAFKA_TIMEOUTS: [&str; 4] = [
    "broker.session.timeout.ms",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.request.timeout.ms",
];
const MIN_TIMEOUT: Duration = Duration::from_millis(500);

config! {
    /// Failover when a node falls silent.
    #[non_exhaustive]
    pub struct SilenceConfig: Scope::Broker {
        /// A node is replaced as a leader when a majority of the controllers, and at least two, have not heard from it for this long.
        /// 0 turns that off, and other values below 500 count as 500. The default does not apply to a node that sets
        /// `broker.session.timeout.ms`, or the election, fetch or request timeout of `controller.quorum`.
        "mainstem.silence.timeout.ms" => mainstem_silence_timeout_ms: Duration = Duration::from_millis(1600),
            at_least(0), INT;
    }
}

impl ServerConfig {
    /// Returns `mainstem.silence.timeout.ms`, or `None` if only Kafka's timeouts apply. Each call
    /// parses it.
    pub fn silence_timeout(&self) -> Option<Duration> {
        let silence: SilenceConfig =
            self.section(SilenceConfig::has, SilenceConfig::apply_unchecked);
        let is_set = |key: &str| self.properties.contains_key(key);
        let applies =
            is_set("mainstem.silence.timeout.ms") || !KAFKA_TIMEOUTS.into_iter().any(is_set);
        let timeout = silence.mainstem_silence_timeout_ms;
        (applies && !timeout.is_zero()).then(|| timeout.max(MIN_TIMEOUT))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(settings: &[(&str, &str)], expected_ms: Option<u64>) {
        let config = ServerConfig::from_properties(settings.iter().copied()).unwrap();
        assert_eq!(
            config.silence_timeout(),
            expected_ms.map(Duration::from_millis)
        );
    }

    #[test]
    fn the_default_yields_to_timeouts_that_are_set() {
        check(&[], Some(1600));
        check(&[("mainstem.silence.timeout.ms", "0")], None);
        check(&[("mainstem.silence.timeout.ms", "1")], Some(500));
        for key in KAFKA_TIMEOUTS {
            check(&[(key, "9000")], None);
            check(
                &[(key, "9000"), ("mainstem.silence.timeout.ms", "3000")],
                Some(3000),
            );
        }
    }
}
