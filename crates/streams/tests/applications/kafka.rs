//! Transactions, streams groups and instances in Java, on a broker in another process. That is
//! Apache Kafka in the suite `streams`, and Mainstem in the suite `streams-crashes`.

mod exactly_once;
mod java;
mod transactions;

use crate::{Place, running::standbys::standby_takes_over, sharing::come_and_go};
use mainstem_streams::GroupProtocol;

/// A place with the topics `in` and `out`.
async fn place(partitions: i32) -> Place {
    let place = Place::kafka().await;
    place.create("in", partitions).await;
    place.create("out", 1).await;
    place
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn brokers_divide_the_tasks_while_instances_come_and_go() {
    let place = Place::kafka().await;
    come_and_go(&place, GroupProtocol::Streams).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn a_standby_of_a_streams_group_takes_over_without_a_restore() {
    standby_takes_over(&place(2).await, GroupProtocol::Streams).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn async_calls_give_each_result_exactly_once() {
    let guarantee = mainstem_streams::Guarantee::ExactlyOnce;
    crate::calls::end_while_calls_hang(&Place::kafka().await, guarantee).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Apache Kafka; run by cargo xtask interop streams"]
async fn watermarks_pass_from_one_application_to_the_next() {
    let guarantee = mainstem_streams::Guarantee::ExactlyOnce;
    crate::running::watermarks::windows_wait_for_a_writer(&place(2).await, guarantee).await;
}
