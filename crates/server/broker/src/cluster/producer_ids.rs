//! Hands out producer ids from a block that the metadata quorum gave to this broker (KIP-730).
use crate::{cluster::controller_client::ControllerClient, context::NodeContext};
use base::ProducerId;
use protocol::AllocateProducerIdsRequest;
use std::sync::Arc;
use tokio::sync::Mutex;
use transport::Purpose;

/// Ids that this broker may give away.
#[derive(Clone, Copy, Debug)]
struct Block {
    next: i64,
    left: i32,
}

#[derive(Debug)]
pub(crate) struct ProducerIds {
    node: Arc<NodeContext>,
    controller: Arc<ControllerClient>,
    /// Held while the next block is asked for, so that one producer asks and the others wait.
    block: Mutex<Option<Block>>,
}

impl ProducerIds {
    pub(crate) fn new(node: Arc<NodeContext>, controller: Arc<ControllerClient>) -> Self {
        Self {
            node,
            controller,
            block: Mutex::default(),
        }
    }

    /// An id that nobody has had, for a producer of this node. What is left of a block when the
    /// broker stops is never used.
    pub(crate) async fn next(&self) -> Result<ProducerId, quorum::Error> {
        let mut block = self.block.lock().await;
        if block.is_none_or(|block| block.left == 0) {
            let request = AllocateProducerIdsRequest {
                broker_id: self.node.node_id.0,
                broker_epoch: self.node.broker_epoch().0,
            };
            // Nothing here follows the record, so that a producer need not wait for topics that are
            // being made.
            let allocated = self.controller.send(Purpose::Control, request).await?.reply;
            *block = Some(Block {
                next: allocated.producer_id_start,
                left: allocated.producer_id_len,
            });
        }

        let block = block.as_mut().expect("a block was just allocated");
        let id = ProducerId(block.next);
        block.next += 1;
        block.left -= 1;
        Ok(id)
    }
}
