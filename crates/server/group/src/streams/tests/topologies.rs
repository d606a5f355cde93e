use super::*;
use crate::streams::layout::Layout;
use protocol::ErrorCode;

/// Compares the internal topics that would be created, or the status that says why none would.
#[track_caller]
fn check(topology: &str, topics: &str, expected: &str) {
    let layout = Layout::new(
        &Topology::new(topology_record(topology)).unwrap(),
        &cluster(topics),
    );
    let actual = match layout.problem {
        Some(status) if layout.missing.is_empty() => {
            format!("{:?}: {}", status.code, status.detail)
        }
        _ => layout
            .missing
            .iter()
            .map(|(name, topic)| format!("{name}={}", topic.partitions))
            .collect::<Vec<_>>()
            .join(" "),
    };
    assert_eq!(actual, expected);
}

#[track_caller]
fn check_refused(record: StreamsGroupTopologyValue, expected: &str) {
    let failure = Topology::new(record).map(drop).unwrap_err();
    assert_eq!(failure.code(), ErrorCode::STREAMS_INVALID_TOPOLOGY);
    assert!(failure.to_string().contains(expected), "{failure}");
}

#[test]
fn internal_topics_get_the_partitions_of_the_largest_input() {
    check("a +log", "a=4", "log=4");
    check("a b >r; <r +log", "a=4 b=6", "log=6 r=6");
    check("<s +log; <r >s; a >r", "a=3", "log=3 r=3 s=3");
    check("a >r; <r=7 >s; <s +log", "a=3", "log=7 r=7 s=7");
    check("a >r; <r +log", "a=3 r=3", "log=3");
    check("a >r; <r +log", "a=3 r=3 log=3", "");
}

#[test]
fn copartitioned_repartition_topics_follow_the_other_topics() {
    check("a >r; b <r &b,r +log", "a=8 b=2", "log=2 r=2");
    check("a >r; b >s; <r <s &r,s", "a=8 b=2", "r=8 s=8");
    check("a >r; b >s; <r <s=3 &r,s", "a=8 b=2", "r=3 s=3");
    // A number that another group names says nothing about this one.
    check("a >r >t; b >s; <r <s &r,s; <t=3", "a=8 b=2", "r=8 s=8 t=3");
}

#[test]
fn the_loop_of_a_foreign_key_join_is_resolved() {
    let join = "left <response >subscription >out &left,response; right <subscription >response \
         &right,subscription; <out";
    check(join, "left=2 right=5", "out=2 response=2 subscription=5");
}

#[test]
fn topics_that_do_not_fit_are_a_status() {
    check(
        "a b; c d e",
        "b=1",
        "MissingSourceTopics: Source topics a, c, d and 1 additional topics are missing.",
    );

    let differ =
        "IncorrectlyPartitionedTopics: Following topics do not have the same number of partitions:";
    check("a b &a,b", "a=2 b=3", &format!("{differ} [{{a=2, b=3}}]"));
    check(
        "a >r; b <r=4 &b,r",
        "a=2 b=3",
        &format!("{differ} [{{b=3, r=4}}]"),
    );

    let existing =
        "IncorrectlyPartitionedTopics: Existing topic log has different number of partitions:";
    check(
        "a +log",
        "a=4 log=2",
        &format!("{existing} expected 4, found 2"),
    );
}

#[test]
fn a_topology_that_cannot_work_is_refused() {
    let check = |text, expected| check_refused(topology_record(text), expected);
    check("<r >s; <s >r", "repartition topics r, s cannot be derived");
    check("a; <r", "repartition topics r cannot be derived");
    check("a; +log", "subtopology `1` has no source topic");
    check("a +log=3", "changelog topic `log` asks for 3 partitions");
    check("a >r; <r=-1", "asks for -1 partitions");
    check("a >r; <r=2000000000", "asks for 2000000000 partitions");
    check("a &a,b", "an index beyond its source topics");
    check_refused(
        StreamsGroupTopologyValue {
            epoch: -1,
            ..topology_record("a")
        },
        "its epoch is -1",
    );

    let mut twice = topology_record("a; b");
    twice.subtopologies[1].subtopology_id = "0".into();
    check_refused(twice, "two subtopologies have the id `0`");
    let mut pattern = topology_record("a");
    pattern.subtopologies[0]
        .source_topic_regex
        .push("a.*".into());
    assert_eq!(
        Topology::new(pattern).unwrap_err().code(),
        ErrorCode::INVALID_REQUEST
    );
}

/// Going through all subtopologies once for each link of these chains would take minutes.
#[test]
fn a_huge_topology_is_resolved_or_refused_in_one_pass() {
    let chain = |links: usize| {
        (0..links)
            .map(|at| format!("<r{} >r{at}", at + 1))
            .collect::<Vec<_>>()
            .join(";")
    };
    let long = Topology::new(topology_record(&format!("{}; a >r9999", chain(9999)))).unwrap();
    assert_eq!(Layout::new(&long, &cluster("a=2")).missing.len(), 9999);
    check_refused(
        topology_record(&format!("{}; <r0 >r9999", chain(9999))),
        "and 9997 additional topics",
    );
    check_refused(
        topology_record(&chain(10_001)),
        "it has 10001 subtopologies",
    );

    let mut world = World::new("a >r >s; <r=60000; <s=60000", "a=1");
    let failure = world.send(world.request("a")).unwrap_err();
    assert_eq!(failure.code(), ErrorCode::STREAMS_INVALID_TOPOLOGY);
    assert!(failure.to_string().contains("120001 tasks"), "{failure}");
    assert!(world.log.entries.is_empty());
}

#[test]
fn the_order_of_lists_does_not_make_a_topology_differ() {
    let topology = |text| Topology::new(topology_record(text)).unwrap();
    assert_eq!(topology("a b +x +y &a,b"), topology("b a +y +x &b,a"));
    assert_ne!(topology("a b &a,b"), topology("a b"));
}
