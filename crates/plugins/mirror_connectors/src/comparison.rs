//! Compares the two clusters of a flow: before it starts, and before its clients cut over.
//!
//! All is read from the clusters, so the mirror need not run. What cannot be read is a finding, and
//! never counts as equal.

mod copies;
mod groups;
mod records;
mod schemas;
mod setup;

use super::{Flow, clusters::Side, logs::LogReader, settings, topics::Topics};
use client::admin::AclBinding;
use connect_api::{Error, Result, config_def::Config, connector::Step};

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
}

impl Area {
    /// Returns its name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Records => "records",
            Self::Groups => "groups",
            Self::Settings => "settings",
            Self::Acls => "acls",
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
    repair: Option<Repair>,
}

#[derive(Debug)]
enum Repair {
    Setting {
        topic: String,
        key: String,
        value: String,
    },
    Acl(AclBinding),
}

/// The findings of one area.
struct Report {
    area: Area,
    findings: Vec<Finding>,
}

impl Report {
    fn add(&mut self, severity: Severity, name: &str, message: &str) -> &mut Finding {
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

    fn add_left_out(&mut self, names: &[&str]) {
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
enum Stage {
    /// What the mirror is about to do counts as done.
    Start,
    Cutover,
}

/// Connections to both clusters of a flow.
pub struct Comparison {
    flow: Flow,
    /// The settings of the connectors for records and for checkpoints.
    config: Config,
    checkpoints: Config,
    topics: Topics,
    source: LogReader,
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
        let mut findings = self.status().await;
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

        findings.retain(|finding| finding.repair.is_some());
        let mut acls = Vec::new();
        for finding in &mut findings {
            match finding.repair.take() {
                Some(Repair::Setting { topic, key, value }) => {
                    self.topics.alter(&topic, (key, Some(value))).await?;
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
            for area in [Area::Records, Area::Groups, Area::Settings, Area::Acls] {
                let mut report = Report {
                    area,
                    findings: Vec::new(),
                };
                let summary = match area {
                    Area::Records => self.compare_records(stage, &mut report).await,
                    Area::Groups => self.compare_groups(stage, &mut report).await,
                    Area::Settings => self.compare_settings(stage, &mut report).await,
                    Area::Acls => self.compare_acls(stage, &mut report).await,
                };

                match summary {
                    Ok(_) if report.findings.iter().any(|it| !it.severity.is_safe()) => {}
                    Ok(summary) => _ = report.add(Severity::Ok, "", &summary),
                    Err(error) => {
                        _ = report.add(Severity::Conflict, "", &error.trace().replace('\n', "; "));
                    }
                }
                findings.append(&mut report.findings);
            }
            findings
        })
    }
}
