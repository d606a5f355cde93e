//! What goes wrong, and when. All of it follows from the seed.
//!
//! Faults overlap. What may never happen is that acknowledged records are lost, so a seed decides
//! who may lose what was not synced: one machine, because others have every record, or all of them,
//! if topics are synced before they acknowledge. Any process can be killed at any time, because its
//! machine still has what it wrote. The one machine can also get a new disk, if it is no
//! controller: a voter must not forget its votes while other faults happen.
mod commits;
mod disks;
mod files;
mod losses;
mod silence;
mod survivors;

use crate::{
    bucket::USUAL_LATENCY_MS,
    machine::{Machine, USUAL_SLOWNESS, name},
    world::World,
};
use commits::CommitWatch;
use host::network::Member;
use mainstem_simulation::{Random, system::WallClockError};
use std::{sync::atomic::Ordering::Relaxed, time::Duration};

const MS: Duration = Duration::from_millis(1);

/// Which machines can lose power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PowerCuts {
    Never,
    /// Only this broker, by its place, and machines that are no brokers. Records are acknowledged
    /// before they are on a disk.
    One(usize),
    /// All of them, also at the same time. Records are synced before they are acknowledged.
    Any,
}

#[derive(Debug)]
pub(crate) struct Faults {
    random: Random,
    pub(crate) power_cuts: PowerCuts,
    next: Duration,
    /// Longest pause between two faults.
    pause: Duration,
    repairs: Vec<(Duration, Repair)>,
    /// Set until a coordinator has been killed in a commit, if the seed wants that.
    commit_watch: Option<CommitWatch>,
    /// What happened, for people.
    pub(crate) log: Vec<(Duration, String)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repair {
    Power(usize),
    Network,
    Resume(usize),
    Disk(usize),
    Links,
    /// The names of two machines, by their ids, follow them to their new addresses.
    Names(i32, i32),
}

impl Faults {
    pub(crate) fn new(mut random: Random, has_power_cuts: bool) -> Self {
        let power_cuts = match random.below(6) {
            _ if !has_power_cuts => PowerCuts::Never,
            place @ 0..3 => PowerCuts::One(place as usize),
            _ => PowerCuts::Any,
        };
        let pause = MS * random.pick(&[1000, 2500, 5000]);
        let commit_watch = random.one_in(2).then(CommitWatch::default);
        Self {
            random,
            commit_watch,
            power_cuts,
            next: Duration::ZERO,
            pause,
            repairs: Vec::new(),
            log: Vec::new(),
        }
    }

    /// Does what is due now.
    pub(crate) fn act(&mut self, world: &mut World) {
        let now = world.now;
        self.repair(world, |due| due <= now);
        if self.next == Duration::ZERO {
            self.next = world.now + self.length(self.pause);
        }
        if self.next <= world.now {
            self.next = world.now + self.length(self.pause);
            self.harm(world);
        }
    }

    /// Kills the coordinator of a transaction between its decision and its markers, once.
    /// `committing` is the node that is being asked.
    pub(crate) fn interrupt_commit(&mut self, world: &mut World, committing: Option<i32>) {
        let Some(watch) = &mut self.commit_watch else {
            return;
        };
        let Some(id) = watch.prepared_on(&world.machines, committing) else {
            return;
        };

        self.commit_watch = None;
        let length = self.length(MS * 1500);
        for machine in world.machines.iter_mut().filter(|machine| machine.id == id) {
            machine.kill(&world.network, world.now + length);
        }

        self.note(
            world,
            format!(
                "node {id} is killed in a commit, for {} ms",
                length.as_millis()
            ),
        );
    }

    /// Changes the state of the bucket, about every two seconds.
    pub(crate) fn harm_bucket(&mut self, world: &World) {
        if self.random.one_in(400) {
            let state = self
                .random
                .pick(&["works", "works", "is down", "loses responses"]);
            world.bucket.is_down.store(state == "is down", Relaxed);
            world
                .bucket
                .loses_responses
                .store(state == "loses responses", Relaxed);
            self.note(world, format!("the bucket {state}"));
        }
    }

    /// Changes the bucket's speed, and whether followers get what was uploaded.
    pub(crate) fn harm_transfers(&mut self, world: &World) {
        if self.random.one_in(400) {
            let latency_ms = self.random.pick(&[USUAL_LATENCY_MS, 100, 400, 3000]);
            let is_damaging = self.random.one_in(4);
            world.bucket.max_latency_ms.store(latency_ms, Relaxed);
            world.bucket.damages_downloads.store(is_damaging, Relaxed);

            let damage = if is_damaging {
                ", and damages objects"
            } else {
                ""
            };
            self.note(
                world,
                format!("the bucket takes up to {latency_ms} ms{damage}"),
            );
        }
    }

    /// Repairs everything.
    pub(crate) fn end(&mut self, world: &mut World) {
        self.repairs.push((world.now, Repair::Network));
        self.repair(world, |_| true);
        world.bucket.is_down.store(false, Relaxed);
        world.bucket.loses_responses.store(false, Relaxed);
        world.bucket.damages_downloads.store(false, Relaxed);
        world.bucket.max_latency_ms.store(USUAL_LATENCY_MS, Relaxed);
        for machine in &mut world.machines {
            machine.wall_clock = WallClockError::NONE;
        }
        self.note(world, "everything works again".to_owned());
    }

    fn length(&mut self, longest: Duration) -> Duration {
        MS * (50 + self.random.below(longest.as_millis() as u64) as u32)
    }

    fn note(&mut self, world: &World, what: String) {
        self.log.push((world.now, what));
    }

    fn repair(&mut self, world: &mut World, is_due: impl Fn(Duration) -> bool) {
        let now = world.now;
        let due: Vec<Repair> = self
            .repairs
            .extract_if(.., |(at, _)| is_due(*at))
            .map(|(_, repair)| repair)
            .collect();

        for repair in due {
            match repair {
                Repair::Power(place) => world.network.is_back(&world.machines[place].member),
                Repair::Network => world.network.heal(),
                Repair::Resume(place) => world.machines[place].resume(now),
                Repair::Links => {
                    for machine in &world.machines {
                        world
                            .network
                            .delay(&machine.member, world.layout.delay_of(machine.id));
                    }
                }
                Repair::Names(first, second) => {
                    world.network.swap_names(&name(first), &name(second));
                }
                Repair::Disk(place) => {
                    let machine = &world.machines[place];
                    machine.disk.limit_space(None);
                    machine.slowness.store(USUAL_SLOWNESS, Relaxed);
                }
            }
        }
    }

    fn harm(&mut self, world: &mut World) {
        let place = self.random.below(world.machines.len() as u64) as usize;
        let length = self.length(MS * 6000);
        let until = world.now + length;
        let id = world.machines[place].id;
        let ms = length.as_millis();
        let what = match self.random.below(14) {
            0 | 1 => {
                world.machines[place].kill(&world.network, until);
                format!("node {id} is killed, for {ms} ms")
            }
            2 | 3 if self.may_lose_power(world, place) => {
                self.turn_off(world, place, until);
                format!("machine {id} loses power, for {ms} ms")
            }
            2 | 3 if self.random.one_in(3) => {
                for machine in &mut world.machines {
                    machine.kill(&world.network, until);
                }
                format!("all nodes are killed, for {ms} ms")
            }
            4 | 5 => {
                self.repairs.push((until, Repair::Network));
                format!("{}, for {ms} ms", self.cut(world, place))
            }
            6 => {
                world.machines[place].pause();
                self.repairs.push((until, Repair::Resume(place)));
                format!("node {id} is stopped, for {ms} ms")
            }
            7 => {
                let machine = &world.machines[place];
                let slowest = self.random.pick(&[50_000, 300_000, 1_500_000]);
                machine.slowness.store(slowest, Relaxed);
                self.repairs.push((until, Repair::Disk(place)));
                format!(
                    "the disk of machine {id} takes up to {} ms, for {ms} ms",
                    slowest / 1000
                )
            }
            8 => {
                let disk = &world.machines[place].disk;
                disk.limit_space(Some(disk.used_bytes() + self.random.below(20_000)));
                self.repairs.push((until, Repair::Disk(place)));
                format!("the disk of machine {id} is full, for {ms} ms")
            }
            9 => {
                let error = Duration::from_secs(self.random.below(3600));
                let machine = &mut world.machines[place];
                machine.wall_clock = match self.random.one_in(2) {
                    true => WallClockError {
                        ahead: error,
                        behind: Duration::ZERO,
                    },
                    false => WallClockError {
                        ahead: Duration::ZERO,
                        behind: error,
                    },
                };
                format!("the clock of machine {id} jumps: {:?}", machine.wall_clock)
            }
            10 if self.broker_for_new_disk(world).is_some() => {
                let place = self.broker_for_new_disk(world).unwrap_or(place);
                world.machines[place].replace_disk(&world.network, until);
                format!(
                    "machine {} gets a new disk, which takes {ms} ms",
                    world.machines[place].id
                )
            }
            11 if self.may_swap_addresses(world) => self.swap_addresses(world, place, until),
            12 => {
                let delay = MS * self.random.pick(&[50, 150, 400]);
                world.network.delay(&world.machines[place].member, delay);
                self.repairs.push((until, Repair::Links));
                format!("machine {id} is {} ms away, for {ms} ms", delay.as_millis())
            }
            13 => {
                let own = &world.machines[place];
                let port = if own.is_broker() && (!own.is_controller || !self.random.one_in(3)) {
                    9092
                } else {
                    9093
                };
                for other in world.machines.iter().filter(|other| other.id != id) {
                    world.network.block(&other.member, &own.member, port);
                }
                self.repairs.push((until, Repair::Network));
                format!("port {port} of machine {id} is closed to the other nodes, for {ms} ms")
            }
            _ => {
                world.machines[place].ask_to_stop();
                format!("node {id} is restarted")
            }
        };
        self.note(world, what);
    }

    fn may_lose_power(&self, world: &World, place: usize) -> bool {
        match self.power_cuts {
            PowerCuts::Never => false,
            PowerCuts::One(broker) => broker == place || !world.machines[place].is_broker(),
            PowerCuts::Any => true,
        }
    }

    /// The place of the broker that may lose its whole disk.
    fn broker_for_new_disk(&self, world: &World) -> Option<usize> {
        let PowerCuts::One(place) = self.power_cuts else {
            return None;
        };
        (!world.machines[place].is_controller).then_some(place)
    }

    /// Whether every address has a process, and the name of that one.
    fn may_swap_addresses(&self, world: &World) -> bool {
        !world.machines.iter().any(Machine::is_down)
            && !self
                .repairs
                .iter()
                .any(|(_, repair)| matches!(repair, Repair::Names(..)))
    }

    /// Restarts two nodes with each other's addresses, as pods can be. Their names follow later.
    fn swap_addresses(&mut self, world: &mut World, place: usize, until: Duration) -> String {
        let World {
            machines,
            network,
            now,
            ..
        } = world;
        let other =
            (place + 1 + self.random.below(machines.len() as u64 - 1) as usize) % machines.len();
        let [first, second] = machines
            .get_disjoint_mut([place, other])
            .expect("they are two machines");
        let back_at = *now + (until.saturating_sub(*now)) / 4;
        first.kill(network, back_at);
        second.kill(network, back_at);
        std::mem::swap(&mut first.member, &mut second.member);
        self.repairs.extend([
            (until, Repair::Names(first.id, second.id)),
            (until, Repair::Links),
        ]);

        let ms = until.saturating_sub(*now).as_millis();
        format!(
            "nodes {} and {} swap their addresses, and their names follow after {ms} ms",
            first.id, second.id
        )
    }

    fn turn_off(&mut self, world: &mut World, place: usize, until: Duration) {
        let World {
            machines, network, ..
        } = world;
        machines[place].turn_off(network, until);
        self.repairs.push((until, Repair::Power(place)));
    }

    fn cut(&mut self, world: &World, place: usize) -> String {
        let cut = |from: &Member, to: &Member| world.network.cut(from, to);
        let own = &world.machines[place];
        let others: Vec<&Machine> = world
            .machines
            .iter()
            .filter(|machine| machine.id != own.id)
            .collect();
        let other = others[self.random.below(others.len() as u64) as usize];

        match self.random.below(5) {
            0 => {
                cut(&own.member, &other.member);
                format!("nothing goes from node {} to node {}", own.id, other.id)
            }
            1 => {
                cut(&own.member, &other.member);
                cut(&other.member, &own.member);
                format!("nothing goes between nodes {} and {}", own.id, other.id)
            }
            2 => {
                for other in others {
                    cut(&own.member, &other.member);
                    cut(&other.member, &own.member);
                }
                format!("node {} reaches clients only", own.id)
            }
            3 => {
                for to in others
                    .iter()
                    .map(|other| &other.member)
                    .chain([&world.client])
                {
                    cut(&own.member, to);
                }
                format!("nothing comes from node {}", own.id)
            }
            _ => {
                let next = world.machines.iter().cycle().skip(1);
                world
                    .machines
                    .iter()
                    .zip(next)
                    .for_each(|(from, to)| cut(&from.member, &to.member));
                "each node hears only one of the others".to_owned()
            }
        }
    }
}
