//! What a query engine needs to add operators of its own.
use super::{
    options::Materialized,
    repartition::names,
    stream::KStream,
    table::{KTable, write_table_source},
};
use crate::{
    model::{
        record::{Change, Datum, Record, StreamRecord, TableRecord},
        windows::{Windowed, millis},
    },
    operators::{
        event_time::{MakeOperator, event_time},
        packed::{self, PackedSerde},
        stateless::stateless,
    },
    processing::{
        engine::Context,
        topology::{Role, SinkTopic, SourceTopic},
    },
    state::store::{StoreKind, StoreSpec},
};
use std::{sync::Arc, time::Duration};

impl<K: Datum, V: Datum> KStream<K, V> {
    /// As [`repartition`](Self::repartition), but the rows that one step of a task has for a
    /// partition share a record. It leaves out null values. The serde chooses the partitions, so
    /// the result can be joined only with another such stream.
    #[must_use]
    pub fn repartition_packed(&self, name: &str, serde: Arc<dyn PackedSerde<K, V>>) -> Self {
        let graph = &self.graph;
        let (topic, [sink, _, source]) = names(graph, name, None);
        let topic = SourceTopic::internal(topic);
        let write = packed::sink(topic.clone(), Arc::clone(&serde));
        let read = packed::source(serde);
        let sink = graph.sink(&sink, &[self.node], SinkTopic::One(topic.clone()), write);
        let node = graph.add(&source, &[sink], move |builder, site| {
            builder.source(&site.name, vec![topic], None, read);
        });
        Self::new(graph, source, node, None, None)
    }

    /// Adds an [`EventTimeOperator`](crate::EventTimeOperator) and its store, which both get this
    /// name. It has a clock only if it has a grace period. Records are not repartitioned for it.
    pub fn operate<R: Datum>(
        &self,
        name: &str,
        grace: Option<Duration>,
        make: MakeOperator<K, V, R>,
    ) -> KStream<K, R> {
        let graph = &self.graph;
        let store = StoreSpec {
            name: name.into(),
            kind: StoreKind::Plain,
            logged: true,
            cached: false,
        };
        let make = event_time(Arc::clone(&store.name), grace.is_some(), make);
        let name = graph.name(Some(name), "KSTREAM-OPERATOR-");
        let node = graph.processor(&name, &[self.node], make, vec![store]);
        if let Some(grace) = grace {
            graph.set_role(node, Role::EventTime);
            graph.note_grace(millis(grace));
            graph.note_final_results(true);
        }

        let mut results = KStream::new(graph, name, node, None, None);
        results.key_changed = true;
        results
    }

    /// As [`to_table`](Self::to_table), for a stream that has all records of a key in one
    /// partition, whichever that is. So the table must not be joined. It gets its store only if a
    /// later operator needs old values.
    pub fn to_local_table(&self, materialized: Materialized<K, V>) -> KTable<K, V> {
        let graph = &self.graph;
        let name = graph.generate("KSTREAM-TOTABLE-");
        let table = materialized.table(graph, false);
        let written = Arc::clone(&table);
        let node = graph.add(&name, &[self.node], move |builder, site| {
            write_table_source(builder, &site.name, &site.parents, written, true);
        });
        KTable::new(
            graph,
            name,
            node,
            materialized.keys,
            materialized.values,
            table,
        )
    }
}

impl<K: Datum, V: Datum> KTable<K, V> {
    /// Returns the changes of the table, each with the value that it replaces.
    pub fn to_changes(&self) -> KStream<K, Change<V>> {
        let name = self.graph.generate("KTABLE-TOSTREAM-");
        let make = stateless(
            |context: &mut Context<'_, StreamRecord<K, Change<V>>>, record: TableRecord<K, V>| {
                let Record {
                    key,
                    value,
                    timestamp,
                    headers,
                } = record;
                context.forward(Record {
                    key: Some(key),
                    value: Some(value),
                    timestamp,
                    headers,
                })
            },
        );

        let node = self.graph.processor(&name, &[self.node], make, Vec::new());
        self.graph.set_role(node, Role::Regroup);
        self.view.send_old_values(true);
        KStream::new(&self.graph, name, node, self.keys.clone(), None)
    }
}

impl<K: Datum, V: Datum> KTable<Windowed<K>, V> {
    /// Returns the final results of windows without their keys. Each has the last millisecond of
    /// its window as its timestamp.
    ///
    /// Behind a repartition topic, the windows then also close in partitions that get no later
    /// record.
    pub fn to_final_results(&self) -> KStream<K, V> {
        let make = stateless(
            |context: &mut Context<'_, StreamRecord<K, V>>,
             record: StreamRecord<Windowed<K>, V>| {
                let (Some(key), Some(_)) = (&record.key, &record.value) else {
                    return Ok(());
                };
                // A session includes its end. Watermarks stay true, because no timestamp gets
                // smaller.
                let timestamp = record.timestamp.max(key.window.end - 1);
                context.forward(record.with_key(None).at(timestamp))
            },
        );
        self.to_stream()
            .then_as("KSTREAM-MAP-", make, Role::FinalResults)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Consumed, EventTimeOperator, InputRecord, OperatorContext, OperatorError, Part, Produced,
        StreamsBuilder, Task, TaskOptions, TopicPartition, serde::I64,
    };
    use std::{collections::BTreeMap, time::Instant};

    type Context<'a, 'b> = OperatorContext<'a, 'b, i64, i64>;

    /// Has so many waiting rows.
    struct Countdown(i64);

    impl EventTimeOperator<i64, i64, i64> for Countdown {
        fn process(
            &mut self,
            _: &mut Context<'_, '_>,
            _: Record<(), i64>,
        ) -> Result<(), OperatorError> {
            Ok(())
        }

        fn advance(&mut self, context: &mut Context<'_, '_>) -> Result<Option<i64>, OperatorError> {
            while self.0 > 0 && context.watermark() > 5 && !context.should_pause(1) {
                self.0 -= 1;
                context.forward(Record::new(None, Some(self.0), 5))?;
            }
            Ok((self.0 > 0).then_some(5))
        }

        fn flush(&mut self, context: &mut Context<'_, '_>) -> Result<(), OperatorError> {
            context.put(&"left".into(), Some(self.0.to_string().into()))
        }
    }

    #[test]
    fn a_commit_that_is_out_of_time_leaves_waiting_rows_to_the_next() {
        let builder = StreamsBuilder::new();
        let make: MakeOperator<i64, i64, i64> = Box::new(|| Box::new(Countdown(10_000)));
        builder
            .stream("in", Consumed::with(I64, I64))
            .operate("rows", Some(Duration::ZERO), make)
            .to("out", Produced::with(I64, I64));

        let mut task = Task::open(
            &builder.build().unwrap(),
            Part::Whole,
            0,
            TaskOptions::new("app"),
        )
        .unwrap();
        task.wait_for_watermarks();
        task.offer(&TopicPartition::new("in", 0), vec![InputRecord::default()])
            .unwrap();
        task.step(0, 1, &mut Vec::new()).unwrap();
        task.end_input();

        for (sent, left) in [(4095, "5905"), (4095, "1810"), (1810, "0")] {
            task.close_windows_until(Some(Instant::now()));
            let commit = task.prepare_commit().unwrap();
            assert_eq!(
                commit
                    .records
                    .iter()
                    .filter(|it| &*it.topic == "out")
                    .count(),
                sent
            );
            assert_eq!(
                commit.records.last().unwrap().value.as_deref(),
                Some(left.as_bytes())
            );
            assert!(task.has_due_results() || left == "0");
            task.committed(commit, &BTreeMap::new()).unwrap();
        }
    }
}
