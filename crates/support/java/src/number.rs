//! Floating-point numbers as text, as Java 19 and later write them.

use std::fmt::{Debug, UpperExp};

/// Returns `Double.toString`: `1.0`, `1.0E10`, `NaN`, `-Infinity`.
pub fn double_to_string(value: f64) -> String {
    to_string(value)
}

/// Returns `Float.toString`, which needs fewer digits than the same number as a double.
pub fn float_to_string(value: f32) -> String {
    to_string(value)
}

/// Rust and Java both write the shortest digits that identify the number. Only the layout differs.
fn to_string<T: Copy + Debug + UpperExp + Into<f64>>(value: T) -> String {
    let double: f64 = value.into();
    if double.is_infinite() {
        return if double > 0.0 {
            "Infinity"
        } else {
            "-Infinity"
        }
        .to_owned();
    }

    if double.is_nan() || double == 0.0 || (1e-3..1e7).contains(&double.abs()) {
        return format!("{value:?}");
    }
    let text = format!("{value:E}");

    // Java writes at least two digits, and picks the nearest: the smallest double is 4.9E-324, not
    // 5.0E-324.
    if text.contains('.') {
        text
    } else {
        format!("{value:.1E}")
    }
}
