//! What a command stores about the watermark of a source.
use super::{
    definition::{Definition, ViewSource},
    source::TopicSource,
};
use incremental::{ClockRule, WatermarkRules};
use query::{Interval, Type, quote_identifier};
use serde::{Deserialize, Serialize};

/// As for the watermarks of Streams.
pub(crate) const DEFAULT_IDLE_TIMEOUT_MICROS: i64 = 3_000_000;

/// A local time without a zone can be 14 hours ahead.
pub(crate) const DEFAULT_MAX_AHEAD_MICROS: i64 = 86_400_000_000;

/// The value of an option that sets no limit.
pub(crate) const UNLIMITED: &str = "unlimited";

/// The values of the option `clock`.
pub(crate) const CLOCK_RULES: [(&str, ClockRule); 3] = [
    ("limit", ClockRule::Limit),
    ("follow", ClockRule::Follow),
    ("ignore", ClockRule::Ignore),
];

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SourceWatermark {
    /// It may be the hidden column `rowtime`.
    pub column: String,
    pub rules: WatermarkRules,
}

impl TopicSource {
    /// Returns the index of the column that it has a watermark for.
    pub fn event_time(&self) -> Option<usize> {
        let name = &self.watermark.as_ref()?.column;
        self.columns().iter().position(|it| it.name == *name)
    }

    pub fn time_type(&self) -> Type {
        self.event_time()
            .map_or(Type::TimestampTz, |index| self.columns()[index].kind)
    }

    /// Returns its `WATERMARK FOR`, as a statement has it.
    pub fn watermark_clause(&self) -> Option<String> {
        let SourceWatermark { column, rules } = self.watermark.as_ref()?;
        let column = quote_identifier(column);
        let lateness = interval_text(rules.lateness_micros);
        Some(format!(
            "WATERMARK FOR {column} AS {column} - INTERVAL '{lateness}'"
        ))
    }

    /// Returns the options of its watermark that differ from their defaults.
    pub(crate) fn watermark_options(&self) -> Vec<(&'static str, String)> {
        let Some(SourceWatermark { rules, .. }) = &self.watermark else {
            return Vec::new();
        };
        let clock = CLOCK_RULES
            .into_iter()
            .find(|(_, rule)| Some(*rule) == rules.clock);

        [
            (
                "idle_timeout",
                rules.idle_timeout_micros,
                DEFAULT_IDLE_TIMEOUT_MICROS,
            ),
            (
                "max_ahead",
                rules.max_ahead_micros,
                DEFAULT_MAX_AHEAD_MICROS,
            ),
        ]
        .into_iter()
        .filter(|(_, value, default)| *value != Some(*default))
        .map(|(name, value, _)| {
            (
                name,
                value.map_or_else(|| UNLIMITED.to_owned(), interval_text),
            )
        })
        .chain(clock.map(|(name, _)| ("clock", name.to_owned())))
        .collect()
    }
}

fn interval_text(micros: i64) -> String {
    Interval {
        months: 0,
        days: 0,
        micros,
    }
    .to_string()
}

impl Definition {
    /// Returns the sources whose watermarks it follows, each with its index.
    pub fn timed_sources(&self) -> impl Iterator<Item = (usize, &TopicSource, &SourceWatermark)> {
        self.sources
            .iter()
            .enumerate()
            .filter_map(|(index, source)| match source {
                ViewSource::Topic(source) if self.plan.sources()[index].event_time.is_some() => {
                    Some((index, &**source, source.watermark.as_ref()?))
                }
                _ => None,
            })
    }
}
