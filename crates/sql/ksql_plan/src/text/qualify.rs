//! QUALIFY. `SELECT a FROM s QUALIFY c` is read as `SELECT * FROM (SELECT a FROM s) WHERE c`, whose
//! subquery also selects what the condition needs.
use super::{Expression, Over, Query, Relation, SelectItem, lexer::Kind, parser::Parser};

/// How the names of those further columns begin. A `*` leaves them out.
pub(crate) const QUALIFY_COLUMN: &str = "KSQL_QUALIFY_";

impl Parser<'_> {
    /// Whether the clause begins here. Before another clause, the word is an alias.
    pub(super) fn at_qualify(&self) -> bool {
        let next = self.peek_at(1);
        let after = self.peek_at(2);
        let is_operand = (Self::is_name(next)
            || next.text.starts_with(|it: char| it.is_ascii_digit()))
            && (after.kind == Kind::Symbol
                || ["BETWEEN", "IN", "IS", "NOT"]
                    .iter()
                    .any(|word| after.is(word)));
        self.peek().is("QUALIFY")
            && (next.is("(") || next.is("NOT") || next.is("CASE") || is_operand)
    }
}

/// Returns a query that keeps the results of another for which a condition holds.
pub(super) fn qualified(mut query: Query, condition: &Expression) -> Query {
    let aliases: Vec<(Expression, String)> = query
        .select
        .iter()
        .filter_map(|item| match item {
            SelectItem::Expression { value, alias, .. } => Some((value.clone(), alias.clone()?)),
            _ => None,
        })
        .collect();

    let is_alias = |part: &Expression| matches!(part, Expression::Column { source: None, name, .. } if aliases.iter().any(|(_, alias)| alias == name));
    let at = query.at;
    let mut selected = aliases.clone();
    let filter = condition.rewrite(&mut |part| {
        let is_input = (part.has_column()
            || matches!(part, Expression::Call(call) if call.arguments.is_empty()))
            && !part.any(&|it| Over::is(it) || is_alias(it));
        if !is_input && !Over::is(part) {
            return None;
        }
        if let Some((_, name)) = selected.iter().find(|(value, _)| value == part) {
            return Some(Expression::column(name));
        }
        let name = format!("{QUALIFY_COLUMN}{}", selected.len());
        selected.push((part.clone(), name.clone()));
        Some(Expression::column(name))
    });

    let further = selected.into_iter().skip(aliases.len());
    query
        .select
        .extend(further.map(|(value, name)| SelectItem::Expression {
            value,
            alias: Some(name),
            at,
        }));

    let alias = query.from.alias.clone();
    Query {
        filter: Some(filter),
        ..Query::all_of(Relation::of_queries(&[query], alias, at))
    }
}
