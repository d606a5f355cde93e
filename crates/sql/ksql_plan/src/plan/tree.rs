//! Walks the steps of a plan, and says how UNION ALL is stored.
//!
//! [`Step`] has only the variants of ksqlDB. So a union is stored as a step that no
//! join can be: a full outer join of a stream with a table, without a key column.
use super::{JoinType, SourceStep, Step, StepProperties, TableJoinStep};

/// Ends the name of the projection of a subquery that has aggregates and no GROUP BY.
pub(super) const TOTAL: &str = "/Total";

impl Step {
    /// Returns this step and all steps before it.
    pub fn steps(&self) -> Vec<&Self> {
        std::iter::once(self)
            .chain(self.inputs().into_iter().flat_map(Self::steps))
            .collect()
    }

    /// Whether this is the projection of a subquery with aggregates and without GROUP BY, which has
    /// one row.
    pub fn is_total(&self) -> bool {
        matches!(self, Self::TableSelect(it) if it.properties.query_context.ends_with(TOTAL))
    }

    /// Returns the step with the rows of both inputs, which have the same columns and key columns.
    pub(super) fn union(context: String, left: Self, right: Self) -> Self {
        Self::StreamTableJoin(TableJoinStep {
            properties: StepProperties::new(context),
            join_type: JoinType::Outer,
            key_col_name: String::new(),
            internal_formats: None,
            left_source: Box::new(left),
            right_source: Box::new(right),
        })
    }

    /// Returns the two inputs if this step is a UNION ALL.
    pub fn union_inputs(&self) -> Option<(&Self, &Self)> {
        match self {
            Self::StreamTableJoin(it)
                if it.join_type == JoinType::Outer && it.key_col_name.is_empty() =>
            {
                Some((&it.left_source, &it.right_source))
            }
            _ => None,
        }
    }

    /// Returns the steps that this step reads.
    pub fn inputs(&self) -> Vec<&Self> {
        match self {
            Self::StreamSource(_)
            | Self::WindowedStreamSource(_)
            | Self::TableSourceV1(_)
            | Self::TableSource(_)
            | Self::WindowedTableSource(_) => vec![],
            Self::StreamFilter(it) | Self::TableFilter(it) => vec![&it.source],
            Self::StreamFlatMap(it) => vec![&it.source],
            Self::StreamSelect(it) | Self::TableSelect(it) => vec![&it.source],
            Self::StreamSelectKeyV1(it) | Self::StreamSelectKey(it) | Self::TableSelectKey(it) => {
                vec![&it.source]
            }
            Self::StreamGroupByV1(it)
            | Self::StreamGroupBy(it)
            | Self::TableGroupByV1(it)
            | Self::TableGroupBy(it) => vec![&it.source],
            Self::StreamGroupByKey(it) => vec![&it.source],
            Self::StreamAggregate(it)
            | Self::StreamWindowedAggregate(it)
            | Self::TableAggregate(it) => {
                vec![&it.source]
            }
            Self::StreamStreamJoin(it) => vec![&it.left_source, &it.right_source],
            Self::StreamTableJoin(it) | Self::TableTableJoin(it) => {
                vec![&it.left_source, &it.right_source]
            }
            Self::ForeignKeyJoin(it) => vec![&it.left_source, &it.right_source],
            Self::StreamSink(it) | Self::TableSink(it) => vec![&it.source],
            Self::TableSuppress(it) => vec![&it.source],
        }
    }

    pub(super) fn parts_mut(&mut self) -> (&mut StepProperties, Vec<&mut Self>) {
        match self {
            Self::StreamSource(it)
            | Self::WindowedStreamSource(it)
            | Self::TableSourceV1(it)
            | Self::TableSource(it)
            | Self::WindowedTableSource(it) => (&mut it.properties, vec![]),
            Self::StreamFilter(it) | Self::TableFilter(it) => {
                (&mut it.properties, vec![&mut it.source])
            }
            Self::StreamFlatMap(it) => (&mut it.properties, vec![&mut it.source]),
            Self::StreamSelect(it) | Self::TableSelect(it) => {
                (&mut it.properties, vec![&mut it.source])
            }
            Self::StreamSelectKeyV1(it) | Self::StreamSelectKey(it) | Self::TableSelectKey(it) => {
                (&mut it.properties, vec![&mut it.source])
            }
            Self::StreamGroupByV1(it)
            | Self::StreamGroupBy(it)
            | Self::TableGroupByV1(it)
            | Self::TableGroupBy(it) => (&mut it.properties, vec![&mut it.source]),
            Self::StreamGroupByKey(it) => (&mut it.properties, vec![&mut it.source]),
            Self::StreamAggregate(it)
            | Self::StreamWindowedAggregate(it)
            | Self::TableAggregate(it) => (&mut it.properties, vec![&mut it.source]),
            Self::StreamStreamJoin(it) => (
                &mut it.properties,
                vec![&mut it.left_source, &mut it.right_source],
            ),
            Self::StreamTableJoin(it) | Self::TableTableJoin(it) => (
                &mut it.properties,
                vec![&mut it.left_source, &mut it.right_source],
            ),
            Self::ForeignKeyJoin(it) => (
                &mut it.properties,
                vec![&mut it.left_source, &mut it.right_source],
            ),
            Self::StreamSink(it) | Self::TableSink(it) => {
                (&mut it.properties, vec![&mut it.source])
            }
            Self::TableSuppress(it) => (&mut it.properties, vec![&mut it.source]),
        }
    }

    /// Returns the number of steps on the longest way to a source.
    pub(super) fn height(&self) -> usize {
        1 + self
            .inputs()
            .into_iter()
            .map(Self::height)
            .max()
            .unwrap_or_default()
    }

    /// Puts a prefix before the names of this step and all before it.
    pub(super) fn prefix_names(&mut self, prefix: &str) {
        let (properties, inputs) = self.parts_mut();
        properties.query_context.insert_str(0, prefix);
        inputs
            .into_iter()
            .for_each(|input| input.prefix_names(prefix));
    }

    /// Returns the topic that this step reads, if it is a source.
    pub fn as_source(&self) -> Option<&SourceStep> {
        match self {
            Self::StreamSource(it)
            | Self::WindowedStreamSource(it)
            | Self::TableSourceV1(it)
            | Self::TableSource(it)
            | Self::WindowedTableSource(it) => Some(it),
            _ => None,
        }
    }

    /// The topics that this step and those before it read.
    pub fn topics(&self) -> Vec<&str> {
        self.sources()
            .into_iter()
            .map(|(_, source)| source.topic_name.as_str())
            .collect()
    }

    /// Those of [`Step::topics`] that are read as tables.
    pub fn table_topics(&self) -> Vec<&str> {
        let is_table =
            |step: &Self| !matches!(step, Step::StreamSource(_) | Step::WindowedStreamSource(_));
        let tables = self
            .sources()
            .into_iter()
            .filter(|(step, _)| is_table(step));
        tables
            .map(|(_, source)| source.topic_name.as_str())
            .collect()
    }

    /// Whether this step or one before it keeps state, as aggregates, joins and tables do.
    pub fn has_state(&self) -> bool {
        match self {
            Step::StreamSource(_) | Step::WindowedStreamSource(_) => false,
            Step::StreamFilter(it) => it.source.has_state(),
            Step::StreamFlatMap(it) => {
                it.source.has_state() || self.operator().is_some_and(|(it, _)| !it.keeps_key())
            }
            Step::StreamSelect(it) => it.source.has_state(),
            Step::StreamSelectKeyV1(it) | Step::StreamSelectKey(it) => it.source.has_state(),
            Step::StreamSink(it) => it.source.has_state(),
            _ => true,
        }
    }

    fn sources(&self) -> Vec<(&Self, &SourceStep)> {
        self.steps()
            .into_iter()
            .filter_map(|step| Some((step, step.as_source()?)))
            .collect()
    }
}
