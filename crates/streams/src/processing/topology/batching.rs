//! Decides which operators take a batch at a time, and which take record by record.
//!
//! Kafka Streams takes each record all the way down before it starts the next. A batch that goes
//! through an operator at once gives the same result, unless two paths behind that operator lead to
//! the same place: the same store, topic or operator. There the second record must not have gone
//! down one path before the first has gone down the other.

use super::{Plan, PlanKind, SinkTopic};
use std::{collections::HashMap, hash::Hash};

/// A place where one can see in which order records come.
#[derive(Clone, PartialEq, Eq, Hash)]
enum OrderingPoint {
    Store(String),
    Topic(String),
    Operator(usize),
}

pub(super) fn annotate(plan: &mut Plan) {
    // How many paths lead from each operator to each place. Two are as good as more.
    let mut paths: Vec<HashMap<OrderingPoint, u8>> = vec![HashMap::new(); plan.nodes.len()];

    // Parents come before their children.
    for at in (0..plan.nodes.len()).rev() {
        let node = &plan.nodes[at];
        let mut places = HashMap::from([(OrderingPoint::Operator(at), 1_u8)]);
        for store in &node.stores {
            places.insert(OrderingPoint::Store(store.to_string()), 1);
        }

        match &node.kind {
            PlanKind::Sink(SinkTopic::One(topic)) => {
                places.insert(OrderingPoint::Topic(topic.name.to_string()), 1);
            }
            // May be any topic.
            PlanKind::Sink(SinkTopic::Chosen) => {
                places.insert(OrderingPoint::Topic(String::new()), 1);
            }
            // It sees stream time, and a user's processor may write to its stores after it has
            // forwarded a record.
            PlanKind::Processor { sees_time: true } => {
                places.insert(OrderingPoint::Operator(at), 2);
            }
            PlanKind::Processor { sees_time: false } | PlanKind::Source { .. } => {}
        }

        for child in &node.children {
            for (place, count) in &paths[*child] {
                let known = places.entry(place.clone()).or_default();
                *known = (*known + count).min(2);
            }
        }

        plan.nodes[at].traits.by_record = places.values().any(|count| *count > 1);
        paths[at] = places;
    }
}
