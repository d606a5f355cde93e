//! Pure: decides whether a node's clock is trusted. Each clock is given as its base.
//!
//! - Among several nodes, a clock is trusted if most of them agree with it, and no longer if most
//!   do not. In a tie it stays what it was. Nodes that are down have no say.
//! - A node that is alone has only its past as a witness. After a jump, or a start long after its
//!   last run, it waits, so that NTP or a person can correct the clock. It cannot wait for ever,
//!   because the time may be right. A limit that is shorter than its wait so far applies already
//!   (see [`super::Expiry`]).
use base::NodeId;
use std::time::{Duration, Instant};

/// Clocks that differ by no more than this agree.
pub(crate) const TOLERANCE_MS: i64 = 60_000;
/// How long a node that is alone doubts its clock after a jump or a long absence.
const WAIT_AFTER_JUMP: Duration = Duration::from_secs(3600);
/// How long it doubts it while the other nodes are away.
const WAIT_AFTER_START: Duration = Duration::from_secs(600);
/// How long it doubts a synchronised clock after a long absence. The absence is then real, and
/// erasures with a deadline are overdue.
const WAIT_AFTER_ABSENCE: Duration = Duration::from_secs(30);
const LONG_ABSENCE_MS: i64 = 24 * 3_600_000;

/// The clocks of one comparison.
#[derive(Clone, Debug)]
pub(super) struct Witnesses {
    pub own: i64,
    pub others: Vec<(NodeId, i64)>,
    /// Whether the cluster has other nodes that could have told theirs.
    pub has_peers: bool,
    /// Whether the kernel vouches for the own clock.
    pub is_synchronised: bool,
}

/// Why a clock is not trusted. A clock that is behind is ahead by a negative time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// Most nodes share another time.
    Outvoted { ahead_ms: i64 },
    /// No time has a majority. The difference is to the farthest clock.
    Disputed { ahead_ms: i64 },
    /// It was set, and no other node is there.
    Jumped { ahead_ms: i64 },
    /// It is much later than at the last run, and no other node is there.
    LongAbsence { absence_ms: i64 },
    /// The other nodes have not told their clocks yet.
    NoWitness,
}

#[derive(Debug, Default)]
pub(super) struct Trust {
    /// The base that is trusted.
    trusted: Option<i64>,
    /// The base of the majority, while that differs from this node's.
    majority: Option<i64>,
    doubt: Option<Doubt>,
    /// Since when the node has been alone with a base that is not trusted, and that base.
    waiting: Option<(Instant, i64)>,
    long_absence_ms: Option<i64>,
    /// The other nodes of the last comparison.
    others: Vec<(NodeId, i64)>,
    /// [`Witnesses::has_peers`] of the last comparison.
    has_peers: bool,
}

fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= TOLERANCE_MS.unsigned_abs()
}

impl Trust {
    /// Whether a clock with this base is trusted.
    pub(super) fn covers(&self, base: i64) -> bool {
        self.trusted.is_some_and(|trusted| agree(trusted, base))
    }

    /// Returns how long the node has been alone with a clock of this base, if it waits to trust it.
    pub(super) fn waited(&self, base: i64, now: Instant) -> Option<Duration> {
        let (since, _) = self.waiting.filter(|(_, awaited)| agree(*awaited, base))?;
        Some(now.saturating_duration_since(since))
    }

    pub(super) fn majority(&self) -> Option<i64> {
        self.majority
    }

    pub(super) fn doubt(&self) -> Option<Doubt> {
        self.doubt
    }

    /// Whether the clock is neither trusted nor outvoted, and more clocks could decide.
    pub(super) fn lacks_witnesses(&self) -> bool {
        let is_open = match self.doubt {
            None | Some(Doubt::NoWitness | Doubt::Disputed { .. }) => true,
            Some(Doubt::LongAbsence { .. }) => self.has_peers,
            Some(Doubt::Outvoted { .. } | Doubt::Jumped { .. }) => false,
        };
        is_open && self.trusted.is_none() && self.majority.is_none()
    }

    /// Returns the other nodes that disagree with this node and its majority.
    pub(super) fn outvoted_nodes(&self) -> Vec<(NodeId, Doubt)> {
        let Some(own) = self.trusted.filter(|_| self.doubt.is_none()) else {
            return Vec::new();
        };
        let differing = self.others.iter().filter(|(_, base)| !agree(own, *base));
        let outvoted = |(node, base): &(NodeId, i64)| {
            let ahead_ms = base.saturating_sub(own);
            (*node, Doubt::Outvoted { ahead_ms })
        };
        let outvoted: Vec<_> = differing.map(outvoted).collect();

        // In a tie, the others speak for themselves.
        let has_majority = outvoted.len() * 2 <= self.others.len();
        if has_majority { outvoted } else { Vec::new() }
    }

    pub(super) fn note_absence(&mut self, absence_ms: i64) {
        self.long_absence_ms = Some(absence_ms).filter(|ms| *ms > LONG_ABSENCE_MS);
    }

    pub(super) fn judge(&mut self, witnesses: Witnesses, now: Instant) {
        self.doubt = if witnesses.others.is_empty() {
            self.judge_alone(&witnesses, now)
        } else {
            self.judge_by_others(&witnesses)
        };

        if self.doubt.is_none() {
            self.trusted = Some(witnesses.own);
            self.majority = None;
            self.waiting = None;
        }
        self.others = witnesses.others;
        self.has_peers = witnesses.has_peers;
    }

    fn judge_by_others(&mut self, witnesses: &Witnesses) -> Option<Doubt> {
        let own = witnesses.own;
        let others = witnesses.others.iter().map(|(_, base)| *base);
        let all: Vec<i64> = others.chain([own]).collect();
        let twice_support = |base: i64| 2 * all.iter().filter(|it| agree(**it, base)).count();

        self.waiting = None;
        let is_tie = twice_support(own) == all.len();
        if twice_support(own) > all.len() || is_tie && self.covers(own) {
            return None;
        }

        if !is_tie {
            self.trusted = None;
        }
        let shared = all.iter().find(|base| twice_support(**base) > all.len());
        // A new controller knows only some clocks at first. That must not undo an earlier vote.
        let earlier = self
            .majority
            .filter(|base| is_tie && !agree(*base, own) && twice_support(*base) == all.len());
        self.majority = shared.copied().or(earlier);
        Some(match self.majority {
            Some(base) => Doubt::Outvoted {
                ahead_ms: own.saturating_sub(base),
            },
            None => {
                let differences = all.iter().map(|base| own.saturating_sub(*base));
                let ahead_ms = differences.max_by_key(|ms| ms.unsigned_abs()).unwrap_or(0);
                Doubt::Disputed { ahead_ms }
            }
        })
    }

    fn judge_alone(&mut self, witnesses: &Witnesses, now: Instant) -> Option<Doubt> {
        let own = witnesses.own;
        if self.covers(own) {
            return None;
        }

        // The end of the witnesses does not make a clock right.
        if let Some(base) = self.majority.filter(|_| witnesses.has_peers) {
            let ahead_ms = own.saturating_sub(base);
            return (!agree(own, base)).then_some(Doubt::Outvoted { ahead_ms });
        }

        let known = self.majority.take().or(self.trusted);
        self.trusted = known;
        let (doubt, wait) = match (known, self.long_absence_ms) {
            (Some(base), _) => {
                let ahead_ms = own.saturating_sub(base);
                (Doubt::Jumped { ahead_ms }, WAIT_AFTER_JUMP)
            }
            (None, Some(absence_ms)) if !witnesses.is_synchronised => {
                (Doubt::LongAbsence { absence_ms }, WAIT_AFTER_JUMP)
            }
            (None, Some(absence_ms)) if witnesses.has_peers => {
                (Doubt::LongAbsence { absence_ms }, WAIT_AFTER_START)
            }
            (None, Some(absence_ms)) => (Doubt::LongAbsence { absence_ms }, WAIT_AFTER_ABSENCE),
            (None, None) if witnesses.has_peers => (Doubt::NoWitness, WAIT_AFTER_START),
            (None, None) => return None,
        };

        // Each jump begins the wait anew.
        self.waiting.take_if(|(_, base)| !agree(*base, own));
        let (since, _) = *self.waiting.get_or_insert((now, own));
        (now.duration_since(since) < wait).then_some(doubt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 3_600_000;

    /// Plays comparisons of `(minute, own clock, other clocks)`, with clocks in days.
    fn play(mut trust: Trust, has_peers: bool, rounds: &[(u64, i64, &[i64])]) -> Trust {
        let start = Instant::now();
        for (minute, own, others) in rounds {
            let ids = (2..).map(NodeId);
            let witnesses = Witnesses {
                own: own * DAY,
                others: ids.zip(others.iter().map(|days| days * DAY)).collect(),
                has_peers,
                is_synchronised: true,
            };
            trust.judge(witnesses, start + Duration::from_secs(minute * 60));
        }
        trust
    }

    #[track_caller]
    fn check(has_peers: bool, rounds: &[(u64, i64, &[i64])], expected: Option<Doubt>) {
        let trust = play(Trust::default(), has_peers, rounds);
        let (_, own, _) = rounds[rounds.len() - 1];
        assert_eq!(trust.doubt(), expected);
        assert_eq!(trust.covers(own * DAY), expected.is_none());
    }

    #[test]
    fn the_majority_decides() {
        let outvoted = |days| {
            Some(Doubt::Outvoted {
                ahead_ms: days * DAY,
            })
        };
        check(true, &[(0, 0, &[0, 30])], None);
        check(true, &[(0, 30, &[0, 0])], outvoted(30));
        check(true, &[(0, 0, &[0, 0]), (1, -5, &[0, 0])], outvoted(-5));
        check(true, &[(0, 30, &[0, 0]), (1, 0, &[0, 0])], None);
        check(true, &[(0, 0, &[0, 0]), (1, 9, &[9, 9])], None);
        check(
            true,
            &[(0, 30, &[0, 0]), (1, 30, &[]), (900, 30, &[])],
            outvoted(30),
        );
    }

    #[test]
    fn a_tie_changes_nothing() {
        let disputed = Some(Doubt::Disputed { ahead_ms: 30 * DAY });
        check(true, &[(0, 30, &[0]), (900, 30, &[0])], disputed);
        check(true, &[(0, 0, &[0]), (1, 0, &[30])], None);
        check(true, &[(0, 0, &[0]), (1, 30, &[0])], disputed);

        let outvoted = Some(Doubt::Outvoted { ahead_ms: 30 * DAY });
        check(true, &[(0, 30, &[0, 0]), (1, 30, &[0])], outvoted);
        check(true, &[(0, 30, &[9, 9]), (1, 30, &[0])], disputed);
    }

    #[test]
    fn a_tie_at_the_start_is_no_verdict() {
        let lacks_witnesses = |rounds| play(Trust::default(), true, rounds).lacks_witnesses();
        assert!(lacks_witnesses(&[]));
        assert!(lacks_witnesses(&[(0, 30, &[])]));
        assert!(lacks_witnesses(&[(0, 30, &[0])]));
        assert!(!lacks_witnesses(&[(0, 30, &[0]), (1, 30, &[0, 0])]));
        assert!(!lacks_witnesses(&[(0, 0, &[0])]));
    }

    #[test]
    fn a_clock_without_a_time_service_waits_an_hour_after_a_long_absence() {
        let start = Instant::now();
        let mut trust = Trust::default();
        trust.note_absence(400 * DAY);

        for (minute, is_trusted) in [(0, false), (59, false), (60, true)] {
            let witnesses = Witnesses {
                own: 0,
                others: Vec::new(),
                has_peers: false,
                is_synchronised: false,
            };
            trust.judge(witnesses, start + Duration::from_secs(minute * 60));
            assert_eq!(trust.covers(0), is_trusted, "{minute}");
        }
    }

    #[test]
    fn only_a_steady_clock_of_a_node_that_is_alone_counts_its_wait() {
        let waited = |has_peers, rounds, days: i64| {
            let trust = play(Trust::default(), has_peers, rounds);
            let later = Instant::now() + Duration::from_secs(600);
            trust.waited(days * DAY, later).map(|it| it.as_secs() / 60)
        };
        assert_eq!(waited(false, &[(0, 0, &[]), (1, 30, &[])], 30), Some(9));
        assert_eq!(waited(false, &[(0, 0, &[]), (1, 30, &[])], 90), None);
        assert_eq!(waited(true, &[(0, 30, &[0, 0]), (1, 30, &[])], 30), None);
    }

    #[test]
    fn only_peers_can_explain_a_long_absence() {
        for has_peers in [true, false] {
            let mut trust = Trust::default();
            trust.note_absence(30 * DAY);
            let trust = play(trust, has_peers, &[(0, 30, &[])]);
            assert_eq!(trust.lacks_witnesses(), has_peers);
        }
    }

    #[test]
    fn only_a_majority_names_other_nodes() {
        let named = |rounds| play(Trust::default(), true, rounds).outvoted_nodes();
        let doubt = Doubt::Outvoted { ahead_ms: 30 * DAY };
        assert_eq!(named(&[(0, 0, &[0, 30])]), [(NodeId(3), doubt)]);
        assert_eq!(named(&[(0, 0, &[0]), (1, 0, &[30])]), []);
        assert_eq!(named(&[(0, 30, &[0, 0])]), []);
    }

    #[test]
    fn a_node_that_is_alone_waits_after_a_jump() {
        let jumped = |days| {
            Some(Doubt::Jumped {
                ahead_ms: days * DAY,
            })
        };
        check(false, &[(0, 0, &[])], None);
        check(
            false,
            &[(0, 0, &[]), (1, 30, &[]), (60, 30, &[])],
            jumped(30),
        );
        check(false, &[(0, 0, &[]), (1, 30, &[]), (61, 30, &[])], None);
        check(false, &[(0, 0, &[]), (1, 30, &[]), (2, 0, &[])], None);
        check(
            false,
            &[(0, 0, &[]), (1, 30, &[]), (61, 90, &[])],
            jumped(90),
        );
    }

    #[test]
    fn a_start_without_witnesses_waits_if_they_are_expected_or_much_time_has_passed() {
        check(true, &[(0, 0, &[]), (9, 0, &[])], Some(Doubt::NoWitness));
        check(true, &[(0, 0, &[]), (10, 0, &[])], None);

        for (has_peers, absence_ms, minutes, is_trusted) in [
            (false, DAY, 0, true),
            (false, 2 * DAY, 0, false),
            (false, 2 * DAY, 1, true),
            (true, 2 * DAY, 9, false),
            (true, 2 * DAY, 10, true),
        ] {
            let mut trust = Trust::default();
            trust.note_absence(absence_ms);
            let trust = play(trust, has_peers, &[(0, 0, &[]), (minutes, 0, &[])]);
            assert_eq!(trust.covers(0), is_trusted, "{absence_ms} {minutes}");
        }
    }
}
