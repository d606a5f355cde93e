//! What a source asks the server: change streams, copies, and whether its position still has a
//! meaning.

use super::{
    Plan,
    copy::CopyPart,
    position::{Position, TokenOption, time_of},
};
use crate::{
    bson::{Bson, Document},
    client::{Client, Cursor, Namespace, OplogEntry, Request, check, describe},
};
use base::hex::to_hex;
use connect_api::{Error, Result};

const SYSTEM_DATABASES: [&str; 3] = ["admin", "config", "local"];
const INVALID_OPTIONS: i64 = 72;
const INVALID_RESUME_TOKEN: i64 = 260;
const CHANGE_STREAM_FATAL: i64 = 280;
const HISTORY_LOST: i64 = 286;
const OBJECT_TOO_LARGE: i64 = 10334;
const FAILED_TO_PARSE: i64 = 9;
const NOT_SUPPORTED: i64 = 303;
const UNKNOWN_FIELD: i64 = 40415;
pub(super) const AWAIT_MS: i32 = 1000;

/// Opens the change stream at a position, and returns the server's response.
pub(super) async fn open_stream(
    client: &mut Client,
    plan: &Plan,
    position: &Position,
) -> Result<Document> {
    let request = |option| watch(plan, position.start(option), &plan.pipeline);
    let response = client.send(request(TokenOption::StartAfter)).await?;
    match response.int("code") {
        Some(FAILED_TO_PARSE | NOT_SUPPORTED | UNKNOWN_FIELD) => {
            client.send(request(TokenOption::ResumeAfter)).await
        }
        _ => Ok(response),
    }
}

/// Asks for a change stream. The first batch is empty, so the response comes at once.
fn watch(plan: &Plan, mut options: Document, stages: &[Bson]) -> Request<'static> {
    let Namespace {
        database,
        collection,
    } = &plan.scope;
    options.0.extend_from_slice(&plan.stream_options.0);
    if database.is_empty() {
        options.set("allChangesForCluster", true.into());
    }

    let mut pipeline = vec![Bson::from(Document::of("$changeStream", options))];
    pipeline.extend_from_slice(stages);
    let target = if collection.is_empty() {
        Bson::Int32(1)
    } else {
        collection.as_str().into()
    };
    let mut command = Document::of("aggregate", target)
        .with("pipeline", pipeline)
        .with("cursor", Document::of("batchSize", 0));
    if let Some(collation) = &plan.collation {
        command.set("collation", collation.clone().into());
    }

    Request::new(
        if database.is_empty() {
            "admin"
        } else {
            database
        },
        command,
    )
}

/// Returns the resume token behind the last change so far.
pub(crate) async fn present_token(client: &mut Client, plan: &Plan) -> Result<Document> {
    if !client.is_replicated().await? {
        return Err(Error::new(
            "a standalone MongoDB has no change streams; start it with --replSet, and run \
             rs.initiate()",
        ));
    }
    let cursor = Cursor::new(
        client
            .send(watch(plan, Document::default(), &plan.pipeline))
            .await?,
    )?;
    client.send(cursor.kill()).await?;
    cursor
        .resume_token
        .ok_or_else(|| Error::new("MongoDB has opened a change stream without a resume token"))
}

/// Returns `None` from a router, and to a user who may not read the replica set's configuration.
pub(super) async fn replica_set_id(client: &mut Client) -> Result<Option<String>> {
    let response = client.send(Request::admin("replSetGetConfig")).await?;
    let Some(Bson::ObjectId(id)) = response.find("config.settings.replicaSetId") else {
        return Ok(None);
    };
    Ok(Some(to_hex(id)))
}

/// Returns the server's reason if the stream cannot go on from its position.
pub(super) fn gap_in(response: &Document) -> Option<String> {
    match response.int("code")? {
        // The pipeline must keep `_id`. Once it does, the stream goes on without a gap.
        CHANGE_STREAM_FATAL if describe(response).contains("modified by the pipeline") => None,
        INVALID_RESUME_TOKEN | CHANGE_STREAM_FATAL | HISTORY_LOST => Some(describe(response)),
        OBJECT_TOO_LARGE => Some(
            "an event has more than 16 MB, and the pipeline does not end in \
             $changeStreamSplitLargeEvent"
                .to_owned(),
        ),
        _ => None,
    }
}

/// Whether the stream has stopped at an event that it could still deliver in parts.
pub(super) fn is_too_large(response: &Document) -> bool {
    response.int("code") == Some(OBJECT_TOO_LARGE)
}

/// Returns why the position belongs to another oplog. The server cannot tell that from the token of
/// an idle stream, which is only a time.
pub(super) async fn other_history(
    client: &mut Client,
    plan: &Plan,
    position: &mut Position,
) -> Result<Option<String>> {
    if let Some(found) = replica_set_id(client).await? {
        let stored = position.replica_set.get_or_insert_with(|| found.clone());
        if *stored != found {
            return Ok(Some(format!(
                "the offset is from the replica set {stored}, and this is {found}"
            )));
        }
    }

    let entry = match position.oplog_entry {
        Some(time) => {
            client
                .oplog_entry(time.max(position.last_event.unwrap_or(0)))
                .await?
        }
        None => OplogEntry::Unknown,
    };

    let is_missing = match (entry, position.last_event) {
        (OplogEntry::Unknown, Some(time)) => lacks_event(client, plan, time).await?,
        _ => matches!(entry, OplogEntry::Missing { .. }),
    };
    if is_missing {
        return Ok(Some(
            "the oplog lacks an entry that it had, so this is a restored or another deployment"
                .to_owned(),
        ));
    }

    position.oplog_entry = client.committed_oplog_entry().await?;
    Ok(None)
}

/// Asks a change stream, which needs no right to read the oplog.
async fn lacks_event(client: &mut Client, plan: &Plan, time: u64) -> Result<bool> {
    const ATTEMPTS: usize = 15;
    const NO_IMAGE: i64 = 47;
    let only_token = [Bson::from(Document::of("$project", Document::of("_id", 1)))];
    let start = Position::at_time(time).start(TokenOption::StartAfter);
    let mut request = watch(plan, start, &only_token);
    for _ in 0..ATTEMPTS {
        let response = client.send(request).await?;
        // The event or its images have expired, so they prove nothing.
        if gap_in(&response).is_some() || response.int("code") == Some(NO_IMAGE) {
            return Ok(false);
        }
        let cursor = Cursor::new(response)?;
        let first = cursor.first()?;
        if first.is_some() || cursor.resume_token.as_ref().and_then(time_of) > Some(time) {
            client.send(cursor.kill()).await?;
            return Ok(first.and_then(|event| time_of(event.document("_id")?)) != Some(time));
        }
        request = cursor
            .get_more()
            .with("batchSize", 1)
            .with("maxTimeMS", AWAIT_MS);
    }

    Err(Error::retriable(
        "MongoDB's oplog has not reached the last event that was read",
    ))
}

pub(super) async fn collections(client: &mut Client, scope: &Namespace) -> Result<Vec<Namespace>> {
    if !scope.collection.is_empty() {
        return Ok(vec![scope.clone()]);
    }
    let mut databases = vec![scope.database.clone()];
    let mut found = Vec::new();
    if scope.database.is_empty() {
        let response = client
            .run(Request::admin("listDatabases").with("nameOnly", true))
            .await?;
        let names = response
            .items("databases")
            .iter()
            .filter_map(|it| it.as_document()?.text("name"));
        databases = names
            .filter(|name| !SYSTEM_DATABASES.contains(name))
            .map(str::to_owned)
            .collect();
    }

    for database in databases {
        let command = Document::of("listCollections", 1)
            .with("nameOnly", true)
            .with("authorizedCollections", true);
        let listed = client.list(Request::new(&database, command)).await?;
        // A view has no changes, so its copy would go stale.
        let names = listed
            .iter()
            .filter(|it| it.text("type") != Some("view"))
            .filter_map(|it| it.text("name"))
            .filter(|name| !name.starts_with("system."));
        found.extend(names.map(|name| Namespace::new(&database, name)));
    }
    Ok(found)
}

/// Reads the rest of a collection.
pub(super) async fn copy(
    client: &mut Client,
    plan: &Plan,
    position: &Position,
    part: &mut CopyPart,
) -> Result<Document> {
    let response = read(client, plan, position, part).await?;
    // Views and time series have no index of ids, and other servers may lack `$expr`.
    let is_refused = response.int("code").is_some()
        && check(response.clone()).is_err_and(|error| !error.is_retriable());
    if is_refused && part.id_path.take().is_some() {
        return read(client, plan, position, part).await;
    }
    Ok(response)
}

/// The read sees all changes before the stream's position, and none that an election can undo.
async fn read(
    client: &mut Client,
    plan: &Plan,
    position: &Position,
    part: &CopyPart,
) -> Result<Document> {
    let mut concern = Document::of("level", "majority");
    let applied = client
        .run(Request::admin("ping"))
        .await?
        .timestamp("operationTime");
    let before_stream = position
        .token
        .as_ref()
        .and_then(time_of)
        .map(|time| time.saturating_sub(1));
    if let Some(time) = applied.max(before_stream) {
        concern.set("afterClusterTime", Bson::Timestamp(time));
    }

    let from = &part.from;
    let mut command = Document::of("aggregate", from.collection.as_str())
        .with("pipeline", part.stages(position.copied.as_ref()))
        .with("cursor", Document::default())
        .with("allowDiskUse", plan.allows_disk_use)
        .with("readConcern", concern);
    if part.id_path.is_some() {
        command.set("hint", Document::of("_id", 1).into());
    }

    let response = client.send(Request::new(&from.database, command)).await?;
    let is_behind = applied < before_stream && response.int("code") == Some(INVALID_OPTIONS);
    if is_behind {
        Err(Error::retriable(describe(&response)))
    } else {
        Ok(response)
    }
}
