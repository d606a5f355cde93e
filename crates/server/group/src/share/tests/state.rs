use super::{Store, TOPIC, key};
use crate::{
    share::{
        StateBatch,
        state::{Error, Operation::*, Request, ShareState},
    },
    tests::player::Entry,
};
use base::{LeaderEpoch, Offset};
use coordinator::Refusal;

fn state(epochs: (i32, i32), start_offset: i64, batches: &[(i64, i64, i8, i16)]) -> ShareState {
    let batch = |&(first, last, state, delivery_count)| StateBatch {
        first: Offset(first),
        last: Offset(last),
        state,
        delivery_count,
    };
    ShareState {
        state_epoch: epochs.0,
        leader_epoch: LeaderEpoch(epochs.1),
        start_offset: Offset(start_offset),
        complete_count: 0,
        batches: batches.iter().map(batch).collect(),
    }
}

fn initialized(groups: &[&str]) -> Store {
    let mut store = Store::new();
    for group in groups {
        assert!(
            store
                .execute(
                    group,
                    Initialize {
                        state_epoch: 1,
                        start_offset: Offset::NONE
                    }
                )
                .is_ok()
        );
    }
    store
}

#[test]
fn the_key_is_the_one_of_find_coordinator() {
    assert_eq!(key("g").to_string(), "g:AAAAAAAAAAAAAAAAAAAABw:0");
}

#[test]
fn writes_give_the_same_state_in_any_order() {
    let writes = [
        state((1, 0), 0, &[(0, 9, 0, 1)]),
        state((1, 0), 2, &[(3, 5, 2, 2), (6, 6, 3, 1)]),
        state((1, 0), 2, &[(6, 6, 4, 1), (8, 12, 0, 1)]),
    ];
    for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0], [2, 0, 1]] {
        let mut store = initialized(&["g"]);
        for index in order {
            assert!(store.execute("g", Write(writes[index].clone())).is_ok());
        }
        let expected = state(
            (1, 0),
            2,
            &[(2, 2, 0, 1), (3, 5, 2, 2), (6, 6, 4, 1), (7, 12, 0, 1)],
        );
        assert_eq!(store.execute("g", Read(LeaderEpoch(0))), Ok(expected));
    }
}

#[test]
fn both_epochs_fence() {
    let mut store = initialized(&["g"]);
    assert_eq!(
        store.execute("other", Read(LeaderEpoch(0))),
        Err(Error::Uninitialized)
    );
    assert_eq!(
        store.execute("other", Write(state((1, 0), 0, &[]))),
        Err(Error::Uninitialized)
    );
    assert_eq!(store.execute("other", Summarize), Ok(ShareState::default()));
    assert!(store.execute("g", Read(LeaderEpoch(3))).is_ok());

    let old_leader = Err(Error::FencedLeaderEpoch {
        sent: 2,
        current: 3,
    });
    assert_eq!(store.execute("g", Write(state((1, 2), 5, &[]))), old_leader);
    assert!(
        store
            .execute(
                "g",
                Initialize {
                    state_epoch: 2,
                    start_offset: Offset(1)
                }
            )
            .is_ok()
    );
    assert_eq!(store.execute("g", Read(LeaderEpoch(2))), old_leader);

    let old_state = Err(Error::FencedStateEpoch {
        sent: 1,
        current: 2,
    });
    assert_eq!(store.execute("g", Write(state((1, 3), 5, &[]))), old_state);
    assert_eq!(
        store.execute(
            "g",
            Initialize {
                state_epoch: 1,
                start_offset: Offset(9)
            }
        ),
        old_state
    );
    assert_eq!(store.execute("g", Summarize), Ok(state((2, 3), 1, &[])));
}

#[test]
fn a_write_for_deleted_state_does_not_reach_the_new_state() {
    for state_epoch in [4, 6] {
        let mut store = Store::new();
        assert!(
            store
                .execute(
                    "g",
                    Initialize {
                        state_epoch: 5,
                        start_offset: Offset(7)
                    }
                )
                .is_ok()
        );

        let late = || Write(state((5, 0), 7, &[(7, 9, 0, 1)]));
        assert!(store.execute("g", Delete).is_ok());
        assert_eq!(store.execute("g", late()), Err(Error::Uninitialized));
        assert!(
            store
                .execute(
                    "g",
                    Initialize {
                        state_epoch,
                        start_offset: Offset(0)
                    }
                )
                .is_ok()
        );
        assert_eq!(
            store.execute("g", late()),
            Err(Error::FencedStateEpoch {
                sent: 5,
                current: state_epoch
            })
        );
        assert_eq!(
            store.execute("g", Read(LeaderEpoch(0))),
            Ok(state((state_epoch, 0), 0, &[]))
        );
    }
}

#[test]
fn a_repeated_initialization_keeps_the_progress() {
    let mut store = initialized(&["g"]);
    assert!(store.execute("g", Write(state((1, 0), 5, &[]))).is_ok());
    assert!(
        store
            .execute(
                "g",
                Initialize {
                    state_epoch: 1,
                    start_offset: Offset::NONE
                }
            )
            .is_ok()
    );
    assert_eq!(store.execute("g", Summarize), Ok(state((1, 0), 5, &[])));
}

#[test]
fn fields_out_of_range_are_refused() {
    let mut store = initialized(&["g"]);
    let operations = [
        Read(LeaderEpoch(-1)),
        Initialize {
            state_epoch: -1,
            start_offset: Offset(0),
        },
        Initialize {
            state_epoch: 2,
            start_offset: Offset(-2),
        },
        Write(state((1, 0), 0, &[(5, 4, 0, 1)])),
        Write(state((1, 0), 0, &[(0, i64::MAX, 0, 1)])),
    ];

    for operation in operations {
        assert!(matches!(
            store.execute("g", operation),
            Err(Error::InvalidField { .. })
        ));
    }

    assert!(matches!(
        store.execute(&"g".repeat(40_000), Summarize),
        Err(Error::InvalidField { .. })
    ));
}

#[test]
fn a_snapshot_follows_the_updates_and_a_tombstone_has_its_key() {
    let mut store = initialized(&["g"]);
    for start in 0..5 {
        assert!(store.execute("g", Write(state((1, 0), start, &[]))).is_ok());
    }

    assert!(store.request(Request::ForgetTopics([TOPIC].into())).is_ok());
    assert!(store.execute("g", Delete).is_ok());
    let kind = |entry: &Entry| match entry {
        Entry::Record(_, record) => (record.key[1], record.value.is_some()),
        Entry::End(..) => unreachable!("there are no transactions"),
    };
    let snapshot = (0, true);
    let update = (1, true);
    let kinds: Vec<_> = store.log.entries.iter().map(kind).collect();
    assert_eq!(
        kinds,
        [
            snapshot,
            update,
            update,
            update,
            snapshot,
            update,
            (0, false)
        ]
    );
    assert_eq!(store.states(), []);
}

#[test]
fn a_cold_partition_holds_the_log_back_only_until_its_next_snapshot() {
    let mut store = initialized(&["cold", "hot"]);
    for start in 0..8 {
        assert!(
            store
                .execute("hot", Write(state((1, 0), start, &[(9, 9, 2, 1)])))
                .is_ok()
        );
    }

    let before = |store: &mut Store| {
        store
            .wait(1000)
            .map(|prune| (prune.before.0, prune.after.0))
    };
    assert_eq!(before(&mut store), Some((0, 10)));
    store.log.refuse = Some(Refusal::NotEnoughReplicas);
    assert_eq!(before(&mut store), Some((0, 10)));
    store.log.refuse = None;
    assert_eq!(before(&mut store), Some((10, 12)));
    assert_eq!(store.loaded(10..12), store.states());
    assert_eq!(
        [(); 3].map(|()| before(&mut store)),
        [Some((10, 12)); 3],
        "an idle log does not grow"
    );
}
