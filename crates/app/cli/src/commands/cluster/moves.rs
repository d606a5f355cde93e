//! `mainstem cluster balance`, `decommission`, `maintenance` and `replicate`: show a plan of
//! [`inspect::moves`], and carry it out.
mod view;

use crate::{
    cluster::ClusterArguments,
    completion,
    confirm::{can_ask, is_confirmed},
    failure::{self, Exit, Failure},
    output::{self, OutputArguments},
    times,
};
use balance::{Obstacle, Pause, Progress, Risk};
use base::{CollectOrdered, NodeId};
use clap::Args;
use clap_complete::engine::ArgValueCompleter;
use client::Admin;
use inspect::moves::{self, Error, Event, Operation, Options, Proposal};
use std::{collections::BTreeSet, num::NonZeroU64, time::Duration};
use terminal::{Interrupt, byte_size, counted};
use view::{Bar, PlanDocument};

/// Spread replicas and leaders evenly over the brokers.
///
/// It shows the plan and asks before it moves anything. If it is interrupted, the same command
/// continues.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster balance
  mainstem cluster balance --dry-run -o json
  mainstem cluster balance --execute --throttle 200MiB")]
pub(crate) struct Balance {
    /// Only change which replicas lead. Nothing is copied.
    #[arg(long)]
    leaders_only: bool,
    /// Cancel all running moves, and remove their throttles.
    #[arg(long, conflicts_with_all = ["leaders_only", "dry_run"])]
    cancel: bool,
    #[command(flatten)]
    moving: MoveArguments,
}

/// Move all replicas off a broker, and remove it from the cluster.
///
/// The broker may be running or gone. If the command is interrupted, the same command continues.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster decommission 4
  mainstem cluster decommission 4 5 --execute
  mainstem cluster decommission 4 --cancel")]
pub(crate) struct Decommission {
    /// The `node.id` of each broker to remove.
    #[arg(value_name = "ID", required = true, value_parser = node_id, allow_negative_numbers = true)]
    brokers: Vec<NodeId>,
    /// Go on although partitions will be in fewer racks than now.
    #[arg(long)]
    allow_fewer_racks: bool,
    /// Keep the broker: cancel the moves off it, and let it take replicas again.
    #[arg(long, conflicts_with_all = ["allow_fewer_racks", "dry_run"])]
    cancel: bool,
    #[command(flatten)]
    moving: MoveArguments,
}

/// Change the replication factor of topics.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster replicate __consumer_offsets -r 3
  mainstem cluster replicate orders payments -r 2 --dry-run")]
pub(crate) struct Replicate {
    /// Topics to change.
    #[arg(value_name = "TOPIC", required = true, add = ArgValueCompleter::new(completion::topics))]
    topics: Vec<String>,
    /// Number of replicas that each partition gets.
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: u16,
    #[command(flatten)]
    moving: MoveArguments,
}

/// Move the leaders off a node, and wait until it is safe to stop it.
///
/// It exits with 0 when the node can be stopped without harm to clients. The leaders stay away
/// until you use --end.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster maintenance 2
  mainstem cluster maintenance 2 --end
  mainstem cluster maintenance 2 --dry-run")]
pub(crate) struct Maintenance {
    /// The `node.id` of the broker or controller.
    #[arg(value_name = "ID", value_parser = node_id, allow_negative_numbers = true)]
    node: NodeId,
    /// Wait until the node has caught up, and give it back the partitions that it led.
    #[arg(long)]
    end: bool,
    /// Only show the plan, and whether it would be safe to stop the node.
    #[arg(long)]
    dry_run: bool,
    /// Give up after waiting for this long, such as 30s or 1h.
    #[arg(long, value_name = "SPAN", default_value = "10m", value_parser = duration)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
struct MoveArguments {
    /// Carry the plan out without asking.
    #[arg(long, alias = "yes", short_alias = 'y')]
    execute: bool,
    /// Only show the plan.
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Bytes that each broker sends and receives per second for the moves, such as 500KiB or 1GB,
    /// or `none`.
    #[arg(long, value_name = "RATE", default_value = "50MiB", value_parser = throttle, allow_hyphen_values = true)]
    throttle: Throttle,
    /// Maximum number of partitions that one broker copies at once.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
    batch_size: u16,
    /// Disk space that the moves leave free, such as 20GiB. Default: 5 % of each disk, and at most
    /// 1 GiB.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    min_free: Option<u64>,
    /// Give up when nothing has moved for this long, such as 30s or 1h.
    #[arg(long, value_name = "SPAN", default_value = "10m", value_parser = duration)]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

/// Bytes per second. `None` is no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Throttle(Option<NonZeroU64>);

fn node_id(text: &str) -> Result<NodeId, String> {
    let id = text.parse().ok().filter(|id| *id >= 0);
    id.map(NodeId).ok_or_else(|| {
        "expected the number of a node; `mainstem cluster info` shows them".to_owned()
    })
}

fn duration(text: &str) -> Result<Duration, String> {
    times::length(times::span(text)?)
}

fn throttle(text: &str) -> Result<Throttle, String> {
    if text.eq_ignore_ascii_case("none") {
        return Ok(Throttle(None));
    }
    let rate = NonZeroU64::new(size(text.strip_suffix("/s").unwrap_or(text))?);
    let never = || {
        "with a throttle of zero, the moves would never end; use a rate such as 10MiB, or `none`"
            .to_owned()
    };
    rate.map(|rate| Throttle(Some(rate))).ok_or_else(never)
}

/// Reads a number of bytes, with or without a unit.
fn size(text: &str) -> Result<u64, String> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.to_ascii_lowercase();
    let power = ["k", "m", "g", "t"]
        .iter()
        .zip(1..)
        .find_map(|(prefix, power)| Some((unit.strip_prefix(prefix)?, power)));
    let factor = match power.unwrap_or((&unit, 0)) {
        ("b", power) => Some(1000_f64.powi(power)),
        ("" | "ib", power) => Some(1024_f64.powi(power)),
        _ => None,
    };
    let bytes = number
        .trim()
        .parse::<f64>()
        .ok()
        .zip(factor)
        .map(|(number, factor)| number * factor);
    let bytes = bytes.filter(|bytes| (0.0..9e18).contains(bytes));
    bytes
        .map(|bytes| bytes as u64)
        .ok_or_else(|| "expected a size such as 1000000, 500KiB or 1.5GB".to_owned())
}

impl MoveArguments {
    fn options(&self) -> Options {
        let mut options = Options::default();
        (options.throttle, options.timeout) = (self.throttle.0, self.timeout);
        (options.limits.batch_size, options.limits.min_free) =
            (self.batch_size.into(), self.min_free);
        options
    }

    /// Connects, makes the plan, and shows it.
    async fn propose(&self, operation: Operation, options: Options) -> Result<Proposal, Failure> {
        let admin = Admin::new(&self.cluster.connect().await?);
        let proposal = Proposal::new(&admin, operation, options)
            .await
            .map_err(failure)?;
        output::describe(
            self.output.format,
            &PlanDocument::of(&proposal, options.throttle),
        )?;
        Ok(proposal)
    }

    /// Returns whether the plan is to be carried out. Without a question, it needs no permission.
    fn is_approved(&self, question: Option<String>) -> Result<bool, Failure> {
        let is_approved = match question {
            _ if self.dry_run => false,
            Some(question) if !self.execute && can_ask() => is_confirmed(&question),
            // A script must not take a broker for empty that is not.
            Some(_) if !self.execute => {
                let what = "nothing was changed, because there is no terminal on which to ask";
                return Err(Failure::new(Exit::Usage, what).next_step(
                    "use --execute to carry the plan out, or --dry-run to only show it",
                ));
            }
            _ => true,
        };

        if !is_approved {
            note!("nothing was changed; use --execute to carry the plan out");
        }
        Ok(is_approved)
    }

    /// Shows the plan of an operation that only moves partitions, and carries it out.
    async fn run(&self, operation: Operation) -> Result<(), Failure> {
        let proposal = self.propose(operation, self.options()).await?;
        let moves = proposal.plan().moves.len() as u64;
        if self
            .is_approved((moves > 0).then(|| format!("Move {}?", counted(moves, "partition"))))?
        {
            let done = execute(proposal).await?;
            report(done);
            if done.skipped > 0 {
                let what = format!(
                    "{} changed or deleted by somebody else meanwhile",
                    counted(done.skipped as u64, "partition")
                );
                return Err(
                    Failure::new(Exit::Other, format!("the plan is not complete: {what}"))
                        .next_step("run the command again for a new plan"),
                );
            }
        }
        Ok(())
    }

    async fn cancel(&self, brokers: &BTreeSet<NodeId>) -> Result<(), Failure> {
        let admin = Admin::new(&self.cluster.connect().await?);
        let cancelled = moves::cancel(&admin, brokers).await.map_err(failure)?;
        note!("cancelled {}", counted(cancelled as u64, "move"));
        Ok(())
    }
}

pub(super) async fn balance(arguments: Balance) -> Result<(), Failure> {
    match arguments {
        Balance {
            cancel: true,
            moving,
            ..
        } => moving.cancel(&BTreeSet::new()).await,
        Balance {
            leaders_only: true,
            moving,
            ..
        } => moving.run(Operation::BalanceLeaders).await,
        Balance { moving, .. } => moving.run(Operation::Balance).await,
    }
}

pub(super) async fn replicate(arguments: Replicate) -> Result<(), Failure> {
    let topics = arguments
        .topics
        .iter()
        .map(|topic| topic.as_str().into())
        .collect_set();
    arguments
        .moving
        .run(Operation::Replicate(
            topics,
            arguments.replication_factor.into(),
        ))
        .await
}

pub(super) async fn decommission(arguments: Decommission) -> Result<(), Failure> {
    let Decommission {
        brokers,
        allow_fewer_racks,
        cancel,
        moving,
    } = arguments;
    let brokers: BTreeSet<NodeId> = brokers.into_iter().collect_set();
    if cancel {
        return moving.cancel(&brokers).await;
    }

    let mut options = moving.options();
    options.allow_fewer_racks = allow_fewer_racks;
    let proposal = moving
        .propose(Operation::Decommission(brokers.clone()), options)
        .await?;
    let names = brokers
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    let noun = if brokers.len() == 1 {
        "broker"
    } else {
        "brokers"
    };
    if !moving.is_approved(Some(format!("Empty and remove {noun} {names}?")))? {
        return Ok(());
    }

    let endings: Vec<String> = brokers
        .iter()
        .map(|id| after_removal(&proposal, *id))
        .collect();
    report(execute(proposal).await?);
    for ending in endings {
        note!("{ending}");
    }
    Ok(())
}

fn after_removal(proposal: &Proposal, id: NodeId) -> String {
    let next = match (proposal.is_controller(id), proposal.cluster().is_alive(id)) {
        (true, _) => format!(
            "; it is still a controller, and votes: either restart it with \
             process.roles=controller, or take it out of the quorum with `mainstem \
             kafka-metadata-quorum remove-controller --controller-id {id} ...` before you stop it \
             for good"
        ),
        (false, true) => {
            "; stop its process now: if it is started again, it joins as an empty broker".to_owned()
        }
        (false, false) => String::new(),
    };
    format!("broker {id} is empty and removed{next}")
}

pub(super) async fn maintenance(arguments: Maintenance) -> Result<(), Failure> {
    let Maintenance {
        node,
        end,
        dry_run,
        timeout,
        output,
        cluster,
    } = arguments;

    let mut options = Options::default();
    options.timeout = timeout;
    let admin = Admin::new(&cluster.connect().await?);
    let operation = if end {
        Operation::LeaveMaintenance(node)
    } else {
        Operation::EnterMaintenance(node)
    };
    let proposal = Proposal::new(&admin, operation, options)
        .await
        .map_err(failure)?;
    output::describe(output.format, &PlanDocument::of(&proposal, None))?;

    match (dry_run, end) {
        (true, true) => note!("nothing was changed"),
        (true, false) => {
            proposal.check_stop(node).await.map_err(failure)?;
            note!("nothing was changed; without its leaders, node {node} could be stopped");
        }
        (false, true) => {
            execute(proposal).await?;
            note!("node {node} has caught up, and is out of maintenance");
        }
        (false, false) => {
            execute(proposal).await?;
            note!(
                "it is safe to stop node {node}; when it runs again, use `mainstem cluster \
                 maintenance {node} --end`"
            );
        }
    }
    Ok(())
}

/// Carries out a plan with a progress bar, until it is done or a signal comes.
async fn execute(proposal: Proposal) -> Result<Progress, Failure> {
    let mut interrupt = Interrupt::listen()?;
    let mut bar = Bar::new();
    let mut listener = |event: Event| match event {
        Event::Progress(progress) => bar.show(progress),
        Event::Waiting(reason) => bar.note(&format!("waiting: {reason}")),
        Event::Unmarked(id, error) => bar.note(&format!(
            "warning: broker {id} cannot be marked, so other commands may give it work again: {}",
            failure::description_of(&error)
        )),
        _ => {}
    };

    let ended = tokio::select! {
        result = Box::pin(proposal.execute(&mut listener)) => Ok(result),
        exit = interrupt.wait() => Err(exit),
    };
    bar.clear();
    match ended {
        Ok(result) => result.map_err(failure),
        Err(exit) => {
            note!(
                "interrupted; moves that have begun go on, and the same command continues with \
                 the others"
            );
            Err(Failure::ended(exit))
        }
    }
}

fn report(done: Progress) {
    match done.moves {
        0 => note!("nothing had to move"),
        _ => note!(
            "moved {}, and copied {}",
            counted(done.completed as u64, "partition"),
            byte_size(done.copied)
        ),
    }
}

fn failure(error: Error) -> Failure {
    let what = error.to_string();
    let (exit, step) = match error {
        Error::Client(error) => return error.into(),
        Error::Throttle(error) => {
            let what = format!("{what}: {}", failure::description_of(&error));
            return Failure::new(Exit::Other, what)
                .next_step("use --throttle none to move without one");
        }
        Error::UnknownBroker(_) => (
            Exit::NotFound,
            "`mainstem cluster info` shows the existing brokers".to_owned(),
        ),
        Error::OnlyController(_) => (
            Exit::Usage,
            "use `mainstem kafka-metadata-quorum remove-controller`".to_owned(),
        ),
        Error::BrokerAway(id) => (
            Exit::Other,
            format!("start it, or remove it with `mainstem cluster decommission {id}`"),
        ),
        Error::LastBroker => (Exit::Usage, "add a broker first".to_owned()),
        Error::Obstacles {
            first: Obstacle::Offline(_),
            ..
        } => (
            Exit::Other,
            "the other partitions have moved; start a broker that has it, or delete its topic"
                .to_owned(),
        ),
        Error::Obstacles { first, .. } => (Exit::Usage, past_obstacle(&first)),
        Error::Stalled { pause, .. } => (Exit::Timeout, past_pause(pause.as_ref())),
        Error::Unsafe { node, first, .. } => {
            let end = format!("`mainstem cluster maintenance {node} --end` ends a maintenance");
            (Exit::Other, format!("{}; {end}", past_risk(&first)))
        }
        _ => (
            Exit::Timeout,
            "look at its log, and run the command again".to_owned(),
        ),
    };
    Failure::new(exit, what).next_step(step)
}

fn past_obstacle(obstacle: &Obstacle) -> String {
    match obstacle {
        Obstacle::TooFewBrokers {
            partition,
            possible: possible @ 1..,
            ..
        } => format!(
            "add or start a broker, or choose fewer replicas with `mainstem cluster replicate {} \
             -r {possible}`",
            partition.topic
        ),
        Obstacle::TooFewRacks { .. } => {
            "add a broker to the rack, or use --allow-fewer-racks".to_owned()
        }
        Obstacle::NoRoom { .. } => "add a broker, free disk space, or lower --min-free".to_owned(),
        _ => "add or start a broker".to_owned(),
    }
}

fn past_pause(pause: Option<&Pause>) -> String {
    let first = match pause {
        Some(Pause::BrokerAway(id)) => format!("start or decommission broker {id}"),
        Some(Pause::DiskFull(_)) => "free disk space".to_owned(),
        Some(_) => "look at `mainstem doctor`".to_owned(),
        None => "raise --throttle".to_owned(),
    };
    format!(
        "{first}, and run the command again; `mainstem cluster balance --cancel` cancels the \
         running moves"
    )
}

fn past_risk(risk: &Risk) -> String {
    match risk {
        Risk::OnlyReplica(partition) | Risk::TooFewInSync { partition, .. }
            if risk.is_permanent() =>
        {
            format!(
                "add replicas with `mainstem cluster replicate {} -r N`, or accept the outage",
                partition.topic
            )
        }
        _ if risk.is_permanent() => "add controllers, or accept the outage".to_owned(),
        _ => "start the nodes that are down, and end the maintenance of others".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttle_is_a_rate_above_zero_or_none() {
        for (text, expected) in [
            ("1", 1),
            ("500KiB", 512_000),
            ("1.5GB/s", 1_500_000_000),
            ("2m", 2 << 20),
            ("10 B", 10),
            ("none", 0),
        ] {
            assert_eq!(
                throttle(text),
                Ok(Throttle(NonZeroU64::new(expected))),
                "{text}"
            );
        }

        for (text, expected) in [
            ("0", "zero"),
            ("0.1", "zero"),
            ("-1", "a size"),
            ("", "a size"),
            ("5 Mbit", "a size"),
            ("99999999TiB", "a size"),
        ] {
            assert!(throttle(text).unwrap_err().contains(expected), "{text}");
        }
    }
}
