//! Reaches the audit topic as a client of any Kafka cluster.

use super::{AuditDestination, AuditWrite};
use bytes::Bytes;
use protocol::{
    ErrorCode, MetadataRequest, ProduceRequest,
    metadata::request::MetadataRequestTopic,
    produce::request::{PartitionProduceData, TopicProduceData},
};
use std::{error::Error, time::Duration};
use telemetry::audit::TOPIC;
use transport::{Address, Chain, Connection, Dialer, Sasl, Tls};
use wire::Text;

const TIMEOUT: Duration = Duration::from_secs(10);
const REPLICATION_TIMEOUT_MS: i32 = 5000;
/// The last version of Produce that names a topic, and needs no id.
const MAX_PRODUCE_VERSION: i16 = 12;

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// How a server connects to its cluster as its own user.
#[derive(Clone, Debug)]
pub(crate) struct ClusterAccess {
    pub(crate) bootstrap: Vec<Address>,
    pub(crate) tls: Option<Tls>,
    pub(crate) sasl: Option<Sasl>,
}

pub(crate) struct RemoteTopic {
    cluster: ClusterAccess,
    /// It is dropped after each failure, so that the leader is looked up again.
    leader: Option<Connection>,
}

impl RemoteTopic {
    pub(crate) fn new(cluster: ClusterAccess) -> Self {
        Self {
            cluster,
            leader: None,
        }
    }

    async fn produce(&mut self, batch: Bytes) -> Result<()> {
        let leader = match self.leader.take().filter(Connection::is_open) {
            Some(leader) => leader,
            None => self.connect_to_leader().await?,
        };
        let partition_data = vec![PartitionProduceData {
            index: 0,
            records: Some(batch.into()),
        }];
        let topic_data = vec![TopicProduceData {
            name: Text::from_static(TOPIC),
            partition_data,
            ..Default::default()
        }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: -1,
            timeout_ms: REPLICATION_TIMEOUT_MS,
            topic_data,
        };
        let version = leader.version_of::<ProduceRequest>(MAX_PRODUCE_VERSION)?;
        let response = leader.request_in(&request, version).await?;
        let result = response
            .responses
            .first()
            .and_then(|topic| topic.partition_responses.first());
        check(result.ok_or("the response has no partition")?.error_code)?;
        self.leader = Some(leader);
        Ok(())
    }

    /// Each call asks the next bootstrap server, and reads the certificates again.
    async fn connect_to_leader(&mut self) -> Result<Connection> {
        let bootstrap = self
            .cluster
            .bootstrap
            .first()
            .ok_or("there is no bootstrap server")?
            .clone();
        self.cluster.bootstrap.rotate_left(1);

        let config = transport::Config {
            client_id: "mainstem-audit".to_owned(),
            connect_timeout: TIMEOUT,
            request_timeout: TIMEOUT,
            tls: self.cluster.tls.clone(),
            sasl: self.cluster.sasl.clone(),
            ..transport::Config::default()
        };

        let dialer = tokio::task::spawn_blocking(|| Dialer::new(config)).await??;
        let topic = MetadataRequestTopic {
            name: Some(Text::from_static(TOPIC)),
            ..Default::default()
        };

        // With the defaults of a cluster, the topic would lose its entries after some days.
        let request = MetadataRequest {
            topics: Some(vec![topic]),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let metadata = dialer.open(&bootstrap).await?.request(&request).await?;
        let topic = metadata.topics.first().ok_or("the response has no topic")?;
        check(topic.error_code)?;

        let partition = topic
            .partitions
            .iter()
            .find(|partition| partition.partition_index == 0);
        let leader_id = partition.map(|partition| partition.leader_id);
        let leader = metadata
            .brokers
            .iter()
            .find(|broker| Some(broker.node_id) == leader_id);
        let leader = leader.ok_or("the topic has no leader")?;
        let address = Address {
            host: leader.host.to_string(),
            port: leader.port.try_into()?,
        };
        Ok(dialer.open(&address).await?)
    }
}

impl AuditDestination for RemoteTopic {
    fn write(&mut self, batch: Bytes) -> AuditWrite<'_> {
        Box::pin(async move {
            self.produce(batch)
                .await
                .map_err(|error| Chain(&*error).to_string())
        })
    }
}

fn check(code: i16) -> Result<()> {
    match ErrorCode(code) {
        ErrorCode::NONE => Ok(()),
        code => Err(code.message().into()),
    }
}
