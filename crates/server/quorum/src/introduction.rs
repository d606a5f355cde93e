//! How a new controller gets the metadata log before anybody has given it a vote.
//!
//! Its node may be a broker, too, and brokers need the metadata. So it asks a controller from its
//! settings for the others, and says where it is, as one does that was removed while it was away
//! (`removed`).
use crate::{
    ControllerAddresses, Quorum, VoterEndpoint, VoterKey,
    messages::{Message, MovedVoter},
    node::Node,
    observer::CONTROLLERS,
    raft_types::Voter,
};
use base::NodeId;
use protocol::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeQuorumRequest, DescribeQuorumResponse,
    describe_quorum::request::{PartitionData, TopicData},
};
use std::{sync::Weak, time::Duration};
use transport::{Address, Dialer};
use wire::Text;

const PAUSE: Duration = Duration::from_secs(1);

/// Goes on until the log has come.
pub(crate) async fn introduce(node: Weak<Node>, known: ControllerAddresses) {
    while let Some(quorum) = node.upgrade().map(Quorum::from) {
        if quorum.has_log() {
            return;
        }
        quorum.ask_for_log(&known).await;
        drop(quorum);
        tokio::time::sleep(PAUSE).await;
    }
}

impl Quorum {
    fn has_log(&self) -> bool {
        self.stored_membership()
            .membership()
            .nodes()
            .next()
            .is_some()
    }

    async fn ask_for_log(&self, known: &ControllerAddresses) {
        let key = self.key();
        let config = self.config();
        let message = Message::Moved(MovedVoter {
            key,
            endpoints: config.endpoints.clone(),
        });
        let dialer = known.dialer(key.id, config.network.credentials());
        for address in &known.addresses {
            for (voter, endpoints) in voters_at(&dialer, address, &config.cluster_id).await {
                if let Err(error) = self.tell(voter, &Voter { endpoints }, &message).await {
                    tracing::debug!(%voter, %error, "a controller does not listen to a new one");
                }
            }
        }
    }
}

/// Returns the voters as the controller at this address knows them. None if it does not respond, or
/// belongs to another cluster.
pub(crate) async fn voters_at(
    dialer: &Dialer,
    address: &Address,
    cluster_id: &str,
) -> Vec<(VoterKey, Vec<VoterEndpoint>)> {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topic = TopicData {
        topic_name: Text::from_static("__cluster_metadata"),
        partitions,
    };
    let quorum = DescribeQuorumRequest {
        topics: vec![topic],
    };
    let cluster = DescribeClusterRequest {
        endpoint_type: CONTROLLERS,
        ..Default::default()
    };
    let responses = async {
        let connection = dialer.open(address).await?;
        Ok::<_, transport::Error>((
            connection.request(&quorum).await?,
            connection.request(&cluster).await?,
        ))
    };

    match responses.await {
        Ok((described, controllers)) if *controllers.cluster_id == *cluster_id => {
            voters(&described, &controllers)
        }
        _ => Vec::new(),
    }
}

/// The ids and directories of the voters are in one answer, and their addresses in another.
fn voters(
    described: &DescribeQuorumResponse,
    controllers: &DescribeClusterResponse,
) -> Vec<(VoterKey, Vec<VoterEndpoint>)> {
    let voters = described.topics.iter().flat_map(|topic| &topic.partitions);
    let keys = voters
        .flat_map(|partition| &partition.current_voters)
        .map(|voter| VoterKey {
            id: NodeId(voter.replica_id),
            directory: voter.replica_directory_id,
        });
    let endpoint = |key: &VoterKey| {
        let controller = controllers
            .brokers
            .iter()
            .find(|controller| controller.broker_id == key.id.0)?;
        let port = controller.port.try_into().ok()?;
        Some(VoterEndpoint {
            listener: Text::default(),
            host: controller.host.clone(),
            port,
        })
    };
    keys.filter_map(|key| Some((key, vec![endpoint(&key)?])))
        .collect()
}
