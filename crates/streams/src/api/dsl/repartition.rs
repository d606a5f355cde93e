//! The internal topics through which records move to other partitions.

use crate::{
    model::{
        drops::DropReason,
        record::{Datum, StreamRecord},
        serde::DynSerde,
    },
    operators::{
        edges::{self, Partitioner, Placement, Target},
        stateless::stateless,
    },
    processing::topology::{
        SinkTopic, SourceTopic,
        graph::{Graph, GraphId},
    },
};
use std::sync::Arc;

/// How a user wants records to be spread over a repartition topic.
pub(super) struct Distribution<K, V> {
    pub(super) partitions: Option<u32>,
    pub(super) partitioner: Option<Partitioner<K, V>>,
}

/// Adds the topic through which records move to other partitions. Returns the source behind it.
///
/// If the topic has a generated name, `unnamed` is the call that gives it one.
pub(super) fn repartition<K: Datum, V: Datum>(
    graph: &Graph,
    parent: GraphId,
    prefix: &str,
    unnamed: Option<&'static str>,
    serdes: (DynSerde<K>, DynSerde<V>),
    distribution: Option<Distribution<K, V>>,
) -> (String, GraphId) {
    let (partitions, partitioner) = distribution.map_or((None, None), |distribution| {
        (distribution.partitions, distribution.partitioner)
    });
    let (topic, [sink, filter, source]) = names(graph, prefix, unnamed);
    let topic = SourceTopic {
        partitions,
        ..SourceTopic::internal(topic)
    };
    let check = graph.add(&filter, &[parent], |builder, site| {
        let drops_null_keys = site.drops_null_keys;
        let check = stateless(move |context, record: StreamRecord<K, V>| {
            if drops_null_keys && record.key.is_none() {
                context.engine.drop_record(DropReason::NullKey);
                return Ok(());
            }
            context.forward(record)
        });
        builder.processor(&site.name, check, &site.parents, Vec::new());
    });

    let node = add_topic(
        graph,
        &[check],
        [&sink, &source],
        topic,
        serdes,
        partitioner.into(),
    );
    (source, node)
}

/// Adds the sink and the source of an internal topic. Returns the source.
pub(super) fn add_topic<K: Datum, V: Datum>(
    graph: &Graph,
    parents: &[GraphId],
    [sink, source]: [&str; 2],
    topic: SourceTopic,
    (keys, values): (DynSerde<K>, DynSerde<V>),
    placement: Placement<K, V>,
) -> GraphId {
    let role = placement.role();
    let write = edges::sink(
        Target::One(topic.clone()),
        Arc::clone(&keys),
        Arc::clone(&values),
        placement,
    );
    let sink = graph.sink(sink, parents, SinkTopic::One(topic.clone()), write);
    graph.set_role(sink, role);
    let read = edges::source(keys, values, false);
    graph.add(source, &[sink], move |builder, site| {
        builder.source(&site.name, vec![topic], None, read);
    })
}

/// Returns the name of the topic, and those of its sink, its filter and its source.
pub(super) fn names(
    graph: &Graph,
    prefix: &str,
    unnamed: Option<&'static str>,
) -> (String, [String; 3]) {
    const SUFFIX: &str = "-repartition";
    let topic = if prefix.ends_with(SUFFIX) {
        prefix.to_owned()
    } else {
        format!("{prefix}{SUFFIX}")
    };
    if let Some(call) = unnamed {
        graph.unnamed(&format!("the topic {topic}"), call);
    }

    let generated = ["KSTREAM-SINK-", "KSTREAM-FILTER-", "KSTREAM-SOURCE-"]
        .map(|prefix| graph.generate(prefix));
    let operators = if is_generated(prefix) {
        generated
    } else {
        ["sink", "filter", "source"].map(|part| format!("{topic}-{part}"))
    };
    (topic, operators)
}

/// Whether Java has made this name: `KSTREAM.*-[0-9]{10}`.
fn is_generated(name: &str) -> bool {
    name.strip_prefix("KSTREAM")
        .and_then(|rest| rest.rsplit_once('-'))
        .is_some_and(|(_, number)| {
            number.len() == 10 && number.bytes().all(|digit| digit.is_ascii_digit())
        })
}
