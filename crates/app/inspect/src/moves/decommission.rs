//! Empties brokers, and unregisters them.
use super::{
    Error, feasible_plan, refuse,
    runner::{ON, Runner},
};
use balance::{Cluster, DRAINING, FORMER_ORDERS, MAINTENANCE, Plan};
use base::NodeId;

pub(super) async fn run(
    runner: &mut Runner<'_>,
    cluster: &Cluster,
    mut plan: Plan,
) -> Result<(), Error> {
    let brokers: Vec<NodeId> = runner.goal.drain.iter().copied().collect();
    let has_replicas = |cluster: &Cluster| {
        brokers
            .iter()
            .any(|id| cluster.partitions_on(*id).next().is_some())
    };
    let mut cluster = cluster.clone();

    // Topics that are created meanwhile can get replicas on these brokers, so one plan may not be
    // enough.
    loop {
        mark(runner, &cluster, &brokers, DRAINING, ON).await?;
        let offline = refuse(&plan.obstacles);
        runner.execute(plan).await?;
        offline?;
        cluster = runner.cluster().await?;
        if !has_replicas(&cluster) {
            // On Apache Kafka, marks outlast a registration, and only a registered broker can
            // remove them. A later broker of this id must not have them.
            for name in [MAINTENANCE, FORMER_ORDERS, DRAINING] {
                mark(runner, &cluster, &brokers, name, None).await?;
            }
            cluster = runner.cluster().await?;
            if !has_replicas(&cluster) {
                break;
            }
        }

        runner.wait([]).await;
        plan = feasible_plan(&cluster, &runner.goal)?;
    }

    for id in brokers {
        runner.unregister(id).await?;
    }
    Ok(())
}

async fn mark(
    runner: &mut Runner<'_>,
    cluster: &Cluster,
    brokers: &[NodeId],
    name: &str,
    value: Option<&str>,
) -> Result<(), Error> {
    for id in brokers.iter().filter(|id| cluster.is_alive(**id)) {
        runner.mark(*id, name, value).await?;
    }
    Ok(())
}
