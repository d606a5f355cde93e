//! What a node with a site does before its broker may start.
use super::{
    Inspector, NodeReport, Ownership, Sites, disk,
    duty::{self, Disk, Duty},
    follower::Follower,
    polling::Polling,
    reports::{IDLE_REPORT_INTERVAL, REPORT_INTERVAL},
};
use crate::{Error, OWNER_CHECK_INTERVAL, Point, RestoreOptions, restore};
use config::ServerConfig;
use host::Host;
use std::cell::RefCell;
use tokio::time::{Instant, sleep};

/// A node that is no part of a running cluster yet.
#[derive(Debug)]
pub struct SiteNode<'a> {
    host: &'a Host,
    config: &'a ServerConfig,
    sites: &'a Sites,
    log: fn(&str),
    inspector: Option<&'a dyn Inspector>,
    /// `None` until the node knows that it is one of a standby.
    report: RefCell<Option<NodeReport>>,
}

/// How one look at the bucket has ended.
enum Outcome {
    Standby,
    Active(Ownership),
    /// Only other settings can help.
    Misconfigured(Error),
}

impl<'a> SiteNode<'a> {
    /// `log` gets a line for each change of the node's state.
    pub fn new(host: &'a Host, config: &'a ServerConfig, sites: &'a Sites, log: fn(&str)) -> Self {
        Self {
            host,
            config,
            sites,
            log,
            inspector: None,
            report: RefCell::default(),
        }
    }

    /// Makes the reports say what the node would start with.
    #[must_use]
    pub fn with_inspector(mut self, inspector: &'a dyn Inspector) -> Self {
        self.inspector = Some(inspector);
        self
    }

    /// Follows the bucket until this site is the active one, and the log directories are ready for
    /// a broker. It outlasts every outage, and fails only for wrong settings.
    pub async fn wait_until_active(&self) -> Result<Ownership, Error> {
        let ownership = tokio::select! {
            ownership = Box::pin(self.keep_looking()) => ownership?,
            never = self.keep_reporting() => never,
        };
        self.send_report().await;
        Ok(ownership)
    }

    /// Notes on the disk in which cluster the broker has started.
    pub fn note_start(&self, ownership: &Ownership) -> Result<(), Error> {
        disk::note_owner(&*self.host.files, self.config, ownership.owner())
    }

    async fn keep_looking(&self) -> Result<Ownership, Error> {
        let mut follower = None;
        let mut polling = Polling::new();
        let mut last_failure = None;
        loop {
            let failure = match Box::pin(self.look(&mut follower, &mut polling)).await {
                Ok(Outcome::Active(ownership)) => return Ok(ownership),
                Ok(Outcome::Misconfigured(error)) => return Err(error),
                Ok(Outcome::Standby) => None,
                Err(error @ Error::Damaged(..)) => Some(format!(
                    "{error}; after `mainstem backup verify`, the active site uploads it again"
                )),
                Err(error) => {
                    // Opening the logs again recovers them, and frees the space of deleted ones.
                    if matches!(error, Error::Storage(_)) {
                        let _ = follower.take().map(Follower::close);
                    }
                    Some(error.to_string())
                }
            };

            if let Some(why) = failure.as_ref().filter(|_| failure != last_failure) {
                (self.log)(&format!(
                    "warning: this node serves nothing, and keeps trying: {why}"
                ));
            }
            if let Some(report) = &mut *self.report.borrow_mut() {
                report.failure.clone_from(&failure);
            }
            if failure.is_some() {
                polling = Polling::new();
            }
            last_failure = failure;
            sleep(polling.pause()).await;
        }
    }

    async fn look(
        &self,
        follower: &mut Option<Follower<'a>>,
        polling: &mut Polling,
    ) -> Result<Outcome, Error> {
        let fs = &*self.host.files;
        let repository = &self.sites.repository;
        let disk = disk::inspect(fs, self.config)?;
        if disk == Disk::Unused {
            repository.store.prepare().await?;
        }
        if follower.is_none() {
            match self.sites.check_cluster(self.host, self.config).await {
                Err(error @ Error::Refused(_)) => return Ok(Outcome::Misconfigured(error)),
                checked => checked?,
            }
        }

        let ownership = polling.ownership(self.sites).await?;
        let active = &ownership.site;
        match duty::decide(&disk, &self.sites.own, &ownership) {
            // A standby becomes active only with an owner. So the bucket was emptied, and the
            // active site is about to repair it.
            Duty::Serve if self.report.borrow().is_some() && ownership.owners.is_empty() => {}
            Duty::Serve => {
                follower.take().map(Follower::close).transpose()?;
                return Ok(Outcome::Active(ownership));
            }
            Duty::TakeOver => {
                Box::pin(self.take_over(follower, &ownership)).await?;
                return Ok(Outcome::Active(ownership));
            }
            Duty::Follow => self.follow(follower, polling, active).await?,
            Duty::SetAside => {
                disk::set_aside(self.host, self.config, ownership.owner())?;
                (self.log)(&format!(
                    "warning: the site `{active}` has replaced this node's cluster; its data is \
                     now in the folder {} of each log directory",
                    disk::REPLACED_FOLDER
                ));
            }
            Duty::Refuse => {
                return Ok(Outcome::Misconfigured(Error::Refused(format!(
                    "{} says that the site `{active}` is active, and no takeover explains the data \
                     of this node of `{}`; nothing was changed; check mainstem.site and \
                     mainstem.backup.url, and give a drill no site",
                    repository.store, self.sites.own
                ))));
            }
        }
        Ok(Outcome::Standby)
    }

    async fn follow(
        &self,
        follower: &mut Option<Follower<'a>>,
        polling: &mut Polling,
        active: &str,
    ) -> Result<(), Error> {
        if self.report.borrow().is_none() {
            (self.log)(&format!(
                "this node is a standby of the site `{active}`, and follows the bucket"
            ));
        }
        let applied_ms = self.with_report(|report| report.point_ms);

        let newest = polling.newest_point(&self.sites.repository).await?;
        if applied_ms != Some(newest.time_ms) {
            self.apply(follower, &newest).await?;
        }
        Ok(())
    }

    async fn apply(&self, follower: &mut Option<Follower<'a>>, point: &Point) -> Result<(), Error> {
        let repository = &self.sites.repository;
        let follower = match follower {
            Some(open) => open,
            None => follower.insert(Follower::open(
                self.host,
                self.config,
                repository,
                &point.cluster_id,
            )?),
        };

        Box::pin(follower.apply(point)).await?;
        self.with_report(|report| report.point_ms = Some(point.time_ms));
        Ok(())
    }

    async fn take_over(
        &self,
        follower: &mut Option<Follower<'a>>,
        ownership: &Ownership,
    ) -> Result<(), Error> {
        let repository = &self.sites.repository;
        let name = ownership.owner();

        // A cluster makes its first point when all partitions have leaders, because an incomplete
        // one needs a predecessor (see `partial`). So it needs nothing from a node that is later.
        if repository.point_at(None).await?.owner == name {
            follower.take().map(Follower::close).transpose()?;
            disk::discard_downloads(self.host, self.config)?;
            (self.log)("this site is active already, so this node copies its data from the others");
            self.with_report(|report| report.takeover = Some(name.to_owned()));
            return Ok(());
        }

        let point = self.sites.point_of(ownership).await?;
        self.apply(follower, &point).await?;
        follower.take().map(Follower::close).transpose()?;

        let options = RestoreOptions {
            name: name.to_owned(),
            brokers: self.sites.brokers_of(&point).await?,
            adopts: true,
            continues_standby: true,
            ..RestoreOptions::default()
        };
        let restored = Box::pin(restore(
            self.host,
            self.config,
            (repository, &point),
            &options,
        ))
        .await?;
        (self.log)(&format!(
            "this node takes over at restore point {}",
            point.number
        ));

        self.with_report(|report| {
            report.takeover = Some(name.to_owned());
            report.failure = None;
            report.warnings = restored.warnings;
        });
        self.send_report().await;
        self.wait_for_restores(&options.brokers).await
    }

    /// Waits for the nodes that are about to finish. A restore writes the manifests of tiered
    /// partitions, which must have no leader yet.
    async fn wait_for_restores(&self, brokers: &[i32]) -> Result<(), Error> {
        loop {
            let reports = self.sites.reports(&self.sites.own, brokers).await?;
            let now_ms = host::clock::now_ms();
            let is_restoring =
                |it: &NodeReport| it.point_ms.is_some() && it.obstacle(now_ms).is_none();
            if !reports.values().any(is_restoring) {
                return Ok(());
            }
            sleep(OWNER_CHECK_INTERVAL / 4).await;
        }
    }

    fn with_report<T>(&self, access: impl FnOnce(&mut NodeReport) -> T) -> T {
        access(self.report.borrow_mut().get_or_insert_default())
    }

    async fn keep_reporting(&self) -> ! {
        let mut sent = None;
        let mut sent_at = Instant::now();
        loop {
            sleep(REPORT_INTERVAL).await;

            let report = self.report.borrow().clone();
            if report != sent || sent_at.elapsed() >= IDLE_REPORT_INTERVAL {
                sent = report;
                sent_at = Instant::now();
                self.send_report().await;
            }
        }
    }

    async fn send_report(&self) {
        let Some(mut report) = self.report.borrow().clone() else {
            return;
        };
        let replaced = disk::replaced_data(&*self.host.files, self.config);
        report.replaced_data = replaced.map(|folder| folder.display().to_string());
        report.readiness = self.inspector.map(Inspector::readiness);

        // An outage of the bucket has been logged already.
        let is_failing = report.failure.is_some();
        let written = self
            .sites
            .write_report(self.config.node.node_id.0, report)
            .await;
        if let Some(error) = written.err().filter(|_| !is_failing) {
            (self.log)(&format!(
                "warning: this node cannot report its state: {error}"
            ));
        }
    }
}
