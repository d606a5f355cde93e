//! Deviations and correlations of integers from exact sums.
//!
//! A table takes rows away again. With doubles, a huge value that was corrected would leave its
//! rounding error for good.
use super::{Aggregation, Result, Step, field};
use crate::text::SqlType;
use num_bigint::BigInt;
use schema::data::{Decimal, Value};
use std::sync::Arc;

/// The count, and the sums of x, y, x², y² and xy.
type Sums = [BigInt; 6];

/// Enough for a sum of squares of BIGINT values.
const DIGITS: u32 = 60;

impl Aggregation {
    /// Returns the form of a function for the rows of a table, which have these arguments. It
    /// cannot merge states.
    ///
    /// The sums follow the usual state. A state of ksqlDB or of an earlier release lacks them, and
    /// goes on without.
    #[must_use]
    pub fn for_table(self, function: &str, arguments: &[Option<SqlType>]) -> Self {
        let result: fn(&Sums) -> f64 = match function {
            "STDDEV_SAMP" => variance,
            "STDDEV_SAMPLE" => |sums| variance(sums).sqrt(),
            "CORRELATION" => correlation,
            _ => return self,
        };
        let are_integers = arguments
            .iter()
            .all(|kind| matches!(kind, Some(SqlType::Integer | SqlType::Bigint)));
        let (SqlType::Struct(fields), true) = (&self.state, are_integers) else {
            return self;
        };

        let sums = field(
            "SUMS",
            SqlType::array(SqlType::Decimal {
                precision: DIGITS,
                scale: 0,
            }),
        );

        let width = fields.len();
        let state = SqlType::Struct(fields.iter().cloned().chain([sums]).collect());
        let usual = Arc::new(self);
        let step = |sign: i64| -> Step {
            let usual = Arc::clone(&usual);
            Box::new(move |state, arguments, _| {
                changed(&usual, split(&state, width), arguments, sign)
            })
        };
        Self {
            state,
            result: SqlType::Double,
            start: joined(&usual.start, Sums::default()),
            add: step(1),
            undo: Some(step(-1)),
            can_merge: false,
            merge: Box::new(|_, _| Err("a table has no sessions".into())),
            finish: Box::new(move |state| match split(state, width) {
                (_, Some(sums)) => Ok(Value::Float64(result(&sums))),
                (state, None) => usual.finish(&state),
            }),
        }
    }
}

fn changed(
    usual: &Aggregation,
    (state, sums): (Value, Option<Sums>),
    arguments: &[Value],
    sign: i64,
) -> Result<Value> {
    let Some(mut sums) = sums else {
        return if sign > 0 {
            usual.add(state, arguments, 0)
        } else {
            usual.undo(state, arguments)
        };
    };
    if let [Some(x), Some(y)] =
        [arguments.first(), arguments.last()].map(|it| it?.as_i64().map(i128::from))
    {
        for (sum, term) in sums.iter_mut().zip([1, x, y, x * x, y * y, x * y]) {
            *sum += term * i128::from(sign);
        }
    }
    Ok(joined(&state, sums))
}

fn split(state: &Value, width: usize) -> (Value, Option<Sums>) {
    let parts = state.as_struct().unwrap_or_default();
    let sums = parts
        .get(width)
        .and_then(Value::as_array)
        .unwrap_or_default()
        .iter();
    let sums: Vec<BigInt> = sums
        .filter_map(|sum| Some(sum.to_decimal()?.unscaled().into_owned()))
        .collect();
    (
        Value::Struct(parts.iter().take(width).cloned().collect()),
        sums.try_into().ok(),
    )
}

fn joined(usual: &Value, sums: Sums) -> Value {
    let sums = Value::array(sums.map(|sum| Decimal::from_bigint(sum, 0).into()));
    Value::Struct(
        usual
            .as_struct()
            .unwrap_or_default()
            .iter()
            .cloned()
            .chain([sums])
            .collect(),
    )
}

fn double(number: BigInt) -> f64 {
    Decimal::from_bigint(number, 0).to_f64()
}

fn variance([count, x, _, xx, ..]: &Sums) -> f64 {
    double(count * xx - x * x) / double(count * count - count).max(1.0)
}

fn correlation([count, x, y, xx, yy, xy]: &Sums) -> f64 {
    double(count * xy - x * y)
        / (double(count * xx - x * x).sqrt() * double(count * yy - y * y).sqrt())
}
