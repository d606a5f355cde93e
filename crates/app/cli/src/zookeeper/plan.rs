//! Pure: decides whether a broker looks for controllers at `zookeeper.connect`, and for how long.
use super::{CONNECT, shipped};
use crate::image;
use config::Properties;
use std::time::Duration;

pub(super) const CONNECT_TIMEOUT: &str = "zookeeper.connection.timeout.ms";
pub(super) const OPTIONAL: &str = "mainstem.zookeeper.optional";
/// The settings with which a file chooses its controllers itself.
const QUORUM_KEYS: [&str; 3] = [
    "process.roles",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
];

/// How long a new broker waits if it seems to be one of several. Kafka waited as long.
const LONG_WAIT: Duration = Duration::from_secs(18);
pub(super) const SHORT_WAIT: Duration = Duration::from_secs(5);
/// Enough for a controller that the previous line of a script has started in the background.
const OPTIONAL_WAIT: Duration = Duration::from_millis(500);

/// Whether the file serves tutorials with and without ZooKeeper.
pub(crate) fn is_optional(settings: &Properties) -> bool {
    settings
        .get(OPTIONAL)
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Returns the value of `zookeeper.connect`, unless the file chooses other controllers.
pub(super) fn controllers(settings: &Properties) -> Option<String> {
    let counts = if is_optional(settings) {
        is_single_node(settings)
    } else {
        !QUORUM_KEYS.iter().any(|key| settings.contains_key(*key))
    };
    settings.get(CONNECT).filter(|_| counts).cloned()
}

/// Whether the shipped file still describes one node. People also edit it for clusters with KRaft.
fn is_single_node(settings: &Properties) -> bool {
    let [roles, voters, servers] = QUORUM_KEYS.map(|key| settings.get(key));
    let is_list = |value: &String| value.contains(',');
    roles.is_none_or(is_list) && !voters.is_some_and(is_list) && !servers.is_some_and(is_list)
}

/// Returns how long a new broker looks, given the number of controllers that this user runs here.
pub(super) fn max_wait(settings: &Properties, local_controllers: usize) -> Duration {
    let (expects_controller, otherwise) = if is_optional(settings) {
        (shipped::is_edited_for_zookeeper(settings), OPTIONAL_WAIT)
    } else {
        let sign = image::zookeeper::sign_of_others(settings, false);
        (sign.is_some(), SHORT_WAIT)
    };
    let limit = if expects_controller || local_controllers > 0 {
        LONG_WAIT
    } else {
        otherwise
    };

    settings
        .get(CONNECT_TIMEOUT)
        .and_then(|millis| millis.trim().parse().ok())
        .map_or(limit, Duration::from_millis)
        .min(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHIPPED: &str = "mainstem.zookeeper.optional=true\nprocess.roles=broker,controller";

    #[test]
    fn a_broker_waits_long_if_it_expects_a_controller() {
        for (base, line, local_controllers, expected) in [
            ("", "", 0, Some(SHORT_WAIT)),
            ("", "", 1, Some(LONG_WAIT)),
            ("", "broker.id=2", 0, Some(LONG_WAIT)),
            (
                "",
                "zookeeper.connection.timeout.ms=0",
                1,
                Some(Duration::ZERO),
            ),
            ("", "process.roles=broker", 1, None),
            (SHIPPED, "broker.id=0", 0, Some(OPTIONAL_WAIT)),
            (SHIPPED, "", 1, Some(LONG_WAIT)),
            (SHIPPED, "broker.id=1", 0, Some(LONG_WAIT)),
            (SHIPPED, "zookeeper.connect=far", 0, Some(LONG_WAIT)),
            (SHIPPED, "process.roles=broker", 1, None),
            (SHIPPED, "controller.quorum.voters=1@a:1,2@b:1", 1, None),
        ] {
            let file = format!("{CONNECT}=localhost:2181\n{base}\n{line}");
            let settings = config::read_properties(file.as_bytes()).unwrap();
            let wait = controllers(&settings).map(|_| max_wait(&settings, local_controllers));
            assert_eq!(wait, expected, "{file}");
        }
    }
}
