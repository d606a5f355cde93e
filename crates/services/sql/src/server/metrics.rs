//! The metrics of a server in Prometheus' text format: its own, and those of Streams for each
//! persistent query.
use ksql::{
    persistent::applications::Queries,
    reading::metrics::{PullMetrics, histogram},
    runtime::{observer::Observer, selects::Selects, services::Services},
    state::{KsqlEngine, QueryState},
    tables::cache::Views,
};
use parking_lot::Mutex;
use sql_runtime::context::shared_engine::SharedEngine;
use sql_statements::adhoc::runner::QueryRunner;
use std::{collections::BTreeMap, sync::Arc, time::Instant};
use streams::Status;
use telemetry::{Encoder, Kind, Recent};

/// Records per second of one query.
struct RowRates {
    read: f64,
    written: f64,
}

/// Collects the metrics of all layers.
pub(crate) struct MetricsPage {
    engine: Arc<SharedEngine>,
    services: Arc<Services>,
    queries: Arc<dyn Queries>,
    views: Arc<Views>,
    pull_metrics: Arc<PullMetrics>,
    selects: Arc<Selects>,
    adhoc: Arc<QueryRunner>,
    /// Earlier counts of the records that each query has read and written.
    recent_rows: Mutex<BTreeMap<String, [Recent<u64>; 2]>>,
}

impl MetricsPage {
    pub(crate) fn new(
        engine: &Arc<SharedEngine>,
        services: &Arc<Services>,
        queries: &Arc<dyn Queries>,
        views: &Arc<Views>,
        pull_metrics: &Arc<PullMetrics>,
        selects: &Arc<Selects>,
        adhoc: &Arc<QueryRunner>,
    ) -> Self {
        Self {
            engine: Arc::clone(engine),
            services: Arc::clone(services),
            queries: Arc::clone(queries),
            views: Arc::clone(views),
            pull_metrics: Arc::clone(pull_metrics),
            selects: Arc::clone(selects),
            adhoc: Arc::clone(adhoc),
            recent_rows: Mutex::default(),
        }
    }

    /// Returns the response of `/metrics`.
    pub(super) fn render(&self) -> String {
        let mut page = Encoder::default();
        self.encode_queries(&mut page);
        self.encode_as_ksqldb(&mut page);
        self.adhoc.counters().encode(&mut page);
        let refusals = &self.adhoc.relations().sources.refusals;
        refusals.encode(self.engine.current().objects(), &mut page);
        page.gauge(
            "mainstem_sql_transient_queries",
            "Push queries, pull queries and PRINTs that run.",
            self.selects.count(),
        );
        page.gauge(
            "mainstem_sql_views",
            "Tables that pull queries read from a copy of their topic.",
            self.views.count(),
        );

        let lost = self.services.log.lost();
        page.counter(
            "mainstem_sql_processing_log_lost_total",
            "Entries that have not reached the processing log.",
            lost,
        );

        if let Some(bytes) = self.services.storage.size_bytes() {
            page.gauge(
                "mainstem_sql_state_bytes",
                "Size of the state of all queries on disk.",
                bytes,
            );
        }

        let pulls = self.pull_metrics.snapshot();
        page.counter(
            "mainstem_sql_pull_query_errors_total",
            "Pull queries that have not ended well.",
            pulls.failed,
        );
        telemetry::collect_process(&mut page);

        let applications: Vec<String> = self
            .queries
            .handles()
            .iter()
            .map(streams::Handle::metrics)
            .collect();
        page.into_text() + &histogram(&pulls) + &merge(&applications)
    }

    /// Writes ksqlDB's metrics, as the usual rules of the JMX exporter spell them.
    fn encode_as_ksqldb(&self, page: &mut Encoder) {
        let service = self.engine.setting("ksql.service.id");
        let instances = self.queries.instances();
        let rates = self.row_rates();
        let transient = self.selects.count();
        let engine = self.engine.current();
        let cluster = ("ksql_cluster", service.as_deref().unwrap_or_default());
        let persistent = engine.ksql().queries().count();
        let with = |status| {
            instances
                .iter()
                .filter(|it| it.handle.status() == status)
                .count() as f64
        };

        for (name, help, value) in [
            ("liveness_indicator", "1 while the server runs.", 1.0),
            (
                "num_active_queries",
                "Queries of all kinds.",
                (persistent + transient) as f64,
            ),
            (
                "num_persistent_queries",
                "Persistent queries.",
                persistent as f64,
            ),
            (
                "num_idle_queries",
                "Queries that read nothing.",
                rates.iter().filter(|it| it.read <= 0.0).count() as f64,
            ),
            (
                "running_queries",
                "Queries that run.",
                with(Status::Running),
            ),
            (
                "rebalancing_queries",
                "Queries that rebalance or restore.",
                with(Status::Rebalancing),
            ),
            (
                "not_running_queries",
                "Queries that have stopped.",
                with(Status::NotRunning),
            ),
            (
                "error_queries",
                "Queries that have failed.",
                (engine.ksql().count_of(QueryState::Error) + engine.ksql().broken().count()) as f64,
            ),
            (
                "messages_consumed_per_sec",
                "Records read in a second.",
                rates.iter().map(|it| it.read).sum(),
            ),
            (
                "messages_produced_per_sec",
                "Results written in a second.",
                rates.iter().map(|it| it.written).sum(),
            ),
        ] {
            page.family(
                &format!("ksql_ksql_engine_query_stats_{name}"),
                Kind::Gauge,
                help,
            )
            .sample(&[cluster], value);
        }

        let mut family = page.family(
            "ksql_ksql_metrics_ksql_queries_query_status",
            Kind::Gauge,
            "The state of a query.",
        );
        for (id, query) in engine.ksql().queries() {
            family.sample(
                &[
                    cluster,
                    ("ksql_query", id),
                    ("query_status", query.state.name()),
                ],
                1_u64,
            );
        }
    }

    /// Returns the records that each query has recently read and written in a second.
    fn row_rates(&self) -> Vec<RowRates> {
        let engine = self.engine.current();
        let applications = self.queries.applications();
        let now = Instant::now();
        let mut recent = self.recent_rows.lock();
        let mut earlier = std::mem::take(&mut *recent);
        let mut rates = Vec::new();

        for (id, observer) in engine
            .ksql()
            .queries()
            .filter_map(|(id, _)| Some((id, applications?.observer(id)?)))
        {
            let read: u64 = observer
                .rows
                .read
                .counts()
                .into_iter()
                .map(|(_, count)| count)
                .sum();
            let written = observer.rows.written.count();
            let counts = [read, written];
            let mut own = earlier
                .remove(id)
                .unwrap_or_else(|| counts.map(|count| Recent::from_count(now, count)));
            let [recently_read, recently_written] = &mut own;
            rates.push(RowRates {
                read: recently_read.rate(now, read),
                written: recently_written.rate(now, written),
            });
            recent.insert(id.to_owned(), own);
        }
        rates
    }

    fn encode_queries(&self, page: &mut Encoder) {
        let engine = self.engine.current();
        let mut family = page.family(
            "mainstem_sql_queries",
            Kind::Gauge,
            "Persistent queries, by their state.",
        );

        for state in [QueryState::Running, QueryState::Paused, QueryState::Error] {
            let broken = if state == QueryState::Error {
                engine.ksql().broken().count()
            } else {
                0
            };
            family.sample(
                &[("state", state.name())],
                engine.ksql().count_of(state) + broken,
            );
        }

        let mut family = page.family(
            "mainstem_sql_query_state",
            Kind::Gauge,
            "The state of a persistent query.",
        );
        for (id, query) in engine.ksql().queries() {
            family.sample(&[("query_id", id), ("state", query.state.name())], 1_u64);
        }

        let applications = self.queries.applications();
        let observers: Vec<(&str, Arc<Observer>)> = engine
            .ksql()
            .queries()
            .filter_map(|(id, _)| Some((id, applications?.observer(id)?)))
            .collect();
        let mut family = page.family(
            "mainstem_sql_rows_read_total",
            Kind::Counter,
            "Records that a query has read.",
        );
        for (id, observer) in &observers {
            for (topic, count) in observer.rows.read.counts() {
                family.sample(&[("query_id", id), ("topic", &topic)], count);
            }
        }

        let mut family = page.family(
            "mainstem_sql_rows_written_total",
            Kind::Counter,
            "Results that a query has written.",
        );
        for (id, observer) in &observers {
            family.sample(&[("query_id", id)], observer.rows.written.count());
        }

        let help = "Entries of a query in the processing log, by their kind.";
        let mut family = page.family("mainstem_sql_row_errors_total", Kind::Counter, help);
        for (id, observer) in &observers {
            let unreadable = observer.unreadable_count();
            family.sample(&[("query_id", id), ("kind", "deserialization")], unreadable);
            family.sample(
                &[("query_id", id), ("kind", "processing")],
                observer.failed.count(),
            );
            family.sample(
                &[("query_id", id), ("kind", "production")],
                observer.unwritable.count(),
            );
            family.sample(&[("query_id", id), ("kind", "late")], observer.late.count());
        }
    }
}

/// Joins pages, so that each family has its comments once and its samples together.
fn merge(pages: &[String]) -> String {
    let mut families: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for line in pages.iter().flat_map(|page| page.lines()) {
        let comment = line
            .strip_prefix("# HELP ")
            .or_else(|| line.strip_prefix("# TYPE "));
        let lines = families
            .entry(
                comment
                    .unwrap_or(line)
                    .split([' ', '{'])
                    .next()
                    .unwrap_or_default(),
            )
            .or_default();
        if comment.is_none() || lines.len() < 2 {
            lines.push(line);
        }
    }

    families
        .into_values()
        .flatten()
        .flat_map(|line| [line, "\n"])
        .collect()
}
