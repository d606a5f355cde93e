//! Carries the *origin* of each row to the result, as a further column before all others.
//!
//! The reader of a stream provides it as bytes, which no operation looks into. A join passes on that
//! of its left row. A closed group has its closing time instead, and any other row has NULL.
use super::{ExpiryScope, Expression, Node, Operation, scalar::null};
use std::collections::BTreeMap;

/// Returns the same graph, with origins on the way from the events to the result.
pub(super) fn carry(nodes: &[Node]) -> Vec<Node> {
    let carriers = carriers(nodes);
    let mut builder = Builder::default();
    let mut moved = Vec::new();

    for (node, is_carrier) in nodes.iter().zip(&carriers) {
        // The origin of a group begins after its `Close`.
        let closing_time = match node.operation {
            Operation::Close(column) if *is_carrier && !carriers[node.inputs[0]] => Some(column),
            _ => None,
        };
        let passes_origin = *is_carrier && closing_time.is_none();
        let carrying_ports = if passes_origin {
            origin_inputs(node).len()
        } else {
            0
        };

        let mut node = node.clone();
        for (port, input) in node.inputs.iter_mut().enumerate() {
            *input = builder.adapt(moved[*input], port < carrying_ports);
        }
        if passes_origin {
            shift_columns(&mut node);
        }

        let added = builder.push(node);
        moved.push(match closing_time {
            Some(column) => builder.replace_origin(added, Some(Expression::column(column))),
            None => added,
        });
    }

    builder.adapt(moved[nodes.len() - 1], true);
    builder.nodes
}

/// Returns for each node whether its rows have an origin that the result needs.
fn carriers(nodes: &[Node]) -> Vec<bool> {
    let mut has_origin = Vec::<bool>::new();
    for node in nodes {
        has_origin.push(match node.operation {
            Operation::Scan(_) | Operation::Close(_) => node.is_append_only,
            _ => origin_inputs(node).iter().any(|input| has_origin[*input]),
        });
    }

    let mut carriers = vec![false; nodes.len()];
    carriers[nodes.len() - 1] = has_origin[nodes.len() - 1];
    for (index, node) in nodes.iter().enumerate().rev() {
        for input in origin_inputs(node) {
            carriers[*input] |= carriers[index] && has_origin[*input];
        }
    }
    carriers
}

/// Returns the inputs whose origins a node can pass on.
fn origin_inputs(node: &Node) -> &[usize] {
    match node.operation {
        Operation::Scan(_) | Operation::OneRow | Operation::Clock(_) | Operation::Aggregate(_) => {
            &[]
        }
        Operation::Union => &node.inputs,
        _ => &node.inputs[..1],
    }
}

/// Makes room for the origin in a node and in its first input.
fn shift_columns(node: &mut Node) {
    let shifted = |column: usize| column + 1;
    node.operation.renumber(&shifted);
    match &mut node.operation {
        Operation::Map(expressions) => expressions.insert(0, Expression::column(0)),
        Operation::Join(join) => {
            join.widths[0] += 1;
            if let Some(interval) = &mut join.interval {
                interval.columns[0] += 1;
            }
            // The right keys count within their own input, which has not changed.
            join.keys.iter_mut().for_each(|key| key.columns[1] -= 1);
        }
        _ => {}
    }

    for expiry in &mut node.expiries {
        match &mut expiry.scope {
            ExpiryScope::Row(1..) => continue,
            ExpiryScope::Row(0) => {}
            ExpiryScope::Group(columns) => columns.iter_mut().for_each(|it| *it += 1),
        }
        for deadline in &mut expiry.deadlines {
            deadline.time = deadline.time.renumbered(&shifted);
        }
    }

    node.keys.iter_mut().flatten().for_each(|it| *it += 1);
    node.width += 1;
    node.has_origin = true;
}

#[derive(Default)]
struct Builder {
    nodes: Vec<Node>,
    /// For a node: the one that has the same rows, but differs in having an origin.
    adapters: BTreeMap<usize, usize>,
}

impl Builder {
    fn push(&mut self, node: Node) -> usize {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Returns a node with the rows of this one, with or without an origin.
    fn adapt(&mut self, node: usize, wants_origin: bool) -> usize {
        if self.nodes[node].has_origin == wants_origin {
            return node;
        }
        if let Some(known) = self.adapters.get(&node) {
            return *known;
        }

        let adapter = self.replace_origin(node, wants_origin.then(|| Expression(null())));
        self.adapters.insert(node, adapter);
        adapter
    }

    fn replace_origin(&mut self, input: usize, origin: Option<Expression>) -> usize {
        let has_origin = origin.is_some();
        let columns = usize::from(self.nodes[input].has_origin)..self.nodes[input].width;
        let values = origin.into_iter().chain(columns.map(Expression::column));
        let map = Node::new(
            Operation::Map(values.collect()),
            vec![input],
            &self.nodes,
            &[],
        );
        self.push(Node { has_origin, ..map })
    }
}
