//! The loggers of modules that have moved.
//!
//! Operators have the names of loggers in their filters and alerts. So a module that moves keeps
//! its logger, through a row in this table.

/// The path of a module in 0.3.0, and its logger. A row also covers the modules below it.
#[rustfmt::skip]
const MOVED: &[(&str, &str)] = &[
    ("mainstem_connector_support", "mainstem_connectors"),
    ("mainstem_database_connectors", "mainstem_connectors"),
    ("mainstem_file_io", "mainstem_files"),
    ("mainstem_http_connectors", "mainstem_connectors"),
    ("mainstem_iceberg_sink", "mainstem_files::iceberg"),
    ("mainstem_mirror_connectors", "mainstem_connectors::mirror"),
    ("mainstem_mongodb_connectors", "mainstem_connectors::mongodb"),
    ("mainstem_sql::cluster::kafka", "mainstem_sql::server::kafka"),
    ("mainstem_sql::commands::follower", "mainstem_sql::server::commands"),
    ("mainstem_sql::commands::headless", "mainstem_sql::server::commands"),
    ("mainstem_sql::commands::headless::windows", "mainstem_sql::server::headless_windows"),
    ("mainstem_sql::commands::log", "mainstem_sql::server::statements"),
    ("mainstem_sql::commands::log::termination", "mainstem_sql::server::termination"),
    ("mainstem_sql::commands::log_stream", "mainstem_sql::server::processing_log"),
    ("mainstem_sql::commands::rebuilds", "mainstem_sql::server::rebuilds"),
    ("mainstem_sql::context::session_review", "mainstem_sql::server"),
    ("mainstem_sql::persistent::applications", "mainstem_sql::server::applications"),
    ("mainstem_sql::persistent::guarantee", "mainstem_sql::server::guarantee"),
    ("mainstem_sql::persistent::result_retention", "mainstem_sql::server::retention"),
    ("mainstem_sql::persistent::retention", "mainstem_sql::server::retention"),
    ("mainstem_sql::persistent::statistics", "mainstem_sql::server::statistics"),
    ("mainstem_sql::ports::postgres", "mainstem_sql::server::postgres"),
    ("mainstem_sql::reading::transient::query", "mainstem_sql::server::select::transient"),
    ("mainstem_sql::reading::watermarks", "mainstem_sql::server::watermarks"),
    ("mainstem_sql::reading::workers", "mainstem_sql::server::select::workers"),
    ("mainstem_sql::runtime::processing_log", "mainstem_sql::server::processing_log"),
    ("mainstem_sql::runtime::result_retention", "mainstem_sql::server::retention"),
    ("mainstem_sql::runtime::storage", "mainstem_sql::server::storage"),
    ("mainstem_sql::tables::reader", "mainstem_sql::server::tables"),
    ("mainstem_sql::tables::views::follower", "mainstem_sql::server::views::follower"),
    ("mainstem_sql_topology", "mainstem_sql::topology"),
    ("mainstem_sql_topology::topology", "mainstem_sql::topology"),
    ("mainstem_table", "mainstem_sql::copies"),
];

/// The present path of a module, and that in 0.3.0, which filters can name too.
#[rustfmt::skip]
const MOVED_AGAIN: &[(&str, &str)] = &[
    ("mainstem_sql::connectors", "mainstem_sql::managed"),
    ("mainstem_sql::ksql::headless", "mainstem_sql::commands::headless"),
    ("mainstem_sql::ksql::persistent", "mainstem_sql::persistent"),
    ("mainstem_sql::ksql::reading", "mainstem_sql::reading"),
    ("mainstem_sql::ksql::rebuilds", "mainstem_sql::commands::rebuilds"),
    ("mainstem_sql::ksql::statements::log_stream", "mainstem_sql::commands::log_stream"),
    ("mainstem_sql::ksql::tables", "mainstem_sql::tables"),
    ("mainstem_sql::ksql::tables::cache", "mainstem_sql::tables::views"),
    ("mainstem_sql::server::follower", "mainstem_sql::commands::follower"),
    ("mainstem_sql::server::grant_expiry", "mainstem_sql::commands::grant_expiry"),
    ("mainstem_sql::statements::database_sources", "mainstem_sql::entrance::views::captured"),
    ("mainstem_sql::views", "mainstem_sql::materialized"),
];

/// Returns the logger of a module, or `None` if that is the module's own path.
pub(crate) fn logger_of(path: &str) -> Option<String> {
    let earlier = earlier_path(path);
    translate(MOVED.iter().copied(), earlier.as_deref().unwrap_or(path)).or(earlier)
}

/// Returns the path that a module had in 0.3.0, if that was another.
pub(super) fn earlier_path(path: &str) -> Option<String> {
    translate(MOVED_AGAIN.iter().copied(), path)
}

/// Returns the present paths of all moved modules.
pub(super) fn modules() -> impl Iterator<Item = String> {
    MOVED.iter().chain(MOVED_AGAIN).map(|(module, _)| {
        let reversed = MOVED_AGAIN.iter().map(|&(new, old)| (old, new));
        translate(reversed, module).unwrap_or_else(|| (*module).to_owned())
    })
}

/// Returns the paths that a name in a filter can stand for.
pub(super) fn paths_of(name: &str) -> Vec<String> {
    let mut paths = vec![name.to_owned()];
    for table in [MOVED, MOVED_AGAIN] {
        for path in paths.clone() {
            paths.extend(table.iter().filter_map(|(new, old)| {
                let rest = path.strip_prefix(old)?;
                Some(format!("{new}{rest}"))
            }));
        }
    }
    paths
}

/// Replaces the start of a path, by the row that covers most of it.
fn translate<'a>(rows: impl Iterator<Item = (&'a str, &'a str)>, path: &str) -> Option<String> {
    let covering_rows = rows.filter_map(|(from, to)| {
        let rest = path.strip_prefix(from)?;
        (rest.is_empty() || rest.starts_with("::")).then_some((to, rest))
    });
    let (to, rest) = covering_rows.min_by_key(|(_, rest)| rest.len())?;
    Some(format!("{to}{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn every_row_names_a_module_that_exists() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for path in modules() {
            let (package, module) = path.split_once("::").unwrap_or((&path, "lib"));
            let folder = package.trim_start_matches("mainstem_");
            let file = format!("{folder}/src/{}.rs", module.replace("::", "/"));

            let mut groups = crates.read_dir().unwrap();
            let exists = groups.any(|group| group.unwrap().path().join(&file).exists());
            assert!(exists, "{path} has moved again; correct its row");
        }
    }
}
