//! Pure: what a follower can do beyond Kafka's protocol, as it tells its leader with each fetch.
//!
//! That travels in the fetch's rack, which Kafka and earlier releases read only for consumers.
use wire::Text;

const EXTENTS: &str = "mainstem/extents";
const TIER: &str = "mainstem/tier";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Capabilities {
    /// The response may have [extents](super::relay) in place of records.
    pub takes_extents: bool,
    /// The leader may send it consumers of the remote tier.
    pub serves_tier: bool,
}

impl Capabilities {
    pub(crate) fn from_rack(rack: &str) -> Self {
        let has = |name| rack.split(',').any(|word| word == name);
        Self {
            takes_extents: has(EXTENTS),
            serves_tier: has(TIER),
        }
    }

    pub(crate) fn to_rack(self) -> Text {
        match (self.takes_extents, self.serves_tier) {
            (false, false) => Text::default(),
            (true, false) => EXTENTS.into(),
            (false, true) => TIER.into(),
            (true, true) => format!("{EXTENTS},{TIER}").into(),
        }
    }
}
