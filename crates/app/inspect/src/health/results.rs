//! Pure: keeps the latest result of each check, and decides when it is due and when it is stale.
use super::{CheckError, Counts, Part, Problem, Report, Status};
use crate::doctor::Severity;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// A check is overdue when it takes so much longer than it did before.
const MAX_DELAY: Duration = Duration::from_secs(2);
/// The first check also opens connections. Its part is unknown meanwhile.
const MAX_FIRST_DELAY: Duration = Duration::from_secs(3);
/// A result that was older when its check started again says nothing about the present.
const MAX_AGE: Duration = Duration::from_secs(10);
/// The same for a check that takes longer than a view waits. Otherwise no scrape would ever see a
/// result of it.
const MAX_AGE_IF_SLOW: Duration = Duration::from_secs(90);
/// A check that is expected to take so long gets [`MAX_AGE_IF_SLOW`].
const MIN_SLOW_DURATION: Duration = Duration::from_secs(3);
/// The pause after a check is this many times as long as the check, so a large cluster is checked
/// less often.
const PAUSE_FACTOR: u32 = 4;
const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(3);
/// Each denial is a line in the audit log.
const DENIAL_PAUSE: Duration = Duration::from_secs(30);

/// What a check has found.
#[derive(Debug, Default)]
pub(super) struct Observation {
    pub(super) problems: Vec<Problem>,
    pub(super) counts: Counts,
    /// Servers that have one of these in common are one cluster: the ids of workers, or of a SQL
    /// service.
    pub(super) cluster_ids: BTreeSet<String>,
}

impl From<Vec<Problem>> for Observation {
    fn from(problems: Vec<Problem>) -> Self {
        Self {
            problems,
            ..Self::default()
        }
    }
}

/// `None` if the platform does not have what the check looks for.
pub(super) type Outcome = Result<Option<Observation>, CheckError>;

/// The schedule and the latest result of one check.
#[derive(Debug)]
pub(super) struct CheckState {
    pub(super) part: Part,
    subject: String,
    /// Whether the platform is known to have what is checked. Otherwise, nobody misses a result.
    is_present: bool,
    running_since: Option<Instant>,
    ended: Option<Instant>,
    /// How long the last two checks with a result took.
    durations: [Duration; 2],
    /// How long the check waits on purpose.
    wait: Duration,
    /// The latest result. It is still shown after an error, but as stale.
    observation: Observation,
    /// Why the latest run has no result.
    error: Option<CheckError>,
}

impl CheckState {
    /// Returns the state of a check whose subject is known to exist.
    pub(super) fn new(part: Part, subject: String) -> Self {
        Self {
            part,
            subject,
            is_present: true,
            running_since: None,
            ended: None,
            durations: [Duration::ZERO; 2],
            wait: Duration::ZERO,
            observation: Observation::default(),
            error: None,
        }
    }

    /// Returns the state of a check that is left out of the report until it finds its subject.
    pub(super) fn optional(part: Part, subject: String) -> Self {
        Self {
            is_present: false,
            ..Self::new(part, subject)
        }
    }

    /// Declares that the check waits so long on purpose, which does not make it overdue.
    pub(super) fn with_wait(self, wait: Duration) -> Self {
        Self { wait, ..self }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running_since.is_some()
    }

    /// One slow check, as during an outage, does not excuse the next.
    fn usual_duration(&self) -> Duration {
        self.durations[0].min(self.durations[1])
    }

    fn expected_duration(&self) -> Duration {
        self.usual_duration().max(self.wait)
    }

    /// Returns when the running check is overdue.
    fn deadline(&self) -> Option<Instant> {
        let max_delay = if self.ended.is_some() {
            MAX_DELAY
        } else {
            MAX_FIRST_DELAY
        };
        Some(self.running_since? + self.expected_duration() + max_delay)
    }

    /// Returns the time between the end of one run and the start of the next.
    fn pause(&self) -> Duration {
        if matches!(self.error, Some(CheckError::Denied(_))) {
            return DENIAL_PAUSE;
        }

        let is_unknown = |problem: &Problem| problem.status == Status::Unknown;
        if self.observation.problems.iter().any(is_unknown) {
            return MAX_PAUSE;
        }

        (self.usual_duration() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE)
    }

    /// Returns whether the caller must run the check now.
    pub(super) fn start_if_due(&mut self, now: Instant) -> bool {
        let pause = self.pause();
        let is_due = !self.is_running() && self.ended.is_none_or(|ended| now >= ended + pause);
        if is_due {
            self.running_since = Some(now);
        }
        is_due
    }

    pub(super) fn end(&mut self, now: Instant, outcome: Outcome) {
        let started = self.running_since.take().unwrap_or(now);
        self.ended = Some(now);
        self.error = None;

        match outcome {
            Ok(observation) => {
                self.durations = [self.durations[1], now - started];
                self.is_present = observation.is_some();
                self.observation = observation.unwrap_or_default();
            }
            Err(error) => {
                // A user who has lost a right must no longer see what it showed.
                if matches!(error, CheckError::Denied(_)) {
                    self.observation = Observation::default();
                }
                self.error = Some(error);
            }
        }
    }

    /// Returns why there is no current result.
    fn why_stale(&self, now: Instant) -> Option<Problem> {
        if let Some(error) = &self.error {
            return Some(error.problem(self.part, &self.subject));
        }

        let since = self.running_since?;
        let waited = now.saturating_duration_since(since);
        let max_age = if self.expected_duration() >= MIN_SLOW_DURATION {
            MAX_AGE_IF_SLOW
        } else {
            MAX_AGE
        };

        let (severity, what) = if now >= self.deadline()? {
            (
                Severity::Warning,
                format!("cannot be checked: no response for {} s", waited.as_secs()),
            )
        } else if self.ended.is_none_or(|ended| since > ended + max_age) {
            (
                Severity::Note,
                "cannot be judged yet: the check is running".to_owned(),
            )
        } else {
            return None;
        };

        let next_step = "if this lasts, check that all servers run and can be reached";
        Some(Problem::new(self.part, severity, &self.subject, &what, next_step).unknown())
    }
}

/// Returns the time until the next running check passes its deadline.
pub(super) fn time_until_overdue(checks: &[CheckState], now: Instant) -> Option<Duration> {
    let deadlines = checks
        .iter()
        .filter(|check| check.is_present)
        .filter_map(CheckState::deadline);
    deadlines
        .filter_map(|deadline| deadline.checked_duration_since(now))
        .min()
}

/// Combines the results of all checks. A part has the worst status of its problems.
pub(super) fn report(checks: &[CheckState], now: Instant) -> Report {
    let mut report = Report::default();
    let mut problems = Vec::new();

    for check in checks.iter().filter(|check| check.is_present) {
        let why_stale = check.why_stale(now);
        let is_stale = why_stale.is_some();
        if !is_stale {
            report.counts.extend(&check.observation.counts);
        }

        let status = report.parts.entry(check.part).or_insert(Status::Healthy);
        let found = check.observation.problems.iter().map(|problem| Problem {
            is_stale,
            ..problem.clone()
        });
        for problem in why_stale.into_iter().chain(found) {
            *status = problem.status.min(*status);
            problems.push((problem, &check.observation.cluster_ids));
        }
    }

    problems
        .sort_by_key(|(problem, _)| (problem.finding.severity, problem.status, problem.is_stale));
    report.findings = merge_within_clusters(problems);
    report
}

/// Keeps a problem once for each cluster of servers, since all servers of a cluster report it.
/// Each problem comes with the [`Observation::cluster_ids`] of its server.
fn merge_within_clusters(problems: Vec<(Problem, &BTreeSet<String>)>) -> Vec<Problem> {
    let text = |problem: &Problem| format!("{} {}", problem.finding.subject, problem.finding.what);
    let mut clusters_by_text: BTreeMap<String, Vec<&BTreeSet<String>>> = BTreeMap::new();
    let mut merged = Vec::new();

    for (problem, cluster_ids) in problems {
        // Servers that have names instead of URLs are always different clusters.
        let has_url = problem
            .server
            .as_ref()
            .is_some_and(|name| name.contains("://"));
        if has_url {
            let clusters = clusters_by_text.entry(text(&problem)).or_default();
            if clusters.iter().any(|other| !other.is_disjoint(cluster_ids)) {
                continue;
            }
            clusters.push(cluster_ids);
        }
        merged.push(problem);
    }

    // Equal problems of several clusters can only be told apart by their servers.
    for problem in &mut merged {
        let clusters = clusters_by_text.get(&text(problem)).map_or(0, Vec::len);
        if clusters > 1
            && let Some(server) = &problem.server
        {
            problem.finding.next_step = format!("on {server}: {}", problem.finding.next_step);
        }
    }
    merged
}
