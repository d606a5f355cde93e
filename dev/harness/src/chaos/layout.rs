//! Pure: which nodes are brokers, and which are controllers.

use super::random::Random;
use std::fmt;

/// Every layout has these brokers, so that each partition is on all of them.
pub(super) const BROKERS: [u32; 3] = [1, 2, 3];

/// The ids of the controllers. Those above 10 are no brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout(&'static [u32]);

const LAYOUTS: [Layout; 7] = [
    Layout::COMBINED,
    Layout(&[1]),
    Layout(&[11]),
    Layout(&[1, 11]),
    Layout(&[11, 12, 13]),
    Layout(&[1, 2, 11, 12]),
    Layout(&[1, 2, 3, 11, 12]),
];

impl Layout {
    /// Three nodes with both roles.
    pub(super) const COMBINED: Self = Self(&BROKERS);

    /// Chooses one with at least so many controllers.
    pub(super) fn choose(random: &mut Random, min_controllers: usize) -> Self {
        let fitting: Vec<Self> = LAYOUTS
            .into_iter()
            .filter(|layout| layout.0.len() >= min_controllers)
            .collect();
        random.one_of(&fitting)
    }

    pub(super) fn controllers(self) -> &'static [u32] {
        self.0
    }

    /// The brokers, and then the other nodes.
    pub(super) fn nodes(self) -> Vec<u32> {
        BROKERS
            .into_iter()
            .chain(self.0.iter().copied().filter(|id| !BROKERS.contains(id)))
            .collect()
    }

    /// The value of `process.roles`.
    pub(super) fn roles(self, id: u32) -> &'static str {
        match (BROKERS.contains(&id), self.0.contains(&id)) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            (false, _) => "controller",
        }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "brokers {BROKERS:?}, controllers {:?}", self.0)
    }
}
