//! The health of all parts, as `mainstem doctor` finds it: for the pages, and for Prometheus.
use super::Reply;
use crate::{access::Access, error::Error, proxy::Upstream};
use axum::{
    Json,
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use inspect::health::{
    CheckError, Endpoint, Origin, Part, Platform, Report, RequestFuture, Server, Status,
};
use serde_json::json;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use telemetry::{Encoder, Kind};
use web::Caller;

/// A page asks at this interval, so it always has a request open while a check gets no response.
const PAGE_WAIT: Duration = Duration::from_secs(1);
/// Prometheus waits for 10 seconds by default.
const SCRAPE_WAIT: Duration = Duration::from_secs(4);
/// Maximum number of findings that become series.
const MAX_SERIES: usize = 200;

pub(super) async fn findings(access: Access) -> Reply {
    let max_wait = access
        .monitor
        .time_until_overdue()
        .map_or(PAGE_WAIT, |left| left.min(PAGE_WAIT));
    Ok(Json(json!(report(&access, max_wait).await)))
}

/// Lists the version of each broker and server, and of this console.
pub(super) async fn versions(access: Access) -> Reply {
    let platform = platform(&access);
    let mut versions = Box::pin(inspect::health::versions(&platform)).await;
    versions.insert(
        "console".to_owned(),
        Some(env!("CARGO_PKG_VERSION").to_owned()),
    );
    Ok(Json(json!({ "versions": versions })))
}

/// It also responds while the cluster does not, because that is what it has to report.
pub(super) async fn metrics(access: Access) -> Response {
    let mut encoder = Encoder::default();
    let lags = tokio::time::timeout(
        SCRAPE_WAIT,
        Box::pin(super::groups::encode_time_lags(&access, &mut encoder)),
    );
    let (report, _) = tokio::join!(report(&access, SCRAPE_WAIT), lags);
    encode(&report, &mut encoder);
    (
        [(header::CONTENT_TYPE, telemetry::CONTENT_TYPE)],
        encoder.into_text(),
    )
        .into_response()
}

fn encode(report: &Report, encoder: &mut Encoder) {
    let mut family = encoder.family(
        "mainstem_health_status",
        Kind::Gauge,
        "1 for the status that a part has.",
    );
    for (part, own) in &report.parts {
        for status in [
            Status::Healthy,
            Status::Warning,
            Status::Unknown,
            Status::Broken,
        ] {
            family.sample(
                &[("part", part.name()), ("status", status.name())],
                u64::from(status == *own),
            );
        }
    }

    let mut family = encoder.family(
        "mainstem_health_finding",
        Kind::Gauge,
        "1 for each reason why a part is not healthy.",
    );
    let mut written = BTreeSet::new();

    for problem in report
        .findings
        .iter()
        .filter(|it| it.status != Status::Healthy)
        .take(MAX_SERIES)
    {
        let part = problem.part.name();
        let subject = problem.finding.subject.as_str();
        let cause = problem.cause();
        let labels = [
            ("part", part),
            ("status", problem.status.name()),
            ("subject", subject),
            ("cause", &cause),
        ];
        if written.insert(format!("{labels:?}")) {
            family.sample(&labels, 1_u64);
        }
    }
}

async fn report(access: &Access, max_wait: Duration) -> Report {
    let platform = platform(access);
    let mut report = access.monitor.check(&platform, max_wait).await;
    if access.console.settings.refuses_unmasked() {
        // An error can quote a record.
        for problem in report
            .findings
            .iter_mut()
            .filter(|problem| problem.server.is_some())
        {
            problem.finding.what = problem.cause();
        }
    }
    report
}

/// Returns the cluster and its servers, with the rights of the caller.
pub(super) fn platform(access: &Access) -> Platform {
    let settings = &access.console.settings;
    let origin = if settings.offers_demo {
        Origin::Dev
    } else {
        Origin::Setting
    };
    let server = |part, name: String, upstream: &Upstream| {
        let endpoint = CallerEndpoint {
            upstream: upstream.clone(),
            caller: access.caller.clone(),
        };
        Server::new(part, name, origin, Arc::new(endpoint))
    };

    let mut servers = Vec::from_iter(
        settings
            .connect
            .iter()
            .map(|(name, it)| server(Part::Connectors, name.clone(), it)),
    );

    for (part, upstream) in [
        (Part::Queries, &settings.sql),
        (Part::Registry, &settings.registry),
    ] {
        servers.extend(
            upstream
                .as_ref()
                .map(|it| server(part, it.url().to_string(), it)),
        );
    }

    Platform::new(access.cluster.clone(), servers, |error| {
        terminal::with_causes(error)
    })
}

/// A server, as one caller may use it.
struct CallerEndpoint {
    upstream: Upstream,
    caller: Caller,
}

impl Endpoint for CallerEndpoint {
    fn request<'a>(&'a self, method: Method, path: &'a str) -> RequestFuture<'a> {
        Box::pin(async move {
            let request = self.upstream.request_for(&self.caller, method, path).await;
            request.map_err(
                |Error {
                     status, message, ..
                 }| match status {
                    StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => CheckError::Denied(message),
                    _ => CheckError::Unreachable(message),
                },
            )
        })
    }
}
