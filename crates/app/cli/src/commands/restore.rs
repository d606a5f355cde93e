//! `mainstem restore`: formats a node of a new cluster from a restore point.
mod quorum;

use super::backup::{PointArguments, describe};
use crate::{
    failure::{Exit, Failure},
    output,
};
use backup::{RestoreOptions, RestoreProgress};
use clap::Args;
use config::ServerConfig;
use host::Host;
use std::{sync::atomic::Ordering::Relaxed, time::Duration};
use terminal::{byte_size, counted};

/// Format the empty log directories of a node from a restore point.
///
/// Run it on every node of the new cluster, with that node's settings and the same other options.
/// Then start the nodes. To get one topic back into a running cluster, use `mainstem backup
/// restore-topic`.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem restore -c drill.properties --from s3://backups/kafka --at 2h
  mainstem restore -c server.properties --adopt
  mainstem restore -c server.properties --name march --brokers 1,2,3 --adopt")]
pub(crate) struct Arguments {
    #[command(flatten)]
    point: PointArguments,
    /// Comma-separated ids of all new brokers. Replicas go to neighbours in this list. Default:
    /// this node alone.
    #[arg(long, value_name = "IDS", value_delimiter = ',', requires = "name")]
    brokers: Vec<i32>,
    /// A name that no earlier restore had. Default for a single node: a random one.
    #[arg(long, value_name = "NAME", value_parser = backup::check_name)]
    name: Option<String>,
    /// Replication factor of all topics. Default: that of each topic, up to the number of brokers.
    #[arg(long, value_name = "N")]
    replication_factor: Option<usize>,
    /// Replace the old cluster: fence it from the bucket, and continue its timeline. Without this,
    /// its objects are only read.
    #[arg(long)]
    adopt: bool,
    /// Leave out the records of damaged objects. Transactions among them can be torn.
    #[arg(long)]
    skip_damaged: bool,
    /// Leave out the records in tiered storage, because that store is lost.
    #[arg(long)]
    skip_tiered: bool,
    /// Set `retention.ms=-1` on all topics, so that records stay that have expired since the point.
    #[arg(long)]
    keep_records: bool,
}

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let config = arguments.point.bucket.settings()?;
    let options = arguments.options(&config)?;
    let (repository, point) = arguments.point.choose(&config).await?;
    if let Some(warning) = quorum::check(&config, &options.brokers, &point.cluster_id)? {
        note!("warning: {warning}");
    }

    let folders = output::joined(config.log_dirs().iter().map(|path| path.display()));
    note!("restoring {} into {folders}", describe(&point));

    let host = Host::default();
    let restore = Box::pin(backup::restore(
        &host,
        &config,
        (&repository, &point),
        &options,
    ));
    let report = tokio::select! {
        report = restore => report?,
        never = show_progress(&options.progress) => never,
    };

    if report.resumed_bytes > 0 {
        note!(
            "kept {} of an interrupted restore",
            byte_size(report.resumed_bytes)
        );
    }
    for warning in &report.warnings {
        note!("warning: {warning}");
    }
    for damage in &report.skipped {
        note!("warning: left out {damage}");
    }

    let replicas = counted(report.replicas, "partition");
    let size = byte_size(report.bytes);
    output::say(&format!(
        "restored node {} of cluster {}: {replicas}, {size}",
        config.node.node_id, point.cluster_id
    ))?;
    if !arguments.brokers.is_empty() {
        output::say(&format!("every other node needs: {}", report.plan))?;
    }
    Ok(())
}

async fn show_progress(progress: &RestoreProgress) -> ! {
    loop {
        tokio::time::sleep(Duration::from_secs(5)).await;
        let written = byte_size(progress.written_bytes.load(Relaxed));
        match progress.total_bytes.load(Relaxed) {
            0 => note!("reading the bucket"),
            total => note!("restored {written} of {}", byte_size(total)),
        }
    }
}

impl Arguments {
    fn options(&self, config: &ServerConfig) -> Result<RestoreOptions, Failure> {
        if !["log.dirs", "log.dir"]
            .iter()
            .any(|key| config.properties.contains_key(*key))
        {
            let failure = Failure::new(Exit::Usage, "no log directory is named");
            return Err(failure.next_step(
                "use -c with the settings of the new node, or --override log.dirs=DIR",
            ));
        }

        if self.skip_tiered && self.adopt {
            let failure = Failure::new(
                Exit::Usage,
                "--skip-tiered with --adopt would delete the tiered records if their store came \
                 back",
            );
            return Err(failure.next_step("restore without --adopt"));
        }

        let roles = config.node.process_roles;
        if self.brokers.is_empty()
            && !(roles.broker && roles.controller && config.controller_addresses().len() <= 1)
        {
            let failure = Failure::new(
                Exit::Usage,
                "these settings are for a cluster of several nodes",
            );
            return Err(failure.next_step(
                "give all of them the same --brokers and --name, such as `--brokers 1,2,3 --name \
                 march`",
            ));
        }

        let mut options = RestoreOptions::default();
        options.name = self
            .name
            .clone()
            .unwrap_or_else(|| format!("restore-{:08x}", uuid::Uuid::new_v4().as_fields().0));
        options.brokers = if self.brokers.is_empty() {
            vec![config.node.node_id.0]
        } else {
            self.brokers.clone()
        };
        (
            options.replication_factor,
            options.adopts,
            options.skips_damage,
        ) = (self.replication_factor, self.adopt, self.skip_damaged);
        options.keeps_records = self.keep_records;
        options.skips_tiered = self.skip_tiered;
        Ok(options)
    }
}
