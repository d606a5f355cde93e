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
    // Its only lines are about sockets.
    ("mainstem_host", "mainstem_transport"),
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

/// The path of a module in 0.4.0, and that in 0.3.0, which filters can name too.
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

/// The present path of a module, and that in 0.4.0, when SQL's server was one crate.
#[rustfmt::skip]
const SPLIT: &[(&str, &str)] = &[
    ("mainstem_ksql", "mainstem_sql::ksql"),
    ("mainstem_ksql::planner", "mainstem_sql::engine"),
    ("mainstem_ksql::statements::releases", "mainstem_sql::commands::new_features"),
    ("mainstem_sql_catalog", "mainstem_sql"),
    ("mainstem_sql_relations", "mainstem_sql"),
    ("mainstem_sql_relations::view_swaps", "mainstem_sql::commands::view_swaps"),
    ("mainstem_sql_runtime", "mainstem_sql"),
    ("mainstem_sql_statements", "mainstem_sql"),
];

/// The tables from the latest to the oldest. Each translates the result of the one before it.
const HISTORY: [&[(&str, &str)]; 3] = [SPLIT, MOVED_AGAIN, MOVED];

/// Returns the logger of a module, or `None` if that is the module's own path.
pub(crate) fn logger_of(path: &str) -> Option<String> {
    earlier_names(path).pop()
}

/// Returns the names that a module has had, from the latest to the oldest, which is its logger.
pub(super) fn earlier_names(path: &str) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for table in HISTORY {
        let latest = names.last().map_or(path, String::as_str);
        names.extend(translate(table, latest));
    }
    names
}

/// Returns the paths at which the logger of a module can differ from that of its parent.
pub(super) fn modules() -> impl Iterator<Item = String> {
    let rows = HISTORY.into_iter().flatten();
    rows.flat_map(|(module, _)| paths_of(module))
}

/// Returns the paths that a name in a filter can stand for. Not all of them exist.
pub(super) fn paths_of(name: &str) -> Vec<String> {
    let mut paths = vec![name.to_owned()];
    for table in HISTORY.into_iter().rev() {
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
fn translate(rows: &[(&str, &str)], path: &str) -> Option<String> {
    let covering_rows = rows.iter().filter_map(|(from, to)| {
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

    fn exists(path: &str) -> bool {
        let (package, module) = path.split_once("::").unwrap_or((path, "lib"));
        let folder = package.trim_start_matches("mainstem_");
        let file = format!("{folder}/src/{}.rs", module.replace("::", "/"));

        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut groups = crates.read_dir().unwrap();
        groups.any(|group| group.unwrap().path().join(&file).exists())
    }

    #[test]
    fn every_row_names_a_module_that_exists() {
        for (module, _) in HISTORY.into_iter().flatten() {
            let is_found = paths_of(module).iter().any(|path| exists(path));
            assert!(is_found, "{module} has moved again; correct its row");
        }
    }

    #[test]
    fn a_module_keeps_its_logger_through_all_its_moves() {
        #[rustfmt::skip]
        let cases = [
            ("mainstem_ksql::persistent::guarantee", "mainstem_sql::server::guarantee"),
            ("mainstem_ksql::planner::insert", "mainstem_sql::engine::insert"),
            ("mainstem_sql_catalog::engine::stored_settings", "mainstem_sql::engine::stored_settings"),
            ("mainstem_sql_relations::view_swaps", "mainstem_sql::commands::view_swaps"),
            ("mainstem_sql_relations::views::budget", "mainstem_sql::materialized::budget"),
            ("mainstem_sql_runtime::commands::log", "mainstem_sql::server::statements"),
            ("mainstem_sql_statements::adhoc::spill", "mainstem_sql::adhoc::spill"),
        ];
        for (module, logger) in cases {
            assert!(exists(module), "{module}");
            assert_eq!(logger_of(module).as_deref(), Some(logger));
        }
        assert_eq!(logger_of("mainstem_sql::ports::rest"), None);
    }
}
