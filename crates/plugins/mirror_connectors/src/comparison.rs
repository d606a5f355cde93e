//! Compares the two clusters of a flow: before it starts, and before its clients cut over.
//!
//! All is read from the clusters, so the mirror need not run. What cannot be read is a finding, and
//! never counts as equal.

mod cluster;
mod copies;
pub(crate) mod groups;
pub(crate) mod records;
pub(crate) mod schemas;
pub(crate) mod setup;
pub(crate) mod state;

use super::{
    Flow,
    clusters::Side,
    logs::LogReader,
    same_offsets::one_line,
    settings,
    topic_settings::Change,
    topics::{Topics, alter},
};
use client::admin::{AclBinding, QuotaEntity, Resource};
use connect_api::{Error, Result, config_def::Config, connector::Step};
use connector_support::kafka::failure;
use std::collections::{BTreeMap, BTreeSet};

/// What MirrorMaker's connectors copy. Differences in the other areas are only named.
const COPIED: [Area; 4] = [Area::Records, Area::Groups, Area::Settings, Area::Acls];
const LEFT_BEHIND: [Area; 4] = [Area::Defaults, Area::Quotas, Area::Users, Area::State];

/// What a [`Finding`] is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Area {
    /// Topics and their records.
    Records,
    /// The offsets of groups.
    Groups,
    /// The settings of topics.
    Settings,
    /// Access control lists.
    Acls,
    /// The dynamic defaults of the cluster.
    Defaults,
    /// The quotas of users and clients.
    Quotas,
    /// SCRAM users.
    Users,
    /// What SQL and stream processors keep in topics. It has findings only if there is any.
    State,
}

impl Area {
    /// Returns its name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Records => "records",
            Self::Groups => "groups",
            Self::Settings => "settings",
            Self::Acls => "acls",
            Self::Defaults => "defaults",
            Self::Quotas => "quotas",
            Self::Users => "users",
            Self::State => "state",
        }
    }
}

/// What a [`Finding`] means for a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Severity {
    /// The area has no difference that matters.
    Ok,
    /// A difference that was chosen, or that loses nothing.
    Note,
    /// The mirror or its clients are not done yet.
    Waiting,
    /// A difference that [`Comparison::finish`] removes.
    Unfinished,
    /// A difference that needs a person.
    Conflict,
}

impl Severity {
    /// Returns its name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Note => "note",
            Self::Waiting => "waiting",
            Self::Unfinished => "unfinished",
            Self::Conflict => "conflict",
        }
    }

    /// Returns whether clients can cut over in spite of it.
    pub fn is_safe(self) -> bool {
        matches!(self, Self::Ok | Self::Note)
    }
}

/// A result of a [`Comparison`].
#[derive(Debug)]
pub struct Finding {
    /// What it is about.
    pub area: Area,
    /// What it means for a move.
    pub severity: Severity,
    /// The topic, group or principal. It is empty for the whole area.
    pub name: String,
    /// What was found.
    pub message: String,
    /// Whether copying would corrupt data, so that the mirror must not start.
    pub is_fatal: bool,
    pub(crate) repair: Option<Repair>,
}

#[derive(Debug)]
pub(crate) enum Repair {
    Setting(Resource, Change),
    Quota(QuotaEntity, String, f64),
    Acl(AclBinding),
}

/// The findings of one area.
pub(crate) struct Report {
    area: Area,
    pub(crate) findings: Vec<Finding>,
}

impl Report {
    pub(crate) fn new(area: Area) -> Self {
        Self {
            area,
            findings: Vec::new(),
        }
    }

    /// Returns the findings, with the summary if all are safe, or with the error that ended them.
    pub(crate) fn conclude(mut self, summary: Result<String>) -> Vec<Finding> {
        match summary {
            Ok(_) if self.findings.iter().any(|it| !it.severity.is_safe()) => {}
            Ok(summary) => _ = self.add(Severity::Ok, "", &summary),
            Err(error) => _ = self.add(Severity::Conflict, "", &one_line(&error)),
        }
        self.findings
    }

    pub(crate) fn add(&mut self, severity: Severity, name: &str, message: &str) -> &mut Finding {
        let name = name.to_owned();
        let message = message.to_owned();
        self.findings.push_mut(Finding {
            area: self.area,
            severity,
            name,
            message,
            is_fatal: false,
            repair: None,
        })
    }

    pub(crate) fn add_left_out(&mut self, names: &[&str]) {
        const MAX_NAMES: usize = 20;
        let (named, more) = names.split_at(names.len().min(MAX_NAMES));
        let more = if more.is_empty() {
            String::new()
        } else {
            format!(" and {} more", more.len())
        };
        if !named.is_empty() {
            self.add(
                Severity::Note,
                "",
                &format!("left out: {}{more}", named.join(", ")),
            );
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// What the mirror is about to do counts as done.
    Start,
    Cutover,
}

/// Connections to both clusters of a flow.
pub struct Comparison {
    flow: Flow,
    /// The settings of the connectors for records and for checkpoints.
    pub(crate) config: Config,
    pub(crate) checkpoints: Config,
    pub(crate) topics: Topics,
    pub(crate) source: LogReader,
    target: LogReader,
}

impl std::fmt::Debug for Comparison {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Comparison").field(&self.flow).finish()
    }
}

impl Comparison {
    /// Connects to the clusters. The flow's references to config providers must have been resolved.
    pub async fn connect(flow: Flow) -> Result<Self> {
        let [records, checkpoints, ..] = &flow.connectors[..] else {
            return Err(Error::new("the flow has no connectors"));
        };
        let config = settings::source().parse(records)?;
        let checkpoints = settings::checkpoint().parse(checkpoints)?;
        let topics = Topics::connect(&config).await?;
        let source = LogReader::connect(&config, Side::Source).await?;
        let target = LogReader::connect(&config, Side::Target).await?;
        Ok(Self {
            flow,
            config,
            checkpoints,
            topics,
            source,
            target,
        })
    }

    /// Returns the differences that the mirror will not remove.
    pub async fn before_start(&self) -> Vec<Finding> {
        let mut findings = self.compare(Stage::Start).await;
        findings.retain(|finding| !matches!(finding.severity, Severity::Ok | Severity::Waiting));
        findings
    }

    /// Returns at least one finding for each area. Clients can cut over if all [are
    /// safe](Severity::is_safe).
    pub async fn status(&self) -> Vec<Finding> {
        self.compare(Stage::Cutover).await
    }

    /// Gives the target the settings and ACLs that had to wait for the last record, and returns
    /// them.
    pub async fn finish(&self) -> Result<Vec<Finding>> {
        let findings = self.status().await;
        if let Some(open) = findings
            .iter()
            .find(|it| it.area == Area::Records && !it.severity.is_safe())
        {
            return Err(Error::new(format!(
                "the copy is not complete: {} {}",
                open.name, open.message
            )));
        }

        if self.is_running().await? {
            return Err(Error::new(
                "the mirror is running, and would change the settings back; stop it first",
            ));
        }

        self.repair(findings).await
    }

    /// Removes the differences that need no person, and returns their findings.
    pub(crate) async fn repair(&self, mut findings: Vec<Finding>) -> Result<Vec<Finding>> {
        let target = &self.topics.target;
        findings.retain(|finding| finding.repair.is_some());
        let mut acls = Vec::new();
        for finding in &mut findings {
            match finding.repair.take() {
                Some(Repair::Setting(resource, change)) => alter(target, resource, change).await?,
                Some(Repair::Quota(entity, key, value)) => {
                    let change = BTreeMap::from([(entity, [(key, Some(value))].into())]);
                    let altered = target.alter_quotas(&change, false).await.only();
                    altered.map_err(|error| failure("copy a quota", error))?;
                }
                Some(Repair::Acl(acl)) => acls.push(acl),
                None => {}
            }
        }

        self.topics.create_acls(acls).await?;
        Ok(findings)
    }

    fn compare(&self, stage: Stage) -> Step<'_, Vec<Finding>> {
        Box::pin(async move {
            let mut findings = Vec::new();
            for area in COPIED.into_iter().chain(LEFT_BEHIND) {
                let mut report = Report::new(area);
                let summary = match area {
                    Area::Records => self.compare_records(stage, &mut report).await,
                    Area::Groups => self.compare_groups(stage, &mut report).await,
                    Area::Settings => self.compare_settings(stage, &mut report).await,
                    Area::Acls => self.compare_acls(stage, &mut report).await,
                    Area::Defaults => self.compare_defaults(&BTreeSet::new(), &mut report).await,
                    Area::Quotas => self.compare_quotas(&mut report).await,
                    Area::Users => self.compare_users(&mut report).await,
                    Area::State => self.name_state(&mut report).await,
                };

                let found = report.conclude(summary).into_iter();
                if COPIED.contains(&area) {
                    findings.extend(found);
                } else {
                    let differences = found.filter(|it| it.severity != Severity::Ok);
                    findings.extend(differences.map(|it| Finding {
                        severity: Severity::Note,
                        repair: None,
                        ..it
                    }));
                }
            }
            findings
        })
    }
}
