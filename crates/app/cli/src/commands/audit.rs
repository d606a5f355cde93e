//! `mainstem audit`: searches the audit topic.
use crate::{
    cluster::ClusterArguments,
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row},
    times,
};
use clap::Args;
use inspect::audit::{Entry, Error, Search};
use std::net::IpAddr;
use terminal::counted;

/// Search the audit log for logins, denials and changes.
///
/// It needs Read on the topic `__mainstem-audit`. Gaps in the period go to standard error, whatever
/// the filters are.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem audit orders --event change
  mainstem audit --user alice --since 7d -o json
  mainstem audit --since 1h --fail-on-gap")]
pub(crate) struct Arguments {
    /// Only entries with this text in any field, such as a topic or an action.
    text: Option<String>,
    /// Only entries of this user or principal.
    #[arg(long = "user", value_name = "NAME")]
    principal: Option<String>,
    /// Only entries of clients at this address.
    #[arg(long, value_name = "IP")]
    address: Option<IpAddr>,
    /// Only entries of this kind.
    #[arg(long, value_parser = ["change", "denial", "login", "failed_login", "logout", "read"])]
    event: Option<String>,
    /// The start of the period: a date, a time, or a span such as `7d` for a week ago.
    #[arg(long, value_name = "TIME", default_value = "24h", value_parser = times::time)]
    since: i64,
    /// The end of the period. Default: now.
    #[arg(long, value_name = "TIME", value_parser = times::time)]
    until: Option<i64>,
    /// Show at most this many of the latest entries.
    #[arg(long, value_name = "COUNT", default_value_t = 1000)]
    limit: usize,
    /// Exit with 1 if the period has a gap.
    #[arg(long)]
    fail_on_gap: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

impl Row for Entry {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("TIME", |entry| {
            output::or_dash(jiff::Timestamp::from_second(entry.time_ms() / 1000).ok())
        }),
        Column::text("SERVER", |entry| fields(entry, &["server"])),
        Column::text("EVENT", |entry| fields(entry, &["event"])),
        Column::text("USER", |entry| fields(entry, &["principal"])),
        Column::text("ADDRESS", |entry| fields(entry, &["address"])),
        Column::text("ACTION", |entry| fields(entry, &["action", "mechanism"])),
        Column::text("OUTCOME", |entry| fields(entry, &["outcome"])),
        Column::text("DETAILS", |entry| {
            fields(
                entry,
                &["resource", "operation", "detail", "reason", "groups"],
            )
        }),
    ];

    fn name(&self) -> String {
        format!("{}:{}", self.text("run"), self.sequence())
    }
}

fn fields(entry: &Entry, names: &[&str]) -> String {
    let values: Vec<_> = names
        .iter()
        .map(|name| entry.text(name))
        .filter(|value| !value.is_empty())
        .collect();
    output::or_dash((!values.is_empty()).then(|| values.join("; ")))
}

pub(crate) async fn run(arguments: Arguments) -> Result<(), Failure> {
    if arguments.until.is_some_and(|until| until < arguments.since) {
        return Err(Failure::new(Exit::Usage, "--until is before --since")
            .next_step("give an earlier --since; its default is 24h"));
    }

    let cluster = arguments.cluster.connect().await?;
    let mut search = Search::latest(arguments.limit);
    (search.since_ms, search.until_ms) = (Some(arguments.since), arguments.until);
    (search.user, search.address) = (arguments.principal, arguments.address);
    (search.event, search.text) = (arguments.event, arguments.text);

    let report = search.run(&cluster).await.map_err(|error| match error {
        Error::Client(error) => error.into(),
        other => Failure::new(Exit::NotFound, other.to_string()),
    })?;
    output::list(arguments.output.format, &report.entries)?;
    if report.matches > report.entries.len() {
        note!(
            "These are the latest {} of {} entries. --limit shows more.",
            report.entries.len(),
            report.matches
        );
    }

    for gap in &report.gaps {
        note!("gap: {}", gap.message);
    }
    if arguments.fail_on_gap && !report.gaps.is_empty() {
        return Err(Failure::new(
            Exit::Other,
            format!(
                "the audit log has {}",
                counted(report.gaps.len() as u64, "gap")
            ),
        ));
    }
    Ok(())
}
