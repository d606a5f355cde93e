//! Names among the features of a registration that say what a node can do. They never get a level.
use ::metadata::BrokerRegistration;

/// Says that a controller takes keepalives.
pub(crate) const WITNESS_MARK: &str = "mainstem.witness";

/// Says that a node tells its clock, and as a controller passes on those of others.
pub(crate) const CLOCK_MARK: &str = "mainstem.clock";

/// The beginning of a name that ends with the id of the broker's remote store.
pub(crate) const STORE_MARK: &str = "mainstem.remote.";

pub(crate) fn store_of(broker: &BrokerRegistration) -> Option<&str> {
    broker
        .features
        .keys()
        .find_map(|name| name.strip_prefix(STORE_MARK))
}
