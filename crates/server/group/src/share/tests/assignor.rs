use super::TOPIC;
use crate::{
    epochs::Partitions,
    share::assignor::{Subscriber, assign},
};
use base::TopicId;
use uuid::Uuid;

fn assign_equal(members: usize, partitions: i32, previous: &[Partitions]) -> Vec<Partitions> {
    let members: Vec<_> = (0..members)
        .map(|index| Subscriber {
            topics: [TOPIC].into(),
            previous: previous.get(index),
        })
        .collect();
    assign(&members, &[(TOPIC, (0..partitions).collect())].into())
}

#[test]
fn members_come_and_go_and_the_assignment_stays_even() {
    for partitions in 1..=12 {
        let mut previous = Vec::new();
        for members in (1..=25usize).chain((1..25).rev()) {
            let assigned = assign_equal(members, partitions, &previous);
            let case = format!("{members} members: {assigned:?}");
            for index in 0..partitions {
                let holders = assigned
                    .iter()
                    .filter(|member| member.values().any(|set| set.contains(&index)));
                assert_eq!(
                    holders.count(),
                    members.div_ceil(partitions as usize),
                    "{case}"
                );
            }

            let mut loads: Vec<_> = assigned
                .iter()
                .map(|member| member.values().flatten().count())
                .collect();
            loads.sort_unstable();
            assert!(
                loads[0] >= 1 && loads[members - 1] - loads[0] <= 1,
                "{case}"
            );
            assert_eq!(
                assign_equal(members, partitions, &assigned),
                assigned,
                "nothing moves without a reason"
            );
            previous = assigned;
        }
    }
}

#[test]
fn a_new_member_takes_only_its_share() {
    let before = assign_equal(2, 6, &[]);
    let after = assign_equal(3, 6, &before);
    assert!(
        before
            .iter()
            .zip(&after)
            .all(|(before, after)| after[&TOPIC].is_subset(&before[&TOPIC]))
    );
}

#[test]
fn a_topic_goes_only_to_its_subscribers() {
    let [other, unwanted] = [8, 9].map(|id| TopicId(Uuid::from_u128(id)));
    let members = [vec![TOPIC], vec![TOPIC, other], vec![]].map(|topics| Subscriber {
        topics: topics.into_iter().collect(),
        previous: None,
    });
    let assigned = assign(
        &members,
        &[TOPIC, other, unwanted]
            .map(|id| (id, [0, 1].into()))
            .into(),
    );
    let expected: [Partitions; 3] = [
        [(TOPIC, [0].into())].into(),
        [(TOPIC, [1].into()), (other, [0, 1].into())].into(),
        [].into(),
    ];
    assert_eq!(assigned, expected);
}
