//! Each action in each state.
use super::player::*;
use crate::{Init, Version};
use base::Offset;
use coordinator::Refusal;

/// A producer that has brought its transactional id to `state`, with the stored epoch 5.
fn in_state(state: State, version: Version) -> Player {
    let has_ended = !matches!(state, State::Empty | State::Ongoing);
    let epoch = if has_ended && version == V2 { 4 } else { 5 };
    let mut player = Player::at_epoch(epoch);
    if state != State::Empty {
        assert_eq!(player.act(add(epoch, version)), DONE);
    }
    if let State::Prepare(decided) | State::Complete(decided) = state {
        assert_eq!(player.act(end(epoch, decided, version)), continues(1, 5));
    }
    if let State::Complete(_) = state {
        player.write_markers();
    }
    assert_eq!(player.state(), (state, 5));
    player
}

/// Compares the response and the new state, in each of [`State::ALL`], with a row of short texts.
#[track_caller]
fn check(version: Version, action: &Action, expected: [&str; 6]) {
    let found = State::ALL.map(|state| {
        let mut player = in_state(state, version);
        let token = player.begin(action.clone());
        let response = match player.responses.remove(&token) {
            None => "wait".to_owned(),
            Some(Ok(Reply::Producer(producer))) => format!("ok {}", producer.epoch),
            Some(Ok(Reply::Missing(missing))) if !missing.is_empty() => "missing".to_owned(),
            Some(Ok(_)) => "ok".to_owned(),
            Some(Err(Error::Fenced { .. })) => "fenced".to_owned(),
            Some(Err(Error::InvalidState(_))) => "invalid".to_owned(),
            Some(Err(Error::UnknownProducer(_))) => "unknown".to_owned(),
            Some(Err(error)) => error.to_string(),
        };

        match player.state() {
            after if after == (state, 5) => response,
            (state, epoch) => format!("{response}, {} {epoch}", state.name()),
        }
    });
    assert_eq!(found, expected);
}

#[test]
fn partitions_are_added_and_verified() {
    for version in [V1, V2] {
        let begun = "ok, Ongoing 5";
        check(
            version,
            &add(5, version),
            [begun, "ok", "wait", "wait", begun, begun],
        );

        let verify = |epoch, index| Action::Verify(producer(1, epoch), partitions(&[index]));
        check(
            version,
            &verify(5, 0),
            ["missing", "ok", "wait", "wait", "missing", "missing"],
        );
        check(
            version,
            &verify(5, 1),
            ["missing", "missing", "wait", "wait", "missing", "missing"],
        );
        for epoch in [4, 6] {
            check(version, &add(epoch, version), ["fenced"; 6]);
            check(version, &verify(epoch, 0), ["fenced"; 6]);
        }

        check(
            version,
            &Action::Add(producer(9, 5), partitions(&[0]), version),
            ["unknown"; 6],
        );
    }
}

#[test]
fn version_1_ends_in_the_same_epoch() {
    let committed = "ok 5, PrepareCommit 5";
    let aborted = "ok 5, PrepareAbort 5";
    check(
        V1,
        &end(5, Commit, V1),
        ["invalid", committed, "wait", "invalid", "ok 5", "invalid"],
    );
    check(
        V1,
        &end(5, Abort, V1),
        ["invalid", aborted, "invalid", "wait", "invalid", "ok 5"],
    );
    check(V1, &end(4, Abort, V1), ["fenced"; 6]);
    check(V1, &Action::End(producer(9, 5), Abort, V1), ["unknown"; 6]);
}

#[test]
fn version_2_ends_with_a_new_epoch() {
    let committed = "ok 6, PrepareCommit 6";
    let aborted = "ok 6, PrepareAbort 6";
    let empty = "ok 6, CompleteAbort 6";
    check(
        V2,
        &end(5, Commit, V2),
        ["invalid", committed, "wait", "wait", "invalid", "invalid"],
    );
    check(
        V2,
        &end(5, Abort, V2),
        [empty, aborted, "wait", "wait", empty, empty],
    );
    check(
        V2,
        &end(4, Commit, V2),
        ["fenced", "fenced", "wait", "fenced", "ok 5", "fenced"],
    );
    check(
        V2,
        &end(4, Abort, V2),
        ["fenced", "fenced", "invalid", "wait", "invalid", "ok 5"],
    );
    check(V2, &end(3, Abort, V2), ["fenced"; 6]);
    check(V2, &end(6, Abort, V2), ["fenced"; 6]);
    check(V2, &Action::End(producer(9, 5), Abort, V2), ["unknown"; 6]);
}

#[test]
fn init_bumps_the_epoch_and_aborts_what_is_open() {
    let bumped = "ok 6, Empty 6";
    let aborting = "wait, PrepareAbort 6";
    let same = "ok 5, Empty 5";
    for version in [V1, V2] {
        for current in [None, Some(producer(1, 5))] {
            check(
                version,
                &init(current),
                [bumped, aborting, "wait", "wait", bumped, bumped],
            );
        }
        check(version, &init(Some(producer(1, 3))), ["fenced"; 6]);
        check(version, &init(Some(producer(9, 5))), ["fenced"; 6]);
    }

    check(V1, &init(Some(producer(1, 4))), ["fenced"; 6]);
    check(
        V2,
        &init(Some(producer(1, 4))),
        ["fenced", "fenced", "wait", "wait", same, same],
    );
}

#[test]
fn init_is_answered_when_the_abort_is_complete() {
    for (current, epoch) in [(None, 7), (Some(producer(1, 5)), 6)] {
        let mut player = in_state(State::Ongoing, V1);
        let token = player.begin(init(current));
        assert_eq!(
            (player.markers[0].producer, player.markers[0].end),
            (producer(1, 6), Abort)
        );
        player.write_markers();
        assert_eq!(player.responses[&token], continues(1, epoch));
    }
}

#[test]
fn a_producer_may_repeat_its_init_until_it_has_a_successor() {
    let mut player = Player::at_epoch(5);
    for _ in 0..3 {
        assert_eq!(player.act(init(Some(producer(1, 5)))), continues(1, 6));
    }
    assert_eq!(player.act(init(None)), continues(1, 7));
    assert_eq!(player.act(init(Some(producer(1, 5)))), fenced(5, 7));
    assert_eq!(player.act(add(7, V2)), DONE);
    assert_eq!(player.act(init(Some(producer(1, 6)))), fenced(6, 7));
    assert_eq!(
        player.state(),
        (State::Ongoing, 7),
        "a zombie aborts nothing"
    );
}

#[test]
fn waiting_requests_share_the_batch_that_completes() {
    let mut player = in_state(State::Prepare(Commit), V2);
    let tokens =
        [1, 2].map(|index| player.begin(Action::Add(producer(1, 5), partitions(&[index]), V2)));
    let batches = player.log.batches;
    player.pass(99);
    player.write_markers();
    assert!(tokens.iter().all(|token| player.responses[token] == DONE));
    assert_eq!(
        (player.log.batches, player.stored().partitions),
        (batches + 1, partitions(&[1, 2]))
    );
}

#[test]
fn a_request_waits_for_a_limited_time() {
    let mut player = in_state(State::Prepare(Commit), V2);
    let token = player.begin(add(5, V2));
    player.pass(100);
    assert_eq!(player.responses[&token], Err(Error::ConcurrentTransactions));
    player.write_markers();
    assert_eq!(player.state(), (State::Complete(Commit), 5));
}

#[test]
fn nothing_leaves_before_its_record_is_committed() {
    let mut player = Player::at_epoch(5);
    player.log.held_at = Some(Offset(player.log.records.len() as i64));
    let verify = Action::Verify(producer(1, 5), partitions(&[0]));
    let tokens = [
        add(5, V2),
        add(5, V2),
        verify,
        end(5, Commit, V2),
        add(5, V2),
    ]
    .map(|action| player.begin(action));
    assert!(
        tokens
            .iter()
            .all(|token| !player.responses.contains_key(token))
            && player.markers.is_empty()
    );
    player.release_high_watermark();
    assert!(
        tokens
            .iter()
            .all(|token| player.responses.contains_key(token))
            && player.markers.len() == 1
    );
    player.reload();
    assert_eq!(
        player.markers[0].after,
        Offset(player.log.records.len() as i64)
    );
}

#[test]
fn a_transaction_times_out_from_its_first_partition() {
    for reloads in [false, true] {
        let mut player = in_state(State::Ongoing, V1);
        player.pass(30_000);
        assert_eq!(
            player.act(Action::Add(producer(1, 5), partitions(&[1]), V1)),
            DONE
        );
        if reloads {
            player.reload();
        }

        player.pass(29_999);
        assert_eq!(player.state(), (State::Ongoing, 5));
        player.pass(1);
        assert_eq!(player.state(), (State::Prepare(Abort), 6));
        player.write_markers();
        assert_eq!(
            player.act(init(Some(producer(1, 5)))),
            continues(1, 6),
            "the producer can recover"
        );
    }
}

#[test]
fn a_stepped_clock_changes_no_timeout() {
    for (step_ms, reloads) in [(3_600_000, false), (-3_600_000, false), (-3_600_000, true)] {
        let mut player = in_state(State::Ongoing, V2);
        player.now.unix_ms += step_ms;
        if reloads {
            player.reload();
        }
        player.pass(59_999);
        assert_eq!(player.state(), (State::Ongoing, 5));
        player.pass(1);
        assert_eq!(player.state(), (State::Prepare(Abort), 6));
    }
}

#[test]
fn only_idle_ids_expire() {
    const WEEK_MS: i64 = 7 * 24 * 3_600_000;
    for state in State::ALL {
        let mut player = in_state(state, V2);
        player.pass(WEEK_MS - 3_600_000);
        assert_eq!(player.driver.core().counts().ids, 1);
        player.log.refusal = Some(Refusal::NotEnoughReplicas);
        player.pass(3_600_000);
        player.log.refusal = None;
        player.pass(100);

        let is_idle = matches!(state, State::Empty | State::Complete(_));
        assert_eq!(
            player.ask(Request::Describe(ID)) == Err(Error::NotFound),
            is_idle,
            "{state:?}"
        );

        if is_idle {
            assert!(matches!(
                player.act(add(5, V2)),
                Err(Error::UnknownProducer(_))
            ));
            assert_eq!(player.act(init(Some(producer(1, 5)))), continues(2, 0));
        }
    }
}

#[test]
fn ids_and_timeouts_have_limits() {
    let mut player = Player::new();
    for (timeout_ms, is_valid) in [
        (-1, false),
        (0, false),
        (1, true),
        (900_000, true),
        (900_001, false),
    ] {
        let response = player.act(Action::Init(Init {
            timeout_ms,
            current: None,
        }));
        assert_eq!(
            !matches!(response, Err(Error::InvalidTimeout { .. })),
            is_valid,
            "{timeout_ms}"
        );
    }

    for (length, is_valid) in [(0, false), (32_767, true), (32_768, false)] {
        let token = player.begin_for(&"x".repeat(length).into(), init(None));
        assert_eq!(
            player.responses[&token] != Err(Error::InvalidId(length)),
            is_valid,
            "{length}"
        );
    }
}
