//! Gives every machine its time, in small steps.
//!
//! Each machine works until the end of the step, one after the other. Then the network moves on.
//! What a machine sends in a step arrives in a later one, as if all of them had worked at the same
//! time.
use crate::{Variant, bucket::Bucket, layout::Layout, machine::Machine};
use host::network::{Member, SimulatedNetwork};
use mainstem_simulation::{Random, system};
use std::{sync::Arc, time::Duration};
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, sleep_until},
};

const STEP: Duration = Duration::from_millis(5);

pub(crate) struct World {
    pub(crate) now: Duration,
    pub(crate) network: SimulatedNetwork,
    pub(crate) layout: Layout,
    pub(crate) bucket: Arc<Bucket>,
    /// The brokers come first.
    pub(crate) machines: Vec<Machine>,
    /// Where programs of users run. Nothing happens to it.
    pub(crate) clients: Runtime,
    pub(crate) client: Member,
    /// Whether those programs get no time, so that they talk to no node.
    pub(crate) are_clients_paused: bool,
    /// Why nodes have ended, with the time.
    pub(crate) ends: Vec<(Duration, i32, String)>,
}

impl World {
    pub(crate) fn new(random: &mut Random, variant: Variant, syncs: bool) -> Self {
        let slowest = Duration::from_millis(random.pick(&[2, 10, 40]));
        let network = Self::network(random, slowest);
        let layout = Layout {
            is_tiered: variant.is_tiered,
            has_zones: variant.has_zones,
            ..Layout::choose(random, variant.scenario)
        };
        Self::with_layout(random, network, layout, syncs)
    }

    /// Returns a network in which no packet takes longer than `slowest`.
    pub(crate) fn network(random: &mut Random, slowest: Duration) -> SimulatedNetwork {
        SimulatedNetwork::new(random.number(), Duration::from_micros(200)..slowest)
    }

    pub(crate) fn with_layout(
        random: &mut Random,
        network: SimulatedNetwork,
        layout: Layout,
        syncs: bool,
    ) -> Self {
        let bucket = Bucket::new();
        let machine = |id| {
            Machine::new(
                id,
                &layout,
                (&network, &bucket),
                Random::new(random.number()),
                syncs,
            )
        };

        let machines = layout.machines().into_iter().map(machine).collect();
        let clients = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build();
        Self {
            now: Duration::ZERO,
            client: network.member("client"),
            network,
            layout,
            bucket,
            machines,
            clients: clients.expect("a runtime without sockets needs nothing"),
            are_clients_paused: false,
            ends: Vec::new(),
        }
    }

    /// Lets everybody work until a condition holds. Returns whether that was within the limit.
    pub(crate) fn run_until(&mut self, limit: Duration, is_done: &dyn Fn(&Self) -> bool) -> bool {
        let end = self.now + limit;
        while self.now < end && !is_done(self) {
            self.step();
        }
        self.now < end
    }

    pub(crate) fn run_for(&mut self, time: Duration) {
        self.run_until(time, &|_| false);
    }

    /// Lets everybody work for one step.
    pub(crate) fn step(&mut self) {
        let until = self.now + STEP;
        for machine in &mut self.machines {
            if let Some(reason) = machine.run(self.now, until) {
                self.ends.push((self.now, machine.id, reason));
            }
        }
        let end = Instant::from_std(system::instant(until));
        if !self.are_clients_paused {
            self.clients.block_on(async { sleep_until(end).await });
        }
        system::set_time(until);
        self.network.advance(until);
        self.now = until;
    }
}
