//! The quota of controller mutations (KIP-599): partitions that a client creates or deletes.
//!
//! Each topic of a request is charged before the controller sees it, so that requests in parallel
//! cannot all pass. What the controller then refuses is given back.
use super::{ThrottleTime, client, millis};
use crate::{
    api::request::RequestContext,
    context::{NodeContext, quotas::QuotaType},
};
use base::TopicId;
use protocol::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, ErrorCode, Request,
    create_partitions::response::CreatePartitionsTopicResult,
    create_topics::response::CreatableTopicResult, delete_topics::response::DeletableTopicResult,
};
use std::{collections::HashSet, time::Duration};
use uuid::Uuid;
use wire::Text;

const EXCEEDED: ErrorCode = ErrorCode::THROTTLING_QUOTA_EXCEEDED;

/// A topic as a request names it: by its name, or by its id.
type Name = (Option<Text>, Uuid);

pub(crate) trait Mutation: Request<Response: ThrottleTime> {
    /// The first version whose clients know THROTTLING_QUOTA_EXCEEDED. Older ones are only muted.
    const REFUSABLE_FROM_VERSION: i16;

    /// Keeps the topics for which `admit` returns true. It gets the number of partitions that
    /// change.
    fn retain(&mut self, node: &NodeContext, admit: &mut dyn FnMut(Name, usize) -> bool);
    /// Returns each topic of a response with its error code, under every name that a request can
    /// have for it.
    fn results(response: &Self::Response) -> impl Iterator<Item = (Name, i16)>;
    fn add_refused(response: &mut Self::Response, refused: Vec<Name>);
}

/// Lets `handle` see the topics of a request that are within the client's quota, and refuses the
/// others.
pub(crate) async fn within_mutation_quota<R: Mutation>(
    context: &RequestContext,
    mut request: R,
    handle: impl AsyncFnOnce(R) -> R::Response,
) -> R::Response {
    let quotas = &context.node().quotas;
    let client = client(context);
    let is_refusable = context.version() >= R::REFUSABLE_FROM_VERSION;
    let mut charged = Vec::new();
    let mut refused = Vec::new();
    let mut wait = Duration::ZERO;

    if quotas.is_set(QuotaType::Mutation) {
        request.retain(context.node(), &mut |name, partitions| {
            let cost = partitions as f64;
            if partitions == 0 || !is_refusable {
                quotas.add(QuotaType::Mutation, client, cost);
            } else if wait.is_zero() {
                let result = quotas.try_add(QuotaType::Mutation, client, cost);
                wait = result
                    .err()
                    .map_or(wait, |wait| wait.max(Duration::from_millis(1)));
            }

            let is_admitted = partitions == 0 || wait.is_zero();
            if is_admitted {
                charged.push((name, cost));
            } else {
                refused.push(name);
            }
            is_admitted
        });
    }

    let mut response = handle(request).await;
    if charged.is_empty() && refused.is_empty() {
        return response;
    }

    let failed: HashSet<Name> = R::results(&response)
        .filter_map(|(name, code)| has_failed(code).then_some(name))
        .collect();
    let refund: f64 = charged
        .iter()
        .filter(|(name, _)| failed.contains(name))
        .map(|(_, cost)| cost)
        .sum();
    quotas.add(QuotaType::Mutation, client, -refund);
    if !is_refusable || refund > 0.0 && !refused.is_empty() {
        wait = quotas.charge(QuotaType::Mutation, client, 0.0);
    }

    context.connection.throttle.mute(wait);
    if let Some(throttle_time_ms) = response.throttle_time_ms() {
        *throttle_time_ms = millis(wait).max(*throttle_time_ms);
    }

    R::add_refused(&mut response, refused);
    response
}

fn named(name: &Text) -> Name {
    (Some(name.clone()), Uuid::nil())
}

/// A request that has timed out may still be carried out.
fn has_failed(error_code: i16) -> bool {
    !matches!(
        ErrorCode(error_code),
        ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT
    )
}

fn message() -> Option<Text> {
    Some(Text::from_static(EXCEEDED.message()))
}

impl Mutation for CreateTopicsRequest {
    const REFUSABLE_FROM_VERSION: i16 = 6;

    fn retain(&mut self, node: &NodeContext, admit: &mut dyn FnMut(Name, usize) -> bool) {
        let image = node.image();
        self.topics.retain(|topic| {
            let partitions = match (topic.assignments.len(), topic.num_partitions) {
                _ if self.validate_only || image.topic_named(&topic.name).is_some() => 0,
                (0, -1) => usize::try_from(node.config.node.num_partitions).unwrap_or(0),
                (0, count) => usize::try_from(count).unwrap_or(0),
                (assigned, _) => assigned,
            };
            admit(named(&topic.name), partitions)
        });
    }

    fn results(response: &Self::Response) -> impl Iterator<Item = (Name, i16)> {
        response
            .topics
            .iter()
            .map(|topic| (named(&topic.name), topic.error_code))
    }

    fn add_refused(response: &mut Self::Response, refused: Vec<Name>) {
        response
            .topics
            .extend(refused.into_iter().map(|(name, _)| CreatableTopicResult {
                name: name.unwrap_or_default(),
                error_code: EXCEEDED.0,
                error_message: message(),
                ..Default::default()
            }));
    }
}

impl Mutation for CreatePartitionsRequest {
    const REFUSABLE_FROM_VERSION: i16 = 3;

    fn retain(&mut self, node: &NodeContext, admit: &mut dyn FnMut(Name, usize) -> bool) {
        let image = node.image();
        self.topics.retain(|topic| {
            let known = image
                .topic_named(&topic.name)
                .filter(|_| !self.validate_only);
            let count = usize::try_from(topic.count).unwrap_or(0);
            admit(
                named(&topic.name),
                known.map_or(0, |known| count.saturating_sub(known.partitions.len())),
            )
        });
    }

    fn results(response: &Self::Response) -> impl Iterator<Item = (Name, i16)> {
        response
            .results
            .iter()
            .map(|topic| (named(&topic.name), topic.error_code))
    }

    fn add_refused(response: &mut Self::Response, refused: Vec<Name>) {
        response.results.extend(
            refused
                .into_iter()
                .map(|(name, _)| CreatePartitionsTopicResult {
                    name: name.unwrap_or_default(),
                    error_code: EXCEEDED.0,
                    error_message: message(),
                }),
        );
    }
}

impl Mutation for DeleteTopicsRequest {
    const REFUSABLE_FROM_VERSION: i16 = 5;

    fn retain(&mut self, node: &NodeContext, admit: &mut dyn FnMut(Name, usize) -> bool) {
        let image = node.image();
        let mut admit = |name: Name| {
            let known = name.0.as_ref().map_or_else(
                || image.topic(TopicId(name.1)),
                |name| image.topic_named(name),
            );
            admit(name, known.map_or(0, |known| known.partitions.len()))
        };
        self.topic_names.retain(|name| admit(named(name)));
        self.topics
            .retain(|topic| admit((topic.name.clone(), topic.topic_id)));
    }

    fn results(response: &Self::Response) -> impl Iterator<Item = (Name, i16)> {
        response.responses.iter().flat_map(|topic| {
            [(topic.name.clone(), Uuid::nil()), (None, topic.topic_id)]
                .map(|name| (name, topic.error_code))
        })
    }

    fn add_refused(response: &mut Self::Response, refused: Vec<Name>) {
        response
            .responses
            .extend(
                refused
                    .into_iter()
                    .map(|(name, topic_id)| DeletableTopicResult {
                        name,
                        topic_id,
                        error_code: EXCEEDED.0,
                        error_message: message(),
                    }),
            );
    }
}
