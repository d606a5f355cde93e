//! Turns a plan into a topology of `streams`.
//!
//! Keys and rows are values by position; which column is where, and its type, is known when the
//! topology is made. Each step of the plan becomes the operator of `streams` with the same meaning.
//! Stores and internal topics are named after the step's context in the plan.
mod aggregate;
mod distinct;
mod edges;
mod evaluator;
mod failures;
mod host;
mod internal;
mod join;
mod layout;
mod operators;
mod placement;
mod plain_aggregates;
mod projection;
mod rows;
mod scan;
mod source;
mod states;
mod stored;
mod survey;
mod tables;
mod totals;
mod union;
mod unrepeatable;
mod usage;

pub use edges::RowCallback;
pub use failures::{RecordError, RowCounts, Tally, Target, TopicTallies};
pub use host::{Host, registry_config};
pub use internal::{ForeignState, SchemaId};
pub use layout::{
    AggregateOptions, Destination, FailedRows, Inventory, Layout, Naming, RowRules, StateTopic,
};
pub use placement::{MisplacedKey, PartitionCheck};
pub use projection::Projection;
pub use scan::RowScanner;
pub use stored::{SourceReader, StoredTable, TableChange, is_reading_state, is_volatile};
pub use totals::{START_TOPIC, is_count};

use crate::{
    catalogue::WindowInfo,
    eval::Scope,
    format::Codec,
    functions::Functions,
    plan::{EarlierRows, SinkStep, Step, TransientPlan},
    text::{Error, Expression, Field},
};
use edges::{EdgeKeys, Key, KeySerde, RowSink, Writer};
use evaluator::Evaluator;
use layout::StatePlan;
use rows::{Explode, Filter, Row, Select};
use schema::data::Value;
use source::{OpenSource, RowSource};
use std::{collections::BTreeMap, sync::Arc};
use streams::{KStream, KTable, Produced, StreamsBuilder, Topology, Windowed, serde::Raw};

type Result<T> = std::result::Result<T, Error>;

/// Makes the topology of a query's plan.
///
/// Records that cannot be read or written fail, and the application's
/// [`ErrorPolicy`](streams::ErrorPolicy) decides about them. ksqlDB skips them.
pub fn topology(plan: &Step, functions: &Functions, host: Arc<Host>) -> Result<Topology> {
    // Queries that share a registry need subjects of their own for their internal topics.
    let application_id = plan.properties().query_context.clone();
    Ok(laid_out(
        plan,
        functions,
        host,
        Layout {
            application_id,
            ..Layout::default()
        },
    )?
    .0)
}

/// Makes the topology of a query's plan, so that it fits the topics and the state in a cluster.
pub fn laid_out(
    plan: &Step,
    functions: &Functions,
    host: Arc<Host>,
    layout: Layout,
) -> Result<(Topology, Inventory)> {
    laid_out_with(plan, functions, host, layout, RowRules::default())
}

/// The same with rules for the rows.
pub fn laid_out_with(
    plan: &Step,
    functions: &Functions,
    host: Arc<Host>,
    layout: Layout,
    rules: RowRules,
) -> Result<(Topology, Inventory)> {
    let (Step::StreamSink(sink) | Step::TableSink(sink)) = plan else {
        return Err(Error::new("a plan must end with a sink"));
    };
    let mut topology_builder = TopologyBuilder::new(functions, host, plan, layout, rules);
    topology_builder.state.inventory.table = topology_builder.sink(sink)?;
    topology_builder.prune_columns(plan);
    let topology = topology_builder
        .builder
        .build()
        .map_err(|error| Error::new(error.to_string()))?;
    Ok((topology, topology_builder.state.inventory))
}

/// A row of a query that no topic gets.
#[derive(Clone, Debug, PartialEq)]
pub struct ResultRow {
    /// The values, in the order of the query's schema.
    pub columns: Vec<Value>,
    /// Whether the row was deleted. Then only the columns of its key have values.
    pub is_tombstone: bool,
}

/// Makes the topology of a query whose rows go to a function.
pub fn transient(
    plan: &TransientPlan,
    functions: &Functions,
    host: Arc<Host>,
    take: impl Fn(ResultRow) + Send + Sync + 'static,
) -> Result<Topology> {
    keyed_transient(
        plan,
        functions,
        host,
        Layout::transient(),
        Arc::new(move |_, row| take(row)),
    )
}

/// The same for a function that also gets the keys of the rows.
pub fn keyed_transient(
    plan: &TransientPlan,
    functions: &Functions,
    host: Arc<Host>,
    layout: Layout,
    take: RowCallback,
) -> Result<Topology> {
    let takes_rows_back = |step: &Step| {
        matches!(step, Step::TableAggregate(_))
            || step.operator().is_some_and(|(it, _)| it.reads_table)
    };
    let rules = RowRules {
        stores_unrepeatable_rows: !layout.is_pull_query
            && plan.physical_plan.steps().into_iter().any(takes_rows_back),
        ..RowRules::default()
    };

    let mut topology_builder =
        TopologyBuilder::new(functions, host, &plan.physical_plan, layout, rules);
    let relation = topology_builder.build(&plan.physical_plan)?;
    let sink = RowSink {
        key_parts: plan.key_parts.clone(),
        is_table: plan.is_table,
        take,
    };
    records(relation.flow).try_map_records(move |record, _| {
        sink.add(&record);
        Ok(record)
    });
    topology_builder.prune_columns(&plan.physical_plan);
    topology_builder
        .builder
        .build()
        .map_err(|error| Error::new(error.to_string()))
}

enum Flow {
    Stream(KStream<Key, Row>),
    Table(KTable<Key, Row>),
    Windowed(KTable<Windowed<Key>, Row>),
}

/// The stream or table that a step produces, with its columns.
struct Relation {
    flow: Flow,
    key: Vec<Field>,
    columns: Vec<Field>,
    window: Option<WindowInfo>,
}

struct TopologyBuilder<'a> {
    builder: StreamsBuilder,
    functions: &'a Functions,
    host: Arc<Host>,
    /// How often each name was used.
    names: BTreeMap<String, usize>,
    /// The rows of each topic that is read. Subqueries can read one twice.
    topics: BTreeMap<String, KStream<Key, Row>>,
    /// Their sources.
    sources: BTreeMap<String, Arc<RowSource>>,
    /// The topic of each source in the plan.
    planned_topics: Vec<String>,
    /// Those of them that are read as tables.
    table_topics: Vec<String>,
    open_source: Option<OpenSource>,
    /// Whether windows send one result, when they close.
    only_final: bool,
    /// Whether the next aggregate must have a row without any input.
    is_total: bool,
    /// Whether the next table must send each version of its rows, to a temporal join.
    keeps_versions: bool,
    /// Whether nobody reads the key columns in the rows of the next table.
    omits_table_key: bool,
    /// Whether only an operator reads the next aggregate, so that no stored format binds its
    /// repartition topic.
    packs_groups: bool,
    /// The only columns that the next join must have.
    joined_columns: Option<Vec<String>>,
    state: StatePlan,
    rules: RowRules,
}

impl<'a> TopologyBuilder<'a> {
    fn new(
        functions: &'a Functions,
        host: Arc<Host>,
        plan: &Step,
        layout: Layout,
        rules: RowRules,
    ) -> Self {
        let builder = StreamsBuilder::new();
        let names = BTreeMap::new();
        let topics = BTreeMap::new();
        let state = StatePlan::new(plan, layout);
        Self {
            builder,
            functions,
            host,
            names,
            topics,
            sources: BTreeMap::new(),
            planned_topics: plan.topics().into_iter().map(str::to_owned).collect(),
            table_topics: plan.table_topics().into_iter().map(str::to_owned).collect(),
            open_source: None,
            only_final: false,
            is_total: false,
            keeps_versions: false,
            omits_table_key: false,
            packs_groups: false,
            joined_columns: None,
            state,
            rules,
        }
    }

    /// Tells the readers of the built plan which columns it uses. A repartition topic behind a
    /// source gets all of them.
    fn prune_columns(&self, plan: &Step) {
        for (topic, used) in
            usage::used_columns(plan, &|step, source| self.converts_keys(step, source))
        {
            let is_repartitioned = self
                .state
                .inventory
                .repartitioned
                .iter()
                .any(|known| known == topic);
            if let Some(source) = self.sources.get(topic).filter(|_| !is_repartitioned) {
                source.reader.read_only(&used);
            }
        }
    }

    /// A name for a store, an internal topic or an operator of a step.
    fn name(&mut self, step: &Step, part: &str) -> String {
        self.unique(&format!("{}-{part}", step.properties().query_context))
    }

    /// Returns a name that no other part of the topology has.
    fn unique(&mut self, name: &str) -> String {
        let name = name.replace('/', "-");
        let used = self.names.entry(name.clone()).or_default();
        *used += 1;
        if *used == 1 {
            name
        } else {
            format!("{name}-{used}")
        }
    }

    fn build(&mut self, step: &Step) -> Result<Relation> {
        match step {
            _ if step.union_inputs().is_some() => self.union(step),
            _ if let Some((operator, expressions)) = step.operator() => {
                self.operator(step, operator, expressions)
            }
            Step::TableSource(source) if self.keeps_versions => {
                self.keeps_versions = false;
                let changes = self.source(source)?;
                self.table_of_changes(step, changes, false)
            }
            Step::StreamSource(source) | Step::WindowedStreamSource(source) => {
                self.stream_source(step, source)
            }
            Step::TableSource(source) | Step::TableSourceV1(source) => {
                self.table_source(step, source)
            }
            Step::StreamFilter(it) | Step::TableFilter(it) => match step.earlier_rows() {
                Some((it, earlier)) => {
                    self.filter(step, &it.source, &it.filter_expression, Some(earlier))
                }
                None => self.filter(step, &it.source, &it.filter_expression, None),
            },
            Step::StreamSelect(it) | Step::TableSelect(it) => {
                self.is_total = step.is_total() && self.state.layout.is_pull_query;
                self.joined_columns = usage::joined_columns(it);
                let mut relation = self.build(&it.source)?;
                let select = Select::new(
                    &it.select_expressions,
                    &Scope::new(&relation.columns, self.functions),
                )?;
                for (field, name) in relation.key.iter_mut().zip(&it.key_column_names) {
                    field.name.clone_from(name);
                }

                let columns = select.columns.clone();
                if let Some(open) = self
                    .take_open(&it.source)
                    .filter(|open| open.select.get().is_none() && select.can_take())
                {
                    open.select.get_or_init(|| select);
                    self.keep_open(step, Some(open));
                    return Ok(Relation {
                        columns,
                        ..relation
                    });
                }

                let evaluator = Evaluator::new(
                    &self.host,
                    it.select_expressions.iter().map(|it| &it.expression),
                )
                .failing(self.failed_rows(step));
                let is_exploded = it.source.steps().iter().any(|step| {
                    matches!(step, Step::StreamFlatMap(_)) && step.operator().is_none()
                });
                let run = move |row: &Row| {
                    let Some(copy) = select.pick(row) else {
                        return evaluator.run(|scratch| select.run(row, scratch));
                    };
                    if is_exploded {
                        evaluator::count_copy(&copy);
                    }
                    copy
                };

                if self.must_store(step, &relation) {
                    return self.computed_once(
                        step,
                        Relation {
                            columns,
                            ..relation
                        },
                        Box::new(move |row| Some(run(row))),
                    );
                }

                let flow = match relation.flow {
                    Flow::Stream(stream) => Flow::Stream(stream.map_values(move |_, row| run(row))),
                    Flow::Table(table) => Flow::Table(table.map_values(move |_, row| run(row))),
                    Flow::Windowed(table) => {
                        Flow::Windowed(table.map_values(move |_, row| run(row)))
                    }
                };
                Ok(Relation {
                    flow,
                    columns,
                    ..relation
                })
            }
            Step::StreamFlatMap(it) => {
                let relation = self.build(&it.source)?;
                let explode = Explode::new(
                    &it.table_functions,
                    &Scope::new(&relation.columns, self.functions),
                )?;
                let columns = explode.columns.clone();
                let evaluator = Evaluator::new(&self.host, &it.table_functions);
                let run = move |_: Option<&Key>, row: &Row| {
                    evaluator.within_budget(evaluator.run(|scratch| explode.run(row, scratch)))
                };
                Ok(Relation {
                    flow: Flow::Stream(stream(relation.flow)?.flat_map_values(run)),
                    columns,
                    ..relation
                })
            }
            Step::StreamSelectKey(it) | Step::StreamSelectKeyV1(it) => self.select_key(step, it),
            Step::TableSelectKey(it) => self.select_table_key(step, it),
            Step::StreamAggregate(it)
            | Step::StreamWindowedAggregate(it)
            | Step::TableAggregate(it) => {
                let is_total = std::mem::take(&mut self.is_total);
                let relation = self.aggregate(step, it)?;
                Ok(if is_total {
                    self.total(step, relation, &it.aggregation_functions)
                } else {
                    relation
                })
            }
            Step::StreamStreamJoin(it) => self.join_streams(step, it),
            Step::StreamTableJoin(it) | Step::TableTableJoin(it) => self.join_table(step, it),
            Step::ForeignKeyJoin(it) => self.join_foreign(step, it),
            Step::TableSuppress(it) => {
                self.only_final = true;
                self.build(&it.source)
            }
            Step::WindowedTableSource(_) => Err(Error::new(
                "KSQL does not support persistent queries on windowed tables.",
            )),
            other => Err(Error::new(format!(
                "a step of kind {} is not allowed here",
                other.kind()
            ))),
        }
    }

    fn filter(
        &mut self,
        step: &Step,
        source: &Step,
        condition: &Expression,
        earlier: Option<EarlierRows<'_>>,
    ) -> Result<Relation> {
        let relation = self.build(source)?;
        let scope = Scope::new(&relation.columns, self.functions);
        let filter = Filter::new(condition, &scope)?;
        let evaluator = Evaluator::new(&self.host, [condition]).failing(self.failed_rows(step));
        if let Some(open) = self
            .take_open(source)
            .filter(|open| open.can_filter(condition))
        {
            open.filter.get_or_init(|| (filter, evaluator));
            self.keep_open(step, Some(open));
            return Ok(relation);
        }

        let keeps = move |row: &Row| evaluator.run(|scratch| filter.keeps(row, scratch));
        let planned = earlier.map_or(step, |_| step.inputs()[0]);
        if self.must_store(planned, &relation) {
            return self.computed_once(
                planned,
                relation,
                Box::new(move |row| keeps(row).then(|| Row::clone(row))),
            );
        }

        let is_replaced = earlier.is_some();
        let earlier = match earlier {
            Some(EarlierRows::Matching(condition)) => Filter::new(condition, &scope)
                .ok()
                .zip(Some(Evaluator::new(&self.host, [condition]))),
            _ => None,
        };
        let was_sent = move |row: Option<&Row>| match &earlier {
            Some((earlier, evaluator)) => {
                row.is_some_and(|row| evaluator.run(|scratch| earlier.may_keep(row, scratch)))
            }
            None => is_replaced,
        };
        let flow = match relation.flow {
            Flow::Stream(stream) => Flow::Stream(stream.filter(move |_, row| keeps(row))),
            Flow::Table(table) => Flow::Table(
                table.filter_replacing(move |_, row| keeps(row), move |_, row| was_sent(row)),
            ),
            Flow::Windowed(table) => Flow::Windowed(
                table.filter_replacing(move |_, row| keeps(row), move |_, row| was_sent(row)),
            ),
        };
        Ok(Relation { flow, ..relation })
    }

    /// A table cannot skip a change, because later steps would take back a row that they never got.
    fn failed_rows(&self, step: &Step) -> FailedRows {
        match step {
            Step::StreamFilter(_) | Step::StreamSelect(_) => self.rules.failed_rows,
            _ => FailedRows::None,
        }
    }

    fn sink(&mut self, sink: &SinkStep) -> Result<Option<StoredTable>> {
        let relation = self.build(&sink.source)?;
        let topic = self.host.topic(&sink.topic_name, true);
        let formats = &sink.formats;
        let key_format = crate::format::for_shared_topic(&formats.key_format);
        let codec = Codec::for_topic(
            &key_format,
            &formats.key_features,
            relation.key.clone(),
            topic,
        )?;
        let keys = || KeySerde::new(codec.clone(), &relation.key, relation.window);
        let topic = self.host.topic(&sink.topic_name, false);
        let writer = Arc::new(Writer::new(sink, &relation.key, &relation.columns, topic)?);
        let reader = if let Flow::Table(table) = &relation.flow {
            table.reader()
        } else {
            None
        };
        let table = reader
            .and_then(|reader| StoredTable::new(&sink.source, reader, keys(), Arc::clone(&writer)));
        let keys = EdgeKeys(keys());
        let counts = Arc::clone(&self.state.layout.counts.written);
        let has_operator = sink
            .source
            .steps()
            .into_iter()
            .any(|step| step.operator().is_some());
        let as_json = has_operator
            .then(|| [&relation.key, &relation.columns].map(|it| Codec::internal(it.clone())));
        let written = records(relation.flow).try_map_records(move |record, context| {
            let record = match &as_json {
                Some(codecs) => writer.encode_result(record, codecs)?,
                None => writer.encode(record)?,
            };
            counts.add(context.wall_time);
            Ok(record)
        });
        match &self.rules.destination {
            Destination::Sink => written.to(&sink.topic_name, Produced::with(keys, Raw)),
            Destination::Staged(topic) => written.to(topic, Produced::with(keys, Raw)),
            Destination::Discarded => {}
        }
        Ok(table)
    }
}

/// What a step sends to topics: the changes of a table are records like others.
fn records(flow: Flow) -> KStream<Key, Row> {
    match flow {
        Flow::Stream(stream) => stream,
        Flow::Table(table) => table.to_stream(),
        Flow::Windowed(table) => {
            let in_window = |key: Option<Windowed<Key>>| {
                key.map(|it| Key {
                    columns: it.key.columns,
                    window: Some(it.window),
                })
            };
            table.to_stream().flat_map_records(move |mut record| {
                let key = in_window(record.key.take());
                vec![record.with_key(key)]
            })
        }
    }
}

fn stream(flow: Flow) -> Result<KStream<Key, Row>> {
    match flow {
        Flow::Stream(stream) => Ok(stream),
        _ => Err(Error::new("a step for streams has a table as its input")),
    }
}

/// Plans the push query that ends some statements.
#[cfg(test)]
fn plan_of(statements: &str) -> TransientPlan {
    use crate::{catalogue::Catalogue, plan, text};
    let mut catalogue = Catalogue::default();
    let settings = plan::Settings::default();
    for parsed in text::parse(statements).unwrap() {
        let planner = plan::Planner {
            catalogue: &catalogue,
            functions: Functions::built_in(),
            settings: &settings,
        };
        if let text::Statement::Query(query) = &parsed.statement {
            return planner.transient(query, plan::Reads::Changes).unwrap();
        }
        let command = planner.plan(&parsed, 0).unwrap().unwrap().ddl_command;
        catalogue.apply(&command.unwrap()).unwrap();
    }
    panic!("there is no query")
}
