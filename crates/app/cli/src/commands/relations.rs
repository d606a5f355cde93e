//! Adds the names of sources, tables, views and sinks to the wide tables of topics and groups.
use super::platform::PlatformArguments;
use crate::{
    cluster::ClusterArguments,
    failure::Failure,
    output::{self, Grid, Row},
};
use client::Cluster;
use inspect::health::{Part, Relations};
use std::{
    io::{self, IsTerminal},
    time::Duration,
};
use tokio::time::timeout;

/// After this time, a list is shown without the names.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks SQL for its relations, if one of these topics or groups looks like its work. A request
/// would start the SQL server of `mainstem dev`, which most lists do not need.
pub(super) async fn find(
    cluster: &Cluster,
    arguments: &ClusterArguments,
    names: &[String],
) -> Relations {
    if !names.iter().any(|name| may_belong_to_sql(name)) {
        return Relations::default();
    }

    let lookup = async {
        let defaults = PlatformArguments::default();
        let found = defaults.find(cluster, arguments, &[Part::Queries]).await;
        let platform = found.ok()?;
        platform.relations().await.ok()
    };
    let found = timeout(LOOKUP_TIMEOUT, Box::pin(lookup)).await;
    found.ok().flatten().unwrap_or_else(|| {
        note!("note: the SQL server has not named its tables and views; run `mainstem doctor`");
        Relations::default()
    })
}

fn may_belong_to_sql(name: &str) -> bool {
    // The internal topics and the groups of relations have a dot after their prefix.
    let has_known_form = name.contains('.') || name.ends_with("_command_topic");
    (name.starts_with("_confluent-ksql-") && has_known_form)
        || name.contains("-journal.")
        || (name.starts_with("connect-") && name.ends_with("-sink"))
}

/// Leaves out the internal rows on a terminal, and says so. A script gets all of them.
pub(super) fn fold<T>(rows: &mut Vec<T>, is_internal: impl Fn(&T) -> bool) {
    let count = rows.iter().filter(|row| is_internal(row)).count();
    if count > 0 && io::stdout().is_terminal() {
        rows.retain(|row| !is_internal(row));
        note!("note: --internal also lists what tables, views and sinks keep for themselves");
    }
}

/// Prints a wide table. It gets the column RELATION if a row belongs to one.
pub(super) fn print<T: Row>(rows: &[T], owners: &[Vec<&str>]) -> Result<(), Failure> {
    let mut grid = Grid::wide(rows);
    if owners.iter().any(|names| !names.is_empty()) {
        grid.add_column("RELATION", owners.iter().map(|names| cell(names)));
    }
    output::print(&(grid.draw(output::is_colourful(&io::stdout())) + "\n"))
}

fn cell(names: &[&str]) -> String {
    match names {
        [] => "-".to_owned(),
        [only] => (*only).to_owned(),
        [first, others @ ..] => format!("{first} and {} more", others.len()),
    }
}
