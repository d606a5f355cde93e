//! Leads the steps of a client's command.
use super::{
    filling::{self, Chunk},
    listing,
    peers::Peers,
};
use crate::{api::services::Services, context::internal_topics::is_internal};
use base::Offset;
use bytes::Bytes;
use protocol::ErrorCode;
use std::sync::Arc;
use undo::{
    Error,
    catalog::{self, Fact, KeptTopic, Layout},
    choice,
    controller::is_supported,
    messages::{Attempt, Command, Id, Inquiry, Outcome, Proposal, Reply},
};

pub(super) async fn run(
    services: &Arc<Services>,
    command: &Command,
    batches: Bytes,
) -> Result<Reply, Error> {
    if !is_supported(&services.node.image()) {
        return Err(Error::Unsupported);
    }

    let peers = &Peers::new(services);
    match command.clone() {
        Command::List => Ok(Reply::Listing(listing::list(peers).await)),
        Command::ReturnTopic {
            topic,
            id,
            new_name,
            replace,
        } => {
            check_name(services, &new_name)?;
            let attempt = Attempt {
                id,
                name: new_name,
                number: rand::random(),
            };
            return_topic(peers, topic, attempt, replace).await
        }
        Command::ReturnRecords { topic, since_ms } => return_records(peers, topic, since_ms).await,
        Command::Purge { topic, id } => purge(peers, topic, id).await,
        Command::BeginRestore {
            attempt,
            topic,
            replace,
        } => {
            check_name(services, &attempt.name)?;
            peers
                .propose(Proposal::ReserveForRestore {
                    attempt,
                    topic,
                    replace,
                })
                .await
        }
        Command::Fill {
            attempt,
            partition,
            offset,
            is_first,
            bounds,
        } => {
            let chunk = Chunk {
                partition,
                offset: Offset(offset),
                is_first,
                bounds,
                batches,
            };
            filling::fill(services, &attempt, chunk).await
        }
        Command::FinishRestore {
            attempt,
            ends,
            settings,
        } => {
            peers
                .propose(Proposal::Filled {
                    attempt: attempt.clone(),
                    ends,
                    settings,
                })
                .await?;
            create(peers, &attempt).await
        }
        Command::CancelRestore { attempt } => peers.propose(Proposal::Release { attempt }).await,
    }
}

fn check_name(services: &Services, name: &str) -> Result<(), Error> {
    if is_internal(name) || services.node.audit_topic_named(name).is_some() {
        return Err(Error::refused(
            ErrorCode::INVALID_TOPIC_EXCEPTION,
            format!("only brokers can write to `{name}`"),
        ));
    }
    Ok(())
}

async fn return_topic(
    peers: &Peers,
    topic: String,
    attempt: Attempt,
    replace: bool,
) -> Result<Reply, Error> {
    let node = &peers.services.node;
    let id = attempt.id;
    // The rights were checked for the name, so the id must be one of that name.
    let is_kept = KeptTopic::of(&node.image(), id.0).is_some_and(|kept| kept.name == topic);
    let Some(layout) = Layout::of(&node.image(), id.0).filter(|_| is_kept) else {
        return Err(Error::NotKept(topic));
    };

    // No topic is replaced for one that cannot come back.
    let reports = peers.ask_all(Inquiry::KeptLogs { id: Some(id) }).await?;
    choice::best_logs(&node.image(), &topic, &layout, &reports.logs)?;

    peers
        .propose(Proposal::Reserve {
            attempt: attempt.clone(),
            replace,
        })
        .await?;
    let created = create(peers, &attempt).await;
    if created.is_err()
        && let Err(error) = peers.propose(Proposal::Release { attempt }).await
    {
        tracing::warn!(topic, %error, "the name stays reserved until that expires");
    }
    created
}

/// Takes the steps after the reservation.
async fn create(peers: &Peers, attempt: &Attempt) -> Result<Reply, Error> {
    let logs = peers
        .ask_all(Inquiry::Prepare {
            attempt: attempt.clone(),
        })
        .await?
        .logs;
    let image = peers.services.node.image();
    let (reservation, layout) = catalog::reservation(&image, attempt)
        .zip(Layout::of(&image, attempt.id.0))
        .ok_or_else(|| Error::NotReserved(attempt.name.clone()))?;

    let mut outcome = Outcome {
        replaced: reservation.replaced,
        ..Outcome::default()
    };
    for in_sync in choice::best_logs(&image, &attempt.name, &layout, &logs)? {
        let leader = in_sync[0];
        outcome.partitions += 1;
        outcome.offsets += leader.bounds.end - leader.bounds.start;
        outcome.open_transactions += usize::from(leader.has_open_transaction);
    }

    peers
        .propose(Proposal::Return {
            attempt: attempt.clone(),
            logs,
        })
        .await?;
    tracing::info!(topic = attempt.name, id = %attempt.id.0, "a deleted topic is back");
    await_epoch(peers, attempt.id, 0, layout.leader_epoch).await;
    Ok(Reply::Returned(outcome))
}

async fn return_records(peers: &Peers, name: String, since_ms: i64) -> Result<Reply, Error> {
    let node = &peers.services.node;
    let not_kept = || Error::NotKept(name.clone());
    let Some(id) = node.image().topic_id(&name).map(Id) else {
        return Err(Error::refused(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            format!("there is no topic `{name}`; `mainstem undo topic` brings back a deleted one"),
        ));
    };
    let keeps_nothing = peers
        .services
        .topics
        .load()
        .by_id(id.0)
        .is_some_and(|topic| topic.is_tiered() || topic.config.cleanup_policy.compact);
    if keeps_nothing {
        return Err(Error::NeverKept(name));
    }

    let reports = peers
        .ask_all(Inquiry::Removals {
            id: Some(id),
            since_ms,
        })
        .await?;

    let topic = node.image().topic(id.0).cloned().ok_or_else(not_kept)?;
    let min_in_sync = node.image().min_in_sync_replicas(&topic.name);
    let (starts, outcome) = choice::earlier_starts(&topic, min_in_sync, &reports.removals)?;
    let first = *starts.keys().next().ok_or_else(not_kept)?;

    peers.propose(Proposal::LowerStarts { id, starts }).await?;
    tracing::info!(
        topic = name,
        offsets = outcome.offsets,
        "removed records are back"
    );
    await_epoch(
        peers,
        id,
        first,
        topic.partitions[&first].leader_epoch.0.saturating_add(1),
    )
    .await;
    Ok(Reply::Returned(outcome))
}

/// Lets the client's next request find the result on any broker. It is committed, so a broker that
/// does not reply is no failure.
async fn await_epoch(peers: &Peers, id: Id, partition: i32, leader_epoch: i32) {
    peers
        .ask_once(&Inquiry::AwaitEpoch {
            id,
            partition,
            leader_epoch,
        })
        .await;
}

async fn purge(peers: &Peers, name: String, only: Option<Id>) -> Result<Reply, Error> {
    let image = peers.services.node.image();
    let is_chosen = |id: &Id| only.is_none_or(|only| only == *id);
    let existing = image.topic_id(&name).map(Id).filter(is_chosen);
    let forgotten: Vec<_> = catalog::all::<KeptTopic>(&image)
        .filter(|topic| topic.name == name)
        .map(|topic| topic.id)
        .filter(is_chosen)
        .collect();
    if existing.is_none() && forgotten.is_empty() {
        return Err(Error::NotKept(name));
    }

    peers
        .propose(Proposal::Forget {
            ids: forgotten.clone(),
        })
        .await?;
    peers
        .ask_all(Inquiry::Purge {
            existing,
            forgotten,
        })
        .await?;

    // People rely on a purge for erasure, so one that has missed a disk has not succeeded.
    let image = peers.services.node.image();
    match image.brokers().find(|broker| broker.fenced) {
        Some(broker) => Err(Error::PartlyPurged {
            topic: name,
            broker: broker.id.0,
        }),
        None => Ok(Reply::Done),
    }
}
