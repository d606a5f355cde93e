//! `mainstem doctor`: prints the findings of [`inspect::health`].
use super::{platform::PlatformArguments, rest};
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    output::{self, Column, Format, OutputArguments, Row},
    text::wrapped,
};
use clap::Args;
use inspect::{
    doctor::{Finding, Severity},
    health::{self, Monitor, Part, Platform, Problem, Report, Status, Versions},
};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};
use terminal::{counted, visible};
use tokio::time::{Instant, timeout_at};

/// How much longer the command waits for the parts that nobody has named.
const EXTRA_WAIT: Duration = Duration::from_secs(2);
/// How long it waits for them all if the brokers are broken. Their requests would run into one
/// timeout after another.
const OUTAGE_WAIT: Duration = Duration::from_secs(5);
const ADMIN_PORT: u16 = 9644;
const UNKNOWN_VERSION: &str = "not reported";

/// Find problems in a cluster, and show how to solve them.
///
/// It checks brokers, disks, replicas, the controllers, features, transactions, groups, connectors,
/// queries, the registry and mirrors. If a group is rebalancing, it waits 6 seconds to see whether
/// the group is stuck.
///
/// The exit code is 1 if any finding is marked `broken`. Warnings and notes do not count. For a
/// probe of the brokers alone, add `--parts brokers`.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem doctor
  mainstem doctor --profile prod --sql http://sql:8088
  mainstem doctor --parts brokers
  mainstem doctor --versions -o json
  mainstem doctor --bundle --broker-metrics localhost:9644
  mainstem doctor -o ndjson | grep '\"severity\":\"broken\"'")]
pub(crate) struct Arguments {
    /// Also write a new file for support, with findings, settings, replicas, lags and metrics. It
    /// has no secrets and no records.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "mainstem-bundle.json")]
    bundle: Option<PathBuf>,
    /// Admin port of a broker whose metrics go into the bundle. Repeatable.
    #[arg(long, value_name = "URL", requires = "bundle")]
    broker_metrics: Vec<String>,
    /// Check only these comma-separated parts, and exit with 1 if one is broken or unknown.
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    #[arg(value_parser = ["all", "brokers", "groups", "connectors", "queries", "registry", "mirrors"])]
    parts: Vec<String>,
    /// List the version of each broker and server, and check nothing.
    #[arg(long, conflicts_with_all = ["bundle", "parts"])]
    versions: bool,
    /// With `--versions`, list the controllers instead. Takes comma-separated addresses of their
    /// listener.
    #[arg(long, value_name = "HOST:PORT", requires = "versions")]
    bootstrap_controller: Option<String>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
    #[command(flatten)]
    platform: PlatformArguments,
}

impl Row for Problem {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("SEVERITY", |f| f.finding.severity.name().to_owned()),
        Column::text("SUBJECT", |f| f.finding.subject.clone()),
        Column::text("WHAT", |f| f.finding.what.clone()),
        Column::text("NEXT STEP", |f| f.finding.next_step.clone()),
    ];

    fn name(&self) -> String {
        self.finding.subject.clone()
    }
}

#[derive(Serialize)]
struct NodeVersion {
    node: String,
    version: Option<String>,
}

impl Row for NodeVersion {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("NODE", |row| row.node.clone()),
        Column::text("VERSION", |row| {
            row.version.as_deref().unwrap_or(UNKNOWN_VERSION).to_owned()
        }),
    ];

    fn name(&self) -> String {
        self.node.clone()
    }
}

impl Arguments {
    fn checked_parts(&self) -> Vec<Part> {
        let is_checked = |part: &Part| {
            self.parts.is_empty() || self.parts.iter().any(|it| it == "all" || it == part.name())
        };
        Part::ALL.iter().copied().filter(is_checked).collect()
    }

    /// Returns the parts whose checks may take as long as they need.
    fn awaited_parts(&self) -> Vec<Part> {
        match self.parts.is_empty() {
            true => [Part::Brokers, Part::Groups]
                .into_iter()
                .chain(self.platform.named_parts())
                .collect(),
            false => self.checked_parts(),
        }
    }

    fn verdict(&self, health: &Report) -> Result<(), Failure> {
        let checked = self.checked_parts();
        let fail = |what: String| Err(Failure::new(Exit::Other, what));
        let broken = || {
            let findings = health.findings.iter();
            findings.filter(|it| it.status == Status::Broken)
        };
        let is_unknown = |part: &&Part| match health.parts.get(*part) {
            Some(status) => *status == Status::Unknown && !self.parts.is_empty(),
            None => self.parts.iter().any(|it| it == part.name()),
        };

        // Only checked parts make the command fail, but it counts all findings that it has printed.
        if broken().any(|it| checked.contains(&it.part)) {
            return match broken().count() {
                1 => fail("1 finding is marked `broken`".to_owned()),
                count => fail(format!("{count} findings are marked `broken`")),
            };
        }

        match checked.iter().find(is_unknown) {
            Some(part) => fail(format!("the {} cannot be found or checked", part.name())),
            None => Ok(()),
        }
    }
}

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    if arguments.versions {
        return Box::pin(list_versions(&arguments)).await;
    }

    let cluster = arguments.cluster.connect().await?;
    let parts = arguments.checked_parts();
    let platform = arguments
        .platform
        .find_each(&cluster, &arguments.cluster, &parts)
        .await?;
    let awaited = arguments.awaited_parts();
    let format = arguments.output.format;
    let versions = async {
        match format {
            Format::Table => Box::pin(health::versions(&platform)).await,
            _ => Versions::new(),
        }
    };
    let stopped = Box::pin(health::stopped_by_upgrade(&platform));
    let (mut health, versions, stopped) =
        tokio::join!(check(&platform, &awaited), versions, stopped);
    health
        .findings
        .extend(stopped.into_iter().filter(|it| parts.contains(&it.part)));
    print(format, &health, &versions)?;

    if let Some(path) = &arguments.bundle {
        let mut bundle = Box::pin(health::bundle(&platform, &health)).await;
        for url in &arguments.broker_metrics {
            let url = rest::url(Some(url.clone()), "", ADMIN_PORT)?;
            let name = url.to_string();
            bundle["broker_metrics"][name] =
                Box::pin(arguments.platform.broker_metrics(url)).await?;
        }
        write_bundle(path, &bundle)?;
    }

    if parts.contains(&Part::Brokers) && !health.counts.contains_key("topics") {
        // A cluster that does not list its topics ends the command with the exit code of that
        // error.
        cluster.all_topics().await?;
    }
    arguments.verdict(&health)
}

async fn list_versions(arguments: &Arguments) -> Result<(), Failure> {
    let platform = if let Some(addresses) = &arguments.bootstrap_controller {
        let controllers = arguments.cluster.connect_to_controllers(addresses).await?;
        Platform::new(controllers, Vec::new(), |error| {
            terminal::with_causes(error)
        })
    } else {
        let cluster = arguments.cluster.connect().await?;
        arguments
            .platform
            .find_each(&cluster, &arguments.cluster, Part::ALL)
            .await?
    };

    let rows: Vec<_> = Box::pin(health::versions(&platform))
        .await
        .into_iter()
        .map(|(node, version)| NodeVersion { node, version })
        .collect();
    output::list(arguments.output.format, &rows)
}

async fn check(platform: &Platform, awaited: &[Part]) -> Report {
    let monitor = Monitor::default();
    let started = Instant::now();
    monitor.start(platform);
    monitor.wait_for(&[Part::Brokers]).await;
    let deadline = if monitor.report().parts.get(&Part::Brokers) == Some(&Status::Broken) {
        started + OUTAGE_WAIT
    } else {
        monitor.wait_for(awaited).await;
        Instant::now() + EXTRA_WAIT
    };
    let _ = timeout_at(deadline, monitor.wait_for(Part::ALL)).await;
    monitor.report()
}

fn print(format: Format, health: &Report, versions: &Versions) -> Result<(), Failure> {
    if !matches!(format, Format::Table) {
        return output::list(format, &health.findings);
    }
    let findings = Vec::from_iter(
        health
            .findings
            .iter()
            .map(|problem| problem.finding.clone()),
    );
    let checked =
        ["brokers", "topics", "groups"].map(|name| health.counts.get(name).copied().unwrap_or(0));
    let mut text = report(
        &findings,
        checked,
        output::width(),
        output::is_colourful(&io::stdout()),
    );

    let width = output::width().unwrap_or(usize::MAX);
    let mut lines = Vec::new();
    for line in version_lines(versions) {
        lines.extend(wrapped(&visible(&line), width));
    }
    lines.extend(wrapped(&health.summary(), width));

    // Scripts read the last line.
    let last_line = text.trim_end().rfind('\n').map_or(0, |end| end + 1);
    text.insert_str(last_line, &(lines.join("\n") + "\n"));
    output::print(&text)
}

/// Returns a line for each version with its nodes, or nothing for a platform of other software.
fn version_lines(versions: &Versions) -> Vec<String> {
    if versions.values().all(Option::is_none) {
        return Vec::new();
    }

    let mut nodes_by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, version) in versions {
        let version = version.as_deref().unwrap_or(UNKNOWN_VERSION);
        nodes_by_version.entry(version).or_default().push(node);
    }
    nodes_by_version
        .iter()
        .map(|(version, nodes)| format!("version {version}: {}", nodes.join(", ")))
        .collect()
}

fn write_bundle(path: &Path, bundle: &serde_json::Value) -> Result<(), Failure> {
    let file = host::fs::options_with_mode(0o600)
        .write(true)
        .create_new(true)
        .open(path);
    file.and_then(|mut file| file.write_all(format!("{bundle:#}\n").as_bytes()))
        .map_err(|error| {
            Failure::new(
                Exit::Other,
                format!("cannot write {}: {error}", path.display()),
            )
            .next_step("name a new file after --bundle")
        })?;
    note!(
        "wrote {}; it has the names of hosts, topics, groups and connectors",
        path.display()
    );
    Ok(())
}

/// Returns the text for people: a paragraph for each finding, and a summary. Sentences would not
/// fit into columns.
fn report(
    findings: &[Finding],
    [brokers, topics, groups]: [usize; 3],
    width: Option<usize>,
    colour: bool,
) -> String {
    const INDENT: &str = "         ";
    let width = width.map_or(usize::MAX, |width| {
        width.saturating_sub(INDENT.len()).max(20)
    });
    let mut text = String::new();
    for finding in findings {
        let severity = format!("{:<9}", finding.severity.name());
        text += &if colour {
            painted(finding.severity, &severity)
        } else {
            severity
        };
        let _ = writeln!(text, "{}", visible(&finding.subject));
        let next_step = format!("-> {}", finding.next_step);
        for line in wrapped(&visible(&finding.what), width)
            .iter()
            .chain(&wrapped(&visible(&next_step), width))
        {
            let _ = writeln!(text, "{INDENT}{line}");
        }
        text.push('\n');
    }

    let [brokers, topics, groups] = [(brokers, "broker"), (topics, "topic"), (groups, "group")]
        .map(|(count, what)| counted(count as u64, what));
    let found = match findings.len() {
        0 => "no problems".to_owned(),
        count => counted(count as u64, "finding"),
    };
    let _ = writeln!(text, "checked {brokers}, {topics} and {groups}: {found}");
    text
}

/// Colours the text: red, yellow or not at all.
fn painted(severity: Severity, text: &str) -> String {
    match severity {
        Severity::Broken => format!("\u{1b}[1;31m{text}\u{1b}[0m"),
        Severity::Warning => format!("\u{1b}[33m{text}\u{1b}[0m"),
        Severity::Note => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_for_people_has_paragraphs() {
        let findings = [Finding {
            severity: Severity::Broken,
            subject: "broker 1".to_owned(),
            what: "advertises the address kafka:9092, which does not work from here: cannot \
                 connect to kafka:9092: Connection refused"
                .to_owned(),
            next_step:
                "correct `advertised.listeners` of the broker, or make the address reachable"
                    .to_owned(),
        }];

        let expected = [
            "broken   broker 1",
            "         advertises the address kafka:9092,",
            "         which does not work from here: cannot",
            "         connect to kafka:9092: Connection",
            "         refused",
            "         -> correct `advertised.listeners` of",
            "         the broker, or make the address",
            "         reachable",
            "",
            "checked 1 broker, 0 topics and 0 groups: 1 finding",
            "",
        ];
        assert_eq!(
            report(&findings, [1, 0, 0], Some(48), false),
            expected.join("\n")
        );
        assert!(report(&findings, [1, 0, 0], None, true).contains("\u{1b}[1;31mbroken"));
        assert_eq!(
            report(&[], [0; 3], None, true),
            "checked 0 brokers, 0 topics and 0 groups: no problems\n"
        );
    }
}
