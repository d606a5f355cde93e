//! Formats the log directories of one node of a new cluster from a restore point.
//!
//! Each node does this by itself, and all come to the same placement of replicas. A broker downloads its own, so the cluster starts in sync.
mod folders;
mod logs;

use crate::{
    Damage, Error, Point, Repository,
    bootstrap::Bootstrap,
    check_name,
    copy::Index,
    retention,
    tiered::{RemoteTier, remote_store},
    verify::sources,
};
use config::ServerConfig;
use host::Host;
use metadata::{ConfigResource, MAIN_TIMELINE, MetadataImage, Record};
use std::{fmt::Write, time::UNIX_EPOCH};

/// The choices of a restore. All nodes need the same.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Tells the new cluster from all others with its id.
    pub name: String,
    /// The ids of the new brokers.
    pub brokers: Vec<i32>,
    /// For all topics. Without it each keeps its own, as far as there are brokers.
    pub replication_factor: Option<usize>,
    /// Whether the new cluster fences the old one, and takes its objects over.
    pub adopts: bool,
    /// Whether the records of damaged objects are left out.
    pub skips_damage: bool,
    /// Whether topics get `retention.ms=-1`.
    pub keeps_records: bool,
    /// Whether tiered topics become ordinary ones, with only the records that were not in their store yet.
    pub skips_tiered: bool,
}

/// What a restore has done on one node.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct RestoreReport {
    /// The options of `mainstem restore` that give the same cluster.
    pub plan: String,
    /// The number of replicas.
    pub replicas: u64,
    /// The size of their batches.
    pub bytes: u64,
    /// What the new cluster lacks, or depends on.
    pub warnings: Vec<String>,
    /// The records that were left out.
    pub skipped: Vec<Damage>,
}

/// Restores the node that has these settings. Its log directories must have no data, other than that of an unfinished restore.
pub async fn restore(
    host: &Host,
    config: &ServerConfig,
    (repository, point): (&Repository, &Point),
    options: &RestoreOptions,
) -> Result<RestoreReport, Error> {
    options.check(config).map_err(Error::Refused)?;
    folders::check_unused(&*host.files, config, &point.cluster_id)?;
    let earlier_owners = check_name_is_free(repository, options).await?;
    let old = repository.image(point).await?;
    let mut copies = repository.logs(point).await?;

    let plan = options.plan(repository, point);
    let timeline = if options.adopts {
        repository.timeline()
    } else {
        &options.name
    };
    // The point's own cluster has taken the steps up to its adoption.
    let steps = earlier_owners
        .iter()
        .rev()
        .take_while(|owner| **owner != point.owner)
        .count() as i32
        + 1;
    let (records, mut warnings) = Bootstrap {
        options,
        timeline,
        plan: &plan,
        steps,
    }
    .records(&old);
    let mut image = MetadataImage::default();
    apply(&mut image, &records);
    keep_records(&mut image, config, (point, options), &mut warnings);
    if options.skips_tiered {
        leave_tier(&mut image, &mut copies, &mut warnings);
    }
    let mut sources = sources(&image, &copies)?;
    warnings.extend(options.check_buckets(
        config,
        sources.iter().any(|source| !source.copy.tiered.is_empty()),
    )?);
    let mut report = RestoreReport {
        plan,
        warnings,
        ..RestoreReport::default()
    };
    sources.retain(|source| {
        source.topic.partitions[&source.partition.partition]
            .replicas
            .contains(&config.node.node_id)
    });
    let tiered = RemoteTier::open(
        remote_store(host, config)?,
        (&point.cluster_id, timeline),
        &sources,
    )
    .await?;
    if tiered.is_some() {
        report
            .warnings
            .push("tiered records are not read; `mainstem backup verify` checks them".to_owned());
    }
    let storage = folders::begin(host, config, &point.cluster_id)?;
    let writer = logs::LogWriter {
        host,
        config,
        storage: &storage,
        image: &image,
        tiered,
        now_ms: point.time_ms,
        skips_damage: options.skips_damage,
    };
    Box::pin(writer.write_all(repository, &sources, &mut report)).await?;
    // Only now, so that a restore that fails leaves a running cluster alone.
    if options.adopts {
        repository
            .add_owner(earlier_owners.len(), &options.name)
            .await?;
        // The next point goes on from the old ones.
        for object in report.skipped.iter().filter_map(|damage| damage.object) {
            repository.mark_damaged(object).await?;
        }
    }
    if let Some(tiered) = &writer.tiered {
        for source in &sources {
            tiered.commit(source).await?;
        }
    }
    folders::finish(host, config, &storage, &image.to_records(), &report.plan)?;
    Ok(report)
}

fn apply(image: &mut MetadataImage, records: &[Record]) {
    image
        .apply_all(records)
        .expect("the records are those of an image in their order, or settings");
}

fn leave_tier(image: &mut MetadataImage, copies: &mut Index, warnings: &mut Vec<String>) {
    for ((id, index), copy) in copies
        .iter_mut()
        .filter(|(_, copy)| !copy.tiered.is_empty())
    {
        let Some(name) = image.topic(*id).map(|topic| topic.name.clone()) else {
            continue;
        };
        warnings.push(format!(
            "{name}-{index} is no longer tiered, and starts at offset {} instead of {}",
            copy.from, copy.start
        ));
        apply(
            image,
            &[retention::setting(
                &ConfigResource::topic(name),
                "remote.storage.enable",
                "false",
            )],
        );
        copy.start = copy.from;
        copy.tiered.clear();
    }
}

/// Sets the retention of the new cluster, and warns if that deletes much at its start.
fn keep_records(
    image: &mut MetadataImage,
    config: &ServerConfig,
    (point, options): (&Point, &RestoreOptions),
    warnings: &mut Vec<String>,
) {
    let inherited = retention::inherit(point, image, &config.properties, warnings);
    apply(image, &inherited);
    let mut topics = retention::expiring_topics(image, &config.properties);
    if options.keeps_records {
        for (name, _) in topics {
            apply(
                image,
                &[retention::setting(
                    &ConfigResource::topic(name),
                    "retention.ms",
                    "-1",
                )],
            );
        }
        return;
    }

    let age_ms = UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_millis()
        .saturating_sub(point.time_ms.unsigned_abs().into());
    topics.retain(|(_, retention_ms)| age_ms > retention_ms / 10);
    if let Some((first, _)) = topics.first() {
        warnings.push(format!("at the start, retention.ms deletes the records that have expired since the point, in `{first}` and {} more topics; --keep-records prevents that", topics.len() - 1));
    }
}

/// Refuses the name of a cluster that has run. Returns the other clusters that have adopted the timeline.
async fn check_name_is_free(
    repository: &Repository,
    options: &RestoreOptions,
) -> Result<Vec<String>, Error> {
    let name = &options.name;
    let mut owners = repository.owners().await?;

    // Another node of this cluster was first.
    owners.pop_if(|last| options.adopts && last == name);
    let newest = repository
        .first_intact(&mut repository.numbers().await?.into_iter().rev())
        .await?;
    let has_timeline = !Repository::new(repository.store.clone(), name)
        .numbers()
        .await?
        .is_empty();

    if name == MAIN_TIMELINE
        || has_timeline
        || owners.contains(name)
        || newest.is_some_and(|point| point.owner == *name)
    {
        return Err(Error::Refused(format!(
            "a cluster with the name `{name}` has used this bucket; choose another --name; a node that only joins that cluster needs no restore"
        )));
    }
    Ok(owners)
}

impl RestoreOptions {
    fn check(&self, config: &ServerConfig) -> Result<(), String> {
        let brokers = &self.brokers;
        let id = config.node.node_id;
        check_name(&self.name)?;
        if brokers.is_empty()
            || (0..brokers.len()).any(|at| brokers[at] < 0 || brokers[..at].contains(&brokers[at]))
        {
            return Err(format!(
                "--brokers must name each broker once, and has {brokers:?}"
            ));
        }

        match (
            config.node.process_roles.broker,
            brokers.contains(&id.0),
            self.replication_factor,
        ) {
            (true, false, _) => Err(format!(
                "this is broker {id}, and --brokers has only {brokers:?}"
            )),
            (false, true, _) => Err(format!(
                "node {id} is only a controller; remove it from --brokers"
            )),
            (.., Some(count)) if !(1..=brokers.len()).contains(&count) => Err(format!(
                "--replication-factor is {count}, and must be from 1 to {}, the number of brokers",
                brokers.len()
            )),
            _ => Ok(()),
        }
    }

    /// Returns a warning about what the new cluster needs of the buckets.
    fn check_buckets(
        &self,
        config: &ServerConfig,
        has_tiered: bool,
    ) -> Result<Option<String>, Error> {
        let lacks_backups =
            config.node.process_roles.broker && config.backup().mainstem_backup_url.is_none();
        let warning = match (self.adopts, has_tiered) {
(true, true) if lacks_backups => return Err(Error::Refused("--adopt needs mainstem.backup.url, or the new cluster deletes tiered records of other points".to_owned())),
(true, _) if lacks_backups => "the new cluster makes no restore points without mainstem.backup.url",
(false, true) => "tiered topics last only while the earlier cluster keeps their objects; --adopt takes them over",
_ => return Ok(None),
};
        Ok(Some(warning.to_owned()))
    }

    fn plan(&self, repository: &Repository, point: &Point) -> String {
        let brokers = self
            .brokers
            .iter()
            .map(i32::to_string)
            .collect::<Vec<_>>()
            .join(",");
        let mut plan = format!(
            "--timeline {} --point {} --name {} --brokers {brokers}",
            repository.timeline(),
            point.number,
            self.name
        );
        if let Some(count) = self.replication_factor {
            let _ = write!(plan, " --replication-factor {count}");
        }

        plan += if self.keeps_records {
            " --keep-records"
        } else {
            ""
        };
        plan += if self.skips_tiered {
            " --skip-tiered"
        } else {
            ""
        };
        plan + if self.adopts { " --adopt" } else { "" }
    }
}
