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
        strict(add_point, float_statistic),
    ),
    (
        "corr covar_samp covar_pop regr_slope regr_intercept regr_r2(float8, float8) float8",
        strict(add_point, float_statistic),
    ),
    (
        "regr_avgx regr_avgy regr_sxx regr_syy regr_sxy(float8, float8) float8",
        strict(add_point, float_statistic),
    ),
    (
        "percentile_cont(float8, T) T; percentile_cont(float8[], T) T[] for float8 interval",
        strict(add_sorted, ordered_set_result),
    ),
    (
        "percentile_disc(float8, anyelement) anyelement; percentile_disc(float8[], anyelement) \
         anyarray",
        strict(add_sorted, ordered_set_result),
    ),
    (
        "mode(anyelement) anyelement",
        strict(collect, ordered_set_result),
    ),
];

/// The number of rows for a population, and one less for a sample.
fn degrees_of_freedom(state: &State, call: &Call<'_>) -> i64 {
    let is_population = call.expr.function().name.ends_with("_pop");
    if is_population {
        state.count
    } else {
        state.count - 1
    }
}

/// Keeps the sum and the sum of squares.
fn add_exact(state: &mut State, call: &Call<'_>) -> Result<()> {
    let number = call[0].as_decimal();
    let square = numeric::multiply(&number, &number)?;

    state.items.resize(2, Value::Int(0));
    for (sum, term) in state.items.iter_mut().zip([&*number, &square]) {
        *sum = Value::numeric(numeric::add(&sum.as_decimal(), term));
    }
    Ok(())
}

fn exact_variance(state: &State, call: &Call<'_>) -> Result<Value> {
    let sum = state.items[0].as_decimal();
    let squares = state.items[1].as_decimal();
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

/// The running sums of the floating-point statistics, which are stored in [`State::items`].
#[derive(Default)]
struct Sums {
    x: f64,
    y: f64,
    /// The sum of the squared deviations of x from its mean.
    xx: f64,
    yy: f64,
    /// The sum of the products of both deviations.
    xy: f64,
}

impl Sums {
    fn load(state: &State) -> Self {
        let [x, y, xx, yy, xy] = state.items.as_slice() else {
            return Self::default();
        };
        Self {
            x: x.as_float(),
            y: y.as_float(),
            xx: xx.as_float(),
            yy: yy.as_float(),
            xy: xy.as_float(),
        }
    }

    fn store(self, state: &mut State) {
        let sums = [self.x, self.y, self.xx, self.yy, self.xy];
        state.items.clear();
        state.items.extend(sums.map(Value::Float));
    }
}

/// Adds a point to the [`Sums`], by the method of Youngs and Cramer.
fn add_point(state: &mut State, call: &Call<'_>) -> Result<()> {
    // SQL passes y before x. A single argument serves as both.
    let y = call[0].as_float();
    let x = call[call.len() - 1].as_float();

    let old = Sums::load(state);
    let count = state.count as f64;
    let dx = x * count - (old.x + x);
    let dy = y * count - (old.y + y);
    let pairs = (count * (count - 1.0)).max(1.0);

    // PostgreSQL divides for one variable and multiplies for two, which rounds differently.
    let share = |product: f64| {
        if call.len() == 1 {
            product / pairs
        } else {
            product * pairs.recip()
        }
    };

    // An infinite sum is an overflow, unless an input was infinite. Deviations are then undefined.
    let x_is_infinite = x.is_infinite() || old.x.is_infinite();
    let y_is_infinite = y.is_infinite() || old.y.is_infinite();
    let checked = |sum: f64, may_be_infinite: bool| {
        cast::float(sum, call.result_kind(), may_be_infinite, true).map(|sum| sum.as_float())
    };
    let deviation = |sum: f64, may_be_infinite: bool| {
        checked(sum, may_be_infinite).map(|sum| if sum.is_infinite() { f64::NAN } else { sum })
    };

    let new = Sums {
        x: checked(old.x + x, x_is_infinite)?,
        y: checked(old.y + y, y_is_infinite)?,
        xx: deviation(old.xx + share(dx * dx), x_is_infinite)?,
        yy: deviation(old.yy + share(dy * dy), y_is_infinite)?,
        xy: deviation(old.xy + share(dx * dy), x_is_infinite || y_is_infinite)?,
    };
    new.store(state);
    Ok(())
}

/// Computes the statistic that the function's name asks for. It is NULL where it would divide by
/// zero.
fn float_statistic(state: &State, call: &Call<'_>) -> Result<Value> {
    let Sums { x, y, xx, yy, xy } = Sums::load(state);
    let count = state.count as f64;
    let ratio = |dividend: f64, divisor: f64| (divisor != 0.0).then(|| dividend / divisor);
    let covariance = ratio(xy, degrees_of_freedom(state, call) as f64);

    let statistic = match call.expr.function().name.as_str() {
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
        // A variance is the covariance of a variable with itself.
        _ => covariance,
    };
    Ok(statistic.into())
}

/// Keeps the fraction, and the values, which arrive in order.
fn add_sorted(state: &mut State, call: &Call<'_>) -> Result<()> {
    state.value = call[0].clone();
    state.items.push(call[1].detached());
    Ok(())
}

fn ordered_set_result(state: &State, call: &Call<'_>) -> Result<Value> {
    let values = SortedValues {
        count: state.items.len(),
        get: &|index| Ok(state.items[index].clone()),
    };
    values.result(&call.expr.function().name, &state.value)
}

/// The input of an ordered-set aggregate, which need not be in memory. It has no NULL.
pub(crate) struct SortedValues<'a> {
    pub count: usize,
    pub get: &'a dyn Fn(usize) -> Result<Value>,
}

impl SortedValues<'_> {
    /// Computes the aggregate of this name. A percentile has one fraction, or an array of them.
    pub(crate) fn result(&self, name: &str, fraction: &Value) -> Result<Value> {
        match (name, fraction) {
            ("mode", _) => self.mode(),
            _ if self.count == 0 || fraction.is_null() => Ok(Value::Null),
            (_, Value::Array(fractions)) => fractions
                .iter()
                .map(|fraction| self.result(name, fraction))
                .collect::<Result<_>>()
                .map(Value::array),
            _ if !(0.0..=1.0).contains(&fraction.as_float()) => fail!(
                NUMERIC_VALUE_OUT_OF_RANGE,
                "percentile value {} is not between 0 and 1",
                fraction.as_float()
            ),
            ("percentile_disc", _) => self.discrete(fraction.as_float()),
            _ => self.continuous(fraction.as_float()),
        }
    }

    /// Returns the first value up to which there is at least this fraction of all values.
    fn discrete(&self, fraction: f64) -> Result<Value> {
        let count = (fraction * self.count as f64).ceil() as usize;
        (self.get)(count.saturating_sub(1))
    }

    /// Interpolates between the two values around the fraction.
    fn continuous(&self, fraction: f64) -> Result<Value> {
        let position = fraction * (self.count - 1) as f64;
        let share = position.fract();
        match (
            (self.get)(position as usize)?,
            (self.get)(position.ceil() as usize)?,
        ) {
            (low, _) if share == 0.0 => Ok(low),
            (Value::Interval(low), Value::Interval(high)) => high
                .plus(low.negated()?)?
                .scaled(&|part| part * share)?
                .plus(low)
                .map(Value::Interval),
            (low, high) => Ok((low.as_float() + share * (high.as_float() - low.as_float())).into()),
        }
    }

    /// Returns the most frequent value, and the first of them in a tie.
    fn mode(&self) -> Result<Value> {
        let mut best = Value::Null;
        let mut best_count = 0;
        let mut current = Value::Null;
        let mut current_count = 0_usize;

        for index in 0..self.count {
            let value = (self.get)(index)?;
            if value != current {
                current = value;
                current_count = 0;
            }
            current_count += 1;
            if current_count > best_count {
                best = current.clone();
                best_count = current_count;
            }
        }
        Ok(best)
    }
}
