//! The way of a stream's rows through joins with tables, up to an aggregation.
use super::infallible::is_infallible;
use crate::{
    algebra::{Expression, Join, JoinType, Node, Operation, Source, pruning::Builder},
    bind::intern,
};

/// What a column is computed from.
#[derive(Clone)]
pub(super) enum Lineage {
    Constant(Expression),
    /// This expression over the stream's row, which cannot fail.
    Stream(Expression),
    /// It does not depend on the stream's columns.
    Tables,
    /// It depends on them, and cannot be computed before the joins.
    Immovable,
}

impl Lineage {
    pub(super) fn over_stream(&self) -> Option<&Expression> {
        match self {
            Self::Constant(expression) | Self::Stream(expression) => Some(expression),
            Self::Tables | Self::Immovable => None,
        }
    }

    pub(super) fn reads_stream(&self) -> bool {
        matches!(self, Self::Stream(_) | Self::Immovable)
    }

    /// Returns it after a left join that can replace it with NULL. Only a bare column then has the
    /// value that a stream's row of NULLs would give it.
    fn padded(self) -> Self {
        match &self {
            Self::Constant(_) => Self::Tables,
            Self::Stream(expression) if expression.as_column().is_none() => Self::Immovable,
            _ => self,
        }
    }
}

pub(super) struct Path<'a> {
    /// The last node that only appends.
    pub stream: usize,
    pub stream_width: usize,
    /// The stream's columns by which it is joined.
    pub join_keys: Vec<usize>,
    /// Whether the stream is on the right side of a left join.
    pub pads_stream: bool,
    /// The columns at its end.
    pub columns: Vec<Lineage>,
    /// The nodes after the stream, each with the input by which the stream's rows come.
    steps: Vec<(&'a Node, usize)>,
}

impl<'a> Path<'a> {
    /// Finds the path that ends at a node, if only join keys and projections read the stream on it.
    pub(super) fn to(end: usize, nodes: &'a [Node], sources: &[Source]) -> Option<Self> {
        let mut steps = Vec::new();
        let mut stream = end;
        while !nodes[stream].is_append_only {
            // With a second reader, the joins would have to store the events anyway.
            let inputs = nodes.iter().flat_map(|it| &it.inputs);
            if inputs.filter(|it| **it == stream).count() > 1 {
                return None;
            }

            let node = &nodes[stream];
            let side = match &node.operation {
                Operation::Map(_) | Operation::Filter(_) => 0,
                Operation::Join(join) => stream_side(join, node, &nodes[..stream], sources)?,
                _ => return None,
            };
            steps.insert(0, (node, side));
            stream = node.inputs[side];
        }

        let stream_width = nodes[stream].width;
        let columns = (0..stream_width).map(|it| Lineage::Stream(Expression::column(it)));
        let mut path = Self {
            stream,
            stream_width,
            join_keys: Vec::new(),
            pads_stream: false,
            columns: columns.collect(),
            steps: Vec::new(),
        };
        for (node, side) in steps {
            path.follow(node, side)?;
        }
        (stream != end).then_some(path)
    }

    fn follow(&mut self, node: &'a Node, side: usize) -> Option<()> {
        self.steps.push((node, side));
        match &node.operation {
            Operation::Map(expressions) => self.columns = self.lineages(expressions),
            Operation::Filter(conditions) if !self.is_read_by(conditions) => {}
            Operation::Join(join) => self.follow_join(join, side)?,
            _ => return None,
        }
        Some(())
    }

    fn follow_join(&mut self, join: &Join, side: usize) -> Option<()> {
        for key in join.key_columns(side) {
            if self.columns[key].reads_stream() {
                intern(
                    &mut self.join_keys,
                    self.columns[key].over_stream()?.as_column()?,
                );
            }
        }
        if side == 1 && join.kind == JoinType::Left {
            self.pads_stream = true;
            self.columns = self.columns.drain(..).map(Lineage::padded).collect();
        }

        let mut sides = join.widths.map(|width| vec![Lineage::Tables; width]);
        sides[side] = std::mem::take(&mut self.columns);
        self.columns = sides.concat();
        if self.is_read_by(&join.conditions) {
            return None;
        }

        if join.kind == JoinType::Mark {
            self.columns.resize(join.widths[0] + 1, Lineage::Tables);
        }
        Some(())
    }

    fn is_read_by(&self, expressions: &[Expression]) -> bool {
        let mut read = expressions.iter().flat_map(Expression::columns);
        read.any(|it| self.columns[it].reads_stream())
    }

    fn lineages(&self, expressions: &[Expression]) -> Vec<Lineage> {
        let input = |it: &Lineage| it.over_stream().cloned().unwrap_or_else(Expression::null);
        let inputs = Vec::from_iter(self.columns.iter().map(input));

        let lineage = |expression: &Expression| {
            let mut read = expression.columns().into_iter();
            let can_move = is_infallible(&expression.0)
                && read.all(|it| self.columns[it].over_stream().is_some());
            let moved = expression.composed_with(&inputs).filter(|_| can_move);
            match (moved, self.is_read_by(std::slice::from_ref(expression))) {
                (Some(moved), true) => Lineage::Stream(moved),
                (Some(moved), false) => Lineage::Constant(moved),
                (None, true) => Lineage::Immovable,
                (None, false) => Lineage::Tables,
            }
        };
        expressions.iter().map(lineage).collect()
    }

    /// Repeats its steps with `groups`, which begins with the join keys, in place of the stream. Each
    /// new node has the original one's columns, and then all those of `groups`.
    pub(super) fn rebuild(&self, groups: usize, moved: &[usize], builder: &mut Builder) -> usize {
        let carried = builder.nodes[groups].width;
        let of_stream = (0..self.stream_width).map(|column| {
            let key = self.join_keys.iter().position(|it| *it == column);
            key.map_or_else(Expression::null, Expression::column)
        });
        let first = of_stream.chain((0..carried).map(Expression::column));
        let mut rows = builder.add(Operation::Map(first.collect()), vec![groups]);

        for &(node, side) in &self.steps {
            let end = builder.nodes[rows].width;
            let start = end - carried;
            let mut inputs = Vec::from_iter(node.inputs.iter().map(|it| moved[*it]));
            inputs[side] = rows;

            let mut operation = node.operation.clone();
            match &mut operation {
                Operation::Map(columns) => columns.extend((start..end).map(Expression::column)),
                Operation::Join(join) => widen(join, side, carried),
                _ => {}
            }
            rows = builder.add(operation, inputs);

            // A join has put the columns of its right side after the carried ones.
            if matches!(node.operation, Operation::Join(_)) && side == 0 {
                let order = (0..start)
                    .chain(end..node.width + carried)
                    .chain(start..end);
                let columns = order.map(Expression::column).collect();
                rows = builder.add(Operation::Map(columns), vec![rows]);
            }
        }
        rows
    }
}

/// Makes room for further columns at the end of one input.
fn widen(join: &mut Join, side: usize, count: usize) {
    let end: usize = join.widths[..=side].iter().sum();
    for condition in &mut join.conditions {
        *condition = condition.renumbered(&|it| if it < end { it } else { it + count });
    }
    join.widths[side] += count;
}

/// Returns the input of a join that reads a stream, if the other reads only tables. Watermarks can
/// free a join of two streams.
fn stream_side(join: &Join, node: &Node, earlier: &[Node], sources: &[Source]) -> Option<usize> {
    let mut reads_stream = Vec::<bool>::new();
    for node in earlier {
        reads_stream.push(match node.operation {
            Operation::Scan(source) => sources[source].is_append_only,
            _ => node.inputs.iter().any(|input| reads_stream[*input]),
        });
    }

    match (
        join.kind,
        [0, 1].map(|side| reads_stream[node.inputs[side]]),
    ) {
        _ if !join.timing.is_regular() => None,
        (JoinType::Inner | JoinType::Left | JoinType::Mark, [true, false]) => Some(0),
        (JoinType::Inner | JoinType::Left, [false, true]) => Some(1),
        _ => None,
    }
}
