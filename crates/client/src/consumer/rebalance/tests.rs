use super::*;
use crate::TopicPartition;

/// What happens to the consumer, in order.
enum Event {
    /// The group says this from now on: its change of this number, and whether the member is in the
    /// group.
    Group(Option<(u64, Change)>, bool),
    /// The commit of this number ends.
    Ends(u64, CommitOutcome),
    /// The listener has heard.
    Hears,
    Parts,
}
use CommitOutcome::*;
use Event::*;

fn partitions(of: &[i32]) -> Partitions {
    of.iter()
        .map(|&partition| TopicPartition::new("t", partition))
        .collect()
}

fn revoke(number: u64, of: &[i32]) -> Event {
    Group(Some((number, Change::Revoke(partitions(of)))), true)
}

fn assign(number: u64, of: &[i32]) -> Event {
    Group(Some((number, Change::Assign(partitions(of)))), true)
}

/// The member is out, and has lost these.
fn lose(number: u64, of: &[i32]) -> Event {
    Group(Some((number, Change::Lose(partitions(of)))), false)
}

fn shown(what: &str, partitions: &Partitions) -> String {
    let numbers: String = partitions
        .iter()
        .map(|at| format!(" {}", at.partition))
        .collect();
    format!("{what}{numbers}")
}

fn change(change: &Change) -> String {
    match change {
        Change::Revoke(partitions) => shown("revoked", partitions),
        Change::Lose(partitions) => shown("lost", partitions),
        Change::Assign(partitions) => shown("assigned", partitions),
    }
}

/// Plays the events to a consumer that has partitions 0 and 1, and shows each step that it takes,
/// and `done` with the number of what was carried out.
#[track_caller]
fn check(events: Vec<Event>, expected: &[&str]) {
    let mut rebalance = Rebalance::default();
    let mut owned = partitions(&[0, 1]);
    let mut group: (Option<(u64, Change)>, bool) = (None, true);
    let mut seen = Vec::new();
    for event in events {
        match event {
            Group(offered, is_member) => group = (offered, is_member),
            Ends(commit, how) => {
                rebalance.committed(commit, how);
            }
            Hears => {
                let CompletedChange { number, change } =
                    rebalance.listener_notified().expect("something was told");
                match &change {
                    Change::Assign(partitions) => owned.extend(partitions.iter().cloned()),
                    Change::Revoke(gone) | Change::Lose(gone) => {
                        owned.retain(|at| !gone.contains(at));
                    }
                }
                seen.push(format!(
                    "done {}",
                    number.map_or("parting".to_owned(), |number| number.to_string())
                ));
            }
            Parts => rebalance.part(),
        }

        // A poll that is given up and begun again changes nothing.
        for _ in 0..2 {
            let standing = GroupState {
                change: group.0.as_ref(),
                is_member: group.1,
            };
            seen.extend(
                rebalance
                    .next(standing, || owned.clone())
                    .map(|step| match step {
                        RebalanceAction::Commit(commit, partitions) => {
                            shown(&format!("commit {commit}:"), &partitions)
                        }
                        RebalanceAction::Tell(told) => change(&told),
                    }),
            );
        }
    }
    assert_eq!(seen, expected);
}

#[test]
fn a_revocation_commits_and_then_tells_once() {
    check(vec![revoke(7, &[1])], &["commit 1: 1"]);
    check(
        vec![revoke(7, &[1]), Ends(1, Ended)],
        &["commit 1: 1", "revoked 1"],
    );
    check(
        vec![revoke(7, &[1]), Ends(1, Ended), Hears],
        &["commit 1: 1", "revoked 1", "done 7"],
    );
    check(
        vec![
            revoke(7, &[1]),
            Ends(1, Ended),
            Hears,
            assign(8, &[2]),
            Hears,
            Group(None, true),
        ],
        &["commit 1: 1", "revoked 1", "done 7", "assigned 2", "done 8"],
    );
}

#[test]
fn what_is_others_by_now_is_lost() {
    // Before the poll, while the commit goes on, by its response, and between the commit and the
    // telling.
    check(vec![lose(8, &[0, 1]), Hears], &["lost 0 1", "done 8"]);
    check(
        vec![revoke(7, &[1]), lose(8, &[0, 1]), Hears],
        &["commit 1: 1", "lost 0 1", "done 8"],
    );
    check(
        vec![revoke(7, &[1]), Ends(1, NotAMember), Hears],
        &["commit 1: 1", "lost 1", "done 7"],
    );
    check(
        vec![
            Group(Some((7, Change::Revoke(partitions(&[1])))), false),
            Hears,
        ],
        &["lost 1", "done 7"],
    );

    // The response to a commit that was given up says nothing of the next.
    check(
        vec![
            revoke(7, &[1]),
            lose(8, &[0]),
            Ends(1, NotAMember),
            Hears,
            revoke(9, &[1]),
        ],
        &["commit 1: 1", "lost 0", "done 8", "commit 2: 1"],
    );
}

#[test]
fn what_was_told_stays_told() {
    check(
        vec![
            revoke(7, &[1]),
            Ends(1, Ended),
            lose(8, &[0, 1]),
            Hears,
            Hears,
        ],
        &["commit 1: 1", "revoked 1", "done 7", "lost 0", "done 8"],
    );
    check(
        vec![assign(7, &[2]), lose(8, &[0, 1, 2]), Hears, Hears],
        &["assigned 2", "done 7", "lost 0 1 2", "done 8"],
    );
}

#[test]
fn a_consumer_parts_from_all_that_it_has() {
    check(
        vec![Parts, Ends(1, Ended), Hears],
        &["commit 1: 0 1", "revoked 0 1", "done parting"],
    );

    // After the change under way, and in place of what else the group wants.
    check(
        vec![
            revoke(7, &[1]),
            Parts,
            Ends(1, Ended),
            Hears,
            assign(8, &[2]),
            Ends(2, Ended),
            Hears,
        ],
        &[
            "commit 1: 1",
            "revoked 1",
            "done 7",
            "commit 2: 0",
            "revoked 0",
            "done parting",
            "assigned 2",
        ],
    );

    // From a group that has put it out.
    check(
        vec![lose(8, &[0, 1]), Hears, Parts],
        &["lost 0 1", "done 8", "lost"],
    );
    check(
        vec![Group(None, false), Parts, Hears],
        &["lost 0 1", "done parting"],
    );
    check(
        vec![Parts, lose(8, &[0, 1]), Hears],
        &["commit 1: 0 1", "lost 0 1", "done parting", "lost"],
    );
}
