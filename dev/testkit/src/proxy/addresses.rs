//! Puts the proxy's ports in place of the brokers' addresses, in every answer that has some.
use bytes::Bytes;
use protocol::{
    ApiKey, DescribeClusterRequest, FetchRequest, FindCoordinatorRequest, MetadataRequest,
    ProduceRequest, Request, ShareAcknowledgeRequest, ShareFetchRequest, decode_response,
    encode_response,
};
use wire::Text;

const LENGTH_PREFIX: usize = 4;

/// The answer with other addresses. `port_for` gives the proxy's port in front of a broker.
pub(super) fn replaced(
    key: ApiKey,
    version: i16,
    frame: Bytes,
    port_for: impl Fn(&str, u16) -> u16,
) -> Bytes {
    let replace = |host: &mut Text, port: &mut i32| {
        // An answer without an address has an empty host, or a port below zero.
        if let Ok(broker) = u16::try_from(*port)
            && !host.as_str().is_empty()
        {
            *port = port_for(host.as_str(), broker).into();
            *host = Text::from_static("127.0.0.1");
        }
    };

    /// Answers that name the leaders of partitions that have moved.
    macro_rules! endpoints {
        ($request:ty) => {
            edited::<$request>(frame, version, |response| {
                response
                    .node_endpoints
                    .iter_mut()
                    .for_each(|node| replace(&mut node.host, &mut node.port));
                !response.node_endpoints.is_empty()
            })
        };
    }

    match key {
        ApiKey::Metadata => edited::<MetadataRequest>(frame, version, |response| {
            response
                .brokers
                .iter_mut()
                .for_each(|broker| replace(&mut broker.host, &mut broker.port));
            true
        }),
        ApiKey::DescribeCluster => edited::<DescribeClusterRequest>(frame, version, |response| {
            response
                .brokers
                .iter_mut()
                .for_each(|broker| replace(&mut broker.host, &mut broker.port));
            true
        }),
        ApiKey::FindCoordinator => edited::<FindCoordinatorRequest>(frame, version, |response| {
            replace(&mut response.host, &mut response.port);
            response
                .coordinators
                .iter_mut()
                .for_each(|found| replace(&mut found.host, &mut found.port));
            true
        }),
        ApiKey::Produce => endpoints!(ProduceRequest),
        ApiKey::Fetch => endpoints!(FetchRequest),
        ApiKey::ShareFetch => endpoints!(ShareFetchRequest),
        ApiKey::ShareAcknowledge => endpoints!(ShareAcknowledgeRequest),
        _ => frame,
    }
}

/// The answer after `edit`, which says whether it changed anything.
fn edited<R: Request>(
    frame: Bytes,
    version: i16,
    edit: impl FnOnce(&mut R::Response) -> bool,
) -> Bytes {
    let (correlation_id, mut response) =
        decode_response::<R>(frame.clone(), version).expect("a broker sends what can be read");
    if !edit(&mut response) {
        return frame;
    }
    let encoded =
        encode_response(correlation_id, &response, version).expect("it came in this version");
    Bytes::from(encoded.concat()).slice(LENGTH_PREFIX..)
}
