//! ElectLeaders.
use super::{Decide, Moment, code_and_message};
use crate::{
    Error, MetadataImage,
    controller::{Decision, ElectionType, elect_leaders},
};
use protocol::{
    ElectLeadersRequest, ElectLeadersResponse, ErrorCode,
    elect_leaders::response::{PartitionResult, ReplicaElectionResult},
};
use wire::Text;

impl Decide for ElectLeadersRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<ElectLeadersResponse>, Error> {
        // Version 0 knows only one type, which is also the default.
        let election = ElectionType::from_wire(self.election_type).ok_or_else(|| {
            Error::InvalidRequest(format!("election type {} is not known", self.election_type))
        })?;
        let partitions: Option<Vec<(Text, i32)>> = self.topic_partitions.as_ref().map(|topics| {
            let topics = topics.iter();
            topics
                .flat_map(|topic| {
                    topic
                        .partitions
                        .iter()
                        .map(|index| (topic.topic.clone(), *index))
                })
                .collect()
        });

        let decision = elect_leaders(image, election, partitions.as_deref());
        let mut results: Vec<ReplicaElectionResult> = Vec::new();
        for elected in decision.reply {
            let (error_code, error_message) = code_and_message(&elected.result);
            let result = PartitionResult {
                partition_id: elected.partition,
                error_code,
                error_message,
            };

            match results
                .last_mut()
                .filter(|last| last.topic == elected.topic)
            {
                Some(last) => last.partition_result.push(result),
                None => {
                    results.push(ReplicaElectionResult {
                        topic: elected.topic,
                        partition_result: vec![result],
                    });
                }
            }
        }

        let reply = ElectLeadersResponse {
            replica_election_results: results,
            ..Default::default()
        };
        Ok(Decision {
            records: decision.records,
            reply,
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, _: &str) -> ElectLeadersResponse {
        ElectLeadersResponse {
            error_code: code.0,
            ..Default::default()
        }
    }
}
