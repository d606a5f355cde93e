//! The phases of a rebuild, and what the two queries do in each. Commands store these types.
//!
//! | phase | table | stream |
//! |---|---|---|
//! | building | the new query fills a staging topic | it follows the old one, without results |
//! | stopping | | both stop, which fixes the cut |
//! | draining | the old one stops; the new one catches up | both process all before the cut |
//! | swapping | both stop; the sink gets the difference | both stop |
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use streams::{Cut, CutTime};

/// The entry among the settings of a query that has its [`Role`].
const ROLE: &str = "mainstem.rebuild.role";

/// The offset of each partition, by topic.
pub type Offsets = BTreeMap<String, Vec<i64>>;

/// How the readers of the old result get to the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Handover {
    /// The topic of a table gets the rows that differ, and tombstones.
    Difference,
    /// A stream cannot take rows back, so the new query writes what the old one has not reached.
    Cut,
    /// The new query writes its whole result into another topic.
    NewTopic,
}

/// A [`Cut`] in a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCut {
    pub offsets: Offsets,
    pub times: Vec<CutTime>,
}

/// The offsets and cuts are those of [`Handover::Cut`]. Its new query waits for the first ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    Building(Option<Offsets>),
    Stopping,
    Draining(Option<StoredCut>),
    Swapping(Option<Offsets>),
}

/// How a query runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    #[default]
    Normal,
    /// The old query does not run, and its readers wait for it.
    Stopped,
    /// The old query completes the records before these offsets, and closes no window.
    Draining(Offsets),
    /// The new query does not run.
    Waiting,
    /// The new query writes its staging topic.
    Staging,
    /// The new query builds its state up to a cut, and discards its results.
    Following(Offsets, Option<Vec<CutTime>>),
}

impl Phase {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Building(_) => "BUILDING",
            Self::Stopping => "STOPPING",
            Self::Draining(_) => "DRAINING",
            Self::Swapping(_) => "SWAPPING",
        }
    }

    /// Returns the roles of the old and of the new query. A stream's query without state has
    /// nothing to build or to drain.
    pub(super) fn roles(
        &self,
        handover: Handover,
        [old_has_state, new_has_state]: [bool; 2],
    ) -> [Role; 2] {
        let old = match self {
            Self::Building(_) => Role::Normal,
            Self::Draining(Some(cut)) if old_has_state => Role::Draining(cut.offsets.clone()),
            _ => Role::Stopped,
        };
        let new = match (handover, self) {
            (Handover::NewTopic, _) => Role::Normal,
            (Handover::Difference, Self::Building(_) | Self::Draining(_)) => Role::Staging,
            (_, Self::Building(Some(offsets))) if new_has_state => {
                Role::Following(offsets.clone(), None)
            }
            (_, Self::Draining(Some(cut))) if new_has_state => {
                Role::Following(cut.offsets.clone(), Some(cut.times.clone()))
            }
            _ => Role::Waiting,
        };
        [old, new]
    }
}

impl Role {
    pub fn of(settings: &BTreeMap<String, String>) -> Self {
        let stored = settings
            .get(ROLE)
            .and_then(|text| serde_json::from_str(text).ok());
        stored.unwrap_or_default()
    }

    pub(super) fn add_to(&self, settings: &mut BTreeMap<String, String>) {
        settings.insert(ROLE.to_owned(), serde_json::json!(self).to_string());
    }

    pub fn runs(&self) -> bool {
        !matches!(self, Self::Stopped | Self::Waiting)
    }

    /// Whether the readers of the query's sink get their records from it.
    pub fn owns_sink(&self) -> bool {
        matches!(self, Self::Normal | Self::Stopped | Self::Draining(_))
    }

    /// Returns where the query stops.
    pub fn cut(&self) -> Option<Cut> {
        match self {
            Self::Draining(offsets) => Some(Cut::new(offsets.clone(), None)),
            Self::Following(offsets, times) => Some(Cut::new(offsets.clone(), times.clone())),
            _ => None,
        }
    }
}
