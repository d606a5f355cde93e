//! The automatic balancer: while this node leads the controllers, it fills new brokers and replaces
//! brokers that stay away.
//!
//! The crate `balance` decides, as it does for `mainstem cluster balance`. Nothing is stored: a new
//! leading controller counts the time that a broker is away from its own start, and plans anew.
mod requests;
pub(super) mod view;

use super::controller_client::ControllerClient;
use crate::context::NodeContext;
use ::metadata::{ConfigResource, MetadataImage};
use balance::{Cluster, DRAINING, Execution, FORMER_ORDERS, Limits, MAINTENANCE, Trigger};
use base::{CollectOrdered, NodeId};
use config::Scope;
use quorum::Quorum;
use requests::Requests;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::time::Instant;
use view::SizeReader;

const ENABLE: &str = "mainstem.balancer.enable";
const INTERVAL: &str = "mainstem.balancer.interval.ms";
const BROKER_TIMEOUT: &str = "mainstem.balancer.broker.timeout.ms";
const THROTTLE: &str = "mainstem.balancer.throttle.bytes.per.second";

/// Time between two looks at the settings, and between two steps of a plan.
const TICK: Duration = Duration::from_secs(1);
/// A plan that does not move for this long is given up. The next one fits the cluster as it is
/// then.
const STALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<NodeContext>, controller: Arc<ControllerClient>) {
    let mut balancer = None;
    loop {
        let settings = Settings::of(&node, &node.image());
        if settings.is_enabled && controller.voter().is_some_and(Quorum::is_leader) {
            balancer
                .get_or_insert_with(|| Balancer::new(&node, &controller))
                .tick(settings)
                .await;
        } else {
            balancer = None;
        }
        tokio::time::sleep(if settings.is_enabled {
            TICK.min(settings.interval)
        } else {
            TICK
        })
        .await;
    }
}

/// Names the marks in this node's file. They have no effect there, because the controller and the
/// commands read the metadata.
pub(crate) fn warn_about_marks_in_file(node: &NodeContext) {
    for key in [MAINTENANCE, FORMER_ORDERS, DRAINING]
        .into_iter()
        .filter(|key| node.config.properties.contains_key(*key))
    {
        tracing::warn!(
            "`{key}` has no effect in a file; `mainstem cluster maintenance` and `decommission` \
             set it at run time"
        );
    }
}

#[derive(Clone, Copy, Debug)]
struct Settings {
    is_enabled: bool,
    interval: Duration,
    broker_timeout: Option<Duration>,
    throttle: u64,
}

impl Settings {
    /// Reads the four settings by themselves, which is much cheaper than resolving all settings of
    /// the node.
    fn of(node: &NodeContext, image: &MetadataImage) -> Self {
        let text = |key: &str| {
            let resources = [
                ConfigResource::broker(node.node_id),
                ConfigResource::CLUSTER,
            ];
            let dynamic = resources
                .iter()
                .find_map(|resource| image.config_value(resource, key));
            let default = || config::lookup(Scope::Broker, key).ok()?.default.clone();
            let value = dynamic
                .map(ToString::to_string)
                .or_else(|| node.config.properties.get(key).cloned());
            value.or_else(default).unwrap_or_default()
        };

        let number = |key: &str| text(key).trim().parse::<u64>().ok();
        Self {
            is_enabled: text(ENABLE).trim().eq_ignore_ascii_case("true"),
            interval: number(INTERVAL).map_or(TICK, Duration::from_millis),
            broker_timeout: number(BROKER_TIMEOUT).map(Duration::from_millis),
            throttle: number(THROTTLE).unwrap_or(1),
        }
    }
}

/// The state of one time in which this node leads with the balancer on.
struct Balancer {
    node: Arc<NodeContext>,
    requests: Requests,
    sizes: SizeReader,
    trigger: Trigger,
    last_check: Option<Instant>,
    /// The plan that runs, and the brokers that were lost when it was made.
    running: Option<(Execution, BTreeSet<NodeId>)>,
    /// Whether the last check found throttles that no reassignment needs.
    has_seen_leftovers: bool,
    /// What the log has said about the work that cannot be done.
    warnings: BTreeSet<String>,
}

impl Balancer {
    fn new(node: &Arc<NodeContext>, controller: &Arc<ControllerClient>) -> Self {
        Self {
            node: node.clone(),
            requests: Requests {
                node: node.clone(),
                controller: controller.clone(),
            },
            sizes: SizeReader::new(node),
            trigger: Trigger::default(),
            last_check: None,
            running: None,
            has_seen_leftovers: false,
            warnings: BTreeSet::new(),
        }
    }

    async fn tick(&mut self, settings: Settings) {
        if self.running.is_none()
            && self
                .last_check
                .is_some_and(|last| last.elapsed() < settings.interval)
        {
            return;
        }

        self.last_check = Some(Instant::now());
        let image = self.node.image();
        let mut cluster = view::of(&image, image.topics());
        let lost =
            self.trigger
                .lost_brokers(&cluster, settings.broker_timeout, Instant::now().into_std());

        // Replicas for a broker that is lost come before anything else.
        self.running.take_if(|(_, known)| !lost.is_subset(known));
        if self.running.is_some() || self.trigger.has_work(&cluster, &lost) {
            self.sizes.read(&image, &mut cluster).await;
            if self.running.is_none() {
                self.plan(&cluster, lost);
            }
        }

        let done = match self.running.is_some() {
            true => self.step(&cluster, settings.throttle).await,
            false => self.remove_leftovers(&cluster).await,
        };
        if let Err(error) = done {
            self.warn([format!("a request has failed: {error}")]);
        }
    }

    fn plan(&mut self, cluster: &Cluster, lost: BTreeSet<NodeId>) {
        let plan = self.trigger.plan(cluster, &lost);
        self.warn(plan.obstacles.first().map(ToString::to_string));
        if !plan.moves.is_empty() {
            let partitions = plan.moves.len();
            let bytes = plan.bytes();
            tracing::info!(
                partitions,
                bytes,
                ?lost,
                "the automatic balancer begins to move replicas"
            );
            self.running = Some((
                Execution::new(plan, Limits::default(), Instant::now().into_std()),
                lost,
            ));
        }
    }

    async fn step(&mut self, cluster: &Cluster, throttle: u64) -> Result<(), quorum::Error> {
        let Some((execution, _)) = &mut self.running else {
            return Ok(());
        };
        let now = Instant::now().into_std();
        let step = execution.step(cluster, now);
        if step.is_done || execution.stalled_for(now) >= STALL_TIMEOUT {
            let progress = execution.progress();
            tracing::info!(
                moved = progress.completed,
                planned = progress.moves,
                "the automatic balancer has ended its plan"
            );
            self.running = None;
            return self.requests.remove_throttles(cluster).await;
        }

        self.requests.send(cluster, &step, throttle).await?;
        self.warn(step.pauses.iter().map(ToString::to_string));
        Ok(())
    }

    /// Removes the throttles of a plan that another controller has begun. A tool sets its throttles
    /// just before its reassignments, so they must be unused at two checks.
    async fn remove_leftovers(&mut self, cluster: &Cluster) -> Result<(), quorum::Error> {
        let has_leftovers = !cluster.is_reassigning() && self.requests.has_throttles();
        match std::mem::replace(&mut self.has_seen_leftovers, has_leftovers) && has_leftovers {
            true => self.requests.remove_throttles(cluster).await,
            false => Ok(()),
        }
    }

    /// Logs the reasons that are new.
    fn warn(&mut self, reasons: impl IntoIterator<Item = String>) {
        let reasons: BTreeSet<String> = reasons.into_iter().collect_set();
        for reason in reasons.difference(&self.warnings) {
            tracing::warn!(reason, "the automatic balancer cannot move some replicas");
        }
        self.warnings = reasons;
    }
}
