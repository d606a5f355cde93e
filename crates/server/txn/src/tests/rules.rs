//! Cases that coordinators have got wrong.
use super::player::*;
use coordinator::Refusal;

/// KAFKA-17754
#[test]
fn a_delayed_end_does_not_end_the_next_transaction() {
    for delayed in [Commit, Abort] {
        let mut player = Player::at_epoch(0);
        assert_eq!(player.act(add(0, V2)), DONE);
        assert_eq!(player.act(end(0, delayed, V2)), continues(1, 1));
        // The copy waits behind the first partition of the next transaction.
        let added = player.begin(add(1, V2));
        let repeated = player.begin(end(0, delayed, V2));
        player.write_markers();
        assert_eq!(
            (&player.responses[&added], &player.responses[&repeated]),
            (&DONE, &fenced(0, 1))
        );
        assert_eq!(player.act(end(0, delayed, V2)), fenced(0, 1));
        assert_eq!(player.state(), (State::Ongoing, 1));
    }
}

/// KAFKA-20785
#[test]
fn a_commit_after_the_coordinators_abort_is_fenced() {
    for version in [V1, V2] {
        let mut player = Player::at_epoch(0);
        assert_eq!(player.act(add(0, version)), DONE);
        player.pass(TIMEOUT_MS.into());
        assert_eq!(player.act(end(0, Commit, version)), fenced(0, 1));
        player.write_markers();
        assert_eq!(player.act(end(0, Commit, version)), fenced(0, 1));
    }
}

/// KAFKA-18660, KAFKA-20310
#[test]
fn the_last_epoch_leads_to_a_new_id_wherever_the_shard_is_reloaded() {
    for (reloads, decided) in (0..8).flat_map(|reloads| [(reloads, Commit), (reloads, Abort)]) {
        let mut player = Player::at_epoch(32_766);
        let reload = |player: &mut Player, step: u32| {
            if reloads >> step & 1 == 1 {
                player.reload();
            }
        };
        assert_eq!(player.act(add(32_766, V2)), DONE);
        reload(&mut player, 0);
        assert_eq!(player.act(end(32_766, decided, V2)), continues(2, 0));
        reload(&mut player, 1);
        assert_eq!(player.markers[0].producer, producer(1, 32_767));

        let next = Action::Add(producer(2, 0), partitions(&[0]), V2);
        let early = player.begin(next.clone());
        player.pass(100);
        assert_eq!(player.responses[&early], Err(Error::ConcurrentTransactions));
        player.write_markers();
        reload(&mut player, 2);
        assert_eq!(player.act(end(32_766, decided, V2)), continues(2, 0));
        assert_eq!(player.act(next), DONE);
        assert_eq!(player.act(end(32_766, decided, V2)), fenced(32_766, 0));
    }
}

#[test]
fn no_client_gets_the_epoch_of_the_last_markers() {
    let last = Some(producer(1, 32_766));
    for action in [end(32_766, Abort, V2), init(last), init(None)] {
        let mut player = Player::at_epoch(32_766);
        assert_eq!(player.act(add(32_766, V2)), DONE);
        player.pass(TIMEOUT_MS.into());
        player.write_markers();
        player.reload();
        assert_eq!(player.act(add(32_767, V2)), fenced(32_767, 32_767));
        assert_eq!(player.act(action), continues(2, 0));
    }
}

#[test]
fn init_in_the_last_epoch_gives_a_new_id() {
    let last = Some(producer(1, 32_766));
    let mut player = Player::at_epoch(32_766);
    assert_eq!(
        [player.act(init(last)), player.act(init(last))],
        [continues(2, 0), continues(2, 0)]
    );
    player.reload();
    assert_eq!(player.act(init(last)), continues(2, 1));

    let mut player = Player::at_epoch(32_766);
    assert_eq!(player.act(init(None)), continues(2, 0));
    assert_eq!(player.act(init(last)), fenced(32_766, 0));
}

/// KAFKA-9666, KAFKA-19367
#[test]
fn an_unwritable_log_uses_up_no_epochs() {
    let mut player = Player::at_epoch(0);
    assert_eq!(player.act(add(0, V1)), DONE);
    player.log.refusal = Some(Refusal::NotEnoughReplicas);
    for _ in 0..100 {
        assert_eq!(
            player.act(init(None)),
            Err(Refusal::NotEnoughReplicas.into())
        );
        player.pass(1000);
    }

    assert_eq!(
        (player.state(), player.markers.len()),
        ((State::Ongoing, 0), 0)
    );
    player.log.refusal = None;
    player.pass(100);
    assert_eq!(player.state(), (State::Prepare(Abort), 1));
}

#[test]
fn no_transaction_stays_prepared() {
    let mut player = Player::at_epoch(0);
    assert_eq!(player.act(add(0, V2)), DONE);
    assert_eq!(player.act(end(0, Commit, V2)), continues(1, 1));
    player.pass(2 * i64::from(TIMEOUT_MS));
    player.reload();
    assert_eq!(
        (player.markers[0].end, &player.markers[0].partitions),
        (Commit, &partitions(&[0]))
    );
    player.log.refusal = Some(Refusal::NotEnoughReplicas);
    player.write_markers();
    player.pass(100);
    assert_eq!(player.state(), (State::Prepare(Commit), 1));
    player.log.refusal = None;
    player.pass(100);
    assert_eq!(player.state(), (State::Complete(Commit), 1));
}
