//! Calls a handler: decodes its request, applies its rule, and encodes its response.
//!
//! The generic functions here are compiled once for each API. So they only decode, call and encode,
//! and leave the rest to functions that are not generic.
use super::{
    error_codes::ErrorCodes,
    request::{
        ConnectionContext, Outcome, Part, Pending, Phase, Reply, RequestContext, Response,
        ResponseWithFiles,
    },
    rules::{self, Rule},
    throttling::ThrottleTime,
};
use bytes::Bytes;
use protocol::{ApiKey, ProduceRequest, Request};
use std::{ops::RangeInclusive, sync::Arc};
use storage::FileRecords;
use wire::{DecodeError, EncodeError, Reader};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("a frame of {0} bytes holds no request header")]
    NoHeader(usize),
    #[error("API key {0} is not served here")]
    UnknownKey(i16),
    #[error("{key:?} version {version} is not served, {} to {} are", served.start(), served.end())]
    UnsupportedVersion {
        key: ApiKey,
        version: i16,
        served: RangeInclusive<i16>,
    },
    #[error("malformed {key:?} version {version}")]
    Malformed {
        key: ApiKey,
        version: i16,
        source: DecodeError,
    },
}

/// A request on its way.
pub(crate) enum Invocation {
    /// Runs on its own once everything before it has been answered. Nothing has happened yet.
    Alone(Pending<Response>),
    /// Its first phase is done.
    InOrder(Reply),
    /// Goes to `dispatch::produce`, together with those that follow it at once. Nothing has
    /// happened yet.
    Produce(RequestContext, ProduceRequest),
}

pub(super) fn decode<R: Request>(context: &RequestContext, mut body: Reader) -> Result<R, Error> {
    let version = context.version();
    R::decode(&mut body, version).map_err(|source| Error::Malformed {
        key: R::KEY,
        version,
        source,
    })
}

/// Prepares a handler that runs once all earlier requests of its connection are answered.
// Inlined, the futures of all APIs would be built in one huge function.
#[inline(never)]
pub(super) fn alone<R, A>(
    context: RequestContext,
    body: Reader,
    handle: impl FnOnce(RequestContext, R) -> A + Send + 'static,
) -> Result<Invocation, Error>
where
    R: Rule + Send + 'static,
    R::Response: ErrorCodes + ThrottleTime + Send,
    A: Future<Output: Into<ResponseWithFiles<R::Response>>> + Send + 'static,
{
    let mut request = decode::<R>(&context, body)?;
    let responder = Responder::new(&context, R::KEY);
    Ok(Invocation::Alone(Box::pin(async move {
        if !R::IS_OPEN
            && let Some(loading) = rules::loading(&context)
        {
            loading.await;
        }
        let admission = match rules::admit(&context, &mut request) {
            Ok(admission) => admission,
            Err(refusal) => return responder.encode(refusal),
        };
        let ResponseWithFiles {
            mut response,
            files,
        } = handle(context, request).await.into();
        admission.finish(&mut response);
        fill(responder.encode(response), files)
    })))
}

/// Runs the first phase of a handler that has two.
pub(super) fn two_phase<R>(
    context: &RequestContext,
    body: Reader,
    begin: impl FnOnce(&RequestContext, R) -> Phase<Outcome<R::Response>>,
) -> Result<Invocation, Error>
where
    R: Rule + 'static,
    R::Response: ErrorCodes + ThrottleTime + Send + 'static,
{
    let mut request = decode::<R>(context, body)?;
    let phase = match rules::admit(context, &mut request) {
        Err(refusal) => Phase::Done(Outcome::Answer(refusal)),
        Ok(admission) if !admission.has_work() => begin(context, request),
        Ok(admission) => {
            let phase = begin(context, request);
            Phase::Later(Box::pin(async move {
                let mut outcome = match phase {
                    Phase::Done(outcome) => outcome,
                    Phase::Later(pending) => pending.await,
                };
                if let Outcome::Answer(response) = &mut outcome {
                    admission.finish(response);
                }
                outcome
            }))
        }
    };
    Ok(Invocation::InOrder(
        Responder::new(context, R::KEY).reply(phase),
    ))
}

/// What a response needs of its request. It keeps none of the request's memory alive.
pub(super) struct Responder {
    connection: Arc<ConnectionContext>,
    key: ApiKey,
    correlation_id: i32,
    version: i16,
}

impl Responder {
    pub(super) fn new(context: &RequestContext, key: ApiKey) -> Self {
        Self {
            connection: context.connection.clone(),
            key,
            correlation_id: context.header.correlation_id,
            version: context.version(),
        }
    }

    pub(super) fn reply<R>(self, phase: Phase<Outcome<R>>) -> Reply
    where
        R: protocol::Response + ErrorCodes + ThrottleTime + Send + 'static,
    {
        let finish = move |outcome: Outcome<R>| match outcome {
            Outcome::Answer(response) => self.encode(response),
            Outcome::Silence => Response::Nothing,
            Outcome::Disconnect => Response::Close,
        };
        match phase {
            Phase::Done(outcome) => Reply::Ready(finish(outcome)),
            Phase::Later(pending) => Reply::Later(Box::pin(async move { finish(pending.await) })),
        }
    }

    fn encode<R: protocol::Response + ErrorCodes + ThrottleTime>(
        &self,
        mut response: R,
    ) -> Response {
        self.connection
            .throttle
            .announce(response.throttle_time_ms());
        let api = self.connection.counters.api(self.key);
        response.each_error_code(|code| api.error(code));
        match protocol::encode_response(self.correlation_id, &response, self.version) {
            Ok(segments) => Response::Segments(segments),
            Err(error) => self.failed(&error),
        }
    }

    #[cold]
    fn failed(&self, error: &EncodeError) -> Response {
        tracing::error!(api = ?self.key, version = self.version, %error, "a response could not be written");
        Response::Close
    }
}

/// Puts files where the answer has room for them.
fn fill(encoded: Response, files: Vec<FileRecords>) -> Response {
    let segments = match encoded {
        Response::Segments(segments) if !files.is_empty() => segments,
        other => return other,
    };
    let mut files = files.into_iter();
    let part = |segment: Bytes| match segment.is_empty() {
        true => Part::File(Box::new(
            files.next().expect("there is a file for each room"),
        )),
        false => Part::Memory(segment),
    };
    Response::Parts(segments.into_iter().map(part).collect())
}
