//! Share groups whose partition loses its newest records.
use super::*;
use crate::lost_tails::{LOSSES, Loss, Scene};

/// The group acknowledges offsets 0 to 3 in this way. Then 2 and 3 are lost, and so many new
/// records are written.
fn after_loss(scene: &mut Scene, acknowledgements: [i8; 4], new: usize) {
    configure(&mut scene.leader(), &[EARLIEST]);
    scene.leader().append("t", 0, &["a", "b"]);
    join(&mut scene.coordinator(), "a", 1);
    scene.lose("t", |scene| {
        scene.leader().append("t", 0, &["c", "d"]);
        let mut consumer = Consumer::on(scene.leader(), "a");
        assert_eq!(consumer.fetch(), [(0, 3, 1)]);
        consumer.acknowledge(0, &acknowledgements);
    });
    assert_eq!(scene.leader().append("t", 0, &vec!["new"; new]), 2);
}

/// The settings without the admin port, which these nodes choose themselves.
const OWN_SETTINGS: &[(&str, &str)] = SETTINGS.split_last().unwrap().1;

#[test]
fn a_group_gets_the_records_that_take_lost_offsets() {
    for loss in LOSSES {
        let mut scene = Scene::new(loss, OWN_SETTINGS);
        after_loss(&mut scene, [ACCEPT; 4], 4);
        assert_eq!(
            Consumer::on(scene.leader(), "a").fetch(),
            [(2, 5, 1)],
            "{loss:?}"
        );
        scene.nodes[&1].wait_for_metric("mainstem_group_rewinds_total", 1.0);
    }
}

#[test]
fn states_before_the_cut_stay_and_the_lag_is_right_without_a_consumer() {
    for loss in LOSSES {
        let mut scene = Scene::new(loss, OWN_SETTINGS);
        after_loss(&mut scene, [RELEASE, ACCEPT, REJECT, ACCEPT], 1);
        wait_for_progress(&mut scene.coordinator(), (0, 2));
        assert_eq!(
            Consumer::on(scene.leader(), "a").fetch(),
            [(0, 0, 2), (2, 2, 1)],
            "{loss:?}"
        );
    }
}

#[test]
fn an_offset_that_an_administrator_sets_after_the_loss_stays() {
    for loss in LOSSES {
        let mut scene = Scene::new(loss, OWN_SETTINGS);
        after_loss(&mut scene, [ACCEPT; 4], 4);
        heartbeat(&mut scene.coordinator(), "a", -1);
        assert_eq!(
            offsets::alter(&mut scene.coordinator(), 0, 5),
            ErrorCode::NONE
        );
        assert_eq!(
            Consumer::on(scene.leader(), "a").fetch(),
            [(5, 5, 1)],
            "{loss:?}"
        );
    }
}

#[test]
fn a_group_whose_whole_state_is_lost_begins_again() {
    let mut scene = Scene::new(Loss::PowerCut, OWN_SETTINGS);
    configure(&mut scene.leader(), &[EARLIEST]);
    scene.leader().append("t", 0, &["a"]);
    scene.lose("__share_group_state", |scene| {
        join(&mut scene.coordinator(), "a", 1);
    });
    assert_eq!(Consumer::on(scene.leader(), "a").fetch(), [(0, 0, 1)]);
}
