//! Sends dead letters back to their topics: a whole queue, those of one connector, or one record.
use super::{
    input::{self, NewRecord},
    produce,
};
use crate::{
    access::Access,
    api::{Reply, body, integer},
};
use axum::{Json, body::Bytes, extract::Path};
use inspect::dead_letters::{self, Edit, InDoubt, Replay};
use serde::Deserialize;
use serde_json::json;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Request {
    is_dry_run: bool,
    skips_not_replayable: bool,
    /// Whether records that an interrupted replay may have sent are sent. Without a decision, such
    /// a replay fails.
    sends_in_doubt: Option<bool>,
    connector: Option<String>,
    record: Option<Letter>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Letter {
    partition: i32,
    offset: String,
    /// Sends it although it was replayed before.
    #[serde(default)]
    sends_again: bool,
    /// The topic whose schemas encode the new content, and that content.
    edit: Option<(String, NewRecord)>,
}

/// For several records, a failure is part of the report, beside what was sent.
pub(crate) async fn replay(access: Access, Path(queue): Path<String>, bytes: Bytes) -> Reply {
    // In a task, so that a browser that leaves does not interrupt it.
    tokio::spawn(Box::pin(run(access, queue, body(&bytes)?))).await?
}

async fn run(access: Access, queue: String, request: Request) -> Reply {
    let options = dead_letters::Options {
        queue,
        dry_run: request.is_dry_run,
        from_beginning: request
            .record
            .as_ref()
            .is_some_and(|letter| letter.sends_again),
        skip_not_replayable: request.skips_not_replayable,
        in_doubt: request
            .sends_in_doubt
            .map(|sends| if sends { InDoubt::Send } else { InDoubt::Skip }),
        ..dead_letters::Options::default()
    };

    let _turn = access.console.replay_lock.lock().await;
    let replay = Box::pin(Replay::prepare(&access.cluster, produce::config(), options)).await?;
    let (report, result) = match request.record {
        None => Box::pin(replay.of_connector(request.connector).run()).await,
        Some(Letter {
            partition,
            offset,
            edit,
            ..
        }) => {
            let edited = match edit {
                Some((topic, record)) => input::encode(&access, &topic, vec![record]).await?.pop(),
                None => None,
            };
            let edit = edited.map(|it| Edit {
                key: it.key,
                value: it.value,
                headers: it.headers,
            });
            let offset = integer("the offset", &offset)?;
            (
                Box::pin(replay.run_record(partition, offset, edit)).await?,
                Ok(()),
            )
        }
    };

    let problem = result.err().map(|error| terminal::with_causes(&error));
    Ok(Json(
        json!({ "sent": report.sent, "skipped": report.skipped, "problem": problem }),
    ))
}
