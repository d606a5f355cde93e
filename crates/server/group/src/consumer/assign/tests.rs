use super::*;
use proptest::{prelude::*, test_runner::RngSeed};
use uuid::Uuid;

fn topic(index: usize) -> TopicId {
    TopicId(Uuid::from_u128(index as u128))
}

/// Topic `i` has `counts[i]` partitions, and member `m` subscribes to `subscriptions[m]`.
fn assign(
    assignor: Assignor,
    counts: &[i32],
    subscriptions: &[Vec<usize>],
    previous: &[Assignment],
) -> Vec<Assignment> {
    let ids: Vec<_> = (0..subscriptions.len())
        .map(|member| MemberId::from(format!("{member:05}").as_str()))
        .collect();
    let mut problem = Problem::default();
    for (member, topics) in subscriptions.iter().enumerate() {
        let class = problem.add_class(topics.iter().map(|index| (topic(*index), counts[*index])));
        problem.add_member(Subscriber {
            member_id: &ids[member],
            instance_id: None,
            class,
            previous: previous.get(member),
        });
    }
    problem.solve(assignor).map(|(_, target)| target).collect()
}

fn show(targets: &[Assignment]) -> String {
    let partition = |(id, index): &(TopicId, i32)| {
        format!("{}{index}", char::from(b'a' + id.0.as_u128() as u8))
    };
    let member = |target: &Assignment| target.iter().map(partition).collect::<Vec<_>>().join(" ");
    targets.iter().map(member).collect::<Vec<_>>().join(" | ")
}

#[test]
fn range_splits_equal_topics_in_the_same_way() {
    let both = vec![0, 1];
    assert_eq!(
        show(&assign(
            Assignor::Range,
            &[3, 3],
            &[both.clone(), both.clone()],
            &[]
        )),
        "a0 a1 b0 b1 | a2 b2"
    );
    assert_eq!(
        show(&assign(
            Assignor::Range,
            &[2, 3],
            &[vec![1], both.clone(), both, vec![0]],
            &[]
        )),
        "b0 | a0 b1 | a1 b2 | "
    );
}

#[test]
fn range_orders_static_members_by_their_instance_ids() {
    let ids = ["a", "b", "c"].map(MemberId::from);
    let instances = [None, Some("j"), Some("i")].map(|id| id.map(InstanceId::from));
    let mut problem = Problem::default();
    let class = problem.add_class([(topic(0), 3)]);
    for (member_id, instance_id) in ids.iter().zip(&instances) {
        problem.add_member(Subscriber {
            member_id,
            instance_id: instance_id.as_ref(),
            class,
            previous: None,
        });
    }

    let order = problem
        .solve(Assignor::Range)
        .map(|(member, target)| format!("{}{}", member.member_id, target.first().unwrap().1));
    assert_eq!(order.collect::<Vec<_>>(), ["c0", "b1", "a2"]);
}

#[test]
fn uniform_gives_a_new_member_a_part_of_each_topic() {
    let both = vec![0, 1];
    let alone = assign(Assignor::Uniform, &[2, 2], std::slice::from_ref(&both), &[]);
    assert_eq!(
        show(&assign(
            Assignor::Uniform,
            &[2, 2],
            &[both.clone(), both],
            &alone
        )),
        "a0 b0 | a1 b1"
    );
}

#[test]
fn uniform_passes_partitions_along_a_chain_of_subscriptions() {
    let subscriptions = [vec![0], vec![0, 1], vec![1, 2], vec![2]];
    let before = assign(Assignor::Uniform, &[6, 3, 3], &subscriptions[..3], &[]);
    let after = assign(Assignor::Uniform, &[6, 3, 3], &subscriptions, &before);
    assert!(
        after
            .windows(2)
            .all(|pair| pair[0].len().abs_diff(pair[1].len()) <= 1),
        "{}",
        show(&after)
    );
}

fn group() -> impl Strategy<Value = (Vec<i32>, Vec<Vec<usize>>)> {
    let subscription = prop::sample::subsequence(vec![0, 1, 2, 3], 0..=4);
    (
        prop::collection::vec(1..20, 4),
        prop::collection::vec(subscription, 1..12),
    )
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(848), ..ProptestConfig::default() })]

    #[test]
    fn each_partition_goes_to_one_subscriber((counts, subscriptions) in group(), former in group()) {
        let previous = assign(Assignor::Uniform, &former.0, &former.1, &[]);
        for assignor in [Assignor::Uniform, Assignor::Range] {
            let targets = assign(assignor, &counts, &subscriptions, &previous);
            for (index, count) in counts.iter().enumerate() {
                let subscribers = || (0..targets.len()).filter(|member| subscriptions[*member].contains(&index));
                let of = |member: usize| targets[member].iter().filter(|(id, _)| *id == topic(index)).map(|(_, partition)| *partition);
                let mut assigned: Vec<_> = subscribers().flat_map(of).collect();
                assigned.sort_unstable();
                prop_assert_eq!((0..targets.len()).flat_map(of).count(), assigned.len());
                let Some(fewest) = subscribers().map(|member| targets[member].len()).min() else { continue };
                prop_assert_eq!(assigned, (0..*count).collect::<Vec<_>>());
                let could_give = |member: usize| of(member).next().is_some() && targets[member].len() > fewest + 1;
                prop_assert!(assignor == Assignor::Range || !subscribers().any(could_give), "{}", show(&targets));
            }
            prop_assert_eq!(&assign(assignor, &counts, &subscriptions, &targets), &targets);
        }
    }

    #[test]
    fn uniform_moves_no_more_than_it_must((counts, members) in group(), former in group()) {
        let previous = assign(Assignor::Uniform, &counts, &former.1, &[]);
        let targets = assign(Assignor::Uniform, &counts, &vec![vec![0, 1, 2, 3]; members.len()], &previous);
        let total = counts.iter().sum::<i32>() as usize;
        let (share, extra) = (total / members.len(), total % members.len());
        let had = || previous.iter().take(members.len()).map(Assignment::len);
        let best = had().map(|had| had.min(share)).sum::<usize>() + had().filter(|had| *had > share).count().min(extra);
        let kept: usize = previous.iter().zip(&targets).map(|(before, after)| before.intersection(after).count()).sum();
        prop_assert_eq!(kept, best);
    }
}
