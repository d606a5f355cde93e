//! A leader fails while its newest records are only in its log and in the bucket.
//!
//! Random faults seldom meet these two moments:
//!
//! - The leader is cut off with uploaded records, truncates them, and leads again before their
//!   offsets are used. Its followers must get the new records at once.
//! - The leader dies right after an acknowledgement, and the objects are damaged. Nothing may be
//!   lost.
use crate::{
    clients::{Operator, Shared, TOPIC},
    layout::{BROKERS, Layout},
    replicas,
    run::{self, Outcomes},
    scenario::Scenario,
    script::{Timeout, finish, operator, wait_until_whole},
    world::World,
};
use mainstem_simulation::{Random, system};
use std::{sync::atomic::Ordering::Relaxed, time::Duration};

const SECOND: Duration = Duration::from_secs(1);
const SLOWEST_PACKET: Duration = Duration::from_millis(10);
/// Long enough for another broker to be elected.
const ABSENCE: Duration = Duration::from_secs(5);

pub(crate) fn run(seed: u64) -> Outcomes {
    run::record_panics();
    system::simulate(seed);
    let mut random = Random::new(seed);
    let network = World::network(&mut random, SLOWEST_PACKET);
    let layout = Layout {
        has_zones: true,
        ..Layout::choose(&mut random, Scenario::Extents)
    };
    let mut world = World::with_layout(&mut random, network, layout, false);

    let shared = Shared::default();
    shared.seen().has_zones = true;
    let timeout = play(&mut world, &shared).err();

    let mut seen = shared.seen();
    let mut violations = std::mem::take(&mut seen.violations);
    violations.extend(timeout.map(|error| error.to_string()));
    match replicas::scan(&world.machines, TOPIC) {
        Ok(logs) => seen.history.logs = logs,
        Err(damage) => violations.push(damage),
    }
    violations.extend(
        history::check(&seen.history)
            .iter()
            .map(ToString::to_string),
    );
    violations.extend(run::take_panics());

    Outcomes {
        violations,
        trace: world.network.trace(),
        summary: format!(
            "a leader has failed twice, {} downloads",
            world.bucket.downloads()
        ),
        log: vec![(Duration::ZERO, world.layout.to_string())],
    }
}

fn play(world: &mut World, shared: &Shared) -> Result<(), Timeout> {
    wait_until_whole(world)?;
    let creation = Operator::new(world.client.clone(), shared.clone()).create(TOPIC, 1);
    finish(world, "the topic", creation)?;
    write(world, shared)?;

    let leader = find_leader(world)?;
    leave_records_in_bucket(world, shared, leader);
    lead_again(world, shared)?;
    die_after_acknowledgement(world, shared, leader)
}

/// Returns the index of the leader's machine.
fn find_leader(world: &mut World) -> Result<usize, Timeout> {
    for (index, broker) in BROKERS.into_iter().enumerate() {
        let led = operator(world).led_by(broker);
        if !finish(world, "metadata", led)?.is_empty() {
            return Ok(index);
        }
    }
    unreachable!("a broker has acknowledged a record")
}

fn leave_records_in_bucket(world: &mut World, shared: &Shared, leader: usize) {
    let leader = &world.machines[leader];
    for other in world.machines.iter().filter(|other| other.id != leader.id) {
        world.network.cut(&leader.member, &other.member);
        world.network.cut(&other.member, &leader.member);
    }

    // The producer gives up, so the next leader gets no record.
    let producer = Operator::new(world.client.clone(), shared.clone());
    let attempt = world.clients.spawn(producer.write(0, None));
    world.run_for(SECOND);
    attempt.abort();

    world.run_for(ABSENCE);
    world.network.heal();
    world.run_for(ABSENCE);
}

fn lead_again(world: &mut World, shared: &Shared) -> Result<(), Timeout> {
    wait_until_whole(world)?;
    let election = operator(world).elect_preferred_leaders();
    finish(world, "the election", election)?;
    world.run_for(SECOND);

    let began = world.now;
    write(world, shared)?;
    let pause = world.now - began;
    if pause > SECOND {
        let violation = format!("a leader that has returned commits nothing for {pause:?}");
        shared.seen().violations.push(violation);
    }
    wait_until_whole(world)
}

fn die_after_acknowledgement(
    world: &mut World,
    shared: &Shared,
    leader: usize,
) -> Result<(), Timeout> {
    world.bucket.max_latency_ms.store(400, Relaxed);
    world.bucket.damages_downloads.store(true, Relaxed);
    write(world, shared)?;
    world.machines[leader].kill(&world.network, world.now + ABSENCE);

    world.run_for(ABSENCE);
    wait_until_whole(world)?;
    write(world, shared)?;
    world.run_for(SECOND);
    Ok(())
}

fn write(world: &mut World, shared: &Shared) -> Result<i64, Timeout> {
    let producer = Operator::new(world.client.clone(), shared.clone());
    finish(world, "an acknowledgement", producer.write(0, None))
}
