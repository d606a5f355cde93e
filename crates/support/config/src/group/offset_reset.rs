//! The value of `share.auto.offset.reset`.

use crate::{Type, Value};
use std::time::Duration;

/// Where a share group begins in a partition that it has not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareOffsetReset {
    /// At the end of the partition.
    Latest,
    /// At the log start offset.
    Earliest,
    /// At the first record that is at most this old.
    ByDuration(Duration),
}

impl Value for ShareOffsetReset {
    const TYPE: Type = Type::String;

    fn parse(text: &str) -> Option<Self> {
        match text.trim() {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            text => iso_8601_duration(text.strip_prefix("by_duration:")?).map(Self::ByDuration),
        }
    }

    fn to_text(&self) -> Option<String> {
        Some(match self {
            Self::Latest => "latest".to_owned(),
            Self::Earliest => "earliest".to_owned(),
            Self::ByDuration(age) => format!("by_duration:PT{}S", age.as_secs_f64()),
        })
    }
}

/// Reads `PnDTnHnMn.nS` with at least one part, not negative.
fn iso_8601_duration(text: &str) -> Option<Duration> {
    let text = text.to_ascii_uppercase();
    let rest = text
        .strip_prefix('P')
        .filter(|rest| rest.is_ascii() && !rest.is_empty())?;
    let (days, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        parts => parts.unwrap_or((rest, "")),
    };
    let seconds = seconds(days, &[('D', 86_400.0)])?
        + seconds(time, &[('H', 3600.0), ('M', 60.0), ('S', 1.0)])?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// Adds numbers up that are each followed by one of the `units`, in their order.
fn seconds(mut text: &str, units: &[(char, f64)]) -> Option<f64> {
    let mut units = units.iter();
    let mut sum = 0.0;
    while !text.is_empty() {
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (_, length) = units.find(|(unit, _)| text[end..].starts_with(*unit))?;
        sum += text[..end].parse::<f64>().ok()? * length;
        text = &text[end + 1..];
    }
    Some(sum)
}
