use super::*;
use coordinator::Refusal;

pub(super) fn with_pattern(pattern: &str, heartbeat: Heartbeat) -> Heartbeat {
    Heartbeat {
        pattern: Some(pattern.into()),
        ..heartbeat
    }
}

#[test]
fn a_pattern_matches_nothing_until_it_is_searched_for_off_the_shard() {
    let mut world = World::new();
    world.check(with_pattern("[bc]", join("x", "")), "1:");
    world.check(beat("x", 1), "1");
    assert_eq!(world.searches.len(), 1);
    assert_eq!(world.written(World::run_searches), [16, 3]);
    world.check(beat("x", 1), "2: b0 b1");

    world.set_topic('c', 1);
    world.wait(1000);
    world.check(beat("x", 2), "2");
    world.run_searches();
    world.check(beat("x", 2), "3: b0 b1 c0");

    // A new coordinator searches once, and finds nothing new.
    world.reload();
    world.check(beat("x", 3), "3");
    assert_eq!(world.written(World::run_searches), NO_RECORDS);
    world.wait(5000);
    world.check(beat("x", 3), "3");
    assert!(world.searches.is_empty());
}

#[test]
fn matches_are_kept_as_long_as_a_member_has_the_pattern() {
    let mut world = World::new();
    world.check(with_pattern("b", join("x", "")), "1:");
    world.run_searches();
    world.check(with_pattern("b", join("y", "")), "3: b1");
    assert!(
        consumer_group(world.driver.core())
            .unwrap()
            .index
            .topics
            .keys()
            .next()
            .is_none()
    );
    assert!(
        !world
            .written(|world| world.check(beat("x", -1), "-1"))
            .contains(&-16)
    );
    assert!(
        world
            .written(|world| world.check(with_pattern("a", beat("y", 3)), "3:"))
            .contains(&-16)
    );
    world.run_searches();
    world.check(owning("y", 3, ""), "5: a0 a1 a2 a3");
    assert!(
        world
            .written(|world| world.check(beat("y", -1), "-1"))
            .contains(&-16)
    );
}

#[test]
fn a_search_whose_result_is_lost_or_refused_is_repeated() {
    let mut world = World::new();
    world.check(with_pattern("b", join("x", "")), "1:");
    world.searches.clear();
    world.wait(10_000);
    world.check(beat("x", 1), "1");
    world.log.refuse = Some(Refusal::NotEnoughReplicas);
    world.run_searches();
    world.log.refuse = None;
    world.check(beat("x", 1), "1");
    // This pattern comes while a search runs.
    world.check(with_pattern("a", join("y", "")), "1:");
    world.run_searches();
    world.check(beat("x", 1), "3: b0 b1");
    world.check(beat("y", 1), "3: a0 a1 a2 a3");
}
