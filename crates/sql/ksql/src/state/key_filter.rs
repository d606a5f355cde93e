//! Which keys of a table a pull query must read.
//!
//! The result may have too many keys, but never too few: the WHERE clause is applied to every row that is read.
use super::conversion::fitted;
use base::ColdSort;
use bytes::Bytes;
use ksql_plan::{
    catalogue::Source,
    eval::{Scope, Scratch, compile},
    functions::Functions,
    text::{Column, Comparison, Expression, SqlType},
};
use ksql_topology::topology::is_volatile;
use schema::data::Value;

/// With more combinations of values than this, only one side of an AND limits the keys.
const MAX_COMBINATIONS: usize = 100_000;

/// The keys from `from` to `to`, both included, in the order of their bytes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeySpan {
    pub from: Bytes,
    /// `None` if it has no end.
    pub to: Option<Bytes>,
}

impl KeySpan {
    const ALL: Self = Self {
        from: Bytes::new(),
        to: None,
    };

    pub fn only_key(&self) -> Option<&Bytes> {
        self.to.as_ref().filter(|to| **to == self.from)
    }
}

/// What a condition says about the value of one key column.
#[derive(Clone, Debug, Default)]
struct Bounds {
    equal: Option<Value>,
    at_least: Option<Value>,
    at_most: Option<Value>,
    prefix: Option<String>,
}

impl Bounds {
    /// Bounds that every value meets which meets both.
    fn and(&self, other: &Self) -> Self {
        let either =
            |own: &Option<Value>, other: &Option<Value>| own.clone().or_else(|| other.clone());
        Self {
            equal: either(&self.equal, &other.equal),
            at_least: either(&self.at_least, &other.at_least),
            at_most: either(&self.at_most, &other.at_most),
            prefix: self.prefix.clone().or_else(|| other.prefix.clone()),
        }
    }
}

/// Bounds for each key column.
type Alternative = Vec<Bounds>;

/// What an ad-hoc query says about the value of one key column.
#[derive(Default)]
pub struct KeyCondition {
    pub one_of: Option<Vec<Value>>,
    pub at_least: Option<Value>,
    pub at_most: Option<Value>,
}

/// The keys that can meet a condition.
#[derive(Clone, Debug)]
pub struct KeyFilter {
    /// `None` allows every key.
    alternatives: Option<Vec<Alternative>>,
    /// The type of the only key column.
    kind: Option<SqlType>,
}

impl KeyFilter {
    pub fn new(condition: Option<&Expression>, source: &Source) -> Self {
        let keys: Vec<&Column> = source.schema.key().collect();
        let kind = if let [key] = keys[..] {
            Some(key.kind.clone())
        } else {
            None
        };
        Self {
            alternatives: condition.and_then(|condition| alternatives(condition, &keys)),
            kind,
        }
    }

    pub fn of_columns(source: &Source, condition: &dyn Fn(&Column) -> KeyCondition) -> Self {
        let mut all = vec![Alternative::new()];
        for KeyCondition {
            one_of,
            at_least,
            at_most,
        } in source.schema.key().map(condition)
        {
            let choices = match one_of
                .filter(|values| values.len().saturating_mul(all.len()) <= MAX_COMBINATIONS)
            {
                Some(values) => values
                    .into_iter()
                    .map(|value| Bounds {
                        equal: Some(value),
                        ..Bounds::default()
                    })
                    .collect(),
                None => vec![Bounds {
                    at_least,
                    at_most,
                    ..Bounds::default()
                }],
            };

            for before in std::mem::take(&mut all) {
                all.extend(
                    choices
                        .chunks(1)
                        .map(|choice| [&before[..], choice].concat()),
                );
            }
        }

        Self {
            alternatives: source.schema.key().next().map(|_| all),
            ..Self::new(None, source)
        }
    }

    /// Whether it names each key.
    pub fn is_lookup(&self) -> bool {
        self.alternatives
            .as_ref()
            .is_some_and(|all| all.iter().flatten().all(|bounds| bounds.equal.is_some()))
    }

    /// Returns what to read of a store whose keys `encode` writes, in order and without overlaps.
    pub fn spans(&self, encode: &dyn Fn(&[Value]) -> Option<Bytes>) -> Vec<KeySpan> {
        let mut spans = Vec::new();
        for alternative in self.alternatives.iter().flatten() {
            let key: Option<Vec<Value>> = alternative
                .iter()
                .map(|bounds| bounds.equal.clone())
                .collect();
            match key.and_then(|key| encode(&key)) {
                Some(key) => spans.push(KeySpan {
                    from: key.clone(),
                    to: Some(key),
                }),
                None => match self
                    .kind
                    .as_ref()
                    .and_then(|kind| ranges(&alternative[0], kind, encode))
                {
                    Some(ranges) => spans.extend(ranges),
                    None => return vec![KeySpan::ALL],
                },
            }
        }

        if self.alternatives.is_none() {
            return vec![KeySpan::ALL];
        }
        spans.retain(|span| span.to.as_ref().is_none_or(|to| span.from <= *to));
        spans.cold_sort();
        spans.dedup_by(|next, span| {
            let overlaps = span.to.as_ref().is_none_or(|to| next.from <= *to);
            if overlaps {
                span.to = span
                    .to
                    .take()
                    .zip(next.to.take())
                    .map(|(to, other)| to.max(other));
            }
            overlaps
        });
        spans
    }
}

/// Returns the bytes of a range of keys. `None` unless the store writes them as Kafka's serializers do, which keep their order.
fn ranges(
    bounds: &Bounds,
    kind: &SqlType,
    encode: &dyn Fn(&[Value]) -> Option<Bytes>,
) -> Option<Vec<KeySpan>> {
    let writes =
        |value: Value, expected: &[u8]| encode(&[value]).is_some_and(|bytes| bytes == expected);
    match kind {
        SqlType::String if writes("a\"".into(), b"a\"") => Some(vec![text_range(bounds)]),
        SqlType::Integer if writes(Value::Int32(-2), &(-2_i32).to_be_bytes()) => {
            Some(number_ranges(bounds, (i32::MIN.into(), i32::MAX.into()), 4))
        }
        SqlType::Bigint if writes(Value::Int64(-2), &(-2_i64).to_be_bytes()) => {
            Some(number_ranges(bounds, (i64::MIN, i64::MAX), 8))
        }
        _ => None,
    }
}

fn text_range(bounds: &Bounds) -> KeySpan {
    if let Some(prefix) = &bounds.prefix {
        // No text has this byte.
        let to = [prefix.as_bytes(), &[u8::MAX]].concat().into();
        return KeySpan {
            from: prefix.clone().into(),
            to: Some(to),
        };
    }

    let bytes = |bound: &Option<Value>| match bound {
        // From here on, UTF-8 and Java's UTF-16 have different orders.
        Some(Value::String(text)) if text.chars().all(|letter| letter < '\u{E000}') => {
            Some(Bytes::copy_from_slice(text.as_bytes()))
        }
        _ => None,
    };
    KeySpan {
        from: bytes(&bounds.at_least).unwrap_or_default(),
        to: bytes(&bounds.at_most),
    }
}

/// The bytes of negative numbers come after those of the others.
fn number_ranges(bounds: &Bounds, (min, max): (i64, i64), width: usize) -> Vec<KeySpan> {
    let number = |bound: &Option<Value>| bound.as_ref().and_then(Value::as_i64);
    let from = number(&bounds.at_least).unwrap_or(min);
    let to = number(&bounds.at_most).unwrap_or(max);
    let bytes = |number: i64| Bytes::copy_from_slice(&number.to_be_bytes()[8 - width..]);
    let halves = [(from.max(0), to), (from, to.min(-1))]
        .into_iter()
        .filter(|(from, to)| from <= to);
    halves
        .map(|(from, to)| KeySpan {
            from: bytes(from),
            to: Some(bytes(to)),
        })
        .collect()
}

/// Returns alternatives, one of which every row meets that meets the condition. `None` if it does not limit the keys.
fn alternatives(condition: &Expression, keys: &[&Column]) -> Option<Vec<Alternative>> {
    let position = |side: &Expression| keys.iter().position(|key| is_column(side, &key.name));
    let value_of = |index: usize, side: &Expression| constant(side, &keys[index].kind);
    let only = |index: usize, bounds: Bounds| {
        let mut alternative = vec![Bounds::default(); keys.len()];
        alternative[index] = bounds;
        alternative
    };
    let any = Bounds::default;

    match condition {
        Expression::Logical {
            or: true,
            left,
            right,
            ..
        } => {
            let mut all = alternatives(left, keys)?;
            all.extend(alternatives(right, keys)?);
            Some(all)
        }
        Expression::Logical { left, right, .. } => {
            match (alternatives(left, keys), alternatives(right, keys)) {
                (Some(left), Some(right))
                    if left.len().saturating_mul(right.len()) <= MAX_COMBINATIONS =>
                {
                    let both = |left: &Alternative, right: &Alternative| {
                        left.iter()
                            .zip(right)
                            .map(|(left, right)| left.and(right))
                            .collect()
                    };
                    Some(
                        left.iter()
                            .flat_map(|left| right.iter().map(move |right| both(left, right)))
                            .collect(),
                    )
                }
                (left, right) => left.or(right),
            }
        }
        Expression::Comparison {
            operator,
            left,
            right,
            ..
        } => {
            let (index, other, is_left) = match (position(left), position(right)) {
                (Some(index), _) => (index, right, true),
                (None, index) => (index?, left, false),
            };
            let value = Some(value_of(index, other)?);
            let bounds = match (operator, is_left) {
                (Comparison::Equal, _) => Bounds {
                    equal: value,
                    ..any()
                },
                (Comparison::Greater | Comparison::GreaterOrEqual, true)
                | (Comparison::Less | Comparison::LessOrEqual, false) => Bounds {
                    at_least: value,
                    ..any()
                },
                (Comparison::Greater | Comparison::GreaterOrEqual, false)
                | (Comparison::Less | Comparison::LessOrEqual, true) => Bounds {
                    at_most: value,
                    ..any()
                },
                _ => return None,
            };
            Some(vec![only(index, bounds)])
        }
        Expression::Between { value, from, to } => {
            let index = position(value)?;
            Some(vec![only(
                index,
                Bounds {
                    at_least: value_of(index, from),
                    at_most: value_of(index, to),
                    ..any()
                },
            )])
        }
        Expression::In { value, list } => {
            let index = position(value)?;
            list.iter()
                .map(|item| {
                    Some(only(
                        index,
                        Bounds {
                            equal: Some(value_of(index, item)?),
                            ..any()
                        },
                    ))
                })
                .collect()
        }
        Expression::Like {
            value,
            pattern,
            escape,
        } => {
            let (index, Expression::String(pattern)) = (position(value)?, &**pattern) else {
                return None;
            };
            let prefix = pattern
                .split(['%', '_', escape.unwrap_or('%')])
                .next()
                .map(str::to_owned);
            Some(vec![only(index, Bounds { prefix, ..any() })])
        }
        _ => None,
    }
}

/// Returns the value of a key column that is equal to an expression, if the expression is constant and no other one is.
fn constant(expression: &Expression, kind: &SqlType) -> Option<Value> {
    if is_volatile(expression) || !has_one_form(kind) {
        return None;
    }
    let program = compile(expression, &Scope::new(&[], Functions::built_in())).ok()?;
    let from = program.kind.as_ref()?;
    let is_whole = |kind: &SqlType| matches!(kind, SqlType::Integer | SqlType::Bigint);
    // Other conversions may round, or compare in another way than the condition does.
    if from != kind && !(is_whole(from) && is_whole(kind)) {
        return None;
    }
    let value = program.run(&[], &mut Scratch::new(0, 0)).ok()?;
    fitted(value, from, kind)
        .ok()?
        .filter(|value| !value.is_null())
}

/// Whether equal values of a type have equal bytes.
fn has_one_form(kind: &SqlType) -> bool {
    match kind {
        SqlType::Double | SqlType::Decimal { .. } | SqlType::Map(..) | SqlType::Named(_) => false,
        SqlType::Array(item) => has_one_form(item),
        SqlType::Struct(fields) => fields.iter().all(|field| has_one_form(&field.kind)),
        _ => true,
    }
}

pub fn is_column(expression: &Expression, wanted: &str) -> bool {
    matches!(expression, Expression::Column { name, .. } if name == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ksql_plan::text::{Field, parse_columns, parse_expression};
    use ksql_topology::format::Codec;

    /// Checks the spans as `from..to`, with the bytes escaped.
    #[track_caller]
    fn check(columns: &str, condition: &str, expected: &[&str]) {
        let columns = parse_columns(columns).unwrap();
        let alternatives = alternatives(
            &parse_expression(condition).unwrap(),
            &columns.iter().collect::<Vec<_>>(),
        );
        let filter = KeyFilter {
            alternatives,
            kind: (columns.len() == 1).then(|| columns[0].kind.clone()),
        };
        let fields = columns.iter().map(|it| Field {
            name: it.name.clone(),
            kind: it.kind.clone(),
        });
        let codec = Codec::internal_key(fields.collect());
        let show = |span: &KeySpan| match (span.only_key(), &span.to) {
            (Some(key), _) => key.escape_ascii().to_string().replace("\\\"", ""),
            (None, to) => {
                format!(
                    "{}..{}",
                    span.from.escape_ascii(),
                    to.clone().unwrap_or_default().escape_ascii()
                )
            }
        };

        let spans = filter.spans(&|key| Some(codec.write(Some(key)).ok()??.into()));
        assert_eq!(
            spans.iter().map(show).collect::<Vec<_>>(),
            expected,
            "{condition}"
        );
    }

    #[test]
    fn conditions_on_keys_limit_what_is_read() {
        check("K STRING", "k = 'a' AND v > 1", &["a"]);
        check(
            "K STRING",
            "k IN ('b', 'a', 'b') OR 'c' = k",
            &["a", "b", "c"],
        );
        check("K STRING", "k > 'b' AND 'd' >= k", &["b..d"]);
        check(
            "K STRING",
            "k BETWEEN 'b' AND 'd' OR k = 'c' OR k >= 'x'",
            &["b..d", "x.."],
        );
        check("K STRING", "k BETWEEN 'd' AND 'b'", &[]);
        check("K STRING", "k LIKE 'ab_c%'", &["ab..ab\\xff"]);
        check(
            "K INT",
            "k BETWEEN -2 AND 1",
            &[
                r"\x00\x00\x00\x00..\x00\x00\x00\x01",
                r"\xff\xff\xff\xfe..\xff\xff\xff\xff",
            ],
        );
        check(
            "K BIGINT",
            "k = 1 + 1",
            &[r"\x00\x00\x00\x00\x00\x00\x00\x02"],
        );
        check(
            "A INT, B INT",
            "a IN (1, 2) AND b = 3",
            &["{A:1,B:3}", "{A:2,B:3}"],
        );
    }

    #[test]
    fn other_conditions_read_everything() {
        for condition in [
            "k = 1 OR v = 2",
            "k <> 1",
            "NOT (k = 1)",
            "k = v",
            "k < 1.5",
            "k < UNIX_TIMESTAMP()",
        ] {
            check("K BIGINT", condition, &[".."]);
        }
        check("A INT, B INT", "a = 1", &[".."]);
        check("K DOUBLE", "k = 0e0", &[".."]);
    }
}
