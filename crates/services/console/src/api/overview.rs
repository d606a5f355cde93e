//! What the console is connected to, and the cluster at a glance.
use super::{
    Reply, VisibleCluster,
    charts::{LagSummary, chart},
    sampling,
};
use crate::{Shared, access::Access};
use axum::{Json, extract::State, http::HeaderMap};
use base::ColdSort;
use serde_json::json;
use web::{Caller, Credentials};

/// Number of the busiest topics and of the groups with the highest lag.
const TOP: usize = 5;

/// It needs no broker, so the frame is drawn while the cluster is away.
pub(super) async fn console(
    State(console): State<Shared>,
    caller: Caller,
    headers: HeaderMap,
) -> Reply {
    let settings = &console.settings;
    let session = console.session(&caller, &headers);
    let user = caller
        .credentials()
        .map(|credentials| match (&session, credentials) {
            (Some(session), _) => session.user().to_owned(),
            (None, Credentials::Password { user, .. }) => user.clone(),
            (None, Credentials::Certificate(identity)) => identity.principal.clone(),
            (None, other) => other.to_string(),
        });
    Ok(Json(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "bootstrap": settings.client.bootstrap.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
        "cluster": settings.name,
        "clusters": console.cluster_names,
        "refusesUnmasked": settings.refuses_unmasked(),
        "user": user,
        "hasSession": session.is_some(),
        "isReadOnly": settings.is_read_only,
        "offersDemo": settings.offers_demo,
        "demoDatabase": settings.demo_database.as_ref().map(|path| path.to_string_lossy()),
        "hasRegistry": settings.registry.is_some(),
        "hasSql": settings.sql.is_some(),
        "connect": settings.connect.keys().collect::<Vec<_>>(),
    })))
}

pub(super) async fn overview(access: Access) -> Reply {
    let visible = VisibleCluster::fetch(&access).await?;
    let metadata = access.cluster.metadata();
    let history = access.console.sampler.history();
    let own = visible
        .topics
        .iter()
        .filter(|topic| !super::topics::is_internal(topic));
    let topics: Vec<_> = own.map(|topic| &topic.name).collect();
    let partitions = || visible.topics.iter().flat_map(|topic| &topic.partitions);

    let sampled = topics
        .iter()
        .filter_map(|name| Some((*name, history.topics.get(*name)?)));
    let mut busiest: Vec<_> = sampled
        .map(|(name, it)| (name, history.rate(&it.written), it.records, it.is_estimate))
        .collect();
    busiest.cold_sort_by(|a, b| {
        b.1.unwrap_or(0.0)
            .total_cmp(&a.1.unwrap_or(0.0))
            .then(b.2.cmp(&a.2))
    });
    let busiest = busiest.iter().take(TOP);

    let group_topics = visible.group_topics(&history);
    let mut slowest: Vec<_> = group_topics
        .iter()
        .filter(|it| !it.topics.is_empty())
        .map(|it| (it.group, LagSummary::of(&history, &it.progress())))
        .collect();
    slowest.cold_sort_by_key(|(_, pace)| std::cmp::Reverse(pace.lag));
    let slowest = slowest.iter().take(TOP);
    let progress: Vec<_> = group_topics
        .iter()
        .flat_map(|reading| reading.progress())
        .collect();

    Ok(Json(json!({
        "clusterId": metadata.cluster_id,
        "brokers": metadata.brokers.len(),
        "topics": topics.len(),
        "groups": visible.groups.len(),
        "internalGroups": visible.groups.iter().filter(|it| super::groups::is_internal(&access, it)).count(),
        "underReplicated": partitions().filter(|it| it.isr.len() < it.replicas.len()).count(),
        "offline": partitions().filter(|it| it.leader.is_none()).count(),
        "hasDemoTopic": visible.topic_names.contains("demo_orders") || visible.topic_names.contains("demo_customers"),
        "busiest": Vec::from_iter(
            busiest.map(|(name, rate, records, is_estimate)| {
                json!({ "name": &***name, "rate": rate, "records": records, "isEstimate": is_estimate })
            })
        ),
        "slowest": Vec::from_iter(slowest.map(|(group, pace)| json!({ "id": group.group_id, "pace": pace }))),
        "chart": chart(&history, &topics, &progress, visible.sees_sizes),
        "sampling": sampling(&history),
    })))
}
