//! Holds the response to a produce request back until its batches are as safe as `acks` demands.
use super::*;
use crate::{api::handlers::current_leader::CurrentLeader, partitions::leadership};
use protocol::produce::response::{LeaderIdAndEpoch, NodeEndpoint};
use tokio::time::Instant;

/// The first version that reports the leader beside NOT_LEADER_OR_FOLLOWER.
const LEADERS_FROM_VERSION: i16 = 10;
/// How long `acks=1` waits for followers that use the bucket. It is enough for a fallback.
const MAX_RELAY_WAIT: Duration = Duration::from_secs(3);

/// Returns the outcome at once if nothing must be awaited, and otherwise a future for it.
pub(super) fn complete(request: PendingProduce) -> Phase<Outcome<ProduceResponse>> {
    let PendingProduce {
        context,
        acks,
        timeout,
        mut response,
        mut appended,
        ..
    } = request;
    add_leader_hints(&context, &mut response);

    if acks == Acks::None {
        return Phase::Done(without_response(&context, &response));
    }

    if acks == Acks::Leader && context.services().lease.may_be_replaced() {
        return Phase::Later(Box::pin(async move {
            wait_for_followers(&context, &mut response, appended, timeout).await;
            Outcome::Answer(response)
        }));
    }

    if acks == Acks::Leader && appended.iter().any(|append| append.is_relayed) {
        return Phase::Later(Box::pin(async move {
            wait_for_relay(&context, &mut response, appended, timeout).await;
            Outcome::Answer(response)
        }));
    }

    appended.retain(|append| !append.satisfies(acks));
    if appended.is_empty() {
        return Phase::Done(Outcome::Answer(response));
    }

    Phase::Later(Box::pin(async move {
        wait_for_acks(&mut response, appended, acks, timeout).await;
        Outcome::Answer(response)
    }))
}

impl PendingAppend {
    fn satisfies(&self, acks: Acks) -> bool {
        let is_committed = self.partition.high_watermark() >= self.end;
        is_committed || (acks == Acks::Leader && self.is_durable)
    }
}

/// With `acks=0`, closing the connection is the only way to report an error.
fn without_response(
    context: &RequestContext,
    response: &ProduceResponse,
) -> Outcome<ProduceResponse> {
    let first_error = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses)
        .map(|partition| ErrorCode(partition.error_code))
        .find(|code| *code != ErrorCode::NONE);
    let Some(code) = first_error else {
        return Outcome::Silence;
    };

    tracing::info!(
        client = context.client_id(),
        %code,
        "closing after a failed produce with acks=0"
    );
    Outcome::Disconnect
}

/// Completes `acks=1` on a broker that may have been replaced. Its followers prove that it still
/// leads, so writes go on while only the controllers are away.
async fn wait_for_followers(
    context: &RequestContext,
    response: &mut ProduceResponse,
    appended: Vec<PendingAppend>,
    timeout: Duration,
) {
    // Below `min.insync.replicas` nothing is committed, and only fetches can be the proof.
    let (committing, others): (Vec<_>, Vec<_>) = appended
        .into_iter()
        .partition(|append| append.partition.has_enough_replicas());
    wait_for_acks(response, committing, Acks::All, timeout).await;

    let mut confirmed = Vec::new();
    for append in others {
        let partition = &append.partition;
        let is_alone = partition.inspect(|leader| leader.partition().isr.len() == 1) == Some(true);
        if is_alone || leadership::confirm(&context.services().lease, partition).await {
            confirmed.push(append);
        } else {
            let entry = append.slot.entry(response);
            *entry = refusal(entry.index, ErrorCode::NOT_LEADER_OR_FOLLOWER, None);
        }
    }

    confirmed.retain(|append| !append.satisfies(Acks::Leader));
    wait_for_acks(response, confirmed, Acks::Leader, timeout).await;
}

/// Completes `acks=1` for batches that go through the bucket. They reach the followers so late that
/// a failover would lose much more than usual, so the response waits for their commit. But the
/// producer has not asked for followers, so it gets no error if those stall.
async fn wait_for_relay(
    context: &RequestContext,
    response: &mut ProduceResponse,
    appended: Vec<PendingAppend>,
    timeout: Duration,
) {
    let deadline = Instant::now() + MAX_RELAY_WAIT.min(timeout / 2);
    let lease = &context.services().lease;
    let mut waits = Vec::new();
    let mut uncommitted = Vec::new();
    for append in appended {
        if append.is_relayed && append.partition.has_enough_replicas() {
            waits.push((append.partition.committed(append.end), append));
        } else {
            uncommitted.push(append);
        }
    }

    for (committed, append) in waits {
        let code = match tokio::time::timeout_at(deadline, committed).await {
            Ok(Ok(Ok(()))) => continue,
            Ok(Ok(Err(code))) => code,
            _ => {
                // It may be this broker that has stalled, and another one leads by now.
                if leadership::confirm(lease, &append.partition).await {
                    uncommitted.push(append);
                    continue;
                }
                ErrorCode::NOT_LEADER_OR_FOLLOWER
            }
        };
        let entry = append.slot.entry(response);
        *entry = refusal(entry.index, code, None);
    }

    uncommitted.retain(|append| !append.satisfies(Acks::Leader));
    wait_for_acks(response, uncommitted, Acks::Leader, timeout).await;
}

/// Waits for this broker's disk or for the in-sync replicas. Enters an error for each batch that
/// times out or can never be committed.
async fn wait_for_acks(
    response: &mut ProduceResponse,
    appended: Vec<PendingAppend>,
    acks: Acks,
    timeout: Duration,
) {
    let deadline = Instant::now() + timeout;

    // All waits are registered first, so that the partitions make progress together.
    let register = |append: PendingAppend| match acks {
        Acks::Leader => (append.partition.flushed(append.end), append),
        _ => (append.partition.committed(append.end), append),
    };
    let waits: Vec<_> = appended.into_iter().map(register).collect();

    for (done, append) in waits {
        let outcome = match tokio::time::timeout_at(deadline, done).await {
            Ok(outcome) => outcome.expect("the partition lives as long as `append`, and answers"),
            Err(_) => Err(ErrorCode::REQUEST_TIMED_OUT),
        };
        if let Err(code) = outcome {
            let entry = append.slot.entry(response);
            *entry = refusal(entry.index, code, None);
        }
    }
}

/// Tells a client that sent to the wrong broker which one leads (KIP-951).
fn add_leader_hints(context: &RequestContext, response: &mut ProduceResponse) {
    if context.version() < LEADERS_FROM_VERSION {
        return;
    }

    for topic in &mut response.responses {
        for entry in &mut topic.partition_responses {
            if ErrorCode(entry.error_code) != ErrorCode::NOT_LEADER_OR_FOLLOWER {
                continue;
            }

            let image = context.node().image();
            let known_topic = match TopicId(topic.topic_id) {
                TopicId::NONE => image.topic_named(&topic.name),
                id => image.topic(id),
            };
            let leader = known_topic
                .and_then(|topic| CurrentLeader::of(context, &image, topic, entry.index));
            let Some(leader) = leader else { continue };

            entry.current_leader = LeaderIdAndEpoch {
                leader_id: leader.id,
                leader_epoch: leader.epoch,
            };
            add_endpoint(&mut response.node_endpoints, leader);
        }
    }
}

/// Adds the address of a leader, once for each broker.
fn add_endpoint(endpoints: &mut Vec<NodeEndpoint>, leader: CurrentLeader) {
    if let Some(endpoint) = leader.endpoint
        && endpoints.iter().all(|listed| listed.node_id != leader.id)
    {
        endpoints.push(NodeEndpoint {
            node_id: leader.id,
            host: endpoint.host,
            port: endpoint.port.into(),
            rack: leader.rack,
        });
    }
}
