//! Pure: what the stored settings of a query, and its role in a rebuild, mean for its rows and
//! its time.
use super::Settings;
use crate::state::rebuild::Role;
use ksql_plan::plan::Step;
use ksql_topology::topology::{Destination, FailedRows, RowRules};
use sql_catalog::engine::{CURRENT_TABLES, DEAD_LETTER_TOPIC, KEEPS_HISTORIES, find_setting};
use std::time::Duration;

pub(super) const FOLLOW_SOURCES: &str = "mainstem.watermark.follow.sources";
pub(super) const STALL_TIMEOUT: &str = "mainstem.watermark.stall.timeout.ms";

pub(super) fn row_rules(settings: &Settings, role: &Role, staging_topic: String) -> RowRules {
    let skips_rows = find_setting(settings, "mainstem.sql.skip.failed.rows")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let failed_rows = match find_setting(settings, DEAD_LETTER_TOPIC) {
        _ if skips_rows => FailedRows::All,
        Some(_) => FailedRows::OutOfFuel,
        None => FailedRows::None,
    };
    let destination = match role {
        Role::Staging => Destination::Staged(staging_topic),
        Role::Following(..) => Destination::Discarded,
        _ => Destination::Sink,
    };
    RowRules {
        destination,
        failed_rows,
        stores_unrepeatable_rows: settings.contains_key(KEEPS_HISTORIES),
    }
}

/// Whether rows can be left out on their way to the windows, and must still close them.
pub(super) fn follows_sources(
    settings: &Settings,
    plan: &Step,
    is_written: &dyn Fn(&str) -> bool,
) -> bool {
    let drops_rows = |step: &Step| matches!(step, Step::StreamFilter(_) | Step::StreamTableJoin(_));
    settings.contains_key(KEEPS_HISTORIES)
        && (plan.steps().into_iter().any(drops_rows) || plan.topics().into_iter().any(is_written))
}

/// Tells the application in which order it reads its sources, and how far.
pub(super) fn order_inputs(
    settings: &Settings,
    role: &Role,
    plan: &Step,
    application: &mut streams::Settings,
) {
    for topic in settings
        .get(CURRENT_TABLES)
        .iter()
        .flat_map(|topics| topics.split(','))
    {
        application.read_first(topic);
    }
    if let Some(lag) = plan.result_lag_ms() {
        application.results_lag_at_most(Duration::from_millis(lag.unsigned_abs()));
    }
    if let Some(cut) = role.cut() {
        application.stop_at(cut);
    }
}
