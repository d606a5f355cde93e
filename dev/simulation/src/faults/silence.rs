//! The scenario in which nodes stall or fall silent. Every node has its turn, so the leading
//! controller has one.
use super::{Faults, MS, Repair};
use crate::{
    clients::{Shared, write_without},
    layout::BROKERS,
    machine::Machine,
    run::is_whole,
    world::World,
};
use std::{sync::atomic::Ordering::Relaxed, time::Duration};

/// Longest time from the beginning of a silence until all partitions take writes.
const FAILOVER: Duration = Duration::from_secs(3);
const RECOVERY: Duration = Duration::from_secs(30);

impl Faults {
    /// Returns the first promise that is broken.
    pub(crate) fn silence_each(
        &mut self,
        world: &mut World,
        shared: &Shared,
    ) -> Result<(), String> {
        self.recover(world, shared)?;
        let elections = || {
            shared
                .seen()
                .leaders
                .keys()
                .filter(|(_, _, epoch)| *epoch > 0)
                .count()
        };

        let before = elections();
        self.stall_each(world);
        self.recover(world, shared)?;
        if elections() > before {
            return Err("a stall has moved a leader".to_owned());
        }

        for place in 0..world.machines.len() {
            // A separate controller takes a broker with it, as if they shared a rack.
            let broker = place % BROKERS.len();
            self.silence(world, place);
            if broker != place {
                self.silence(world, broker);
            }

            let id = world.machines[broker].id;
            let start = world.now;
            let writes =
                world
                    .clients
                    .spawn(write_without(id, world.client.clone(), shared.clone()));
            world.run_until(RECOVERY, &|_| writes.is_finished());

            let pause = world.now - start;
            self.note(
                world,
                format!("all partitions take writes after {} ms", pause.as_millis()),
            );
            if pause > FAILOVER {
                return Err(format!(
                    "the silence of node {id} stops writes for {pause:?}"
                ));
            }
            self.recover(world, shared)?;
        }
        Ok(())
    }

    /// Stops each node for a second. Then stops all, as on a starved host, and lets them go on one
    /// by one, with slow disks.
    fn stall_each(&mut self, world: &mut World) {
        self.note(world, "the nodes stall".to_owned());
        for place in 0..world.machines.len() {
            world.machines[place].pause();
            world.run_for(MS * 1000);
            world.machines[place].resume(world.now);
            world.run_for(MS * 300);
        }

        world.machines.iter_mut().for_each(Machine::pause);
        world.run_for(MS * 2500);
        for place in (0..world.machines.len()).rev() {
            world.machines[place].resume(world.now);
            world.machines[place].slowness.store(1_000_000, Relaxed);
            self.repairs.push((world.now, Repair::Disk(place)));
            world.run_for(MS * 200);
        }
        world.run_for(MS * 2000);
    }

    fn silence(&mut self, world: &mut World, place: usize) {
        let id = world.machines[place].id;
        if self.random.one_in(2) {
            world.machines[place].pause();
            self.repairs.push((world.now, Repair::Resume(place)));
            return self.note(world, format!("node {id} is stopped"));
        }

        for other in world.machines.iter().filter(|other| other.id != id) {
            world
                .network
                .cut(&world.machines[place].member, &other.member);
            world
                .network
                .cut(&other.member, &world.machines[place].member);
        }

        self.repairs.push((world.now, Repair::Network));
        self.note(world, format!("node {id} reaches clients only"));
    }

    fn recover(&mut self, world: &mut World, shared: &Shared) -> Result<(), String> {
        self.repair(world, |_| true);
        world.run_for(MS * 2000 + self.length(MS * 500));
        shared.seen().views.clear();
        match world.run_until(RECOVERY, &|_| is_whole(&shared.seen())) {
            true => Ok(()),
            false => Err(format!(
                "the cluster is not whole {RECOVERY:?} after a silence"
            )),
        }
    }
}
