//! Functions of numbers.
use super::{Call, Function, Scalar, each, form, function, lenient, ruled};
use crate::{
    eval::{Rounding, RowError, rounded, too_large, widened},
    text::SqlType,
};
use schema::data::{Decimal, Value};
use std::cmp::Ordering;

type Result = std::result::Result<Value, RowError>;

const NUMBERS: &str = "INTEGER BIGINT DOUBLE";
const ORDERED: &str = "INTEGER BIGINT DOUBLE STRING BYTES DATE TIME TIMESTAMP";

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("MATHEMATICAL", name, about, forms);
    let real = |name, about, body: Scalar| {
        define(
            name,
            about,
            vec![each(NUMBERS, "(value #) -> DOUBLE", body)],
        )
    };

    let pair = |name, about, names: &str, body: Scalar| {
        define(
            name,
            about,
            vec![each(NUMBERS, &format!("({names}) -> DOUBLE"), body)],
        )
    };

    let extreme = |name, about, body: Scalar| {
        let mut forms: Vec<_> = ORDERED
            .split(' ')
            .map(|kind| lenient(&format!("(first {kind}, others {kind}...) -> {kind}"), body))
            .collect();
        let mut decimal = ruled(
            "(first DECIMAL, others DECIMAL...) -> DECIMAL",
            widest,
            body,
        );
        decimal[0].lenient = true;
        forms.push(decimal);
        define(name, about, forms)
    };
    vec![
        define(
            "ABS",
            "The absolute value.",
            vec![each("INTEGER BIGINT DOUBLE DECIMAL", "(value #) -> #", abs)],
        ),
        real("ACOS", "The arc cosine, in radians.", |call| {
            of_double(call, f64::acos)
        }),
        real("ASIN", "The arc sine, in radians.", |call| {
            of_double(call, f64::asin)
        }),
        real("ATAN", "The arc tangent, in radians.", |call| {
            of_double(call, f64::atan)
        }),
        pair(
            "ATAN2",
            "The angle of the point with these coordinates, in radians.",
            "y #, x #",
            |call| Ok(Value::Float64(call.double(0)?.atan2(call.double(1)?))),
        ),
        real("CBRT", "The cube root.", |call| of_double(call, f64::cbrt)),
        define(
            "CEIL",
            "Rounds up to an integer.",
            vec![each(
                "INTEGER BIGINT DOUBLE DECIMAL",
                "(value #) -> #",
                |call| whole(call, f64::ceil, Rounding::Ceiling),
            )],
        ),
        real("COS", "The cosine of an angle in radians.", |call| {
            of_double(call, f64::cos)
        }),
        real("COSH", "The hyperbolic cosine.", |call| {
            of_double(call, f64::cosh)
        }),
        real("COT", "The cotangent of an angle in radians.", |call| {
            of_double(call, |value| 1.0 / value.tan())
        }),
        real("DEGREES", "Converts radians to degrees.", |call| {
            of_double(call, f64::to_degrees)
        }),
        real("EXP", "Euler's number to this power.", |call| {
            of_double(call, f64::exp)
        }),
        define(
            "FLOOR",
            "Rounds down to an integer.",
            vec![each(
                "INTEGER BIGINT DOUBLE DECIMAL",
                "(value #) -> #",
                |call| whole(call, f64::floor, Rounding::Floor),
            )],
        ),
        extreme(
            "greatest",
            "The largest of the values. NULLs are left out.",
            |call| Ok(extreme_of(call.values, Ordering::Greater)),
        ),
        extreme(
            "least",
            "The smallest of the values. NULLs are left out.",
            |call| Ok(extreme_of(call.values, Ordering::Less)),
        ),
        real("LN", "The natural logarithm.", |call| {
            of_double(call, f64::ln)
        }),
        define(
            "LOG",
            "The natural logarithm, or the one to a base.",
            vec![
                each(NUMBERS, "(value #) -> DOUBLE", |call| {
                    of_double(call, f64::ln)
                }),
                each(NUMBERS, "(base #, value #) -> DOUBLE", |call| {
                    let (base, value) = (call.double(0)?, call.double(1)?);
                    Ok(Value::Float64(if base <= 0.0 || base == 1.0 {
                        f64::NAN
                    } else {
                        value.ln() / base.ln()
                    }))
                }),
            ],
        ),
        define(
            "PI",
            "The number pi.",
            vec![form("() -> DOUBLE", |_| {
                Ok(Value::Float64(std::f64::consts::PI))
            })],
        ),
        pair(
            "POWER",
            "The base to the power of the exponent.",
            "base #, exponent #",
            |call| Ok(Value::Float64(call.double(0)?.powf(call.double(1)?))),
        ),
        real("RADIANS", "Converts degrees to radians.", |call| {
            of_double(call, f64::to_radians)
        }),
        define(
            "RANDOM",
            "A random number from 0 up to 1.",
            vec![form("() -> DOUBLE", |call| {
                Ok(Value::Float64(
                    (call.scratch.random() >> 11) as f64 / (1_u64 << 53) as f64,
                ))
            })],
        ),
        define(
            "ROUND",
            "Rounds to a number of decimal places. Halves are rounded up.",
            vec![
                each("INTEGER BIGINT", "(value #) -> #", |call| {
                    Ok(call.values[0].clone())
                }),
                form("(value DOUBLE) -> BIGINT", |call| {
                    Ok(Value::Int64((call.double(0)? + 0.5).floor() as i64))
                }),
                form("(value DOUBLE, places INTEGER) -> DOUBLE", |call| {
                    places(call, Rounding::HalfCeiling)
                }),
                ruled("(value DECIMAL) -> DECIMAL", whole_decimal, |call| {
                    decimal(call, 0, Rounding::HalfCeiling)
                }),
                ruled("(value DECIMAL, places INTEGER) -> DECIMAL", same, |call| {
                    decimal(call, call.integer(1)?, Rounding::HalfCeiling)
                }),
            ],
        ),
        define(
            "SIGN",
            "-1, 0 or 1 for numbers below, at and above 0.",
            vec![each(NUMBERS, "(value #) -> INTEGER", |call| {
                let value = call.double(0)?;
                Ok(Value::Int32(
                    i32::from(value > 0.0) - i32::from(value < 0.0),
                ))
            })],
        ),
        real("SIN", "The sine of an angle in radians.", |call| {
            of_double(call, f64::sin)
        }),
        real("SINH", "The hyperbolic sine.", |call| {
            of_double(call, f64::sinh)
        }),
        real("SQRT", "The square root.", |call| {
            of_double(call, f64::sqrt)
        }),
        real("TAN", "The tangent of an angle in radians.", |call| {
            of_double(call, f64::tan)
        }),
        real("TANH", "The hyperbolic tangent.", |call| {
            of_double(call, f64::tanh)
        }),
        define(
            "TRUNC",
            "Truncates to a number of decimal places.",
            vec![
                each("INTEGER BIGINT", "(value #) -> #", |call| {
                    Ok(call.values[0].clone())
                }),
                form("(value DOUBLE) -> BIGINT", |call| {
                    Ok(Value::Int64(call.double(0)? as i64))
                }),
                form("(value DOUBLE, places INTEGER) -> DOUBLE", |call| {
                    places(call, Rounding::Down)
                }),
                ruled("(value DECIMAL) -> DECIMAL", whole_decimal, |call| {
                    decimal(call, 0, Rounding::Down)
                }),
                ruled("(value DECIMAL, places INTEGER) -> DECIMAL", same, |call| {
                    decimal(call, call.integer(1)?, Rounding::Down)
                }),
            ],
        ),
        function(
            "FUNCTION",
            "GEO_DISTANCE",
            "The great-circle distance between two points, in KM or MI.",
            vec![
                form(
                    "(lat1 DOUBLE, lon1 DOUBLE, lat2 DOUBLE, lon2 DOUBLE) -> DOUBLE",
                    |call| distance(call, "KM"),
                ),
                lenient(
                    "(lat1 DOUBLE, lon1 DOUBLE, lat2 DOUBLE, lon2 DOUBLE, unit STRING) -> DOUBLE",
                    |call| {
                        if call.values[..4].iter().any(Value::is_null) {
                            return Ok(Value::Null);
                        }
                        distance(call, call.values[4].as_str().unwrap_or("KM"))
                    },
                ),
            ],
        ),
    ]
}

fn of_double(call: &Call<'_>, compute: fn(f64) -> f64) -> Result {
    Ok(Value::Float64(compute(call.double(0)?)))
}

fn abs(call: &mut Call<'_>) -> Result {
    Ok(match &call.values[0] {
        Value::Int32(value) => Value::Int32(
            value
                .checked_abs()
                .ok_or_else(|| too_large(&"the result", &SqlType::Integer))?,
        ),
        Value::Int64(value) => Value::Int64(
            value
                .checked_abs()
                .ok_or_else(|| too_large(&"the result", &SqlType::Bigint))?,
        ),
        Value::Float64(value) => Value::Float64(value.abs()),
        _ => {
            let value = call.decimal(0)?;
            Decimal::from_bigint(value.unscaled().magnitude().clone().into(), value.scale()).into()
        }
    })
}

/// CEIL and FLOOR: the type stays, and so does the scale of decimals.
fn whole(call: &Call<'_>, compute: fn(f64) -> f64, rounding: Rounding) -> Result {
    Ok(match &call.values[0] {
        Value::Float64(value) => Value::Float64(compute(*value)),
        Value::Decimal(value) => {
            rounded(&rounded(value, 0, rounding)?, value.scale(), rounding)?.into()
        }
        whole => whole.clone(),
    })
}

pub(super) fn extreme_of(values: &[Value], wanted: Ordering) -> Value {
    let values = values.iter().filter(|value| !value.is_null());
    let best = values.reduce(|best, value| {
        if value.compare(best) == Some(wanted) {
            value
        } else {
            best
        }
    });
    best.cloned().unwrap_or_default()
}

fn widest(kinds: &[Option<SqlType>]) -> std::result::Result<SqlType, String> {
    let decimal = SqlType::Decimal {
        precision: 1,
        scale: 0,
    };
    let kinds = kinds.iter().flatten();
    Ok(kinds.fold(decimal, |widest, kind| {
        widened(&widest, kind).unwrap_or(widest)
    }))
}

fn same(kinds: &[Option<SqlType>]) -> std::result::Result<SqlType, String> {
    widest(&kinds[..1])
}

fn whole_decimal(kinds: &[Option<SqlType>]) -> std::result::Result<SqlType, String> {
    Ok(match &kinds[0] {
        Some(SqlType::Decimal { precision, scale }) => SqlType::Decimal {
            precision: (precision - scale).max(1),
            scale: 0,
        },
        _ => SqlType::Decimal {
            precision: 19,
            scale: 0,
        },
    })
}

/// Rounds a double by its decimal digits, so that 1.005 is what it looks like.
fn places(call: &Call<'_>, rounding: Rounding) -> Result {
    let value = call.double(0)?;
    let places = call.integer(1)?;
    let Ok(digits) = value.to_string().parse::<Decimal>() else {
        return Ok(Value::Float64(value));
    };
    let places = i32::try_from(places.clamp(-400, 400)).expect("it was clamped");
    Ok(Value::Float64(if digits.scale() <= places {
        value
    } else {
        rounded(&digits, places, rounding)?.to_f64()
    }))
}

fn decimal(call: &Call<'_>, places: i64, rounding: Rounding) -> Result {
    let value = call.decimal(0)?;
    let SqlType::Decimal { scale, .. } = call.site.result else {
        return Ok(Value::Null);
    };
    let scale = i32::try_from(scale).unwrap_or(i32::MAX);
    let places = i32::try_from(places).unwrap_or(scale).min(scale);
    Ok(rounded(&rounded(&value, places, rounding)?, scale, rounding)?.into())
}

/// The haversine formula on a sphere.
fn distance(call: &Call<'_>, unit: &str) -> Result {
    let radius = match unit.trim().to_ascii_uppercase().as_str() {
        "" | "KM" | "KILOMETER" | "KILOMETERS" | "KILOMETRE" | "KILOMETRES" => 6371.0,
        "MI" | "MILE" | "MILES" => 3959.0,
        _ => return Err(format!("GEO_DISTANCE knows KM and MI, and not {unit}").into()),
    };
    let [lat1, lon1, lat2, lon2] = [
        call.double(0)?,
        call.double(1)?,
        call.double(2)?,
        call.double(3)?,
    ];
    if lat1.abs() > 90.0 || lat2.abs() > 90.0 || lon1.abs() > 180.0 || lon2.abs() > 180.0 {
        return Err("latitudes are between -90 and 90, longitudes between -180 and 180".into());
    }

    let half_sine = |from: f64, to: f64| ((to - from).to_radians() / 2.0).sin().powi(2);
    let chord = half_sine(lat1, lat2)
        + half_sine(lon1, lon2) * lat1.to_radians().cos() * lat2.to_radians().cos();
    Ok(Value::Float64(2.0 * radius * chord.sqrt().asin()))
}
