//! `mainstem doctor`: prints the findings of [`inspect::doctor`].
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure, description_of},
    output::{self, Column, Format, OutputArguments, Row},
    text::wrapped,
};
use clap::Args;
use inspect::doctor::{ClusterState, Finding, Severity, diagnose};
use std::{fmt::Write as _, io};
use terminal::{counted, visible};

/// Find problems in a cluster, and show how to solve them.
///
/// It checks brokers, disks, replicas, the controllers, features, hanging and long transactions, and groups. If a group is rebalancing, it
/// waits 6 seconds to see whether the group is stuck.
///
/// The exit code is 1 if something is broken, and 0 if there are only warnings and notes.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem doctor
  mainstem doctor --profile prod
  mainstem doctor -o ndjson | grep '\"severity\":\"broken\"'")]
pub(crate) struct Arguments {
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

impl Row for Finding {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("SEVERITY", |f| f.severity.name().to_owned()),
        Column::text("SUBJECT", |f| f.subject.clone()),
        Column::text("WHAT", |f| f.what.clone()),
        Column::text("NEXT STEP", |f| f.next_step.clone()),
    ];

    fn name(&self) -> String {
        self.subject.clone()
    }
}

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let state = ClusterState::fetch(&cluster).await?;
    let findings = diagnose(&state, description_of);
    match arguments.output.format {
        Format::Table => {
            let out = io::stdout();
            let checked = [state.broker_count(), state.topic_count(), state.group_count()];
            output::print(&report(&findings, checked, output::width(), output::is_colourful(&out)))?;
        }
        format => output::list(format, &findings)?,
    }
    match findings.iter().filter(|finding| finding.severity == Severity::Broken).count() {
        0 => Ok(()),
        1 => Err(Failure::new(Exit::Other, "1 finding is marked `broken`")),
        count => Err(Failure::new(Exit::Other, format!("{count} findings are marked `broken`"))),
    }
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
