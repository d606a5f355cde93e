//! Pure: keeps tasks together that write to the same topics of their application.
//!
//! A repartition brings records of all partitions into one topic. When a backlog is read, one task
//! may be days ahead of another. Behind the repartition, windows would stay open for it, and its
//! records would see the future of tables. So the tasks of a stream thread go on together, up to a
//! time that all of them have reached, and their records are sent in the order of time.
//!
//! The assignor lets one thread begin with all such tasks, until it has read the backlog that it
//! found. `barriers` lets the readers of a repartition topic wait for its writers.
//!
//! Not covered: a backlog that arises while several threads have the tasks, results of async calls,
//! and records that are out of order in their partition. Windows do not depend on it: they close by
//! `watermarks`.

use crate::model::record::OutputRecord;
use std::sync::Arc;

/// What is known of a task's input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Input {
    /// Records wait. The next ones reach up to this time.
    Buffered { up_to: i64 },
    /// Nothing waits, and more is on its way.
    Lagging,
    /// There is nothing more at present.
    Idle,
}

/// Returns the time up to which tasks may process records; `None` if they must wait for one of
/// them.
pub(crate) fn up_to(inputs: impl IntoIterator<Item = Input>) -> Option<i64> {
    let mut least = i64::MAX;
    for input in inputs {
        match input {
            Input::Buffered { up_to } => least = least.min(up_to),
            Input::Lagging => return None,
            Input::Idle => {}
        }
    }
    Some(least)
}

/// Joins what several tasks have written in the order of time. What one task has written to one
/// topic stays in its order.
///
/// Each topic is merged by itself, because a task writes a whole batch to one sink before it comes
/// to the next.
pub(crate) fn joined(mut outputs: Vec<Vec<OutputRecord>>) -> Vec<OutputRecord> {
    outputs.retain(|records| !records.is_empty());
    if outputs.len() < 2 {
        return outputs.pop().unwrap_or_default();
    }

    let mut joined = Vec::with_capacity(outputs.iter().map(Vec::len).sum());
    let mut rest: Vec<_> = outputs
        .into_iter()
        .flat_map(by_topic)
        .map(Vec::into_iter)
        .collect();

    loop {
        let heads = rest
            .iter()
            .enumerate()
            .filter_map(|(at, records)| Some((records.as_slice().first()?.timestamp, at)));
        let Some((_, first)) = heads.min() else {
            return joined;
        };
        joined.extend(rest[first].next());
    }
}

/// Returns a list for each repartition topic. The other topics share one, since a task may choose
/// any number of them.
fn by_topic(records: Vec<OutputRecord>) -> Vec<Vec<OutputRecord>> {
    if records
        .iter()
        .all(|record| Arc::ptr_eq(&record.topic, &records[0].topic))
    {
        return vec![records];
    }

    let mut lists: Vec<Vec<OutputRecord>> = vec![Vec::new()];
    for record in records {
        if !record.topic.ends_with("-repartition") {
            lists[0].push(record);
        } else if let Some(list) = lists[1..]
            .iter_mut()
            .find(|list| list[0].topic == record.topic)
        {
            list.push(record);
        } else {
            lists.push(vec![record]);
        }
    }
    lists
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::record::{Headers, Partitioning};

    #[test]
    fn the_slowest_task_says_how_far_all_may_go() {
        let waits = |up_to| Input::Buffered { up_to };
        for (inputs, expected) in [
            (&[waits(5), waits(3), Input::Idle][..], Some(3)),
            (&[waits(5), Input::Lagging], None),
            (&[Input::Idle, Input::Idle], Some(i64::MAX)),
        ] {
            assert_eq!(up_to(inputs.iter().copied()), expected, "{inputs:?}");
        }
    }

    #[test]
    fn records_are_joined_in_the_order_of_time() {
        let records = |times: &[i64]| {
            let record = |timestamp: &i64| OutputRecord {
                topic: "t".into(),
                partition: Partitioning::ByKey,
                timestamp: *timestamp,
                key: None,
                value: None,
                headers: Headers::default(),
            };
            times.iter().map(record).collect()
        };
        let times = |outputs: &[&[i64]]| -> Vec<i64> {
            let outputs = outputs.iter().map(|times| records(times)).collect();
            joined(outputs)
                .into_iter()
                .map(|record| record.timestamp)
                .collect()
        };
        assert_eq!(times(&[&[1, 4, 9], &[], &[2, 3, 5]]), [1, 2, 3, 4, 5, 9]);
        assert_eq!(times(&[&[7, 1], &[5]]), [5, 7, 1]);
        assert_eq!(times(&[&[], &[3]]), [3]);

        let two_sinks = |times: &[i64]| -> Vec<OutputRecord> {
            let (first, second): (Vec<OutputRecord>, Vec<OutputRecord>) =
                (records(times), records(times));
            let second = second.into_iter().map(|record| OutputRecord {
                topic: "a-repartition".into(),
                ..record
            });
            first.into_iter().chain(second).collect()
        };
        let all = joined(vec![two_sinks(&[1, 4, 8]), two_sinks(&[2, 3, 9])]);
        let repartitioned = all
            .iter()
            .filter(|record| &*record.topic != "t")
            .map(|record| record.timestamp);
        assert_eq!(repartitioned.collect::<Vec<_>>(), [1, 2, 3, 4, 8, 9]);
    }
}
