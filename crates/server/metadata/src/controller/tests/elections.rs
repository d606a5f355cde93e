use super::*;
use ErrorCode as Code;

#[track_caller]
fn fence(image: &mut MetadataImage, id: i32) {
    let decision = fence_broker(image, NodeId(id), broker(id).epoch).unwrap();
    commit(image, decision);
}

#[track_caller]
fn unfence(image: &mut MetadataImage, id: i32) {
    assert!(!send(image, &beat(id, broker(id).epoch, Offset::MAX)).is_fenced);
}

fn leader(image: &MetadataImage) -> Option<i32> {
    partition(image).leader.map(|id| id.0)
}

fn config(resource: &ConfigResource, key: &'static str, value: &'static str) -> Record {
    configs::record(
        resource,
        &Text::from_static(key),
        Some(&Text::from_static(value)),
    )
}

#[test]
fn a_leader_that_was_away_leads_again_when_it_is_in_sync() {
    let mut image = cluster(&[1, 2]);
    create(
        &mut image,
        &[
            assigned("t", &[(0, &[1, 2])]),
            assigned("u", &[(0, &[2, 1])]),
        ],
    );
    assert_eq!(
        hold_elections(&image, ElectionType::Preferred),
        Decision::reply(0)
    );
    fence(&mut image, 1);
    unfence(&mut image, 1);
    assert_eq!(
        hold_elections(&image, ElectionType::Preferred),
        Decision::reply(0),
        "it is not in sync"
    );

    let rejoin = request(&image, &[2, 1]);
    let decision = alter_partition(&image, NodeId(2), broker(2).epoch, &[rejoin]).unwrap();
    commit(&mut image, decision).clear();
    let decision = hold_elections(&image, ElectionType::Preferred);
    assert_eq!(commit(&mut image, decision), 1);
    assert_eq!(leader(&image), Some(1));
    assert_eq!(
        hold_elections(&image, ElectionType::Preferred),
        Decision::reply(0)
    );
}

/// Whether a partition gets a leader that may lack records, when `default` is in the controller's
/// file and these are set.
#[track_caller]
fn check_unclean(
    default: bool,
    cluster_value: Option<&'static str>,
    own: Option<&'static str>,
    expected: bool,
) {
    let defaults = ElectionDefaults {
        unclean_leader_election: default,
        min_in_sync_replicas: 1,
    };
    let mut image = cluster(&[1, 2]).with_election_defaults(defaults);
    create(&mut image, &[assigned("t", &[(0, &[1, 2])])]);

    for (resource, value) in [
        (ConfigResource::CLUSTER, cluster_value),
        (ConfigResource::topic("t"), own),
    ] {
        if let Some(value) = value {
            image
                .apply(&config(&resource, UNCLEAN_LEADER_ELECTION, value))
                .unwrap();
        }
    }

    fence(&mut image, 2);
    fence(&mut image, 1);
    unfence(&mut image, 2);
    assert_eq!(
        leader(&image),
        expected.then_some(2),
        "{default} {cluster_value:?} {own:?}"
    );

    let recovers = partition(&image).leader_recovery_state == LeaderRecoveryState::Recovering;
    assert_eq!(recovers, expected);
}

#[test]
fn a_topic_may_allow_it_later() {
    let mut image = cluster(&[1, 2]);
    create(&mut image, &[assigned("t", &[(0, &[1, 2])])]);
    fence(&mut image, 2);
    fence(&mut image, 1);
    unfence(&mut image, 2);
    assert_eq!(
        hold_elections(&image, ElectionType::Unclean),
        Decision::reply(0)
    );
    image
        .apply(&config(
            &ConfigResource::topic("t"),
            UNCLEAN_LEADER_ELECTION,
            "true",
        ))
        .unwrap();

    let decision = hold_elections(&image, ElectionType::Unclean);
    assert_eq!(commit(&mut image, decision), 1);
    assert_eq!(leader(&image), Some(2));
}

#[test]
fn a_replica_out_of_sync_leads_only_where_that_is_allowed() {
    check_unclean(false, None, None, false);
    check_unclean(false, Some("true"), None, true);
    check_unclean(false, Some("true"), Some("false"), false);
    check_unclean(false, None, Some("true"), true);
    check_unclean(false, Some("false"), Some("TRUE"), true);
    check_unclean(true, None, None, true);
    check_unclean(true, Some("false"), None, false);
    check_unclean(true, None, Some("false"), false);
}

#[test]
fn one_request_elects_leaders_of_both_kinds() {
    let mut image = cluster(&[1, 2]);
    create(&mut image, &[assigned("t", &[(0, &[1, 2])])]);
    fence(&mut image, 2);
    fence(&mut image, 1);

    let names = [(Text::from("t"), 0)];
    let elect = |image: &mut MetadataImage, election| {
        let decision = elect_leaders(image, election, Some(&names));
        commit(image, decision)
            .remove(0)
            .result
            .map_or_else(|error| error.code(), |()| Code::NONE)
    };
    assert_eq!(
        elect(&mut image, ElectionType::Unclean),
        Code::ELIGIBLE_LEADERS_NOT_AVAILABLE
    );
    unfence(&mut image, 2);
    assert_eq!(
        elect(&mut image, ElectionType::Preferred),
        Code::PREFERRED_LEADER_NOT_AVAILABLE
    );
    assert_eq!(elect(&mut image, ElectionType::Unclean), Code::NONE);
    assert_eq!(leader(&image), Some(2));
    assert_eq!(
        elect(&mut image, ElectionType::Unclean),
        Code::ELECTION_NOT_NEEDED
    );
}

/// Three replicas of which two must be in sync, and all of them are lost one after the other.
fn all_lost() -> MetadataImage {
    let mut image = cluster(&[1, 2, 3]);
    enable_elr(&mut image);
    image
        .apply(&config(&ConfigResource::CLUSTER, MIN_IN_SYNC_REPLICAS, "2"))
        .unwrap();
    create(&mut image, &[assigned("t", &[(0, &[1, 2, 3])])]);
    [3, 2, 1].into_iter().for_each(|id| fence(&mut image, id));
    assert_eq!(
        partition(&image).eligible_leader_replicas,
        [NodeId(2), NodeId(1)]
    );
    image
}

/// A broker comes back. If its last stop was in order, it knows its epoch.
#[track_caller]
fn restart(image: &mut MetadataImage, id: i32, previous_epoch: BrokerEpoch) {
    let epoch = register(
        image,
        &RegisterBroker {
            previous_epoch,
            ..registration(id, 90 + id as u128)
        },
    );
    assert!(!send(image, &beat(id, epoch, Offset::MAX)).is_fenced);
}

#[test]
fn an_eligible_replica_leads_after_a_stop_in_order_and_not_after_another() {
    let mut image = all_lost();
    restart(&mut image, 3, broker(3).epoch);
    assert_eq!(
        leader(&image),
        None,
        "it left while enough others were in sync"
    );
    restart(&mut image, 2, broker(2).epoch);
    assert_eq!(leader(&image), Some(2));
    assert_eq!(
        partition(&image).leader_recovery_state,
        LeaderRecoveryState::Recovered
    );

    let mut image = all_lost();
    restart(&mut image, 2, BrokerEpoch::NONE);
    assert_eq!(
        leader(&image),
        None,
        "it may have lost records that were acknowledged"
    );
    assert_eq!(partition(&image).eligible_leader_replicas, [NodeId(1)]);
    // Nobody is left who has everything for certain. The last leader is the best choice.
    restart(&mut image, 1, BrokerEpoch::NONE);
    assert_eq!(leader(&image), Some(1));
    assert_eq!(
        partition(&image).leader_recovery_state,
        LeaderRecoveryState::Recovering
    );
}

#[test]
fn a_topic_cannot_need_more_replicas_than_it_has() {
    let mut image = cluster(&[1, 2]);
    enable_elr(&mut image);
    image
        .apply(&config(&ConfigResource::CLUSTER, MIN_IN_SYNC_REPLICAS, "3"))
        .unwrap();
    create(&mut image, &[assigned("t", &[(0, &[1, 2])])]);
    fence(&mut image, 2);
    assert_eq!(partition(&image).eligible_leader_replicas, [NodeId(2)]);
    unfence(&mut image, 2);

    let decision = alter(&image, request(&image, &[1, 2]));
    commit(&mut image, decision).clear();
    assert_eq!(
        partition(&image).eligible_leader_replicas,
        [],
        "both are in sync"
    );
}

#[test]
fn eligible_replicas_are_judged_by_one_minimum() {
    let minimum = MIN_IN_SYNC_REPLICAS;
    let defaults = ElectionDefaults {
        min_in_sync_replicas: 2,
        ..ElectionDefaults::default()
    };
    let mut image = cluster(&[1, 2, 3]).with_election_defaults(defaults);
    create(&mut image, &[assigned("t", &[(0, &[1, 2, 3])])]);
    image
        .apply(&config(&ConfigResource::broker(NodeId(1)), minimum, "3"))
        .unwrap();

    let supported = |_: &str| Some(VersionRange { min: 0, max: 1 });
    let turn = |image: &mut MetadataImage, level, upgrade_type| {
        let name = Text::from(feature::ELIGIBLE_LEADER_REPLICAS_VERSION);
        let update = FeatureUpdate {
            name,
            level,
            upgrade_type,
        };
        let decision = update_features(image, &[update], &supported, false).unwrap();
        commit(image, decision);
    };
    turn(&mut image, 1, UpgradeType::Upgrade);

    let value =
        |resource: &ConfigResource| image.config_value(resource, minimum).map(|value| &**value);
    assert_eq!(
        value(&ConfigResource::CLUSTER),
        Some("2"),
        "it was in the controller's file"
    );
    assert_eq!(value(&ConfigResource::broker(NodeId(1))), None);
    [3, 2].into_iter().for_each(|id| fence(&mut image, id));
    assert_eq!(partition(&image).eligible_leader_replicas, [NodeId(2)]);
    turn(&mut image, 0, UpgradeType::SafeDowngrade);
    assert_eq!(
        partition(&image).eligible_leader_replicas,
        [],
        "nobody keeps them up to date any more"
    );
}

#[test]
fn a_broker_that_is_unregistered_is_nowhere_in_sync_or_eligible() {
    let mut image = all_lost();
    unfence(&mut image, 1);
    let unregister = |image: &mut MetadataImage, id| {
        let decision = unregister_broker(image, NodeId(id))?;
        commit(image, decision);
        Ok::<_, Error>(())
    };
    assert_eq!(
        unregister(&mut image, 9),
        Err(Error::UnknownBroker(NodeId(9)))
    );
    unregister(&mut image, 2).unwrap();
    assert_eq!(image.broker(NodeId(2)), None);
    assert_eq!(
        (leader(&image), partition(&image).eligible_leader_replicas),
        (Some(1), vec![])
    );
    unregister(&mut image, 1).unwrap();
    assert_eq!((leader(&image), partition(&image).isr), (None, vec![]));
    restart(&mut image, 2, broker(2).epoch);
    assert_eq!(leader(&image), None, "nobody knows what it has");
}
