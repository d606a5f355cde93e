//! What a restore changes in the buckets. That comes last, so that a restore that fails does not
//! fence a running cluster.
use super::{PARALLEL_PARTITIONS, RestoreReport, logs::LogWriter};
use crate::{
    Error, OWNER_CHECK_INTERVAL, Point, Repository,
    tiered::{RemoteTier, write_seeds},
    verify::PartitionCopy,
};
use bucket::{ErrorKind, Store};
use futures_util::future::try_join_all;
use std::time::Duration;
use tier::{
    catalog,
    custody::{Custody, Purpose},
};

/// For how long a node without tiered replicas tries to reach the tier's store.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Makes a restore the owner of its timeline, which fences the old cluster.
pub(super) struct Adoption<'a> {
    pub repository: &'a Repository,
    pub point: &'a Point,
    pub name: &'a str,
    /// The site that becomes the active one, if the cluster has a standby.
    pub site: Option<String>,
    pub earlier_owners: usize,
    pub tier: Option<Store>,
    /// Whether this node has tiered replicas. Other nodes may lack the login of the tier's store.
    pub needs_tier: bool,
}

impl Adoption<'_> {
    /// Adopts both stores, and waits until the brokers of the old cluster must have noticed that.
    pub(super) async fn run(&self, report: &mut RestoreReport) -> Result<(), Error> {
        // This proves the right to write. So a wrong login for either store fences nobody.
        let repository = self.repository;
        repository.claim(&self.point.cluster_id).await?;

        match self.adopt_tier().await {
            Err(error) if !self.needs_tier => report.warnings.push(format!(
                "this node has not fenced the old cluster in mainstem.remote.url, so another one \
                 must, unless that store is lost: {error}"
            )),
            outcome => outcome?,
        }
        if let Some(site) = &self.site {
            repository.record_site(self.name, site).await?;
        }
        repository.add_owner(self.earlier_owners, self.name).await?;

        tokio::time::sleep(OWNER_CHECK_INTERVAL).await;
        Ok(())
    }

    async fn adopt_tier(&self) -> Result<(), Error> {
        let store = match self.tier.clone() {
            None => return Ok(()),
            Some(store) if self.needs_tier => store,
            Some(store) => store.with_retries(OPTIONAL_TIMEOUT),
        };

        // This refuses the store of another cluster, which must not be fenced.
        store.prepare().await?;
        catalog::store_id(&store, &self.point.cluster_id).await?;

        let custody = Custody {
            store: &store,
            purpose: Purpose::Tier,
            timeline: self.repository.timeline(),
            restore: Some(self.name),
        };
        Ok(custody.adopt().await?)
    }
}

impl LogWriter<'_> {
    /// Makes the point's manifests the current ones. A drill that may not write keeps them on its
    /// disk.
    pub(super) async fn commit_manifests(
        &self,
        sources: &[PartitionCopy<'_>],
        is_drill: bool,
        report: &mut RestoreReport,
    ) -> Result<(), Error> {
        let Some(tiered) = &self.tiered else {
            return Ok(());
        };

        match commit_all(tiered, sources).await {
            Err(Error::Tier(tier::Error::Store(error)))
                if is_drill && error.kind == ErrorKind::Refused =>
            {
                report.warnings.push(format!(
                    "the new cluster reads tiered records, but cannot upload any: {error}"
                ));
                write_seeds(self.host, &self.config.metadata_log_dir(), sources)
            }
            outcome => outcome,
        }
    }
}

async fn commit_all(tiered: &RemoteTier, sources: &[PartitionCopy<'_>]) -> Result<(), Error> {
    for group in sources.chunks(PARALLEL_PARTITIONS) {
        try_join_all(group.iter().map(|source| tiered.commit(source))).await?;
    }
    Ok(())
}
