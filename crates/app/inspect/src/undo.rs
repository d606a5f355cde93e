//! Lists deleted topics and removed records, brings them back, and purges them.
use crate::sql_writer::SqlWriter;
pub use ::undo::{
    Error as Refusal,
    messages::{
        Attempt, Bounds, Command, Id, Item, ItemKind, Listing, Outcome, Placement, Reply,
        SavedTopic,
    },
};
use ::undo::{UndoRequest, messages::Call};
use client::{Admin, Bytes, Cluster, Connection, ErrorCode};
use terminal::counted;

const _: () = assert!(::undo::TOPIC_RESTORE_STEP == client::restores::TOPIC_RESTORE_STEP);

/// Why a command has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No response has come.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The brokers have refused.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Returns all that is kept, as far as the caller may describe it.
pub async fn list(cluster: &Cluster) -> Result<Listing, Error> {
    match send(cluster, Command::List).await? {
        Reply::Listing(listing) => Ok(listing),
        _ => Err(Refusal::Unsupported.into()),
    }
}

/// Sends a command that brings something back.
pub async fn bring_back(cluster: &Cluster, command: Command) -> Result<Outcome, Error> {
    match send(cluster, command).await? {
        Reply::Returned(outcome) => Ok(outcome),
        _ => Err(Refusal::Unsupported.into()),
    }
}

/// Sends a command to any broker.
pub async fn send(cluster: &Cluster, command: Command) -> Result<Reply, Error> {
    // Without `replace`, the usual refusal would advise it.
    if let Command::ReturnTopic { new_name, id, .. } = &command {
        check_no_table(cluster, new_name, *id).await?;
    }
    send_to(&cluster.any().await?, command, Bytes::new()).await
}

/// A table whose topic is replaced cannot be read, and it keeps an older table from coming back.
async fn check_no_table(cluster: &Cluster, topic: &str, Id(id): Id) -> Result<(), Refusal> {
    if SqlWriter::of(&Admin::new(cluster), topic).await != Some(SqlWriter::Table) {
        return Ok(());
    }

    // After DROP TABLE, the newer topic is the one that was deleted last.
    let message = format!(
        "the topic `{topic}` exists, and belongs to a SQL table; run `mainstem undo topic` with \
         --as NAME, or drop that table and then add --id {id}"
    );
    Err(Refusal::refused(ErrorCode::TOPIC_ALREADY_EXISTS, message))
}

/// Sends a command with record batches to one broker.
pub async fn send_to(
    broker: &Connection,
    command: Command,
    batches: Bytes,
) -> Result<Reply, Error> {
    let request = UndoRequest {
        call: Some(Call::Client(command)),
        batches,
    };
    match broker.request(&request).await {
        Err(client::Error::UnsupportedApi { .. } | client::Error::UnsupportedVersion { .. }) => {
            Err(Refusal::Unsupported.into())
        }
        response => Ok(response?.0?),
    }
}

/// Returns a sentence for each thing that has not come back with a topic.
pub fn warnings(topic: &str, outcome: &Outcome) -> Vec<String> {
    let offsets = |count: i64| counted(count.unsigned_abs(), "offset");
    let mut warnings = Vec::new();
    if let Some(Id(id)) = outcome.replaced {
        warnings.push(format!("the newer topic `{topic}` is deleted now; to read its records, run `mainstem undo topic {topic} --id {id} --as NAME`"));
    }
    if outcome.expired_offsets > 0 {
        warnings.push(format!(
            "left out {} that the topic's retention would remove again",
            offsets(outcome.expired_offsets)
        ));
    }
    if outcome.unavailable_offsets > 0 {
        warnings.push(format!(
            "left out {} that too few in-sync replicas still have",
            offsets(outcome.unavailable_offsets)
        ));
    }
    if outcome.open_transactions > 0 {
        warnings.push(format!("a transaction was open in {} at the deletion; if it has ended since, and its coordinator cannot prove a commit, it is aborted there", counted(outcome.open_transactions as u64, "partition")));
    }
    warnings
}
