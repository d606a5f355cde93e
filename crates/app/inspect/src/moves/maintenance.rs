//! Prepares a node for a restart, and gives it its work back afterwards.
use super::{
    Error, is_transient,
    observer::Observer,
    runner::{ON, Runner},
};
use balance::{Cluster, FORMER_ORDERS, MAINTENANCE, ReplicaOrders, Risk, plan, risks_of_stopping};
use base::{ColdSort, NodeId};
use std::time::Instant;

const MIN_IN_SYNC_REPLICAS: &str = "min.insync.replicas";

/// Moves the leaders away, and waits until the node can be stopped.
pub(super) async fn enter(
    runner: &mut Runner<'_>,
    cluster: &Cluster,
    node: NodeId,
) -> Result<(), Error> {
    if cluster.is_alive(node) {
        // A repeated command must not record what the first one has changed.
        if former_orders(cluster, node).is_none() {
            runner
                .mark(
                    node,
                    FORMER_ORDERS,
                    Some(&ReplicaOrders::of(cluster, node).to_setting()),
                )
                .await?;
        }
        runner.mark(node, MAINTENANCE, ON).await?;
    }

    let start = Instant::now();
    loop {
        let mut cluster = runner.cluster().await?;
        let plan = plan(&cluster, &runner.goal);
        if !plan.moves.is_empty() || cluster.pending_elections().next().is_some() {
            runner.execute(plan).await?;
            cluster = runner.cluster().await?;
        }

        let is_overdue = start.elapsed() >= runner.options.timeout;
        let reason = match risks(&runner.observer, &cluster, node).await {
            Err(error) if is_transient(&error) && !is_overdue => {
                "the controllers do not respond".to_owned()
            }
            Err(error) => return Err(error.into()),
            Ok(risks) => match risks.first() {
                Some(risk) if !risk.is_permanent() && !is_overdue => risk.to_string(),
                _ => return verdict(node, &risks),
            },
        };
        runner.wait([reason]).await;
    }
}

/// Returns the risks of stopping the node, the permanent ones first.
pub(super) async fn risks(
    observer: &Observer,
    cluster: &Cluster,
    node: NodeId,
) -> Result<Vec<Risk>, client::Error> {
    let voters = observer.voters(cluster).await?;
    let topics = cluster.partitions_on(node).map(|(id, _)| &*id.topic);
    let settings = observer
        .topic_settings(topics, &[MIN_IN_SYNC_REPLICAS])
        .await?;
    let min_in_sync = |topic: &str| {
        let entry = settings.get(topic).and_then(|entries| {
            entries
                .iter()
                .find(|entry| entry.name == MIN_IN_SYNC_REPLICAS)
        });
        entry
            .and_then(|entry| entry.value.as_ref()?.trim().parse().ok())
            .unwrap_or(1)
    };

    let mut risks = risks_of_stopping(node, cluster, &voters, min_in_sync);
    risks.cold_sort_by_key(|risk| !risk.is_permanent());
    Ok(risks)
}

pub(super) fn verdict(node: NodeId, risks: &[Risk]) -> Result<(), Error> {
    risks.first().map_or(Ok(()), |first| {
        Err(Error::Unsafe {
            node,
            first: first.clone(),
            more: risks.len() - 1,
        })
    })
}

/// Waits until the node has caught up, and gives it back what it led.
pub(super) async fn leave(runner: &mut Runner<'_>, node: NodeId) -> Result<(), Error> {
    let start = Instant::now();
    let cluster = loop {
        let cluster = runner.cluster().await?;
        let Some(reason) = lack(&runner.observer, &cluster, node).await? else {
            break cluster;
        };
        if start.elapsed() >= runner.options.timeout {
            return Err(Error::NotBack {
                node,
                after: runner.options.timeout,
                reason: reason.to_owned(),
            });
        }
        runner
            .wait([format!("node {node} is not back yet: {reason}")])
            .await;
    };

    if !cluster.is_alive(node) {
        // A controller without the broker role has no mark and no leaders.
        return Ok(());
    }

    runner.goal.restore = former_orders(&cluster, node);
    runner.execute(plan(&cluster, &runner.goal)).await?;

    // The marks go last, so that the same command continues after an interruption.
    runner.mark(node, MAINTENANCE, None).await?;
    runner.mark(node, FORMER_ORDERS, None).await
}

pub(super) fn former_orders(cluster: &Cluster, node: NodeId) -> Option<(NodeId, ReplicaOrders)> {
    Some((node, cluster.brokers.get(&node)?.former_orders.clone()?))
}

/// Returns what the node lacks before it can lead again.
async fn lack(
    observer: &Observer,
    cluster: &Cluster,
    node: NodeId,
) -> Result<Option<&'static str>, client::Error> {
    let is_broker =
        cluster.brokers.contains_key(&node) || cluster.partitions_on(node).next().is_some();
    if is_broker && !cluster.is_alive(node) {
        return Ok(Some("its broker is not running"));
    }

    let lags = |partition: &balance::Partition| {
        partition.leader.is_some()
            && !partition.isr.contains(&node)
            && !partition.adding.contains(&node)
    };
    if cluster
        .partitions_on(node)
        .any(|(_, partition)| lags(partition))
    {
        return Ok(Some("some of its replicas are not in sync"));
    }

    match observer.voters(cluster).await {
        Ok(voters) => {
            Ok((voters.get(&node) == Some(&false)).then_some("its controller has not caught up"))
        }
        Err(error) if is_transient(&error) => Ok(Some("the controllers do not respond")),
        Err(error) => Err(error),
    }
}
