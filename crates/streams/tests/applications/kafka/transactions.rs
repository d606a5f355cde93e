//! Aborted records, refused records, histories and zombies with exactly once.

use super::place;
use crate::{
    Place,
    exactly_once::{Ending, global_table_has_no_aborted_records, stall},
    running::{backlog, refusals},
};
use client::protocol::ApiKey;
use mainstem_streams::{GroupProtocol, Guarantee};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn a_global_table_has_no_aborted_records() {
    global_table_has_no_aborted_records(&place(1).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn a_zombie_of_a_streams_group_commits_nothing() {
    stall(
        &Place::kafka().await,
        GroupProtocol::Streams,
        ApiKey::Produce,
        Ending::Wakes,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn a_refused_record_does_not_end_every_transaction() {
    refusals::refused_records_go_to_the_policy(&place(1).await, Guarantee::ExactlyOnce).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn a_join_waits_for_the_transactions_of_its_writers() {
    let place = place(3).await;
    place.create("payments", 2).await;
    backlog::history_is_joined(&place, 2, 2, Guarantee::ExactlyOnce).await;
}
