//! Pure: finds the queries whose results can be far larger than their records.
//!
//! Each row has a budget of its own, so a batch of such rows could take all memory.
use ksql_plan::{plan::Step, text::Expression};

/// How many times as large as its record a value may be in a batch.
const MAX_GROWTH: usize = 32;
const UNBOUNDED: usize = usize::MAX;

pub(crate) fn has_large_results(plan: &Step) -> bool {
    let is_large = |expression: &Expression| growth(expression) > MAX_GROWTH;
    plan.steps().into_iter().any(|step| match step {
        Step::StreamSelect(it) | Step::TableSelect(it) => it
            .select_expressions
            .iter()
            .any(|it| is_large(&it.expression)),
        Step::StreamFlatMap(it) => it.table_functions.iter().any(is_large),
        Step::StreamSelectKey(it) | Step::TableSelectKey(it) => {
            it.key_expressions.iter().any(is_large)
        }
        Step::StreamGroupBy(it) | Step::TableGroupBy(it) => {
            it.group_by_expressions.iter().any(is_large)
        }
        _ => false,
    })
}

/// Estimates how many times as large as its record a value can be.
fn growth(expression: &Expression) -> usize {
    let mut sum = 0_usize;
    let mut largest = 0;
    expression.children(&mut |child| {
        let growth = growth(child);
        sum = sum.saturating_add(growth);
        largest = largest.max(growth);
    });

    let repeating = |text: &str| sum.max(1).saturating_mul(text.len().max(1));
    match expression {
        Expression::Column { .. } | Expression::Parameter(_) => 1,
        Expression::Case { .. } => largest,
        Expression::Lambda { body, .. } if body.has_column() => UNBOUNDED,
        Expression::Call(call) => match (call.name.to_uppercase().as_str(), &call.arguments[..]) {
            ("LPAD" | "RPAD", [_, Expression::Integer(..=1024), _]) | ("ARRAY_JOIN", [_]) => sum,
            ("REPLACE" | "REGEXP_REPLACE" | "ARRAY_JOIN", [.., Expression::String(text)]) => {
                repeating(text)
            }
            (
                "LPAD" | "RPAD" | "REPLACE" | "REGEXP_REPLACE" | "ARRAY_JOIN" | "GENERATE_SERIES"
                | "CUBE_EXPLODE" | "REDUCE",
                _,
            ) => UNBOUNDED,
            ("ENCODE" | "FROM_BYTES" | "TO_JSON_STRING" | "URL_ENCODE_PARAM", _) => {
                sum.max(1).saturating_mul(3)
            }
            _ => sum,
        },
        _ => sum,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ksql_plan::text::parse_expression;

    #[test]
    fn only_expressions_that_multiply_their_input_are_large() {
        for (text, is_large) in [
            ("CONCAT(a, '-', UCASE(b))", false),
            ("LPAD(REPLACE(a, ' ', '%20'), 10, '0')", false),
            ("TRANSFORM(a, x => x + 1)", false),
            ("UCASE(LPAD(a, n, '0'))", true),
            ("LPAD(a, 9000000, '0')", true),
            ("REPLACE(a, 'a', a)", true),
            (
                "REPLACE(REPLACE(a, 'a', 'aaaaaaaa'), 'a', 'aaaaaaaa')",
                true,
            ),
            ("TRANSFORM(a, x => b)", true),
        ] {
            assert_eq!(
                growth(&parse_expression(text).unwrap()) > MAX_GROWTH,
                is_large,
                "{text}"
            );
        }
    }
}
