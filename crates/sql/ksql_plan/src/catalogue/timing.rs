//! The properties by which a source says how late its rows can be, and how long it can pause.
use crate::text::{Error, Expression, Property, TimeUnit};
use std::time::Duration;

/// `LATENESS` and `IDLE_TIMEOUT` of a WITH clause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeclaredTiming {
    /// How far a row can be behind earlier ones.
    pub lateness: Duration,
    /// How long windows wait for a partition without rows. `NEVER` is [`Duration::MAX`].
    pub idle_timeout: Option<Duration>,
}

impl DeclaredTiming {
    /// Reads both properties, and ignores all others.
    pub fn read(properties: &[Property]) -> Result<Self, Error> {
        let mut timing = Self::default();
        for property in properties {
            match (property.name.as_str(), &property.value) {
                ("IDLE_TIMEOUT", Expression::String(text))
                    if text.eq_ignore_ascii_case("NEVER") =>
                {
                    timing.idle_timeout = Some(Duration::MAX);
                }
                ("IDLE_TIMEOUT", _) => timing.idle_timeout = Some(duration(property)?),
                ("LATENESS", _) => timing.lateness = duration(property)?,
                _ => {}
            }
        }
        Ok(timing)
    }
}

fn duration(Property { name, value }: &Property) -> Result<Duration, Error> {
    if let Expression::String(text) = value
        && let Some((count, unit)) = text.trim().split_once(' ')
        && let (Ok(count), Some(unit)) = (count.parse::<u32>(), TimeUnit::named(unit.trim()))
    {
        return Ok(Duration::from_millis(unit.milliseconds().unsigned_abs()) * count);
    }
    Err(Error::new(format!("{name} cannot be {value}."))
        .advise("Give a length such as '10 SECONDS'. IDLE_TIMEOUT can also be 'NEVER'."))
}
