//! Variances, regressions and percentiles.
use super::{
    Call, Entries, State,
    aggregate::{collect, strict},
};
use crate::{
    Result, Value,
    data::{cast, numeric},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "variance var_samp var_pop(T) numeric for int2 int4 int8 numeric",
        strict(add_exact, exact_variance),
    ),
    (
        "stddev stddev_samp stddev_pop(T) numeric for int2 int4 int8 numeric",
        strict(add_exact, exact_deviation),
    ),
    (
        "variance var_samp var_pop stddev stddev_samp stddev_pop(float8) float8",
        strict(add_point, moment),
    ),
    (
        "corr covar_samp covar_pop regr_slope regr_intercept regr_r2(float8, float8) float8",
        strict(add_point, moment),
    ),
    (
        "regr_avgx regr_avgy regr_sxx regr_syy regr_sxy(float8, float8) float8",
        strict(add_point, moment),
    ),
    (
        "percentile_cont(float8, T) T; percentile_cont(float8[], T) T[] for float8 interval",
        strict(add_sorted, |state, _| {
            percentile(state, &state.value, continuous)
        }),
    ),
    (
        "percentile_disc(float8, anyelement) anyelement; percentile_disc(float8[], anyelement) anyarray",
        strict(add_sorted, |state, _| {
            percentile(state, &state.value, discrete)
        }),
    ),
    ("mode(anyelement) anyelement", strict(collect, mode)),
];

/// The number of rows for a population, and one less for a sample.
fn degrees_of_freedom(state: &State, call: &Call<'_>) -> i64 {
    state.count - i64::from(!call.expr.function().name.ends_with("_pop"))
}

/// Keeps the sum and the sum of squares.
fn add_exact(state: &mut State, call: &Call<'_>) -> Result<()> {
    let number = call[0].as_decimal();
    state.items.resize(2, Value::Int(0));
    for (sum, term) in state
        .items
        .iter_mut()
        .zip([&*number, &numeric::multiply(&number, &number)?])
    {
        *sum = Value::numeric(numeric::add(&sum.as_decimal(), term));
    }
    Ok(())
}

fn exact_variance(state: &State, call: &Call<'_>) -> Result<Value> {
    let sum = call[0].as_decimal();
    let squares = call[1].as_decimal();
    let count = state.count.into();
    let spread = numeric::subtract(
        &numeric::multiply(&count, &squares)?,
        &numeric::multiply(&sum, &sum)?,
    );
    match degrees_of_freedom(state, call) {
        0 => Ok(Value::Null),
        _ if spread.is_zero() => Ok(Value::numeric(0.into())),
        degrees => numeric::divide(&spread, &numeric::multiply(&count, &degrees.into())?)
            .map(Value::numeric),
    }
}

fn exact_deviation(state: &State, call: &Call<'_>) -> Result<Value> {
    let Value::Numeric(variance) = exact_variance(state, call)? else {
        return Ok(Value::Null);
    };
    numeric::square_root(&variance, variance.scale()).map(Value::numeric)
}

/// Keeps the sums of x and y and of the products of their deviations, by the method of Youngs and Cramer.
fn add_point(state: &mut State, call: &Call<'_>) -> Result<()> {
    state.items.resize(5, Value::Float(0.0));
    let x = call.float(call.len() - 1);
    let y = call.float(0);
    let count = state.count as f64;
    let dx = x * count - (state.items[0].as_float() + x);
    let dy = y * count - (state.items[1].as_float() + y);
    let pairs = (count * (count - 1.0)).max(1.0);

    // PostgreSQL divides for one variable and multiplies for two, which rounds differently.
    let share = |product: f64| {
        if call.len() == 1 {
            product / pairs
        } else {
            product * pairs.recip()
        }
    };

    let [x_is_infinite, y_is_infinite] = [(0, x), (1, y)]
        .map(|(index, new)| new.is_infinite() || state.items[index].as_float().is_infinite());
    let terms = [
        (x, x_is_infinite),
        (y, y_is_infinite),
        (share(dx * dx), x_is_infinite),
        (share(dy * dy), y_is_infinite),
        (share(dx * dy), x_is_infinite || y_is_infinite),
    ];

    for (index, (term, may_be_infinite)) in terms.into_iter().enumerate() {
        let sum = cast::float(
            state.items[index].as_float() + term,
            call.expr.kind,
            may_be_infinite,
            true,
        )?
        .as_float();
        state.items[index] = Value::Float(if index >= 2 && sum.is_infinite() {
            f64::NAN
        } else {
            sum
        });
    }
    Ok(())
}

fn moment(state: &State, call: &Call<'_>) -> Result<Value> {
    let [x, y, xx, yy, xy] = [0, 1, 2, 3, 4].map(|index| call.float(index));
    let count = state.count as f64;
    let ratio = |dividend: f64, divisor: f64| (divisor != 0.0).then(|| dividend / divisor);
    let covariance = ratio(xy, degrees_of_freedom(state, call) as f64);
    Ok(match call.expr.function().name.as_str() {
        "stddev" | "stddev_samp" | "stddev_pop" => covariance.map(f64::sqrt),
        "corr" => (xx != 0.0 && yy != 0.0).then(|| xy / (xx * yy).sqrt()),
        "regr_slope" => ratio(xy, xx),
        "regr_intercept" => ratio(x * xy, xx).map(|explained| (y - explained) / count),
        "regr_r2" => (xx != 0.0).then(|| if yy == 0.0 { 1.0 } else { xy * xy / (xx * yy) }),
        "regr_avgx" => ratio(x, count),
        "regr_avgy" => ratio(y, count),
        "regr_sxx" => Some(xx),
        "regr_syy" => Some(yy),
        "regr_sxy" => Some(xy),
        _ => covariance,
    }
    .into())
}

/// Keeps the fraction, and the values, which arrive in order.
fn add_sorted(state: &mut State, call: &Call<'_>) -> Result<()> {
    state.value = call[0].clone();
    state.items.push(call[1].detached());
    Ok(())
}

fn percentile(
    state: &State,
    fraction: &Value,
    pick: fn(&[Value], f64) -> Result<Value>,
) -> Result<Value> {
    match fraction {
        Value::Null => Ok(Value::Null),
        Value::Array(fractions) => fractions
            .iter()
            .map(|fraction| percentile(state, fraction, pick))
            .collect::<Result<_>>()
            .map(Value::array),
        Value::Float(fraction) if (0.0..=1.0).contains(fraction) => pick(&state.items, *fraction),
        _ => fail!(
            NUMERIC_VALUE_OUT_OF_RANGE,
            "percentile value {} is not between 0 and 1",
            fraction.as_float()
        ),
    }
}

fn discrete(values: &[Value], fraction: f64) -> Result<Value> {
    Ok(values[((fraction * values.len() as f64).ceil() as usize).saturating_sub(1)].clone())
}

fn continuous(values: &[Value], fraction: f64) -> Result<Value> {
    let position = fraction * (values.len() - 1) as f64;
    let share = position.fract();
    match (
        &values[position as usize],
        &values[position.ceil() as usize],
    ) {
        (low, _) if share == 0.0 => Ok(low.clone()),
        (Value::Interval(low), Value::Interval(high)) => high
            .plus(low.negated()?)?
            .scaled(&|part| part * share)?
            .plus(*low)
            .map(Value::Interval),
        (low, high) => Ok((low.as_float() + share * (high.as_float() - low.as_float())).into()),
    }
}

fn mode(state: &State, _: &Call<'_>) -> Result<Value> {
    Ok(state
        .items
        .chunk_by(Value::eq)
        .rev()
        .max_by_key(|run| run.len())
        .map(|run| run[0].clone())
        .into())
}
