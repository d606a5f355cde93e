//! Pure: what the views show.
use crate::doctor::{Diagnosis, Finding, Severity};
use serde::Serialize;
use std::collections::BTreeMap;

/// Skipped records are a warning for so long after the last one, and then a note.
const RECENT_MS: i64 = 300_000;

/// The next step for a connector, query or mirror that waits for another system.
pub(super) const REPAIR_AWAITED: &str = "repair what it waits for; it then goes on by itself";

/// A part of the platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Part {
    /// Brokers and controllers, with their disks and partitions.
    Brokers,
    /// Groups and transactions.
    Groups,
    /// Connect.
    Connectors,
    /// SQL.
    Queries,
    /// The schema registry.
    Registry,
    /// Mirrors that write to this cluster.
    Mirrors,
}

impl Part {
    /// All parts.
    pub const ALL: &[Self] = &[
        Self::Brokers,
        Self::Groups,
        Self::Connectors,
        Self::Queries,
        Self::Registry,
        Self::Mirrors,
    ];

    /// Returns the name in lower case, as it is serialized.
    pub fn name(self) -> &'static str {
        match self {
            Self::Brokers => "brokers",
            Self::Groups => "groups",
            Self::Connectors => "connectors",
            Self::Queries => "queries",
            Self::Registry => "registry",
            Self::Mirrors => "mirrors",
        }
    }
}

/// The health of a part. The worst sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// Some work does not get done.
    Broken,
    /// A check has no current result.
    Unknown,
    /// It works, and needs attention.
    Warning,
    /// All checks have passed.
    Healthy,
}

impl Status {
    /// Returns the name in lower case, as it is serialized.
    pub fn name(self) -> &'static str {
        match self {
            Self::Broken => "broken",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
            Self::Healthy => "healthy",
        }
    }
}

/// A finding, with what it means for its part.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Problem {
    /// What is wrong, and what to do.
    #[serde(flatten)]
    pub finding: Finding,
    /// The part that has it.
    pub part: Part,
    /// The best status that the part can have with it.
    pub status: Status,
    /// The name of the [`Server`](super::Server) that it comes from.
    pub server: Option<String>,
    /// Whether it comes from an earlier check, which could not be repeated yet.
    pub is_stale: bool,
}

impl Problem {
    pub(super) fn new(
        part: Part,
        severity: Severity,
        subject: &str,
        what: &str,
        next_step: &str,
    ) -> Self {
        Self::of(
            part,
            Diagnosis::new(severity, what, next_step).about(subject),
        )
    }

    /// Assigns a finding to a part. Its severity decides the status.
    pub(super) fn of(part: Part, finding: Finding) -> Self {
        let status = match finding.severity {
            Severity::Broken => Status::Broken,
            Severity::Warning => Status::Warning,
            Severity::Note => Status::Healthy,
        };
        Self {
            finding,
            part,
            status,
            server: None,
            is_stale: false,
        }
    }

    /// Marks a finding that says why something could not be checked.
    pub(super) fn unknown(self) -> Self {
        Self {
            status: Status::Unknown,
            ..self
        }
    }

    /// Returns the first clause of the finding, with `N` for each number. It stays the same while
    /// the problem lasts, and leaves out the text of errors, which can quote records.
    pub fn cause(&self) -> String {
        let clause = self.finding.what.split(": ").next().unwrap_or_default();
        let is_number = |word: &str| word.starts_with(|first: char| first.is_ascii_digit());
        Vec::from_iter(
            clause
                .split(' ')
                .map(|word| if is_number(word) { "N" } else { word }),
        )
        .join(" ")
    }
}

/// Returns how urgent it is that records were skipped, the last one at this time.
pub(super) fn severity_of_skips(last_ms: Option<i64>, now_ms: i64) -> Severity {
    match last_ms {
        Some(last_ms) if now_ms.saturating_sub(last_ms) < RECENT_MS => Severity::Warning,
        _ => Severity::Note,
    }
}

/// Numbers by their names: `brokers`, `running_brokers`, `topics`, `under_replicated`, `offline`
/// and `groups`. One that is unknown or stale is left out.
pub type Counts = BTreeMap<&'static str, usize>;

/// What is known about the health of a platform.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The parts that the platform has.
    pub parts: BTreeMap<Part, Status>,
    /// The most urgent comes first.
    pub findings: Vec<Problem>,
    /// What was checked.
    pub counts: Counts,
}

impl Report {
    /// Returns each part with its status, in one line.
    pub fn summary(&self) -> String {
        let parts = self
            .parts
            .iter()
            .map(|(part, status)| format!("{} {}", part.name(), status.name()));
        Vec::from_iter(parts).join(", ")
    }
}
