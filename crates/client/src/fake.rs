//! A broker for tests. Its responses come from the test.
use protocol::{
    MetadataResponse,
    metadata::response::{MetadataResponseBroker, MetadataResponseTopic},
};

pub(crate) use transport::fake::{ReceivedRequest, converse, listen};

/// Returns metadata of a cluster with one broker, which has the id 1 and listens on this port.
pub(crate) fn metadata(port: u16, topics: Vec<MetadataResponseTopic>) -> MetadataResponse {
    let host = "127.0.0.1".into();
    let broker = MetadataResponseBroker {
        node_id: 1,
        host,
        port: port.into(),
        ..Default::default()
    };
    MetadataResponse {
        brokers: vec![broker],
        topics,
        ..Default::default()
    }
}
