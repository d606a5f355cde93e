//! Cases are lines: `assignor | topics | members | plan`. A name is one letter. `t=3` is a topic of
//! three partitions, `u:xy,z` one of two, with replicas in racks x and y and in rack z.
//! `a@x!i:tu<t0.u1#5` is member `a` in rack `x` with the instance id `i`, which subscribes to `t`
//! and `u`, and owns two partitions since generation 5.
mod encoding;
mod properties;

use super::{
    Assignor, Member, Plan, RebalanceProtocol, Subscription, Topics, UnknownAssignor, topics_of,
};
use crate::{Address, Broker, Metadata, Partition, Topic, TopicPartition};
use base::NodeId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The line's member, with what its assignor would put into the subscription.
fn member(assignor: Assignor, text: &str) -> Member {
    let (head, tail) = text.split_once(':').expect("a member has a colon");
    let (head, instance_id) = match head.split_once('!') {
        Some((head, instance)) => (head, Some(instance.to_owned())),
        None => (head, None),
    };
    let (id, rack) = match head.split_once('@') {
        Some((id, rack)) => (id, Some(rack.to_owned())),
        None => (head, None),
    };
    let (topics, owned) = tail.split_once('<').unwrap_or((tail, "#-1"));
    let (owned, generation) = owned
        .split_once('#')
        .expect("what is owned has a generation");
    let owned = partitions(owned);
    let generation = generation.parse().expect("a generation is a number");
    let subscription = Subscription {
        topics: topics
            .chars()
            .map(|topic| topic.to_string().into())
            .collect(),
        user_data: assignor
            .user_data(generation, &owned)
            .expect("it can be encoded"),
        owned: match assignor.rebalance_protocol() {
            RebalanceProtocol::Eager => BTreeSet::new(),
            RebalanceProtocol::Cooperative => owned,
        },
        generation,
        rack,
    };
    Member {
        id: id.into(),
        instance_id,
        subscription,
    }
}

fn partitions(text: &str) -> BTreeSet<TopicPartition> {
    let each = text.split('.').filter(|one| !one.is_empty());
    each.map(|one| TopicPartition::new(&one[..1], one[1..].parse().expect("an index")))
        .collect()
}

fn topics(text: &str) -> Topics {
    let racks = |racks: &str| racks.chars().map(|rack| rack.to_string().into()).collect();
    let topic = |text: &str| match text[1..].split_at(1) {
        ("=", count) => vec![BTreeSet::new(); count.parse().expect("a number of partitions")],
        (_, all) => all.split(',').map(racks).collect(),
    };
    text.split_whitespace()
        .map(|text| (Arc::from(&text[..1]), topic(text)))
        .collect()
}

fn written(plan: &Plan) -> String {
    let given = |(id, given): (&Arc<str>, &BTreeSet<TopicPartition>)| {
        let names = given
            .iter()
            .map(|at| format!("{}{}", at.topic, at.partition))
            .collect::<Vec<_>>();
        format!("{id}={}", names.join("."))
    };
    plan.iter().map(given).collect::<Vec<_>>().join(" ")
}

/// Made by running the assignors of kafka-clients 4.3.1 (4.4 decides the same) over the first three
/// columns. Each was run 24 times with other names in the same order; lines where the response
/// depended on the hashes of the names were left out, and so were those like the ones below.
#[test]
fn assigns_as_kafka_does() {
    check(include_str!("tests/kafka-4.3.1.txt"));
}

/// The column after ours is what Kafka's assignors give.
#[test]
fn differs_from_kafka_where_kafka_breaks_its_own_rules() {
    check(
        "# A member gets what it once owned, though it does not subscribe to it.
         sticky | t=4 u=1 | a:t<t0.t1.t2.t3#5 b:tu c:u<t0#4 | a=t2.t3 b=t0.t1 c=u0 | a=t2.t3 b=t1.u0 c=t0
         sticky | t=4 | a:t<t0.t1.t2.t3#5 b:t c:u<t0#4 | a=t2.t3 b=t0.t1 c= | NullPointerException
         # A claim that is older than the owner's, or one of several, counts, unless all subscribe to the same.
         cooperative-sticky | t=2 u=3 | a:tu<t0.t1#5 b:t<t1#4 | a=u0.u1.u2 b= | a=u0.u1.u2 b=t1
         cooperative-sticky | t=3 u=3 | a:tu<t0#5 b:t<t0#5 | a=u0.u1.u2 b=t1.t2 | a=u0.u1.u2 b=t0.t1.t2",
    );
}

#[track_caller]
fn check(table: &str) {
    let lines = table
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with('#'));
    let wrong = lines.filter_map(|line| {
        let columns: Vec<&str> = line.split('|').map(str::trim).collect();
        let [assignor, all, members, expected, ..] = columns[..] else {
            panic!("four columns: {line}")
        };
        let assignor: Assignor = assignor.parse().expect("a known assignor");
        let members: Vec<_> = members
            .split_whitespace()
            .map(|text| member(assignor, text))
            .collect();
        let got = written(&assignor.assign(&members, &topics(all)));
        (got != expected).then(|| format!("{line}\n    got {got}"))
    });

    let wrong: Vec<_> = wrong.collect();
    assert!(
        wrong.is_empty(),
        "{} differ:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
}

#[test]
fn names_are_kafkas() {
    for (text, expected) in [
        ("range", Some(Assignor::Range)),
        (" roundrobin ", Some(Assignor::RoundRobin)),
        (
            "org.apache.kafka.clients.consumer.RangeAssignor",
            Some(Assignor::Range),
        ),
        (
            "org.apache.kafka.clients.consumer.RoundRobinAssignor",
            Some(Assignor::RoundRobin),
        ),
        (
            "org.apache.kafka.clients.consumer.StickyAssignor",
            Some(Assignor::Sticky),
        ),
        (
            "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
            Some(Assignor::CooperativeSticky),
        ),
        ("sticky", Some(Assignor::Sticky)),
        ("cooperative-sticky", Some(Assignor::CooperativeSticky)),
        ("RangeAssignor", None),
        ("", None),
    ] {
        assert_eq!(text.parse().ok(), expected, "{text}");
    }

    for assignor in Assignor::ALL {
        assert_eq!(assignor.to_string().parse(), Ok(assignor));
    }
    let error = "fair"
        .parse::<Assignor>()
        .expect_err("there is no such assignor");
    assert_eq!(error, UnknownAssignor("fair".to_owned()));
    assert!(
        error
            .to_string()
            .starts_with("`fair` is not an assignor; use one of range, roundrobin"),
        "{error}"
    );
}

#[test]
fn a_member_is_cooperative_if_all_its_assignors_are() {
    use Assignor::{CooperativeSticky, Range, Sticky};
    for (assignors, expected) in [
        (&[CooperativeSticky][..], RebalanceProtocol::Cooperative),
        (&[Range, CooperativeSticky], RebalanceProtocol::Eager),
        (&[Sticky], RebalanceProtocol::Eager),
        (&[], RebalanceProtocol::Eager),
    ] {
        assert_eq!(RebalanceProtocol::of(assignors), expected, "{assignors:?}");
    }
}

#[test]
fn replicas_have_the_racks_of_their_brokers() {
    let broker = |id, rack: Option<&str>| Broker {
        id: NodeId(id),
        address: Address {
            host: "h".to_owned(),
            port: 1,
        },
        rack: rack.map(str::to_owned),
    };

    let partition = |index, replicas: &[i32]| Partition {
        index,
        leader: None,
        leader_epoch: 0,
        replicas: replicas.iter().copied().map(NodeId).collect(),
        isr: Vec::new(),
        offline_replicas: Vec::new(),
    };

    let topic = Topic {
        name: "t".into(),
        id: base::TopicId::NONE,
        internal: false,
        partitions: vec![partition(0, &[1, 2]), partition(1, &[3, 9])],
    };
    let brokers = [broker(1, Some("x")), broker(2, Some("y")), broker(3, None)];
    let metadata = Metadata {
        brokers: brokers
            .into_iter()
            .map(|broker| (broker.id, broker))
            .collect(),
        topics: [(topic.name.clone(), Arc::new(topic))].into(),
        ..Default::default()
    };
    assert_eq!(topics_of(&metadata), topics("t:xy,"));
}
