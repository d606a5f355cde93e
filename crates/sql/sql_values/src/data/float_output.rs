//! Writes floats with exactly the digits that PostgreSQL writes.
use super::Type;

/// This many digits tell any two floats apart.
const MAX_DIGITS: usize = 17;
/// No two numbers with so few digits are the same `double precision`.
const UNIQUE_DIGITS: usize = 15;

/// Returns the shortest text that reads as the same number.
pub(super) fn format(number: f64, kind: Type) -> String {
    if !number.is_finite() {
        return number.to_string().replace("inf", "Infinity");
    }

    let is_single = kind == Type::Float4;
    if !is_single && (1e-3..1e7).contains(&number.abs()) {
        let shortest = number.to_string();
        if shortest.len() <= UNIQUE_DIGITS {
            return shortest;
        }
    }

    let number = if is_single {
        f64::from(number as f32)
    } else {
        number
    };
    let mut scientific = if is_single {
        format!("{:e}", number as f32)
    } else {
        format!("{number:e}")
    };
    let mut places = 0;

    while places < MAX_DIGITS && number.abs() >= 1e7 && is_halfway(&scientific, kind) {
        places += 1;
        let longer = format!("{number:.places$e}");
        if read_float(&longer, kind) == Some(number) {
            scientific = longer;
        }
    }

    let (mantissa, exponent) = scientific
        .split_once('e')
        .expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    let places = mantissa
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len());
    let first_scientific_exponent = if is_single { 6 } else { 15 };
    let is_plain = (-4..first_scientific_exponent).contains(&exponent);

    // Of two texts that are equally near, PostgreSQL takes the even one. Rust does so only with a
    // precision.
    let even = if is_plain {
        format!("{number:.*}", (places as i32 - exponent).max(0) as usize)
    } else {
        format!("{number:.places$e}")
    };
    let is_same = read_float(&even, kind) == Some(number);

    match even.split_once('e') {
        Some((digits, _)) => format!("{}e{exponent:+03}", if is_same { digits } else { mantissa }),
        None if is_same => even,
        None if is_single => (number as f32).to_string(),
        None => number.to_string(),
    }
}

fn read_float(text: &str, kind: Type) -> Option<f64> {
    if kind == Type::Float4 {
        text.parse::<f32>().ok().map(f64::from)
    } else {
        text.parse().ok()
    }
}

/// Whether a text is an integer exactly between two floats. PostgreSQL writes more digits then.
fn is_halfway(scientific: &str, kind: Type) -> bool {
    let significant_bits = || {
        let (mantissa, exponent) = scientific.split_once('e')?;
        let digits = mantissa.replace(['-', '.'], "");
        let zeros = exponent
            .parse::<u32>()
            .ok()?
            .checked_sub(digits.len() as u32 - 1)?;

        // Of each factor 10, only the 5 adds significant bits.
        let integer = digits
            .parse::<u128>()
            .ok()?
            .checked_mul(5_u128.checked_pow(zeros)?)?;
        Some(integer.checked_ilog2()? + 1 - integer.trailing_zeros())
    };

    let mantissa_bits = match kind {
        Type::Float4 => f32::MANTISSA_DIGITS,
        _ => f64::MANTISSA_DIGITS,
    };
    significant_bits() == Some(mantissa_bits + 1)
}
