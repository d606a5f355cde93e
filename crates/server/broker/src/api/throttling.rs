//! Charges requests to the quotas of their clients, and mutes a connection whose client is above
//! one.
//!
//! A response is never delayed. It says in `throttle_time_ms` how long the connection is muted, and
//! no request is read until then (KIP-219). So a client that ignores the field gains nothing.
//!
//! | quota | charged | above it |
//! |---|---|---|
//! | produce | the size of the request, when it starts | the request is carried out |
//! | fetch | the records of a consumer's response | a Fetch or ShareFetch gets no records |
//! | request time | the time that the connection has kept its thread busy, when its next request starts | the request is carried out |
//! | mutations | the partitions of each topic of a request | further topics are refused, if the client's version allows it |
//!
//! Requests between brokers, and all requests on a listener for controllers, are exempt.
mod mutations;
mod throttle_time;

pub(crate) use mutations::within_mutation_quota;
pub(crate) use throttle_time::ThrottleTime;

use super::{request::RequestContext, throttle::millis};
use crate::context::quotas::{Client, QuotaType};
use protocol::ApiKey;

/// From this version on, only brokers send AddPartitionsToTxn.
const BROKERS_VERIFY_FROM_VERSION: i16 = 4;

/// Charges a request that starts, whose frame has so many bytes.
#[inline]
pub(super) fn charge_request(context: &RequestContext, key: ApiKey, bytes: usize) {
    let quotas = &context.node().quotas;
    if key == ApiKey::Produce && quotas.is_set(QuotaType::Produce) {
        charge(context, QuotaType::Produce, bytes as f64);
    }
    // Only its handler knows whether a Fetch is from a follower.
    if key != ApiKey::Fetch && quotas.is_set(QuotaType::Request) {
        let is_exempt = context.connection.is_for_controllers
            || is_between_brokers(key, context.version())
            || awaits_login(context);
        charge_time(context, is_exempt);
    }
}

/// Charges a Fetch that starts. Returns how many bytes of records it may have, or else its throttle
/// time.
#[inline]
pub(super) fn admit_fetch(context: &RequestContext, is_follower: bool) -> Result<usize, i32> {
    let quotas = &context.node().quotas;
    if quotas.is_set(QuotaType::Request) {
        charge_time(context, is_follower);
    }
    if is_follower || !quotas.is_set(QuotaType::Fetch) {
        return Ok(usize::MAX);
    }
    match quotas.try_add(QuotaType::Fetch, client(context), 0.0) {
        // The first batch is sent whatever its size.
        Ok(allowance) => Ok((allowance as usize).max(1)),
        Err(wait) => {
            context.connection.throttle.mute(wait);
            Err(millis(wait).max(1))
        }
    }
}

/// Charges the records that a consumer gets.
#[inline]
pub(super) fn charge_fetched(context: &RequestContext, bytes: impl FnOnce() -> usize) {
    if context.node().quotas.is_set(QuotaType::Fetch) {
        charge(context, QuotaType::Fetch, bytes() as f64);
    }
}

fn charge_time(context: &RequestContext, is_exempt: bool) {
    let busy = context.connection.throttle.take_busy_time();
    if !is_exempt {
        charge(context, QuotaType::Request, busy.as_secs_f64() * 100.0);
    }
}

fn charge(context: &RequestContext, quota_type: QuotaType, amount: f64) {
    context
        .connection
        .throttle
        .mute(
            context
                .node()
                .quotas
                .charge(quota_type, client(context), amount),
        );
}

fn client(context: &RequestContext) -> Client<'_> {
    Client {
        user: &context.connection.principal.name,
        id: context.client_id(),
    }
}

/// Before their login, all clients would share the quota of one user.
fn awaits_login(context: &RequestContext) -> bool {
    let listener = || context.node().security.listener(context.listener_name());
    context.connection.principal.is_anonymous()
        && listener().is_some_and(|listener| listener.protocol.has_sasl())
}

fn is_between_brokers(key: ApiKey, version: i16) -> bool {
    match key {
        ApiKey::AddPartitionsToTxn => version >= BROKERS_VERIFY_FROM_VERSION,
        ApiKey::WriteTxnMarkers
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary => true,
        _ => false,
    }
}
