//! What the coordinator tells a partition about an open transaction, and what it does when its own
//! log has lost its tail.
use super::player::*;
use crate::{
    Inquiry,
    Resolution::{self, End, Pending},
    Version,
};

/// Plays a step for each letter: `w` writes, `c` and `a` begin a commit or an abort, `.` completes
/// it, and `i` starts a new producer. `W` is the write that is still open in the partition. Returns
/// the state after the inquiry.
#[track_caller]
fn check(version: Version, steps: &str, may_lack_marker: bool, expected: Resolution) -> State {
    let mut player = Player::at_epoch(0);
    let mut open = None;
    for step in steps.chars() {
        player.pass(10);
        let epoch = player.state().1;
        if matches!(step, 'W' | 'L') {
            let producer = producer(1, epoch);
            let timestamp_ms = player.now.unix_ms;
            open = Some(Inquiry {
                producer,
                topic: "t".into(),
                partition: 0,
                timestamp_ms,
                may_lack_marker,
            });
        }

        match step {
            'w' | 'W' => drop(player.act(add(epoch, version)).unwrap()),
            'c' | 'a' => {
                drop(
                    player
                        .act(end(
                            epoch,
                            if step == 'c' { Commit } else { Abort },
                            version,
                        ))
                        .unwrap(),
                );
            }
            'i' => drop(player.act(init(None)).unwrap()),
            _ => player.write_markers(),
        }
    }

    player.reload();
    assert_eq!(
        player.ask(Request::Resolve(open.unwrap())),
        Ok(Reply::Resolved(expected)),
        "{version:?} {steps}"
    );
    player.state().0
}

#[test]
fn a_transaction_ends_as_it_did_before() {
    for version in [V1, V2] {
        for steps in ["W", "Wc", "Wa", "wc.W", "wa.Wc"] {
            check(version, steps, true, Pending);
        }
        for steps in ["Wc.", "wc.Wc.wc.", "Wc.iwa.", "Wc.iw", "wa.iWc."] {
            check(version, steps, true, End(Commit));
        }
        for steps in ["Wa.", "Wa.wc", "wc.Wa.wc.", "Wa.iwc.", "Wa.iw"] {
            check(version, steps, true, End(Abort));
        }
    }
    check(V2, "wa.Wc.wa.w", true, End(Commit));
}

#[test]
fn what_is_not_certain_is_aborted() {
    check(V1, "wa.Wc.", true, End(Abort));
    check(V2, "Wc.wc.wc.wc.wc.", true, End(Abort));
    for steps in ["Wa.w", "wa.W"] {
        assert_eq!(check(V1, steps, true, End(Abort)), State::Prepare(Abort));
    }
    assert_eq!(check(V1, "wa.W", false, Pending), State::Ongoing);
    // `L` is a write whose record the coordinator has lost.
    for version in [V1, V2] {
        check(version, "wc.L", false, End(Abort));
    }
}

#[test]
fn no_lost_epoch_is_given_out_again() {
    let mut player = Player::at_epoch(3);
    player.pass(10);
    assert_eq!(player.ask(Request::TailLost(player.now.unix_ms)), DONE);
    assert_eq!(player.act(init(None)), continues(2, 0));
    assert_eq!(player.act(init(None)), continues(2, 1));
}

#[test]
fn no_producer_from_before_a_restore_commits() {
    for version in [V1, V2] {
        let mut player = Player::at_epoch(3);
        player.restore();
        assert_eq!(player.act(add(3, version)), fenced(3, 3));

        let mut player = Player::at_epoch(3);
        assert_eq!(player.act(add(3, version)), DONE);
        player.restore();
        assert!(matches!(
            player.act(end(3, Commit, version)),
            Err(Error::Fenced { .. })
        ));
        player.pass(1);
        player.write_markers();
        assert_eq!(player.stored().state, State::Complete(Abort));
        assert_eq!(player.act(init(None)), continues(2, 0));
        assert_eq!(
            player.act(Action::Add(producer(2, 0), partitions(&[0]), version)),
            DONE
        );
    }
}
