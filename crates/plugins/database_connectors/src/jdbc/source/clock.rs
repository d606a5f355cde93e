//! The time as the database has it. Its clock gives rows their times, and can differ from that of
//! this machine.
//!
//! All times are microseconds since 1970, with what a clock shows read in `db.timezone`.

use crate::database::{
    address::Dialect,
    cell::{Cell, DAY, SECOND, Zone},
    driver::{Database, Error, Statement},
};
use jiff::tz::{Offset, TimeZone};
use std::collections::BTreeSet;

const HOUR: i64 = 3600 * SECOND;

/// The times that a row can get now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Now {
    pub(super) earliest: i64,
    pub(super) latest: i64,
}

/// Which clock gives a column its times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clock {
    /// The column holds instants.
    Utc,
    /// That of `db.timezone`. On MySQL it can also be that of the session, as with
    /// `DEFAULT CURRENT_TIMESTAMP`.
    Local,
    /// That of MySQL's session.
    Session,
}

impl Clock {
    /// Before a clock is set back, its time counts as an hour earlier. So the rows of an hour that
    /// comes twice wait for its second pass.
    pub(super) async fn now(
        self,
        database: &mut dyn Database,
        dialect: Dialect,
        zone: &Zone,
    ) -> Result<Now, Error> {
        let sql = match dialect {
            Dialect::Postgres => "SELECT pg_catalog.clock_timestamp()",
            Dialect::Mysql => {
                "SELECT UTC_TIMESTAMP(6), NOW(6), FROM_UNIXTIME(UNIX_TIMESTAMP() + 3601)"
            }
            Dialect::Sqlite => {
                return Ok(self.of(jiff::Timestamp::now().as_microsecond(), None, zone));
            }
        };

        let times = times(database, sql, Vec::new()).await?;
        let utc = times
            .first()
            .copied()
            .flatten()
            .ok_or_else(|| Error::permanent(format!("`{sql}` returns no time")))?;
        let session = match times[1..] {
            [Some(shown), later] => Some(later.map_or(shown, |later| shown.min(later - HOUR))),
            _ => None,
        };
        Ok(self.of(utc, session, zone))
    }

    fn of(self, utc: i64, session: Option<i64>, zone: &Zone) -> Now {
        let instant = |shown| zone.to_instant(shown).unwrap_or(shown);
        let local = instant(zone.to_local(utc).min(zone.to_local(utc + HOUR) - HOUR));
        let (one, other) = match (self, session.map(instant)) {
            (Self::Utc, _) => (utc, utc),
            (Self::Session, Some(session)) => (session, session),
            (_, session) => (local, session.unwrap_or(local)),
        };
        Now {
            earliest: one.min(other),
            latest: one.max(other),
        }
    }
}

/// Returns what the clock of MySQL's session shows at an instant.
pub(super) async fn session_time(
    database: &mut dyn Database,
    instant: i64,
    zone: &Zone,
) -> Result<i64, Error> {
    let seconds = vec![Cell::Integer(instant.div_euclid(SECOND))];
    let shown = times(database, "SELECT FROM_UNIXTIME(?)", seconds)
        .await?
        .into_iter()
        .flatten()
        .next();
    Ok(shown
        .and_then(|shown| zone.to_instant(shown + instant.rem_euclid(SECOND)))
        .unwrap_or(instant))
}

/// Returns whether the clock of MySQL's session is behind that of `db.timezone`, now or in half a
/// year.
pub(super) async fn is_session_behind(
    database: &mut dyn Database,
    zone: &Zone,
) -> Result<bool, Error> {
    let now = jiff::Timestamp::now().as_microsecond();
    for instant in [now, now + 182 * DAY] {
        if session_time(database, instant, zone).await? < instant {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the time zone of MySQL's session. `None` if it has only the abbreviation of the system's
/// zone, and that has had several offsets.
pub(super) async fn session_zone(database: &mut dyn Database) -> Result<Option<Zone>, Error> {
    // Twice a year, over the range of a `TIMESTAMP`.
    let instants = (0..68 * 2).map(|half: i64| (15 * DAY + half * 4383 * HOUR) / SECOND);
    let offsets = instants
        .map(|at| format!("TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME({at})) - {at}"));
    let statement = Statement {
        sql: format!(
            "SELECT @@time_zone, CONCAT_WS(',', {})",
            Vec::from_iter(offsets).join(", ")
        ),
        parameters: Vec::new(),
    };

    let row = database.query(&statement).await?.concat();
    let [name, offsets] = &row[..] else {
        return Ok(None);
    };
    let offsets = offsets.to_string();
    let offsets = BTreeSet::from_iter(offsets.split(','));

    let zone = match offsets.first() {
        Some(only) if offsets.len() == 1 => {
            let offset = only
                .parse()
                .ok()
                .and_then(|it| Offset::from_seconds(it).ok());
            offset.map(TimeZone::fixed)
        }
        _ => TimeZone::get(&name.to_string()).ok(),
    };
    Ok(zone.map(Zone::new))
}

async fn times(
    database: &mut dyn Database,
    sql: &str,
    parameters: Vec<Cell>,
) -> Result<Vec<Option<i64>>, Error> {
    let time = |cell| match cell {
        Cell::Instant(at) | Cell::Local(at) => Some(at),
        _ => None,
    };
    Ok(database
        .query(&Statement {
            sql: sql.to_owned(),
            parameters,
        })
        .await?
        .into_iter()
        .flatten()
        .map(time)
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_that_comes_twice_begins_when_the_clock_was_set_back() {
        let berlin = Zone::new(TimeZone::get("Europe/Berlin").unwrap());
        for (utc, shown) in [
            ("23:59", "01:59"),
            ("00:00", "01:00"),
            ("00:59", "01:59"),
            ("01:00", "02:00"),
            ("02:00", "03:00"),
        ] {
            let day = if utc > "12" { 24 } else { 25 };
            let utc: jiff::Timestamp = format!("2026-10-{day}T{utc}Z").parse().unwrap();
            let now = Clock::Local.of(utc.as_microsecond(), None, &berlin).latest;
            assert_eq!(
                Cell::Local(berlin.to_local(now)).to_string(),
                format!("2026-10-25 {shown}:00")
            );
        }
    }
}
