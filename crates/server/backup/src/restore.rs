//! Formats the log directories of one node of a new cluster from a restore point.
//!
//! Each node does this by itself, and all come to the same placement of replicas. A broker
//! downloads its own, so the cluster starts in sync.
mod buckets;
pub(crate) mod folders;
pub(crate) mod logs;
mod options;

pub use options::{RestoreOptions, RestoreProgress};

use crate::{
    Damage, Error, Point, Repository,
    bootstrap::Bootstrap,
    copy::Index,
    retention,
    tiered::{RemoteTier, refill, remote_store},
    verify::partition_copies,
};
use config::ServerConfig;
use host::Host;
use metadata::{ConfigResource, MAIN_TIMELINE, MetadataImage, Record};
use std::time::UNIX_EPOCH;

/// How many tiered partitions send their requests at the same time.
pub(crate) const PARALLEL_PARTITIONS: usize = 16;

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
    /// The part of `bytes` that an interrupted restore had written.
    pub resumed_bytes: u64,
    /// What the new cluster lacks, or depends on.
    pub warnings: Vec<String>,
    /// The records that were left out.
    pub skipped: Vec<Damage>,
}

/// Restores the node that has these settings. Its log directories must have no data, other than
/// that of an unfinished restore.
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
    let later_adoptions = earlier_owners
        .iter()
        .rev()
        .take_while(|owner| **owner != point.owner)
        .count();
    let life_name = format!("{}-{:08x}", options.name, tier::crc32c(plan.as_bytes()));
    let life = quorum::Life::of(&old).successor(later_adoptions as u32 + 1, &life_name);
    let bootstrap = Bootstrap {
        life: &life,
        options,
        timeline,
        plan: &plan,
        steps: later_adoptions as i32 + 1,
    };

    let (records, mut warnings) = bootstrap.records(&old);
    let mut image = MetadataImage::default();
    apply(&mut image, &records);

    warnings.extend(point.with_lacks_of(&old, &copies).describe_lacks());
    let inherited = retention::inherit(point, &image, &config.properties, &mut warnings);
    apply(&mut image, &inherited);
    if options.keeps_records {
        disable_retention_by_age(&mut image, config);
        warnings.push("the offsets of idle groups still expire; raise offsets.retention.minutes before the start to keep them".to_owned());
    } else {
        warnings.extend(expiry_warning(&image, config, point));
    }
    if options.skips_tiered {
        disable_tiering(&mut image, &mut copies, &mut warnings);
    }

    let mut sources = partition_copies(&image, &copies)?;
    let has_tiered = sources.iter().any(|source| source.is_tiered());
    warnings.extend(options.check_buckets(config, has_tiered)?);

    // The steps above cover all partitions. Only this node's replicas are downloaded.
    sources.retain(|source| source.has_replica_on(config.node.node_id));
    let store = remote_store(host, config)?;
    if let Some(store) = store.as_ref().filter(|_| point.has_mirror && has_tiered) {
        let mirror = repository.mirror();
        let lost = Box::pin(refill(
            (&mirror, store),
            (&point.cluster_id, &old),
            &sources,
        ))
        .await?;
        warnings.extend(
            lost.iter()
                .map(|key| format!("neither bucket has the tiered object {key}")),
        );
    }
    let tiered = RemoteTier::open(store.clone(), &point.cluster_id, timeline, &sources).await?;
    if tiered.is_some() {
        warnings
            .push("tiered records are not read; `mainstem backup verify` checks them".to_owned());
    }

    let mut report = RestoreReport {
        plan,
        warnings,
        ..RestoreReport::default()
    };
    let content = options.content(point);
    let storage = folders::begin(host, config, &point.cluster_id, content.as_deref())?;
    let writer = logs::LogWriter {
        host,
        config,
        storage: &storage,
        image: &image,
        tiered,
        progress: &options.progress,
        now_ms: point.time_ms,
        skips_damage: options.skips_damage,
    };
    Box::pin(writer.write_all(repository, &sources, &mut report)).await?;

    if options.adopts {
        let adoption = buckets::Adoption {
            repository,
            point,
            name: &options.name,
            site: config.backup().mainstem_site,
            earlier_owners: earlier_owners.len(),
            tier: store,
            needs_tier: writer.tiered.is_some(),
        };
        Box::pin(adoption.run(&mut report)).await?;

        // The next point reuses the objects of the old ones, and must avoid the damaged ones.
        for object in report.skipped.iter().filter_map(|damage| damage.object) {
            repository.mark_damaged(object).await?;
        }
    }
    Box::pin(writer.commit_manifests(&sources, !options.adopts, &mut report)).await?;

    folders::finish(host, config, &storage, &image, &report.plan)?;
    Ok(report)
}

fn apply(image: &mut MetadataImage, records: &[Record]) {
    image
        .apply_all(records)
        .expect("the records are those of an image in their order, or settings");
}

/// Turns tiered topics into ordinary ones, which start at their first record that was not tiered.
fn disable_tiering(image: &mut MetadataImage, copies: &mut Index, warnings: &mut Vec<String>) {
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

        let topic = ConfigResource::topic(name);
        let setting = retention::setting(&topic, "remote.storage.enable", "false");
        apply(image, &[setting]);
        copy.start = copy.from;
        copy.tiered.clear();
    }
}

/// Gives `retention.ms=-1` to all topics that delete records by their age.
fn disable_retention_by_age(image: &mut MetadataImage, config: &ServerConfig) {
    for (name, _) in retention::expiring_topics(image, &config.properties) {
        let topic = ConfigResource::topic(name);
        apply(image, &[retention::setting(&topic, "retention.ms", "-1")]);
    }
}

/// Warns if more than a tenth of a topic's retention has passed since the point.
fn expiry_warning(image: &MetadataImage, config: &ServerConfig, point: &Point) -> Option<String> {
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    let age_ms = now_ms.saturating_sub(point.time_ms.unsigned_abs().into());

    let mut topics = retention::expiring_topics(image, &config.properties);
    topics.retain(|(_, retention_ms)| age_ms > retention_ms / 10);

    let ((first, _), others) = topics.split_first()?;
    Some(format!(
        "at the start, retention.ms deletes the records that have expired since the point, in \
         `{first}` and {} more topics; --keep-records prevents that",
        others.len()
    ))
}

/// Refuses the name of a cluster that has run. Returns the other clusters that have adopted the
/// timeline.
async fn check_name_is_free(
    repository: &Repository,
    options: &RestoreOptions,
) -> Result<Vec<String>, Error> {
    let name = &options.name;
    let mut owners = repository.owners().await?;

    // Another node of this same restore may have adopted the timeline already.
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
            "a cluster with the name `{name}` has used this bucket; choose another --name; a \
             node that only joins that cluster needs no restore"
        )));
    }
    Ok(owners)
}
