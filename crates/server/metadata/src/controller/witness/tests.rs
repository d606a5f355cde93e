use super::*;
use std::ops::Range;

const TIMEOUT: Duration = Duration::from_millis(1600);
const END: u64 = 7000;

/// What goes wrong, and in which milliseconds.
enum Fault {
    Pause(i32, Range<u64>),
    /// Keepalives from the first node do not reach the second.
    Cut(i32, i32, Range<u64>),
}
use Fault::{Cut, Pause};

fn keepalive(id: i32, timeout: Duration, suspects: BTreeSet<NodeId>) -> Keepalive {
    Keepalive {
        node: NodeId(id),
        broker_epoch: BrokerEpoch(7),
        timeout,
        suspects,
    }
}

/// Runs the nodes 1 to 6, of which the first ones vote. Compares which nodes are confirmed at node
/// 1, and when first.
#[track_caller]
fn check(voters: i32, faults: &[Fault], expected: &[(i32, u64)]) {
    let start = Instant::now();
    let mut nodes = (1..=6)
        .map(|id| (id, Witness::new(NodeId(id), TIMEOUT, start)))
        .collect_map();
    let mut confirmed = BTreeMap::new();
    for ms in (0..END).step_by(100) {
        let now = start + Duration::from_millis(ms);
        let arrives = |from, to| {
            !faults.iter().any(|fault| match fault {
                Pause(id, time) => [from, to].contains(id) && time.contains(&ms),
                Cut(a, b, time) => (*a, *b) == (from, to) && time.contains(&ms),
            })
        };

        for from in (1..=6).filter(|id| arrives(*id, *id)) {
            nodes
                .get_mut(&from)
                .unwrap()
                .tick((1..=voters).map(NodeId).collect_set(), now);
            let sent = keepalive(from, TIMEOUT, nodes[&from].suspects(now));
            for to in (1..=6).filter(|to| arrives(from, *to)) {
                nodes.get_mut(&to).unwrap().receive(sent.clone(), now);
            }
        }

        for node in nodes[&1].confirmed(now) {
            confirmed.entry(node.id.0).or_insert(ms);
        }
    }
    assert_eq!(confirmed.into_iter().collect::<Vec<_>>(), expected);
}

#[test]
fn a_silence_is_confirmed_at_the_timeout() {
    check(3, &[], &[]);
    check(3, &[Pause(3, 1000..END)], &[(3, 2500)]);
    check(3, &[Pause(6, 1000..END)], &[(6, 2500)]);
    check(
        5,
        &[Pause(4, 1000..END), Pause(5, 1200..END)],
        &[(4, 2500), (5, 2700)],
    );
    check(3, &[Pause(6, 1000..2500), Pause(6, 2600..4100)], &[]);
}

#[test]
fn a_node_that_never_sent_a_keepalive_is_not_silent() {
    check(3, &[Pause(6, 0..END)], &[]);
}

#[test]
fn it_takes_a_majority_of_the_voters_and_at_least_two() {
    let cut = |to| Cut(6, to, 1000..END);
    check(1, &[Pause(6, 1000..END)], &[]);
    check(2, &[Pause(2, 1000..END)], &[]);
    check(3, &[cut(1), cut(4), cut(5)], &[]);
    check(3, &[cut(2), cut(3)], &[]);
    check(3, &[cut(1), cut(2)], &[(6, 2500)]);
    check(5, &[cut(1), cut(2)], &[]);
}

#[test]
fn the_report_of_a_voter_ends_with_it() {
    check(
        3,
        &[
            Cut(6, 2, 100..END),
            Pause(2, 2000..END),
            Cut(6, 1, 2000..END),
        ],
        &[(2, 3500)],
    );
}

#[test]
fn witnesses_that_were_paused_or_cut_off_count_anew() {
    check(
        3,
        &[
            Pause(1, 1000..3000),
            Pause(2, 1000..3000),
            Pause(3, 1000..4000),
        ],
        &[],
    );
    check(
        3,
        &[Pause(1, 1500..2100), Pause(6, 1000..END)],
        &[(6, 3700)],
    );
    check(
        3,
        &[
            Cut(1, 2, 1000..3000),
            Cut(2, 1, 1000..3000),
            Pause(3, 1000..4000),
        ],
        &[],
    );
}

#[test]
fn a_suspicion_begins_at_the_longer_timeout_and_is_forgotten() {
    for (timeout_ms, expected) in [(500, 1600..8000), (3000, 3000..15_000)] {
        let start = Instant::now();
        let mut witness = Witness::new(NodeId(1), TIMEOUT, start);
        witness.receive(
            keepalive(3, Duration::from_millis(timeout_ms), BTreeSet::new()),
            start,
        );

        for ms in (0..20_000).step_by(100) {
            let now = start + Duration::from_millis(ms);
            witness.receive(keepalive(2, TIMEOUT, BTreeSet::new()), now);
            witness.tick([1, 2, 3].map(NodeId).into(), now);
            assert_eq!(
                witness.suspects(now).contains(&NodeId(3)),
                expected.contains(&ms),
                "at {ms}"
            );
            assert!(
                witness.suspects(now + TIMEOUT).is_empty(),
                "the witness was paused"
            );
        }
    }
}
