//! ListTransactions (key 66, v0-v2): the transactional ids that this broker coordinates (KIP-664).
//!
//! Versions: v1 by duration (KIP-994); v2 by a pattern that matches the whole id (KIP-1152).
//! Errors: COORDINATOR_LOAD_IN_PROGRESS, INVALID_REGULAR_EXPRESSION.
//!
//! Shards are read in pages, so producers get their turn in between. A pattern has a limited size
//! and takes time in proportion to the id. It is compiled and matched on a thread that serves no
//! connections.
use super::*;
use crate::{context::tasks, coordinators::transactions::TransactionCoordinator};
use base::{CollectOrdered, ProducerId};
use protocol::{
    ListTransactionsRequest, ListTransactionsResponse,
    list_transactions::response::TransactionState,
};
use regex::{Regex, RegexBuilder};
use std::sync::Arc;
use txn::{Filter, Listing, State};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ListTransactions,
    versions: 0..=2,
    authorization: Authorization::AllOf(&[permission!(Describe on TransactionalId)]),
};

/// States that Kafka has, and that no listed transaction is in.
const UNUSED_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];
/// Maximum size of a compiled pattern.
const MAX_PATTERN_BYTES: usize = 2 << 20;

pub(crate) async fn handle(
    context: &RequestContext,
    request: ListTransactionsRequest,
) -> ListTransactionsResponse {
    let named = |name: &Text| State::ALL.into_iter().find(|state| *name == state.name());
    let is_unknown =
        |name: &&Text| named(name).is_none() && !UNUSED_STATES.contains(&name.as_str());
    let unknown_state_filters = request
        .state_filters
        .iter()
        .filter(is_unknown)
        .cloned()
        .collect();
    let is_wanted = |state: &State| {
        request
            .state_filters
            .iter()
            .any(|name| *name == state.name())
    };
    let mut filter = Filter::default();
    filter.states = (!request.state_filters.is_empty())
        .then(|| State::ALL.into_iter().filter(is_wanted).collect());
    filter.producer_ids = request
        .producer_id_filters
        .into_iter()
        .map(ProducerId)
        .collect_set();
    filter.min_duration_ms = Some(request.duration_filter).filter(|ms| *ms >= 0);

    let pattern = request
        .transactional_id_pattern
        .filter(|pattern| !pattern.is_empty());
    match list(context, Arc::new(filter), pattern).await {
        Ok(transaction_states) => ListTransactionsResponse {
            transaction_states,
            unknown_state_filters,
            ..Default::default()
        },
        Err(code) => ListTransactionsResponse {
            error_code: code.0,
            ..Default::default()
        },
    }
}

async fn list(
    context: &RequestContext,
    filter: Arc<Filter>,
    pattern: Option<Text>,
) -> Result<Vec<TransactionState>, ErrorCode> {
    let threads = &context.node().host.threads;
    let pattern = match pattern {
        Some(text) => {
            let compiled = tasks::blocking(threads, move || compile(&text))
                .await
                .expect("compiling does not panic");
            Some(Arc::new(
                compiled.map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)?,
            ))
        }
        None => None,
    };

    let mut states = Vec::new();
    for shard in context.services().transactions.runtime.shards() {
        let mut after = None;
        loop {
            let page = match TransactionCoordinator::list(&shard, filter.clone(), after).await {
                // Its new coordinator lists it.
                Err(txn::Error::NotCoordinator) => break,
                page => page.map_err(|error| error.code())?,
            };
            let mut listings = page.listings;

            if let Some(pattern) = pattern.clone().filter(|_| !listings.is_empty()) {
                let matching = move || {
                    listings
                        .into_iter()
                        .filter(|found| pattern.is_match(&found.id))
                        .collect()
                };
                listings = tasks::blocking(threads, matching)
                    .await
                    .expect("matching does not panic");
            }

            states.extend(listings.into_iter().map(state));
            after = page.next;
            if after.is_none() {
                break;
            }
            tokio::task::yield_now().await;
        }
    }
    Ok(states)
}

fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    let build = |text: &str| {
        RegexBuilder::new(text)
            .size_limit(MAX_PATTERN_BYTES)
            .build()
    };
    // Alone first: `a)|(b` would be valid within the group.
    build(pattern)?;
    build(&format!("^(?:{pattern})$"))
}

fn state(listing: Listing) -> TransactionState {
    TransactionState {
        transactional_id: listing.id,
        producer_id: listing.producer_id.0,
        transaction_state: Text::from_static(listing.state.name()),
    }
}
