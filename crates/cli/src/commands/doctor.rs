//! `mainstem doctor`: prints the findings of [`inspect::health`].
use super::platform::PlatformArguments;
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    output::{self, Column, Format, OutputArguments, Row},
    text::wrapped,
};
use clap::Args;
use inspect::{
    doctor::{Finding, Severity},
    health::{self, Monitor, Problem},
};
use std::{
    fmt::Write as _,
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};
use terminal::{counted, visible};

/// What has no result by then is reported as unknown.
const MAX_WAIT: Duration = Duration::from_secs(120);

/// Find problems in a cluster, and show how to solve them.
///
/// It checks brokers, disks, replicas, the controllers, features, transactions, groups, connectors, queries, the registry
/// and mirrors. If a group is rebalancing, it waits 6 seconds to see whether the group is stuck.
///
/// The exit code is 1 if something is broken, and 0 if there are only warnings and notes.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem doctor
  mainstem doctor --profile prod --sql http://sql:8088
  mainstem doctor --bundle
  mainstem doctor -o ndjson | grep '\"severity\":\"broken\"'")]
pub(crate) struct Arguments {
    /// Also write a new file for support, with findings, settings, replicas, lags and metrics. It has no secrets and no records.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "mainstem-bundle.json")]
    bundle: Option<PathBuf>,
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

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let platform = arguments.platform.find(&cluster, &arguments.cluster).await?;
    let health = Monitor::default().check(&platform, MAX_WAIT).await;
    if let Some(path) = &arguments.bundle {
        write_bundle(path, &Box::pin(health::bundle(&platform, &health)).await)?;
    }
    let findings = Vec::from_iter(health.findings.iter().map(|problem| problem.finding.clone()));
    match arguments.output.format {
        Format::Table => {
            let out = io::stdout();
            let checked =
                ["brokers", "topics", "groups"].map(|name| health.counts.get(name).copied().unwrap_or(0));
            output::print(&report(&findings, checked, output::width(), output::is_colourful(&out)))?;
            output::print(
                &(wrapped(&health.summary(), output::width().unwrap_or(usize::MAX)).join("\n") + "\n"),
            )?;
        }
        format => output::list(format, &health.findings)?,
    }
    match findings.iter().filter(|finding| finding.severity == Severity::Broken).count() {
        0 => Ok(()),
        1 => Err(Failure::new(Exit::Other, "1 finding is marked `broken`")),
        count => Err(Failure::new(Exit::Other, format!("{count} findings are marked `broken`"))),
    }
}

fn write_bundle(path: &Path, bundle: &serde_json::Value) -> Result<(), Failure> {
    let file = host::fs::options_with_mode(0o600).write(true).create_new(true).open(path);
    file.and_then(|mut file| file.write_all(format!("{bundle:#}\n").as_bytes())).map_err(|error| {
        Failure::new(Exit::Other, format!("cannot write {}: {error}", path.display()))
            .next_step("name a new file after --bundle")
    })?;
    note!("wrote {}; it has the names of hosts, topics, groups and connectors", path.display());
    Ok(())
}

/// Returns the text for people: a paragraph for each finding, and a summary. Sentences would not fit into columns.
fn report(
    findings: &[Finding],
    [brokers, topics, groups]: [usize; 3],
    width: Option<usize>,
    colour: bool,
) -> String {
    const INDENT: &str = "         ";
    let width = width.map_or(usize::MAX, |width| width.saturating_sub(INDENT.len()).max(20));
    let mut text = String::new();
    for finding in findings {
        let severity = format!("{:<9}", finding.severity.name());
        text += &if colour { painted(finding.severity, &severity) } else { severity };
        let _ = writeln!(text, "{}", visible(&finding.subject));
        let next_step = format!("-> {}", finding.next_step);
        for line in
            wrapped(&visible(&finding.what), width).iter().chain(&wrapped(&visible(&next_step), width))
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
            what: "advertises the address kafka:9092, which does not work from here: cannot connect to kafka:9092: \
                   Connection refused"
                .to_owned(),
            next_step: "correct `advertised.listeners` of the broker, or make the address reachable".to_owned(),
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
        assert_eq!(report(&findings, [1, 0, 0], Some(48), false), expected.join("\n"));
        assert!(report(&findings, [1, 0, 0], None, true).contains("\u{1b}[1;31mbroken"));
        assert_eq!(
            report(&[], [0; 3], None, true),
            "checked 0 brokers, 0 topics and 0 groups: no problems\n"
        );
    }
}
