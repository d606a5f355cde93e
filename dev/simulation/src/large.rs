//! A cluster of many brokers, in which each step of an operator's day is timed.
//!
//! Computing takes no simulated time, so a step's duration shows only its timeouts and round trips.
//! Its traffic shows the work. Compare two sizes to see what grows faster than the cluster.
use crate::{
    clients::{Operator, Shared, TOPIC},
    layout::Layout,
    run::{self, Outcomes},
    world::World,
};
use mainstem_simulation::{Random, system};
use std::{ops::RangeInclusive, time::Duration};
use tokio::task::{JoinError, JoinHandle};

/// Three brokers serve the operator and three fail. The simulated network has 255 addresses.
pub(crate) const SIZES: RangeInclusive<i32> = 6..=250;
const PARTITIONS_PER_BROKER: i32 = 3;

const SECOND: Duration = Duration::from_secs(1);
const SLOWEST_PACKET: Duration = Duration::from_millis(2);
/// Longest pause of writes after a leader fails, at any size.
const MAX_FAILOVER: Duration = Duration::from_secs(3);
/// Longest wait for anything else.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Silence,
    Restart,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("broker {0} leads no partition")]
    NoPartitions(i32),
    #[error(
        "records are lost: partitions {partitions:?} gave the offsets {before:?}, and then {after:?}"
    )]
    LostRecords {
        partitions: Vec<i32>,
        before: Vec<i64>,
        after: Vec<i64>,
    },
    #[error("the operator has waited {0:?} in vain")]
    Timeout(Duration),
    #[error(transparent)]
    Operator(#[from] JoinError),
    #[error("{name}")]
    Step { name: String, source: Box<Error> },
}

pub(crate) fn run(seed: u64, brokers: i32) -> Outcomes {
    run::record_panics();
    system::simulate(seed);
    let mut random = Random::new(seed);
    let network = World::network(&mut random, SLOWEST_PACKET);
    let mut cluster = LargeCluster {
        world: World::with_layout(&mut random, network, Layout::large(brokers), true),
        shared: Shared::default(),
        log: Vec::new(),
    };

    let mut violations = Vec::new();
    if let Err(error) = cluster.run_steps(brokers) {
        violations.push(transport::Chain(&error).to_string());
    }
    violations.append(&mut cluster.shared.seen().violations);
    violations.extend(run::take_panics());
    for (_, id, reason) in &cluster.world.ends {
        violations.push(format!("node {id} has ended: {reason}"));
    }

    Outcomes {
        violations,
        trace: cluster.world.network.trace(),
        summary: format!(
            "{brokers} brokers, {} partitions",
            brokers * PARTITIONS_PER_BROKER
        ),
        log: cluster.log,
    }
}

struct LargeCluster {
    world: World,
    shared: Shared,
    log: Vec<(Duration, String)>,
}

impl LargeCluster {
    fn run_steps(&mut self, brokers: i32) -> Result<(), Error> {
        self.timed("start of all nodes", Self::wait_until_whole)?;
        self.timed("creation of the partitions", |cluster| {
            cluster.create(TOPIC, brokers * PARTITIONS_PER_BROKER)
        })?;

        self.world.run_for(SECOND);
        self.timed("rest", |cluster| {
            cluster.world.run_for(2 * SECOND);
            Ok(())
        })?;

        self.fail_broker(brokers, Fault::Kill)?;
        self.fail_broker(brokers - 1, Fault::Silence)?;
        self.fail_broker(brokers - 2, Fault::Restart)?;
        self.timed("restart of all controllers", Self::restart_controllers)
    }

    /// Times the failover of a broker's partitions, and then its return.
    fn fail_broker(&mut self, id: i32, fault: Fault) -> Result<(), Error> {
        let lookup = self.spawn(|operator| operator.led_by(id));
        let partitions = self.finish(lookup, TIMEOUT)?;
        if partitions.is_empty() {
            return Err(Error::NoPartitions(id));
        }
        let before = self.write(&partitions, None)?;

        let place = id as usize - 1;
        let machine = &mut self.world.machines[place];
        match fault {
            Fault::Kill => {
                machine.kill(&self.world.network, self.world.now + SECOND);
            }
            Fault::Silence => machine.pause(),
            Fault::Restart => machine.ask_to_stop(),
        }

        let after = self.timed(&format!("{fault:?}: failover"), |cluster| {
            cluster.write(&partitions, Some(id))
        })?;
        if before.iter().zip(&after).any(|(old, new)| new <= old) {
            return Err(Error::LostRecords {
                partitions,
                before,
                after,
            });
        }

        self.world.machines[place].resume(self.world.now);
        self.timed(&format!("{fault:?}: back in sync"), Self::wait_until_whole)
    }

    /// Kills them at once, and waits until they change metadata again.
    fn restart_controllers(&mut self) -> Result<(), Error> {
        for machine in &mut self.world.machines {
            if machine.is_controller {
                machine.kill(&self.world.network, self.world.now);
            }
        }
        self.create("after-restart", 1)?;
        self.wait_until_whole()
    }

    /// Writes to all of these partitions at once, and returns the offsets.
    fn write(&mut self, partitions: &[i32], avoided: Option<i32>) -> Result<Vec<i64>, Error> {
        let deadline = self.world.now + MAX_FAILOVER;
        let writes: Vec<_> = partitions
            .iter()
            .map(|&partition| self.spawn(|operator| operator.write(partition, avoided)))
            .collect();

        let mut offsets = Vec::new();
        for write in writes {
            offsets.push(self.finish(write, deadline.saturating_sub(self.world.now))?);
        }
        Ok(offsets)
    }

    fn create(&mut self, topic: &'static str, partitions: i32) -> Result<(), Error> {
        let creation = self.spawn(|operator| operator.create(topic, partitions));
        self.finish(creation, TIMEOUT)
    }

    fn wait_until_whole(&mut self) -> Result<(), Error> {
        let brokers = self.world.layout.brokers.len();
        let waiting = self.spawn(|operator| operator.wait_until_whole(brokers));
        self.finish(waiting, TIMEOUT)
    }

    /// Runs a step, and logs its duration and its traffic.
    fn timed<T>(
        &mut self,
        name: &str,
        step: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let began = self.world.now;
        let sent = self.world.network.bytes_sent();
        let result = step(self).map_err(|error| Error::Step {
            name: name.to_owned(),
            source: Box::new(error),
        })?;

        let duration = (self.world.now - began).as_millis();
        let bytes = (self.world.network.bytes_sent() - sent) / self.world.layout.brokers.len();
        self.log.push((
            began,
            format!("{name}: {duration} ms, {bytes} bytes for each broker"),
        ));
        Ok(result)
    }

    fn spawn<F>(&self, work: impl FnOnce(Operator) -> F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let _entered = self.world.clients.enter();
        tokio::spawn(work(Operator::new(
            self.world.client.clone(),
            self.shared.clone(),
        )))
    }

    /// Lets the cluster work until the task has its result.
    fn finish<T>(&mut self, task: JoinHandle<T>, limit: Duration) -> Result<T, Error> {
        if !self.world.run_until(limit, &|_| task.is_finished()) {
            return Err(Error::Timeout(limit));
        }
        Ok(self.world.clients.block_on(task)?)
    }
}
