//! The routes for `mainstem acl who`, `user delete` and `security secrets reencrypt`.
use super::{RestResult, body};
use crate::server::{Server, grant_expiry::expire_grants};
use axum::{Json, body::Bytes, http::HeaderMap};
use ksql::persistent::applications::Applications;
use serde::Deserialize;
use serde_json::{Value, json};
use sql_catalog::{catalog::relation::Relation, engine::Engine};
use sql_relations::views::define::derived_topics::copies_of;
use sql_runtime::{
    commands::reencryption::encrypt_again,
    request::failure::Failure,
    rights::{reads::topics_behind, roles::Roles},
    runtime::applications::ApplicationHost,
};
use std::collections::BTreeSet;
use web::{Denial, Need, Operation, Owner, Routes};

/// Each can cost a request to the directory.
const MAX_PRINCIPALS: usize = 10_000;

pub(super) fn add_routes(routes: Routes<Server>) -> Routes<Server> {
    const SEES_ACLS: Need = Need::Cluster(Operation::Describe);
    routes
        .post("/readers", SEES_ACLS, readers)
        .get("/grants", SEES_ACLS, grants)
        .post("/grants/expire", Need::Cluster(Operation::Alter), expire)
        .post(
            "/secrets/reencrypt",
            Need::Cluster(Operation::Alter),
            reencrypt,
        )
}

#[derive(Deserialize)]
struct ReadersRequest {
    topic: String,
    /// Whom to judge beside the grantees.
    principals: BTreeSet<String>,
}

/// Responds with the copies of a topic, and with those who read any of them through a grant.
async fn readers(server: Server, headers: HeaderMap, bytes: Bytes) -> RestResult<Json<Value>> {
    let ReadersRequest {
        topic,
        mut principals,
    } = body(&headers, &bytes)?;
    if principals.len() > MAX_PRINCIPALS {
        return Err(Failure::bad_request(format!(
            "A request can name {MAX_PRINCIPALS} principals."
        )));
    }

    let applications = with_fresh_rules(&server).await?;
    let engine = server.components.engine.current();
    let existing = server.components.environment.cluster.topics().await?;
    let copies = copies_of(
        &engine,
        applications.prefix(),
        &topic,
        &Vec::from_iter(existing.keys()),
    );
    let topics = BTreeSet::from_iter(copies.keys().cloned().chain([topic]));
    let views = granted_views(&engine, &topics);
    for view in &views {
        principals.extend(view.privileges.grantees.iter().cloned());
    }

    let owners = applications.owners();
    let roles = Roles::of(&server.access.caller, Some(owners), &engine).await?;
    let mut grants = Vec::new();
    if let Some(rules) = roles.rules.as_ref().filter(|_| !views.is_empty()) {
        for principal in &principals {
            let user = owners
                .listed(rules, principal)
                .await
                .map_err(Denial::from)?;
            grants.extend(
                views
                    .iter()
                    .filter_map(|view| grant_of(&engine, &roles, view, &user)),
            );
        }
    }

    Ok(Json(json!({
        "copies": copies,
        "grants": grants,
        "sinks": sinks_of(&engine, &topics),
        "checksAcls": roles.rules.is_some(),
    })))
}

fn granted_views<'a>(engine: &'a Engine, topics: &BTreeSet<String>) -> Vec<&'a Relation> {
    let views = engine.objects().relations.values().map(|it| &**it);
    views
        .filter(|it| {
            !it.privileges.grantees.is_empty() && !topics_behind(engine, it).is_disjoint(topics)
        })
        .collect()
}

/// A grant on a view below this one has an entry of its own.
fn grant_of(engine: &Engine, roles: &Roles, view: &Relation, user: &Owner) -> Option<Value> {
    let name = view.full_name().to_string();
    let reads = roles.allowed_reads(engine, view, user)?;
    let used = reads.grants.iter().find(|it| it.view == name)?;
    let owner = view.privileges.owner()?;
    Some(
        json!({ "principal": user.principal(), "view": name, "grantee": used.grantee, "owner": owner.principal() }),
    )
}

fn sinks_of(engine: &Engine, topics: &BTreeSet<String>) -> Vec<String> {
    let mut names = Vec::new();
    for sink in engine.objects().sinks() {
        let inputs = engine.objects().delivered_by(&sink.role);
        let own = inputs.values().filter(|it| it.is_unlisted());
        let read = own
            .filter_map(|it| it.definition())
            .flat_map(|it| it.source_topics());
        if inputs
            .values()
            .filter_map(|it| it.topic())
            .chain(read)
            .any(|it| topics.contains(it))
        {
            names.push(sink.full_name());
        }
    }
    names
}

async fn grants(server: Server) -> RestResult<Json<Value>> {
    server.components.commands.ready().await?;
    let engine = server.components.engine.current();

    let mut grants = Vec::new();
    for (object, privileges) in engine.objects().privileges() {
        let owner = privileges.owner().map(|it| it.principal().to_owned());
        for grantee in &privileges.grantees {
            grants.push(json!({ "object": object, "grantee": grantee, "owner": owner }));
        }
    }
    Ok(Json(json!({ "grants": grants })))
}

/// Revokes the grants of deleted users now, and responds with those that are left.
async fn expire(server: Server) -> RestResult<Json<Value>> {
    with_fresh_rules(&server).await?;
    let expired = Box::pin(expire_grants(&server.components.follower)).await;
    expired.map_err(|error| Failure::internal(error.to_string()))?;
    grants(server).await
}

async fn reencrypt(server: Server) -> RestResult<Json<Value>> {
    let components = &server.components;
    let (key, count) = encrypt_again(&components.environment, &components.commands).await?;
    Ok(Json(json!({ "key": key.to_string(), "statements": count })))
}

async fn with_fresh_rules(server: &Server) -> RestResult<&Applications> {
    server.components.commands.ready().await?;
    let applications = server.components.queries.applications();
    let applications = applications
        .ok_or_else(|| Failure::bad_request("There are ACLs only on a Kafka cluster."))?;
    applications
        .owners()
        .fresh_rules()
        .await
        .map_err(Denial::from)?;
    Ok(applications)
}
