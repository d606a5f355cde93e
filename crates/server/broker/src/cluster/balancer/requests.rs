//! Has the controller in this process carry out the steps of the automatic balancer.
use super::view::reassignments;
use crate::{cluster::controller_client::ControllerClient, context::NodeContext};
use ::metadata::{
    ConfigResource, ConfigResourceType,
    controller::{Decide, config_operation},
};
use balance::{
    Cluster, Step,
    throttle::{self, Change, Lists, RATES, REPLICAS},
};
use base::CollectOrdered;
use protocol::{
    ElectLeadersRequest, ErrorCode, IncrementalAlterConfigsRequest,
    elect_leaders::request::TopicPartitions,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use quorum::Error;
use std::sync::Arc;
use wire::Text;

pub(super) struct Requests {
    pub node: Arc<NodeContext>,
    pub controller: Arc<ControllerClient>,
}

impl Requests {
    /// What is refused for a single partition is not reported: the next step sees the reason in the
    /// metadata.
    pub(super) async fn send(
        &self,
        cluster: &Cluster,
        step: &Step,
        rate: u64,
    ) -> Result<(), Error> {
        self.set_throttles(&throttle::lists(cluster, &step.start), Some(rate))
            .await?;
        let starts = step
            .start
            .iter()
            .map(|planned| (&planned.partition, Some(&planned.to[..])));
        let request = reassignments(starts.chain(step.cancel.iter().map(|id| (id, None))));
        if !request.topics.is_empty() {
            self.commit(request).await?;
        }

        if !step.elect.is_empty() {
            let topics =
                step.elect
                    .chunk_by(|a, b| a.topic == b.topic)
                    .map(|ids| TopicPartitions {
                        topic: Text::copy_from(&ids[0].topic),
                        partitions: ids.iter().map(|id| id.index).collect(),
                    });
            let topic_partitions = Some(topics.collect());
            self.commit(ElectLeadersRequest {
                election_type: 0,
                topic_partitions,
                ..Default::default()
            })
            .await?;
        }
        Ok(())
    }

    pub(super) fn has_throttles(&self) -> bool {
        !throttle::changes(&self.lists(), &Lists::new()).is_empty()
    }

    /// Removes all throttles, unless a reassignment runs that may need them.
    pub(super) async fn remove_throttles(&self, cluster: &Cluster) -> Result<(), Error> {
        if cluster.is_reassigning() {
            Ok(())
        } else {
            self.set_throttles(&Lists::new(), None).await
        }
    }

    fn lists(&self) -> Lists {
        let image = self.node.image();
        let topics = image
            .configs()
            .filter(|(resource, _)| resource.resource_type == ConfigResourceType::Topic);
        let lists = topics.map(|(topic, values)| {
            (
                Arc::from(&*topic.name),
                REPLICAS.map(|key| values.get(key).map(ToString::to_string).unwrap_or_default()),
            )
        });
        lists.collect_map()
    }

    async fn set_throttles(&self, wanted: &Lists, rate: Option<u64>) -> Result<(), Error> {
        let image = self.node.image();
        let rate = rate.map(|rate| rate.to_string());
        let differs = |broker: &ConfigResource| {
            RATES
                .iter()
                .any(|key| image.config_value(broker, key).map(|value| &**value) != rate.as_deref())
        };
        let brokers = image
            .brokers()
            .map(|broker| ConfigResource::broker(broker.id))
            .filter(differs);
        let rates =
            brokers.map(|broker| alteration(broker, RATES.map(|key| (key, rate.clone())).into()));
        let lists = throttle::changes(&self.lists(), wanted).into_iter();
        let lists = lists.map(|(topic, changes)| {
            alteration(ConfigResource::topic(Text::copy_from(&topic)), changes)
        });
        let resources: Vec<_> = rates.chain(lists).collect();
        if resources.is_empty() {
            return Ok(());
        }

        let response = self
            .commit(IncrementalAlterConfigsRequest {
                resources,
                validate_only: false,
            })
            .await?;
        let refused = response
            .responses
            .into_iter()
            .find(|result| result.error_code != ErrorCode::NONE.0);
        refused.map_or(Ok(()), |result| {
            let message = result.error_message.as_ref().map(ToString::to_string);
            Err(Error::Refused {
                code: ErrorCode(result.error_code),
                message,
            })
        })
    }

    async fn commit<R>(&self, request: R) -> Result<R::Response, Error>
    where
        R: Decide + Send + Sync + 'static,
        R::Response: Send + 'static,
    {
        Ok(self
            .controller
            .commit(None, Arc::new(request), *R::VERSIONS.end(), None)
            .await?
            .reply)
    }
}

fn alteration(resource: ConfigResource, changes: Vec<Change>) -> AlterConfigsResource {
    let config = |(key, value): Change| AlterableConfig {
        name: Text::from_static(key),
        config_operation: if value.is_some() {
            config_operation::SET
        } else {
            config_operation::DELETE
        },
        value: value.map(Text::from),
    };
    let configs = changes.into_iter().map(config).collect();
    AlterConfigsResource {
        resource_type: resource.resource_type.to_wire(),
        resource_name: resource.name,
        configs,
    }
}
