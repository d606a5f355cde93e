//! What a source asks the server: change streams, copies, and whether its position still has a meaning.

use super::{
    Plan,
    position::{Position, time_of},
};
use crate::{
    hex::to_hex,
    mongodb::{
        bson::{Bson, Document},
        client::{Client, Cursor, Namespace, Request, describe},
    },
};
use connect_api::{Error, Result};

const SYSTEM_DATABASES: [&str; 3] = ["admin", "config", "local"];
const INVALID_RESUME_TOKEN: i64 = 260;
const CHANGE_STREAM_FATAL: i64 = 280;
const HISTORY_LOST: i64 = 286;
const OBJECT_TOO_LARGE: i64 = 10334;
pub(super) const AWAIT_MS: i32 = 1000;

/// Opens the change stream. The first batch is empty, so the response comes at once.
pub(super) fn watch(plan: &Plan, position: &Position, stages: &[Bson]) -> Request<'static> {
    let Namespace { database, collection } = &plan.scope;
    let mut options = position.start();
    options.0.extend_from_slice(&plan.stream_options.0);
    if database.is_empty() {
        options.set("allChangesForCluster", true.into());
    }
    let mut pipeline = vec![Bson::from(Document::of("$changeStream", options))];
    pipeline.extend_from_slice(stages);
    let target = if collection.is_empty() { Bson::Int32(1) } else { collection.as_str().into() };
    let mut command = Document::of("aggregate", target)
        .with("pipeline", pipeline)
        .with("cursor", Document::of("batchSize", 0));
    if let Some(collation) = &plan.collation {
        command.set("collation", collation.clone().into());
    }
    Request::new(if database.is_empty() { "admin" } else { database }, command)
}

/// Returns the resume token behind the last change so far.
pub(in crate::mongodb) async fn present_token(client: &mut Client, plan: &Plan) -> Result<Document> {
    if !client.is_replicated().await? {
        return Err(Error::new(
            "a standalone MongoDB has no change streams; start it with --replSet, and run rs.initiate()",
        ));
    }
    let cursor = Cursor::new(client.send(watch(plan, &Position::default(), &plan.pipeline)).await?)?;
    client.send(cursor.kill()).await?;
    cursor.resume_token.ok_or_else(|| Error::new("MongoDB has opened a change stream without a resume token"))
}

/// Returns `None` from a router, and to a user who may not read the replica set's configuration.
pub(super) async fn replica_set_id(client: &mut Client) -> Result<Option<String>> {
    let response = client.send(Request::admin("replSetGetConfig")).await?;
    let Some(Bson::ObjectId(id)) = response.find("config.settings.replicaSetId") else { return Ok(None) };
    Ok(Some(to_hex(id)))
}

/// Returns the server's reason if the stream cannot go on from its position.
pub(super) fn gap_in(response: &Document) -> Option<String> {
    match response.int("code")? {
        INVALID_RESUME_TOKEN | CHANGE_STREAM_FATAL | HISTORY_LOST => Some(describe(response)),
        OBJECT_TOO_LARGE => Some(
            "an event has more than 16 MB, and the pipeline does not end in $changeStreamSplitLargeEvent"
                .to_owned(),
        ),
        _ => None,
    }
}

/// Returns why the position belongs to another oplog. The server cannot tell that from the token of an idle stream, which is only a time.
pub(super) async fn other_history(
    client: &mut Client,
    plan: &Plan,
    position: &mut Position,
) -> Result<Option<String>> {
    if let Some(found) = replica_set_id(client).await? {
        let stored = position.replica_set.get_or_insert_with(|| found.clone());
        if *stored != found {
            return Ok(Some(format!("the offset is from the replica set {stored}, and this is {found}")));
        }
    }
    let Some(time) = position.last_event else { return Ok(None) };
    let reason = "the oplog lacks the last event that was read, so this is a restored or another deployment";
    Ok(lacks_event(client, plan, time).await?.then(|| reason.to_owned()))
}

async fn lacks_event(client: &mut Client, plan: &Plan, time: u64) -> Result<bool> {
    const ATTEMPTS: usize = 15;
    const NO_IMAGE: i64 = 47;
    let only_token = [Bson::from(Document::of("$project", Document::of("_id", 1)))];
    let mut request = watch(plan, &Position::at_time(time), &only_token);
    for _ in 0..ATTEMPTS {
        let response = client.send(request).await?;
        // The event or its images have expired, so they prove nothing.
        if gap_in(&response).is_some() || response.int("code") == Some(NO_IMAGE) {
            return Ok(false);
        }
        let cursor = Cursor::new(response)?;
        let first = cursor.batch.front().map(|bytes| Document::decode(bytes)).transpose()?;
        if first.is_some() || cursor.resume_token.as_ref().and_then(time_of) > Some(time) {
            client.send(cursor.kill()).await?;
            return Ok(first.and_then(|event| time_of(event.document("_id")?)) != Some(time));
        }
        request = cursor.get_more().with("batchSize", 1).with("maxTimeMS", AWAIT_MS);
    }
    Err(Error::retriable("MongoDB's oplog has not reached the last event that was read"))
}

pub(super) async fn collections(client: &mut Client, scope: &Namespace) -> Result<Vec<Namespace>> {
    if !scope.collection.is_empty() {
        return Ok(vec![scope.clone()]);
    }
    let (mut databases, mut found) = (vec![scope.database.clone()], Vec::new());
    if scope.database.is_empty() {
        let response = client.run(Request::admin("listDatabases").with("nameOnly", true)).await?;
        let names = response.items("databases").iter().filter_map(|it| it.as_document()?.text("name"));
        databases = names.filter(|name| !SYSTEM_DATABASES.contains(name)).map(str::to_owned).collect();
    }
    for database in databases {
        let command =
            Document::of("listCollections", 1).with("nameOnly", true).with("authorizedCollections", true);
        let listed = client.list(Request::new(&database, command)).await?;
        let names =
            listed.iter().filter_map(|it| it.text("name")).filter(|name| !name.starts_with("system."));
        found.extend(names.map(|name| Namespace::new(&database, name)));
    }
    Ok(found)
}

/// Reads a collection. The read sees all changes before the stream's position, and none that an election can undo.
pub(super) async fn copy(
    client: &mut Client,
    plan: &Plan,
    from: &Namespace,
    pipeline: &[Bson],
) -> Result<Document> {
    let mut concern = Document::of("level", "majority");
    if let Some(time) = client.run(Request::admin("ping")).await?.remove("operationTime") {
        concern.set("afterClusterTime", time);
    }
    let command = Document::of("aggregate", from.collection.as_str())
        .with("pipeline", pipeline.to_vec())
        .with("cursor", Document::default())
        .with("allowDiskUse", plan.allows_disk_use)
        .with("readConcern", concern);
    client.send(Request::new(&from.database, command)).await
}
