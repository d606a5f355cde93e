//! Tables from topics, and rows that get a new key.
use super::{
    Flow, Relation, Result, TopologyBuilder,
    edges::Key,
    evaluator::Evaluator,
    records,
    rows::{NewKey, Row},
    states::{Conversion, StoredColumn},
    stream,
};
use crate::{
    catalogue::Formats,
    eval::Scope,
    plan::{SelectKeyStep, SourceStep, Step},
    text::{Error, Field},
};
use schema::data::Value;
use streams::{Materialized, StreamRecord};

impl TopologyBuilder<'_> {
    /// Reads a topic into a store.
    pub(super) fn table_source(&mut self, step: &Step, source: &SourceStep) -> Result<Relation> {
        let omits_key = std::mem::take(&mut self.omits_table_key);
        let relation = self.source(source)?;
        let context = &step.properties().query_context;
        let context = context
            .rsplit_once('/')
            .map_or(context.as_str(), |(parent, _)| parent);
        let side = self.state.survey.side_of(step).to_owned();

        if self.converts_keys(step, source) {
            let parent = context
                .rsplit_once('/')
                .map_or(String::new(), |(parent, _)| format!("{parent}/"));
            let formats = Formats {
                value_features: Vec::new(),
                ..source.formats.clone()
            };
            let moved = stream(relation.flow)?.flat_map_records(|record| vec![record]);
            let relation = Relation {
                flow: Flow::Stream(moved),
                ..relation
            };
            return self.moved_table(
                step,
                &format!("{parent}{side}SourceKeyed"),
                relation,
                &formats,
            );
        }

        let name = match context.rsplit_once("KafkaTopic_") {
            _ if self.is_released() => self.name(step, "Reduce"),
            Some((parent, "Left" | "Right")) => {
                self.unique(&format!("{parent}KafkaTopic_{side}-Reduce"))
            }
            _ => self.unique(&format!("{context}-Reduce")),
        };

        let topic = self.state.layout.topic(&name, "changelog");
        let keys = self.keys(step, (&relation.key, relation.window), &topic);
        let relation = self.placed(step, source, relation)?;
        let columns = self.table_columns(step, source, &relation);
        let rows = self.converted_rows(&source.formats, (&relation.columns, columns), &topic);
        self.note_store(topic, &keys, &rows, 0);

        if let Some(store) = self.state.inventory.changelogs.last_mut() {
            store.refilled_from = self
                .state
                .survey
                .is_lookup_table(step)
                .then(|| source.topic_name.clone());
        }

        let mut table =
            stream(relation.flow)?.to_table(Materialized::named(name).keys(keys).values(rows));
        if !self.is_released() && !omits_key {
            let values = relation.columns.len() - relation.key.len();
            table = table.map_values(move |key, row| {
                row[..values].iter().chain(&*key.columns).cloned().collect()
            });
        }

        Ok(Relation {
            flow: Flow::Table(table),
            ..relation
        })
    }

    /// Returns how ksqlDB stores the columns of a table: without its key and ROWTIME.
    fn table_columns(
        &self,
        step: &Step,
        source: &SourceStep,
        relation: &Relation,
    ) -> Vec<StoredColumn> {
        let values = relation.columns.len() - relation.key.len();
        let row_time = row_time_index(source);
        let column = |(index, field): (usize, &Field)| {
            let conversion = match index {
                _ if index < row_time => Conversion::Same,
                _ if index == row_time && self.state.survey.needs_row_time(step) => {
                    Conversion::Impossible(
                        "the query needs the ROWTIME of a table, which ksqlDB does not store",
                    )
                }
                // At most COUNT reads it.
                _ if index == row_time => Conversion::Absent(Value::Int64(0)),
                _ if index < values && source.pseudo_column_version > 0 => Conversion::Same,
                _ => Conversion::Absent(Value::Null),
            };
            StoredColumn {
                field: field.clone(),
                conversion,
            }
        };
        relation.columns.iter().enumerate().map(column).collect()
    }

    /// Gives the rows of a stream a new key.
    pub(super) fn select_key(&mut self, step: &Step, it: &SelectKeyStep) -> Result<Relation> {
        let relation = self.build(&it.source)?;
        let new = NewKey::new(
            &it.key_expressions,
            &relation.key,
            &Scope::new(&relation.columns, self.functions),
        )?;
        let key = new.key.clone();
        let columns = new.columns.clone();
        let evaluator = Evaluator::new(&self.host, &it.key_expressions);
        let run = move |record: StreamRecord<Key, Row>| {
            let window = record.key.as_ref().and_then(|key| key.window);
            let (key, row) = evaluator.run(|scratch| match &record.value {
                Some(row) => {
                    let (key, row) = new.run(row, scratch);
                    (key, Some(row))
                }
                None => (
                    new.without_row(record.key.as_ref().map_or(&[], |key| &key.columns), scratch),
                    None,
                ),
            });
            vec![record.with_key(Key::of(key, window)).with_value(row)]
        };

        let mut keyed = stream(relation.flow)?.flat_map_records(run);
        if matches!(step, Step::StreamSelectKeyV1(_)) {
            // ksqlDB 5.5 has no rows without a key.
            keyed = keyed.filter(|key, _| key.is_some());
        }

        Ok(Relation {
            flow: Flow::Stream(keyed),
            key,
            columns,
            ..relation
        })
    }

    /// Gives the rows of a table another form of their key, which is computed from the key alone.
    pub(super) fn select_table_key(&mut self, step: &Step, it: &SelectKeyStep) -> Result<Relation> {
        let relation = match it.source.as_source() {
            Some(source) => self.source(source)?,
            None => self.build(&it.source)?,
        };
        let new = NewKey::new(
            &it.key_expressions,
            &relation.key,
            &Scope::new(&relation.key, self.functions),
        )?;
        let key = new.key.clone();
        let evaluator = Evaluator::new(&self.host, &it.key_expressions);
        let moved =
            records(relation.flow).flat_map_records(move |record: StreamRecord<Key, Row>| {
                let key = record.key.as_ref().and_then(|old| {
                    Key::of(
                        evaluator.run(|scratch| new.run(&old.columns, scratch).0),
                        old.window,
                    )
                });
                vec![record.with_key(key)]
            });

        let formats = it.internal_formats.as_ref();
        let formats =
            formats.ok_or_else(|| Error::new("a table with a new key needs internal formats"))?;
        let relation = Relation {
            flow: Flow::Stream(moved),
            key,
            ..relation
        };
        self.moved_table(step, &step.properties().query_context, relation, formats)
    }

    /// Sends the changes of a table through a repartition topic into a store.
    fn moved_table(
        &mut self,
        step: &Step,
        context: &str,
        relation: Relation,
        formats: &Formats,
    ) -> Result<Relation> {
        let name = self.unique(&format!("{context}-SelectKey"));
        let store = self.unique(&format!("{context}-Materialize"));
        let topic = self.state.layout.topic(&store, "changelog");
        let keys = self.keys(step, (&relation.key, relation.window), &topic);
        let mut columns: Vec<StoredColumn> = relation
            .columns
            .iter()
            .cloned()
            .map(StoredColumn::same)
            .collect();

        if let Step::TableSelectKey(it) = step
            && let Some(source) = it
                .source
                .as_source()
                .filter(|source| source.pseudo_column_version == 0)
        {
            // ROWPARTITION and ROWOFFSET came with ksqlDB 7.1.
            let later = columns.iter_mut().skip(row_time_index(source) + 1).take(2);
            later.for_each(|column| column.conversion = Conversion::Absent(Value::Null));
        }

        let rows = self.converted_rows(formats, (&relation.columns, columns), &topic);
        self.note_store(topic, &keys, &rows, 0);
        let table = stream(relation.flow)?
            .named(name)
            .to_table(Materialized::named(store).keys(keys).values(rows));
        Ok(Relation {
            flow: Flow::Table(table),
            ..relation
        })
    }
}

/// The pseudocolumns follow the values and the headers.
fn row_time_index(source: &SourceStep) -> usize {
    source
        .source_schema
        .value()
        .chain(source.source_schema.headers())
        .count()
}
