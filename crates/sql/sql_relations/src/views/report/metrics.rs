//! The metrics of materialized views. They come from the brokers, so all servers have the same.
use super::status::ViewStatus;
use crate::views::run::service::MaterializedViews;
use query::definition;
use sql_catalog::catalog::definition::ViewRole;
use sql_runtime::cluster::interface::BoxFuture;
use telemetry::{Encoder, Kind};

type Figure = fn(&ViewStatus) -> f64;

const GAUGES: [(&str, &str, Figure); 9] = [
    (
        "mainstem_sql_materialized_view_up",
        "0 if the view has failed on this server, waits for a service, or cannot be checked.",
        |status| f64::from(status.error.is_none()),
    ),
    (
        "mainstem_sql_materialized_view_lag",
        "Offsets of its sources that the view has not read.",
        |status| status.lag as f64,
    ),
    (
        "mainstem_sql_materialized_view_delay_seconds",
        "For how long, at least, a change has been waiting for the view.",
        |status| status.delay_ms as f64 / 1000.0,
    ),
    (
        "mainstem_sql_materialized_view_state_bytes",
        "Size of the view's keys and values on all servers.",
        |status| status.state_bytes as f64,
    ),
    (
        "mainstem_sql_materialized_view_failing_rows",
        "Rows for which the view's query fails.",
        |status| status.failing_rows as f64,
    ),
    (
        "mainstem_sql_materialized_view_skipped_records",
        "Records that the view could not read, or only in part.",
        |status| status.skipped_records as f64,
    ),
    (
        "mainstem_sql_materialized_view_rejected_rows",
        "Bad records and failing rows that the view or the sink has kept.",
        |status| status.rejected_rows as f64,
    ),
    (
        "mainstem_sql_materialized_view_late_rows",
        "Rows that the view has left out, because they were behind a watermark.",
        |status| status.trends.late_rows as f64,
    ),
    (
        "mainstem_sql_materialized_view_daily_growth_bytes",
        "By how much the view's state and result have grown in a day, lately.",
        |status| status.trends.growth_bytes_per_day as f64,
    ),
];

impl MaterializedViews {
    /// Returns them in Prometheus' text format.
    pub fn metrics(&self) -> BoxFuture<'_, String> {
        Box::pin(async move {
            let mut views = self.statuses().await;
            views.retain(|(wanted, _)| wanted.role == ViewRole::Publishing);
            if views.is_empty() {
                return String::new();
            }

            let mut page = Encoder::default();
            for (name, help, figure) in GAUGES {
                let mut family = page.family(name, Kind::Gauge, help);
                for (wanted, status) in &views {
                    // A sink and a view can have the same name.
                    let label = match wanted.kind {
                        definition::Kind::Sink => format!("sink {}", wanted.name),
                        _ => wanted.name.clone(),
                    };
                    family.sample(&[("view", label.as_str())], figure(status));
                }
            }
            page.into_text()
        })
    }
}
