//! Evaluates as much of Prometheus' query language as the documented alerts use. Anything else is a
//! panic.
//!
//! There are two scrapes. `delta` and `rate` compare them, as if the earlier one lay at the start
//! of the range.
use std::collections::BTreeMap;

pub(super) type Labels = BTreeMap<String, String>;
/// Samples by the name of their metric.
pub(super) type Scrape = BTreeMap<String, Vector>;
pub(super) type Vector = BTreeMap<Labels, f64>;

/// Splits `name{key="value",...}`.
pub(super) fn series(text: &str) -> (&str, Labels) {
    let (name, labels) = text.split_once('{').unwrap_or((text, ""));
    let pairs = labels
        .split("\",")
        .filter_map(|pair| pair.split_once("=\""));
    (
        name,
        pairs
            .map(|(key, value)| (key.to_owned(), value.trim_end_matches("\"}").to_owned()))
            .collect(),
    )
}

pub(super) fn evaluate(expression: &str, earlier: &Scrape, now: &Scrape) -> Vector {
    let of = |part| evaluate(part, earlier, now);
    if let Some((left, right)) = expression.rsplit_once(" or ") {
        return of(right).into_iter().chain(of(left)).collect();
    }

    if let Some((left, right)) = expression.rsplit_once(" and ") {
        let right = of(right);
        return of(left)
            .into_iter()
            .filter(|(labels, _)| right.contains_key(labels))
            .collect();
    }

    type Comparison = fn(&f64, &f64) -> bool;
    let comparisons: [(&str, Comparison); 4] = [
        (" == ", f64::eq),
        (" != ", f64::ne),
        (" > ", f64::gt),
        (" < ", f64::lt),
    ];

    for (operator, holds) in comparisons {
        if let Some((left, bound)) = expression.rsplit_once(operator) {
            let bound = bound.parse().unwrap();
            return of(left)
                .into_iter()
                .filter(|(_, value)| holds(value, &bound))
                .collect();
        }
    }

    if let Some((left, right)) = expression.rsplit_once(" / ") {
        return combine(of(left), &of(right), |left, right| left / right);
    }
    let Some((function, argument)) = expression
        .strip_suffix(')')
        .and_then(|call| call.split_once('('))
    else {
        return select(expression, now);
    };

    let aggregate = |fold: fn(f64, f64) -> f64| {
        of(argument)
            .into_values()
            .reduce(fold)
            .map(|value| (Labels::new(), value))
            .into_iter()
            .collect()
    };

    match (
        function,
        argument
            .strip_suffix("m]")
            .and_then(|range| range.split_once('[')),
    ) {
        ("sum", None) => aggregate(|sum, value| sum + value),
        ("max", None) => aggregate(f64::max),
        ("delta" | "rate", Some((selector, minutes))) => {
            let seconds = if function == "rate" {
                60.0 * minutes.parse::<f64>().unwrap()
            } else {
                1.0
            };
            combine(
                select(selector, now),
                &select(selector, earlier),
                |now, earlier| (now - earlier) / seconds,
            )
        }
        _ => panic!("cannot evaluate `{expression}`"),
    }
}

/// Combines the samples that have the same labels.
fn combine(left: Vector, right: &Vector, operation: impl Fn(f64, f64) -> f64) -> Vector {
    let pair = |(labels, value)| {
        right
            .get(&labels)
            .map(|other| (labels, operation(value, *other)))
    };
    left.into_iter().filter_map(pair).collect()
}

/// A label that a sample lacks matches the empty text.
fn select(selector: &str, scrape: &Scrape) -> Vector {
    let (name, wanted) = series(selector);
    assert!(
        name.chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_'),
        "cannot evaluate `{selector}`"
    );
    let mut samples = scrape.get(name).cloned().unwrap_or_default();
    samples.retain(|labels, _| {
        wanted
            .iter()
            .all(|(key, value)| labels.get(key).map_or("", |found| found) == value)
    });
    samples
}
