//! What the cluster must have before a rebuild begins.
use crate::{
    persistent::{guarantee::Guarantees, result_retention::stream_topics, start_offsets},
    state::{
        Write,
        rebuild::{Handover, Request},
    },
};
use client::admin::OffsetSpec;
use ksql_plan::text::Error;
use sql_runtime::{
    cluster::{
        interface::ClusterError,
        kafka::{offsets, partitions_of},
    },
    request::failure::Failure,
};
use streams::Cut;

/// Refuses a rebuild that would silently forget a part of the history. Returns a warning.
pub async fn check_rebuild(
    guarantees: &Guarantees,
    text: &str,
    write: &Write,
) -> Result<Option<String>, Failure> {
    let Some(request) = write.command.rebuild_request() else {
        return Ok(None);
    };
    if let Some(obstacle) = find_obstacle(guarantees, &request, write).await? {
        return Err(Failure::statement(text, &obstacle));
    }
    Ok(warning(request.handover).map(str::to_owned))
}

/// Returns why the query of a command cannot be built and swapped in.
pub(crate) async fn find_obstacle(
    guarantees: &Guarantees,
    request: &Request,
    write: &Write,
) -> Result<Option<Error>, Failure> {
    let (Some(query), Some(client)) = (write.query(), guarantees.environment.cluster.client())
    else {
        return Ok(Some(Error::new("A rebuild needs a Kafka cluster.")));
    };
    let refuse = |message: String, advice: &str| Ok(Some(Error::new(message).advise(advice)));

    if request.handover == Handover::Difference && !guarantees.has_transactions().await? {
        let message = "The swap of a table needs transactions, which this server cannot use.";
        return refuse(
            message.to_owned(),
            "REBUILD WITH (KAFKA_TOPIC='name') needs none.",
        );
    }

    let needs_history = request.handover != Handover::Cut || query.physical_plan.has_state();
    if needs_history && !request.accepts_loss {
        let starts = start_offsets::stored(&sql_catalog::engine::to_text(
            &write.command.original_properties,
        ));
        let starts = Cut::new(starts, None);
        for topic in stream_topics(&query.physical_plan) {
            let (_, partitions) = partitions_of(client, &topic)
                .await
                .map_err(ClusterError::from)?;
            let firsts = offsets(client, &partitions, OffsetSpec::Earliest)
                .await
                .map_err(ClusterError::from)?;
            // A start behind the first record shows that all deleted ones are older than its time.
            let mut incomplete = firsts
                .iter()
                .filter(|(at, first)| **first > 0 && starts.limit(at) <= Some(**first));
            if let Some((at, first)) = incomplete.next() {
                let message = format!(
                    "The records of {at} before offset {first} are deleted, so the new query cannot count them."
                );
                return refuse(
                    message,
                    "REBUILD ACCEPT LOSS goes on with the records that are left.",
                );
            }
        }
    }
    Ok(None)
}

fn warning(handover: Handover) -> Option<&'static str> {
    match handover {
        Handover::Difference => None,
        Handover::Cut => Some(
            "A stream keeps the rows that it has. The new query writes the results of the records \
             that the old one has not read. A source that the old one lacks counts from the swap on.",
        ),
        Handover::NewTopic => Some(
            "The old topic stays, and gets no rows after the swap. Move its consumers to the new \
             topic, which has the whole history.",
        ),
    }
}
