//! Replies that are due to a client, in the order of its requests.
use crate::{
    api::request::{Pending, Reply, Response},
    context::{
        limits::Lease,
        metrics::{RequestInfo, ResponseInfo, ShardCounters, WaitGuard},
    },
};
use std::{collections::VecDeque, sync::Arc, time::Instant};

pub(super) struct DueReplies {
    replies: VecDeque<DueReply>,
    counters: Arc<ShardCounters>,
}

enum DueReply {
    Ready(ResponseInfo, Response),
    Later {
        request_info: RequestInfo,
        waited_from: Instant,
        /// Counts it as waiting for as long as it is here.
        _waiting: WaitGuard,
        /// Its share of the memory, which it keeps until it is answered.
        _lease: Option<Lease>,
        response: Pending<Response>,
    },
}

impl DueReply {
    fn request_bytes(&self) -> usize {
        match self {
            Self::Ready(answered, _) => answered.request_info.bytes,
            Self::Later { request_info, .. } => request_info.bytes,
        }
    }
}

impl DueReplies {
    pub(super) fn new(counters: Arc<ShardCounters>) -> Self {
        Self {
            replies: VecDeque::new(),
            counters,
        }
    }

    /// Queues the reply of a request. `now` is when its first phase ended.
    pub(super) fn push(
        &mut self,
        (request_info, lease): (RequestInfo, Option<Lease>),
        reply: Reply,
        now: Instant,
    ) {
        self.replies.push_back(match reply {
            Reply::Ready(response) => DueReply::Ready(
                ResponseInfo {
                    request_info,
                    waited_from: None,
                    answered: now,
                },
                response,
            ),
            Reply::Later(response) => {
                let waiting = self.counters.waiting(request_info.key);
                DueReply::Later {
                    request_info,
                    waited_from: now,
                    _waiting: waiting,
                    _lease: lease,
                    response,
                }
            }
        });
    }

    pub(super) fn len(&self) -> usize {
        self.replies.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// Returns the total size of the requests whose replies are due.
    pub(super) fn request_bytes(&self) -> usize {
        self.replies.iter().map(DueReply::request_bytes).sum()
    }

    /// Waits for the oldest reply; there must be one. It is safe to cancel.
    pub(super) async fn next(&mut self) -> (ResponseInfo, Response) {
        let next = match self
            .replies
            .front_mut()
            .expect("the caller checked that a reply is due")
        {
            DueReply::Ready(answered, response) => {
                (*answered, std::mem::replace(response, Response::Nothing))
            }
            DueReply::Later {
                request_info,
                waited_from,
                response,
                ..
            } => {
                let response = response.await;
                let waited_from = Some(*waited_from);
                (
                    ResponseInfo {
                        request_info: *request_info,
                        waited_from,
                        answered: Instant::now(),
                    },
                    response,
                )
            }
        };
        self.replies.pop_front();
        next
    }
}
