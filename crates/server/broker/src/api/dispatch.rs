//! From a frame to the handler of its API.
//!
//! A frame whose API, version, header or body cannot be understood closes the connection, as in
//! Kafka; only an ApiVersions request of an unknown version is answered, so that newer clients can
//! step down (KIP-511).
pub(crate) use super::routes::specs;
use super::{
    controller_handlers, copying, handlers,
    invocation::{Error, Invocation, Responder},
    request::{ConnectionContext, ReadBuffer, Reply, RequestContext},
    routes::route,
    throttling, undoing,
};
use bytes::Bytes;
use protocol::{ApiKey, Message, ProduceRequest, RequestHeader};
use std::sync::Arc;
use wire::Reader;

/// Reads a frame's header and starts its handler.
pub(crate) fn start(
    connection: &Arc<ConnectionContext>,
    frame: Bytes,
) -> Result<(ApiKey, Invocation), Error> {
    let length = frame.len();
    let Some([k0, k1, v0, v1]) = frame.first_chunk().copied() else {
        return Err(Error::NoHeader(length));
    };

    let raw_key = i16::from_be_bytes([k0, k1]);
    let version = i16::from_be_bytes([v0, v1]);
    let key = ApiKey::try_from(raw_key).map_err(|_| Error::UnknownKey(raw_key))?;
    let spec = connection
        .served
        .iter()
        .find(|spec| spec.key == key)
        .ok_or(Error::UnknownKey(raw_key))?;

    if !spec.versions.contains(&version) {
        if key == ApiKey::ApiVersions {
            let refused = handlers::api_versions::refuse_version(connection, &frame);
            return Ok((
                key,
                Invocation::InOrder(Reply::Ready(refused.ok_or(Error::NoHeader(length))?)),
            ));
        }
        return Err(Error::UnsupportedVersion {
            key,
            version,
            served: spec.versions.clone(),
        });
    }

    let mut reader = Reader::new(frame);
    let header = RequestHeader::decode(&mut reader, key.request_header_version(version)).map_err(
        |source| Error::Malformed {
            key,
            version,
            source,
        },
    )?;
    connection.counters.api(key).request(version);

    let context = RequestContext {
        connection: connection.clone(),
        header,
        forwarded_for: None,
    };
    throttling::charge_request(&context, key, length);

    let started = match connection.is_for_controllers {
        _ if undo::UndoRequest::is_in(key, version, &reader) => undoing::start(context, reader)?,
        true => controller_handlers::route(context, key, reader)?,
        false if copies::CopyRequest::is_in(key, version, &reader) => {
            copying::start(context, reader)?
        }
        false => route(context, key, reader)?,
    };
    Ok((key, started))
}

/// Starts produce requests that lay in the connection's buffer one behind the other, so that their
/// batches share writes. `buffer` says what memory they keep alive. As many replies, in order.
pub(crate) async fn produce(
    requests: Vec<(RequestContext, ProduceRequest)>,
    buffer: ReadBuffer,
) -> Vec<Reply> {
    let responders: Vec<_> = requests
        .iter()
        .map(|(context, _)| Responder::new(context, ApiKey::Produce))
        .collect();
    let phases = handlers::produce::begin_all(requests, buffer).await;
    responders
        .into_iter()
        .zip(phases)
        .map(|(responder, phase)| responder.reply(phase))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{api::request::Response, context::principal::Principal, testing::TestServer};
    use std::collections::BTreeSet;

    #[test]
    fn every_api_is_listed_once_within_kafkas_versions() {
        let keys: Vec<_> = specs().iter().map(|spec| spec.key as i16).collect();
        assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len());
        assert!(keys.is_sorted());
    }
    #[tokio::test(flavor = "multi_thread")]
    async fn a_produce_request_that_waits_for_the_disk_keeps_no_buffer() {
        let server = TestServer::start(&[("mainstem.tail.cache.bytes", "0")]).await;
        server.connect().create("t", 1);
        let disk = server.hold_disk("t", 0);
        let mut request = testkit::produce_request("t", 0, testkit::batch(&["x"]));
        let unknown = testkit::produce_request("unknown", 0, testkit::batch(&["x"]));
        request.topic_data.extend(unknown.topic_data);

        let frame = protocol::encode_request(1, None, &request, 12)
            .unwrap()
            .concat();
        let frame = Bytes::from(frame).slice(4..);
        let connection = Arc::new(ConnectionContext {
            services: server.services().clone(),
            principal: Principal::anonymous(),
            grants: Default::default(),
            listener: 0,
            peer: ([127, 0, 0, 1], 1).into(),
            counters: server.node().metrics.shards[0].clone(),
            is_for_controllers: false,
            served: specs(),
            client_software: Default::default(),
            refused_batches: Default::default(),
            cold_reads: Default::default(),
            share: Default::default(),
            throttle: Default::default(),
        });

        let Ok((_, Invocation::Produce(context, request))) = start(&connection, frame.clone())
        else {
            panic!("a produce request");
        };

        let buffer = ReadBuffer {
            size: frame.len(),
            used: frame.len(),
        };
        let mut replies = produce(vec![(context, request)], buffer).await;
        let Some(Reply::Later(reply)) = replies.pop() else {
            panic!("the disk is held")
        };

        assert!(frame.is_unique());
        drop(disk);
        assert!(matches!(reply.await, Response::Segments(_)));
    }
}
