//! Requests to the coordinators of transactions and groups, repeated while a client would repeat
//! them.
use super::{Client, MS};
use protocol::{ErrorCode, FindCoordinatorRequest, Request};
use tokio::time::Instant;
use wire::Text;

/// After these, the same request can be sent again. It may have taken effect.
const RETRIABLE: [ErrorCode; 8] = [
    ErrorCode::NOT_COORDINATOR,
    ErrorCode::COORDINATOR_NOT_AVAILABLE,
    ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode::CONCURRENT_TRANSACTIONS,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::UNKNOWN_TOPIC_ID,
    ErrorCode::UNSTABLE_OFFSET_COMMIT,
];

/// These end a transaction. A timeout or a newer producer can cause them at any time.
pub(super) const FENCING: [ErrorCode; 4] = [
    ErrorCode::PRODUCER_FENCED,
    ErrorCode::INVALID_PRODUCER_EPOCH,
    ErrorCode::TRANSACTION_ABORTABLE,
    ErrorCode::INVALID_TXN_STATE,
];

/// What a coordinator is found by.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Group(String),
    Transaction(String),
}

/// What became of a request and its repetitions.
pub(super) struct Reply<R> {
    /// The response, if the request has succeeded.
    pub(super) success: Option<R>,
    /// Whether an attempt had no clear result, so that it may have taken effect or still take it.
    pub(super) is_in_doubt: bool,
}

impl Client {
    /// Sends a request, in at most this version, until it succeeds, is refused or times out.
    pub(super) async fn ask_coordinator<R: Request>(
        &mut self,
        key: &Key,
        (request, version): (&R, i16),
        error_code: fn(&R::Response) -> i16,
    ) -> Reply<R::Response> {
        let deadline = Instant::now() + 8000 * MS;
        let mut is_in_doubt = false;
        while Instant::now() < deadline {
            if let Some(node) = self.coordinator(key).await {
                let response = self.ask_up_to(node, request, version).await.ok();
                let code = response
                    .as_ref()
                    .map(|response| ErrorCode(error_code(response)));
                tracing::debug!(?key, node, api = ?R::KEY, ?code, "a coordinator was asked");
                match code {
                    Some(ErrorCode::NONE) => {
                        return Reply {
                            success: response,
                            is_in_doubt,
                        };
                    }
                    Some(code) if !RETRIABLE.contains(&code) => {
                        let is_forgotten = code == ErrorCode::INVALID_PRODUCER_ID_MAPPING
                            && self.shared.seen().is_restored;
                        if !FENCING.contains(&code) && !is_forgotten {
                            self.shared
                                .violation(format!("{:?} for {key:?} got {code:?}", R::KEY));
                        }
                        return Reply {
                            success: None,
                            is_in_doubt,
                        };
                    }
                    _ => {
                        is_in_doubt = true;
                        self.coordinators.remove(key);
                    }
                }
            }
            self.rest(300).await;
        }

        Reply {
            success: None,
            is_in_doubt,
        }
    }

    async fn coordinator(&mut self, key: &Key) -> Option<i32> {
        if let Some(node) = self.coordinators.get(key) {
            return Some(*node);
        }
        let (key_type, name) = match key {
            Key::Group(name) => (0, name),
            Key::Transaction(name) => (1, name),
        };
        let coordinator_keys = vec![Text::from(name.as_str())];
        let request = FindCoordinatorRequest {
            key_type,
            coordinator_keys,
            ..Default::default()
        };
        let found = self
            .ask_any(&request)
            .await
            .ok()?
            .coordinators
            .into_iter()
            .next()?;

        let node = (found.error_code == 0).then_some(found.node_id)?;
        self.coordinators.insert(key.clone(), node);
        Some(node)
    }
}
