//! A broker in a folder of its own, for tests that look behind the protocol.
use crate::{Broker, api::services::Services, context::NodeContext};
use base::Offset;
use config::ServerConfig;
use std::sync::{Arc, mpsc};
use tempfile::TempDir;
use testkit::Wire;

pub(crate) struct TestServer {
    broker: Broker,
    _folder: TempDir,
}

impl TestServer {
    /// Its clients block the thread that they are used on, so the runtime must have others.
    pub(crate) async fn start(settings: &[(&str, &str)]) -> Self {
        Self::start_in(tempfile::tempdir().unwrap(), settings).await
    }

    /// Like [`Self::start`]. All servers that are started like this have the same cluster id, and
    /// so accept each other's connections.
    pub(crate) async fn start_as(node_id: &str, settings: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        std::fs::create_dir(&data).unwrap();
        let properties =
            format!("version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id={node_id}\n");
        std::fs::write(data.join("meta.properties"), properties).unwrap();
        Self::start_in(folder, &[&[("node.id", node_id)], settings].concat()).await
    }

    async fn start_in(folder: TempDir, settings: &[(&str, &str)]) -> Self {
        let data = folder.path().join("data").display().to_string();
        let always = [
            ("listeners", "PLAINTEXT://127.0.0.1:0"),
            ("mainstem.admin.listener", ""),
            ("mainstem.shards", "1"),
            ("log.dirs", &data),
        ];
        let config = ServerConfig::from_properties(always.iter().chain(settings).copied()).unwrap();
        Self {
            broker: Broker::start(config).await.unwrap(),
            _folder: folder,
        }
    }

    pub(crate) fn services(&self) -> &Arc<Services> {
        &self.broker.services
    }

    pub(crate) fn node(&self) -> &NodeContext {
        &self.services().node
    }

    /// Returns the addresses for clients and for controllers.
    pub(crate) fn addresses(&self) -> [std::net::SocketAddr; 2] {
        [
            self.broker.kafka_addresses()[0].1,
            self.broker.controller_addresses()[0].1,
        ]
    }

    pub(crate) fn connect(&self) -> Wire {
        Wire::to(self.broker.kafka_addresses()[0].1)
    }

    pub(crate) fn connect_to_controller(&self) -> Wire {
        Wire::to(self.broker.controller_addresses()[0].1)
    }

    /// Lets no answer that waits for a partition's disk go until what is returned is dropped.
    pub(crate) fn hold_disk(&self, topic: &str, index: i32) -> mpsc::Sender<()> {
        let (held, released) = mpsc::channel();
        let partition = self.services().topics.partition(topic, index).unwrap();
        // The thread that flushes the log is busy with this, and others leave the log to it.
        let wait = move |_| {
            // An error as soon as the sender is dropped.
            let _ = released.recv();
        };
        partition.log.request_flush(Offset::MAX, Box::new(wait));
        held
    }
}
