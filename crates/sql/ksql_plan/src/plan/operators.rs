//! The steps that ksqlDB lacks.
//!
//! [`Step`] has only the variants of ksqlDB. So an operator is stored as a flat map whose first function
//! no server has, and whose argument is the [`Operator`] as JSON. Its expressions follow as further
//! functions, and its two inputs are a union.
use super::{FlatMapStep, JoinType, Plan, Step, StepProperties};
use crate::text::{Call, Expression, Frame, Location};
use serde::{Deserialize, Serialize};

const FUNCTION: &str = "OPERATOR V1";

/// A step that ksqlDB lacks. It names the columns of its input by their index.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Operator {
    /// What it computes.
    pub kind: OperatorKind,
    /// The columns of PARTITION BY or GROUP BY, or the key of a join's left side.
    pub partition: Vec<usize>,
    /// Those of them that choose the task. The bounds of a window do not, so that each task sees
    /// time go on.
    pub routing: Vec<usize>,
    /// Whether these are the key of the source, so that no repartition topic is needed.
    pub is_keyed: bool,
    /// The sort keys. Operators that sort by time have only those behind the time.
    pub order: Vec<SortColumn>,
    /// For results that are sent when a window closes: the column of a bound, and its distance to
    /// the last millisecond.
    pub window: Option<(usize, i64)>,
    /// How long it waits for rows that are out of order.
    pub grace_ms: i64,
    /// How long it keeps state. `None` is for ever.
    pub retention_ms: Option<i64>,
    /// The names of the columns that it makes.
    pub outputs: Vec<String>,
    /// Whether its input is a table.
    pub reads_table: bool,
    /// Whether its result is a table.
    pub is_table: bool,
}

/// What an [`Operator`] computes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum OperatorKind {
    /// Repeats each row for each window of its expression, with the start, the end and the last
    /// millisecond.
    Windows(FixedWindows),
    /// Turns a windowed table into a stream of final results, or into a table. Its key is the key
    /// columns in `partition`, of which the last two are the bounds.
    WindowResults,
    /// Keeps so many rows of each partition, and appends their rank.
    TopN(usize),
    /// As `TopN`, but rows with equal sort keys share a rank.
    Rank(RankLimit),
    /// Keeps the latest row of each partition, with the rank 1.
    LastRow,
    /// Passes the earliest row of each partition, with the rank 1.
    FirstRow,
    /// Appends the result of each expression over its frame.
    Over(Vec<Frame>),
    /// Makes a row of each partition and the results of the expressions.
    Aggregate,
    /// Joins two streams. Its expression is the rest of the condition.
    StreamJoin(StreamJoin),
    /// Joins each row with the version that a table had at its time.
    TemporalJoin(JoinType),
}

/// `RANK` or `DENSE_RANK` with a limit.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RankLimit {
    /// The last rank that is kept.
    pub max_rank: usize,
    /// True for `DENSE_RANK`.
    pub is_dense: bool,
    /// The key columns of a table that are not in the partition. They follow it in the key of a
    /// result.
    pub row_key: Vec<usize>,
}

/// One sort key.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct SortColumn {
    /// The index of the column.
    pub column: usize,
    /// True for DESC.
    pub descending: bool,
    /// True for NULLS FIRST.
    pub nulls_first: bool,
}

/// The windows of TUMBLE, HOP or CUMULATE, in milliseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FixedWindows {
    pub(super) size: i64,
    pub(super) step: i64,
    pub(super) offset: i64,
    pub(super) is_cumulative: bool,
}

impl FixedWindows {
    /// Returns the start and the end of each window that has this time.
    pub fn of(self, time: i64) -> impl Iterator<Item = (i64, i64)> {
        let Self {
            size,
            step,
            offset,
            is_cumulative,
        } = self;
        let latest = time - (time - offset).rem_euclid(if is_cumulative { size } else { step });
        (0..).map_while(move |index| {
            let end = latest + size - index * step;
            (end > time).then_some((if is_cumulative { latest } else { end - size }, end))
        })
    }
}

/// A join of two streams.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct StreamJoin {
    /// Which rows without a match are kept.
    pub join_type: JoinType,
    /// The key of the right side.
    pub right_key: Vec<usize>,
    /// How much later than a left row its partner can be, and the same for a right row. `None` has
    /// no limit.
    pub reach_ms: [Option<i64>; 2],
    /// How much longer rows are kept, for late partners.
    pub lateness_ms: i64,
}

impl Operator {
    pub(super) fn new(kind: OperatorKind) -> Self {
        let (partition, routing, order, outputs) = Default::default();
        Self {
            kind,
            partition,
            routing,
            is_keyed: false,
            order,
            window: None,
            grace_ms: 0,
            retention_ms: None,
            outputs,
            reads_table: false,
            is_table: false,
        }
    }

    pub(super) fn step(
        &self,
        context: &str,
        source: Step,
        mut expressions: Vec<Expression>,
    ) -> Step {
        let json = serde_json::to_string(self).expect("an operator has no map");
        let arguments = vec![Expression::String(json)];
        expressions.insert(
            0,
            Expression::Call(Call {
                name: FUNCTION.to_owned(),
                arguments,
                at: Location::default(),
            }),
        );
        Step::StreamFlatMap(FlatMapStep {
            properties: StepProperties::new(context),
            source: Box::new(source),
            table_functions: expressions,
        })
    }

    /// Whether each result waits for the watermark.
    pub fn waits(&self) -> bool {
        match self.kind {
            OperatorKind::FirstRow | OperatorKind::Over(_) | OperatorKind::TemporalJoin(_) => true,
            OperatorKind::WindowResults => !self.is_table,
            _ => self.window.is_some(),
        }
    }

    /// Whether it needs watermarks.
    pub fn has_clock(&self) -> bool {
        self.waits()
            || self.retention_ms.is_some()
            || matches!(&self.kind, OperatorKind::StreamJoin(join) if join.reach_ms != [None; 2])
    }

    /// Whether its rows keep their keys and partitions.
    pub fn keeps_key(&self) -> bool {
        matches!(self.kind, OperatorKind::Windows(_))
    }
}

impl Step {
    /// Returns the operator that this step stands for, and its expressions.
    pub fn operator(&self) -> Option<(Operator, &[Expression])> {
        let Self::StreamFlatMap(step) = self else {
            return None;
        };
        let [Expression::Call(call), expressions @ ..] = &step.table_functions[..] else {
            return None;
        };
        let (FUNCTION, [Expression::String(json)]) = (call.name.as_str(), &call.arguments[..])
        else {
            return None;
        };
        Some((serde_json::from_str(json).ok()?, expressions))
    }

    /// As [`inputs`](Self::inputs), but returns the two sides of an operator that joins.
    pub fn operands(&self) -> Vec<&Self> {
        let is_join = self.operator().is_some_and(|(it, _)| {
            matches!(
                it.kind,
                OperatorKind::StreamJoin(_) | OperatorKind::TemporalJoin(_)
            )
        });
        if is_join {
            self.inputs()[0].inputs()
        } else {
            self.inputs()
        }
    }

    /// Whether this step or one before it is an [`Operator`].
    pub fn has_operator(&self) -> bool {
        self.steps().iter().any(|step| step.operator().is_some())
    }
}

impl Plan {
    /// Whether it declares or reads a table of Debezium's change events.
    pub fn has_envelope(&self) -> bool {
        let steps = self
            .query_plan
            .iter()
            .flat_map(|query| query.physical_plan.steps());
        let read = steps
            .filter_map(Step::as_source)
            .map(|source| &source.formats);
        read.chain(self.created().map(|created| &created.formats))
            .any(|formats| formats.value_format.is_debezium())
    }
}
