//! Takes a StreamsGroupHeartbeat apart. The topology is checked here, so that a bad one costs the
//! group's shard nothing.
use crate::{api::request::RequestContext, context::internal_topics::is_internal};
use ::metadata::controller::validate_topic_name;
use base::CollectOrdered;
use group::{
    Failure,
    streams::{
        Endpoint, Heartbeat, MAX_TASKS, TaskId, TaskOffsets, Tasks, Topology, from_lists,
        summarize_topics,
    },
};
use protocol::{
    StreamsGroupHeartbeatRequest,
    group_records::{StreamsGroupTopologyValue, streams_group_topology_value as value},
    streams_group_heartbeat::request,
};
use std::sync::Arc;
use wire::Text;

pub(super) fn read(
    context: &RequestContext,
    request: StreamsGroupHeartbeatRequest,
) -> Result<Heartbeat, Failure> {
    Ok(Heartbeat {
        owned: owned(&request)?,
        topology: request.topology.map(topology).transpose()?,
        task_offsets: request.task_offsets.map(offsets).transpose()?,
        task_end_offsets: request.task_end_offsets.map(offsets).transpose()?,
        group_id: request.group_id.into(),
        member_id: request.member_id.into(),
        member_epoch: request.member_epoch,
        instance_id: request.instance_id.map(Into::into),
        rack_id: request.rack_id,
        client_id: context.header.client_id.clone().unwrap_or_default(),
        client_host: Text::from(format!("/{}", context.connection.peer.ip())),
        rebalance_timeout_ms: (request.rebalance_timeout_ms != -1)
            .then_some(request.rebalance_timeout_ms),
        process_id: request.process_id,
        endpoint: request.user_endpoint.map(|endpoint| Endpoint {
            host: endpoint.host,
            port: endpoint.port,
        }),
        tags: request.client_tags.map(|tags| {
            tags.into_iter()
                .map(|tag| (tag.key, tag.value))
                .collect_map()
        }),
        endpoints_epoch: request.endpoint_information_epoch,
        shutdown_application: request.shutdown_application,
    })
}

fn owned(request: &StreamsGroupHeartbeatRequest) -> Result<Option<Tasks>, Failure> {
    match [
        &request.active_tasks,
        &request.standby_tasks,
        &request.warmup_tasks,
    ]
    .map(Option::as_deref)
    {
        [None, None, None] => Ok(None),
        [Some(active), Some(standby), Some(warmup)] => {
            let lists = [active, standby, warmup];
            check_count(
                lists
                    .into_iter()
                    .flatten()
                    .map(|ids| ids.partitions.len())
                    .sum(),
            )?;
            lists
                .into_iter()
                .flatten()
                .try_for_each(|ids| check_id(&ids.subtopology_id))?;
            Ok(Some(from_lists(lists, |ids| {
                (&ids.subtopology_id, &ids.partitions)
            })))
        }
        _ => Err(Failure::InvalidRequest(
            "send all of active, standby and warm-up tasks, or none".to_owned(),
        )),
    }
}

fn offsets(list: Vec<request::TaskOffset>) -> Result<TaskOffsets, Failure> {
    check_count(list.len())?;
    let mut offsets = TaskOffsets::new();
    for request::TaskOffset {
        subtopology_id,
        partition,
        offset,
    } in list
    {
        check_id(&subtopology_id)?;
        let task = TaskId {
            subtopology: subtopology_id,
            partition,
        };
        if offsets.insert(task.clone(), offset).is_some() {
            return Err(Failure::InvalidRequest(format!(
                "task {task} has two offsets in one list"
            )));
        }
    }
    Ok(offsets)
}

fn check_count(tasks: usize) -> Result<(), Failure> {
    match tasks {
        ..=MAX_TASKS => Ok(()),
        _ => Err(Failure::InvalidRequest(format!(
            "{tasks} tasks were sent, and the maximum is {MAX_TASKS}"
        ))),
    }
}

fn check_id(subtopology_id: &str) -> Result<(), Failure> {
    Topology::check_subtopology_id(subtopology_id).map_err(Failure::InvalidRequest)
}

fn topology(sent: request::Topology) -> Result<Arc<Topology>, Failure> {
    let subtopologies = sent.subtopologies.into_iter().map(subtopology).collect();
    let topology = Topology::new(StreamsGroupTopologyValue {
        epoch: sent.epoch,
        subtopologies,
    })?;
    let topics = topology.topics();
    let refuse = |is_refused: &dyn Fn(&str) -> bool, reason: &str| {
        let refused: Vec<&Text> = topics
            .iter()
            .copied()
            .filter(|topic| is_refused(topic))
            .collect();
        match refused.is_empty() {
            true => Ok(()),
            false => Err(Failure::InvalidTopology(format!(
                "{reason}: {}",
                summarize_topics(refused.into_iter())
            ))),
        }
    };
    refuse(&is_internal, "it must not use the broker's own topics")?;
    refuse(
        &|topic| validate_topic_name(topic).is_err(),
        "these are not valid names of topics",
    )?;
    Ok(Arc::new(topology))
}

fn subtopology(sent: request::Subtopology) -> value::Subtopology {
    let group = |group: request::CopartitionGroup| value::CopartitionGroup {
        source_topics: group.source_topics,
        source_topic_regex: group.source_topic_regex,
        repartition_source_topics: group.repartition_source_topics,
    };
    value::Subtopology {
        subtopology_id: sent.subtopology_id,
        source_topics: sent.source_topics,
        source_topic_regex: sent.source_topic_regex,
        state_changelog_topics: sent
            .state_changelog_topics
            .into_iter()
            .map(internal_topic)
            .collect(),
        repartition_sink_topics: sent.repartition_sink_topics,
        repartition_source_topics: sent
            .repartition_source_topics
            .into_iter()
            .map(internal_topic)
            .collect(),
        copartition_groups: sent.copartition_groups.into_iter().map(group).collect(),
    }
}

fn internal_topic(sent: request::TopicInfo) -> value::TopicInfo {
    let configs = sent
        .topic_configs
        .into_iter()
        .map(|config| value::TopicConfig {
            key: config.key,
            value: config.value,
        });
    value::TopicInfo {
        name: sent.name,
        partitions: sent.partitions,
        replication_factor: sent.replication_factor,
        topic_configs: configs.collect(),
    }
}
