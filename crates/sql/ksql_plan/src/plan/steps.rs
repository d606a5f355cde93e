//! The 28 kinds of step, with the version in their names.
use crate::{
    catalogue::{Formats, Schema, TimestampColumn, WindowInfo},
    text::{Error, Expression, parse_expression, quoted_if_needed},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::fmt;

/// Names the step within its query, such as `Aggregate/GroupBy`. Stores and internal topics are
/// named after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepProperties {
    /// The name of the step.
    pub query_context: String,
}

impl StepProperties {
    /// Returns the properties of the step with this name.
    pub fn new(query_context: impl Into<String>) -> Self {
        Self {
            query_context: query_context.into(),
        }
    }
}

/// `expression AS NAME`
#[derive(Clone, Debug, PartialEq)]
pub struct SelectExpression {
    /// Computes the column.
    pub expression: Expression,
    /// The name of the column.
    pub name: String,
}

impl fmt::Display for SelectExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} AS {}", self.expression, quoted_if_needed(&self.name))
    }
}

impl Serialize for SelectExpression {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for SelectExpression {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let invalid =
            || de::Error::custom(format!("{text} is not of the form `expression AS name`"));

        // A quoted name can have the word, too. Only the whole name has its backticks in pairs.
        let mut splits = text
            .rmatch_indices(" AS ")
            .map(|(at, word)| (&text[..at], &text[at + word.len()..]));
        let (expression, name) = splits
            .find(|(_, name)| name.matches('`').count() % 2 == 0)
            .ok_or_else(invalid)?;
        let expression = parse_expression(expression)
            .map_err(|error: Error| de::Error::custom(error.message))?;
        let name = match name
            .strip_prefix('`')
            .and_then(|name| name.strip_suffix('`'))
        {
            Some(name) => name.replace("``", "`"),
            None => name.to_owned(),
        };
        Ok(Self { expression, name })
    }
}

/// A length of time, written as seconds with a fraction, as Jackson writes Java's `Duration`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seconds {
    /// The duration in milliseconds.
    pub milliseconds: i64,
}

impl Serialize for Seconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(self.milliseconds as f64 / 1000.0)
    }
}

impl<'de> Deserialize<'de> for Seconds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let seconds = f64::deserialize(deserializer)?;
        Ok(Self {
            milliseconds: (seconds * 1000.0).round() as i64,
        })
    }
}

/// Which rows without a match a join keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum JoinType {
    /// None.
    Inner,
    /// Those of the left side.
    Left,
    /// Those of the right side.
    Right,
    /// Those of both sides.
    Outer,
}

/// A source topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The name of the topic.
    pub topic_name: String,
    /// The formats of keys and values.
    pub formats: Formats,
    /// The window in the keys, if they are windowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_info: Option<WindowInfo>,
    /// The column that replaces the timestamp of each record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_column: Option<TimestampColumn>,
    /// The columns of the stream or table.
    pub source_schema: Schema,
    /// 0 lacks ROWPARTITION and ROWOFFSET.
    #[serde(default)]
    pub pseudo_column_version: i32,
    /// The formats of a table's state store in ksqlDB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_store_formats: Option<Formats>,
    /// Whether ksqlDB gives a table's state store a changelog topic of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub force_changelog: Option<bool>,
}

/// Keeps the rows that satisfy a condition: WHERE and HAVING.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FilterStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The condition.
    #[serde(with = "expression_text")]
    pub filter_expression: Expression,
}

/// Turns each row into the rows that its table functions return.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FlatMapStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The calls of table functions.
    #[serde(with = "expression_texts")]
    pub table_functions: Vec<Expression>,
}

/// Computes the columns of a projection.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SelectStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// New names of the key columns.
    #[serde(default)]
    pub key_column_names: Vec<String>,
    /// The value columns of the result.
    pub select_expressions: Vec<SelectExpression>,
}

/// Gives each row a new key: PARTITION BY, or the repartitioning before a join.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SelectKeyStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// For tables, which go through a topic of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub internal_formats: Option<Formats>,
    /// The columns of the new key.
    #[serde(alias = "keyExpression", with = "expression_texts")]
    pub key_expressions: Vec<Expression>,
}

/// Groups rows by expressions, which needs a repartition topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupByStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The formats that ksqlDB uses for the step's internal topics and state stores.
    pub internal_formats: Formats,
    /// The expressions of GROUP BY.
    #[serde(with = "expression_texts")]
    pub group_by_expressions: Vec<Expression>,
}

/// Groups rows by the key that they already have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupByKeyStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The formats that ksqlDB uses for the step's internal topics and state stores.
    pub internal_formats: Formats,
}

/// Aggregates each group, or each window of a group, into one row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AggregateStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The formats that ksqlDB uses for the step's internal topics and state stores.
    pub internal_formats: Formats,
    /// The input columns that later steps need.
    pub non_aggregate_columns: Vec<String>,
    /// The calls of aggregate functions.
    #[serde(with = "expression_texts")]
    pub aggregation_functions: Vec<Expression>,
    /// As it stands in the statement; only for windowed aggregations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window_expression: Option<String>,
}

/// Joins two streams within a time window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamStreamJoinStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// Which rows without a match are kept.
    pub join_type: JoinType,
    /// The name of the result's key column.
    #[serde(alias = "keyName")]
    pub key_col_name: String,
    /// The formats that ksqlDB uses for the left side's state store.
    pub left_internal_formats: Formats,
    /// The formats that ksqlDB uses for the right side's state store.
    pub right_internal_formats: Formats,
    /// The left input.
    pub left_source: Box<Step>,
    /// The right input.
    pub right_source: Box<Step>,
    /// How much earlier than a left row a matching right row may be.
    pub before_millis: Seconds,
    /// How much later than a left row a matching right row may be.
    pub after_millis: Seconds,
    /// The grace period for out-of-order rows, if the statement has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_millis: Option<Seconds>,
}

/// A stream with a table, or two tables by their keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TableJoinStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// Which rows without a match are kept.
    pub join_type: JoinType,
    /// The name of the result's key column.
    #[serde(alias = "keyName")]
    pub key_col_name: String,
    /// Only for a stream with a table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub internal_formats: Option<Formats>,
    /// The left input.
    pub left_source: Box<Step>,
    /// The right input.
    pub right_source: Box<Step>,
}

/// Joins a value of the left table with the primary key of the right table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ForeignKeyJoinStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// Which rows without a match are kept.
    pub join_type: JoinType,
    /// The foreign key column, in plans that have no expression.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_join_column_name: Option<String>,
    /// Computes the foreign key from a left row.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        with = "optional_expression_text"
    )]
    pub left_join_expression: Option<Expression>,
    /// The formats of keys and values.
    pub formats: Formats,
    /// The left input.
    pub left_source: Box<Step>,
    /// The right input.
    pub right_source: Box<Step>,
}

/// Holds back the result of each window until it closes: EMIT FINAL.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SuppressStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The EMIT clause.
    pub refinement_info: RefinementInfo,
    /// The formats that ksqlDB uses for the step's internal topics and state stores.
    pub internal_formats: Formats,
}

/// The EMIT clause, as plans store it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefinementInfo {
    /// `CHANGES` or `FINAL`.
    pub output_refinement: String,
}

/// Writes the rows to a topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SinkStep {
    /// The name of the step.
    pub properties: StepProperties,
    /// The input step.
    pub source: Box<Step>,
    /// The formats of keys and values.
    pub formats: Formats,
    /// The name of the topic.
    pub topic_name: String,
    /// The column that replaces the timestamp of each record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp_column: Option<TimestampColumn>,
}

macro_rules! steps {
    ($($name:literal $variant:ident($content:ident),)+) => {
        /// A step of a query's physical plan, with its inputs.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(tag = "@type")]
        pub enum Step {
            $(#[doc = concat!("The step that ksqlDB stores as `", $name, "`.")] #[serde(rename = $name)] $variant($content),)+
        }

        impl Step {
            /// The names of all kinds of step.
            pub const KINDS: &[&str] = &[$($name),+];

            /// Returns the name under which plans store this kind of step.
            pub fn kind(&self) -> &'static str {
                match self {
                    $(Self::$variant(_) => $name,)+
                }
            }

            /// Returns the name of the step within its query.
            pub fn properties(&self) -> &StepProperties {
                match self {
                    $(Self::$variant(step) => &step.properties,)+
                }
            }
        }
    };
}

steps! {
    "streamSourceV1" StreamSource(SourceStep),
    "windowedStreamSourceV1" WindowedStreamSource(SourceStep),
    "tableSourceV1" TableSourceV1(SourceStep),
    "tableSourceV2" TableSource(SourceStep),
    "windowedTableSourceV1" WindowedTableSource(SourceStep),
    "streamFilterV1" StreamFilter(FilterStep),
    "streamFlatMapV1" StreamFlatMap(FlatMapStep),
    "streamSelectV1" StreamSelect(SelectStep),
    "streamSelectKeyV1" StreamSelectKeyV1(SelectKeyStep),
    "streamSelectKeyV2" StreamSelectKey(SelectKeyStep),
    "streamGroupByV1" StreamGroupByV1(GroupByStep),
    "streamGroupByV2" StreamGroupBy(GroupByStep),
    "streamGroupByKeyV1" StreamGroupByKey(GroupByKeyStep),
    "streamAggregateV1" StreamAggregate(AggregateStep),
    "streamWindowedAggregateV1" StreamWindowedAggregate(AggregateStep),
    "streamStreamJoinV1" StreamStreamJoin(StreamStreamJoinStep),
    "streamTableJoinV1" StreamTableJoin(TableJoinStep),
    "streamSinkV1" StreamSink(SinkStep),
    "tableFilterV1" TableFilter(FilterStep),
    "tableSelectV1" TableSelect(SelectStep),
    "tableSelectKeyV1" TableSelectKey(SelectKeyStep),
    "tableGroupByV1" TableGroupByV1(GroupByStep),
    "tableGroupByV2" TableGroupBy(GroupByStep),
    "tableAggregateV1" TableAggregate(AggregateStep),
    "tableTableJoinV1" TableTableJoin(TableJoinStep),
    "fkTableTableJoinV1" ForeignKeyJoin(ForeignKeyJoinStep),
    "tableSuppressV1" TableSuppress(SuppressStep),
    "tableSinkV1" TableSink(SinkStep),
}

fn read<E: de::Error>(text: &str) -> Result<Expression, E> {
    parse_expression(text).map_err(|error| E::custom(error.message))
}

mod expression_text {
    use super::{Deserialize, Deserializer, Expression, Serializer, read};

    pub(super) fn serialize<S: Serializer>(
        expression: &Expression,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(expression)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Expression, D::Error> {
        read(&String::deserialize(deserializer)?)
    }
}

mod optional_expression_text {
    use super::{Deserialize, Deserializer, Expression, Serializer, read};

    pub(super) fn serialize<S: Serializer>(
        expression: &Option<Expression>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match expression {
            Some(expression) => serializer.collect_str(expression),
            None => serializer.serialize_none(),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Expression>, D::Error> {
        Option::<String>::deserialize(deserializer)?
            .as_deref()
            .map(read)
            .transpose()
    }
}

mod expression_texts {
    use super::{Deserialize, Deserializer, Expression, Serializer, read};
    use serde::Serialize;

    pub(super) fn serialize<S: Serializer>(
        expressions: &[Expression],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        expressions
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<Expression>, D::Error> {
        Vec::<String>::deserialize(deserializer)?
            .iter()
            .map(|text| read(text))
            .collect()
    }
}
