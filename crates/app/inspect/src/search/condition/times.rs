//! Pure: lets text that is a date or a timestamp compare by its instant, whatever its zone and
//! precision are.
use jiff::{Timestamp, civil::DateTime, tz::Offset};
use ksql_plan::text::Expression;

/// Returns the instant as text that sorts by time. A date is its midnight, and a time without a
/// zone is UTC.
pub(super) fn sortable(text: &str) -> Option<String> {
    if !matches!(
        text.as_bytes(),
        [b'0'..=b'9', _, _, _, b'-', _, _, b'-', ..]
    ) {
        return None;
    }
    let in_utc = || {
        Offset::UTC
            .to_timestamp(text.parse::<DateTime>().ok()?)
            .ok()
    };
    text.parse::<Timestamp>()
        .ok()
        .or_else(in_utc)
        .map(|instant| format!("{instant:.9}"))
}

/// Returns the expression with [`sortable`] times, if all it does is compare columns with times.
pub(super) fn comparison(expression: &Expression) -> Option<Expression> {
    let mut has_time = false;
    let mut has_other = false;
    let rewritten = expression.rewrite(&mut |part| match part {
        Expression::Comparison { .. }
        | Expression::Between { .. }
        | Expression::In { .. }
        | Expression::Column { .. } => None,
        _ => {
            let time = if let Expression::String(text) = part {
                sortable(text)
            } else {
                None
            };
            has_time |= time.is_some();
            has_other |= time.is_none();
            time.map(Expression::String)
        }
    });
    (has_time && !has_other).then_some(rewritten)
}
