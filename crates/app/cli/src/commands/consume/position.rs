//! Where reading begins and where it stops, in the notations of kcat and rpk.
//!
//! | notation | meaning |
//! |---|---|
//! | `start`, `beginning`, `earliest` | from the first record |
//! | `end`, `latest` | only new records |
//! | `N`, `N:` | from this offset |
//! | `+N`, `-N` | N after the start, N before the end, of each partition |
//! | `A:B`, `:B` | from A until B, without B; each in one of the forms above |
//! | `@T`, `@T:`, `@T:U`, `@:U` | by time; `U` may be `end`, or a span after `T` |
//! | `s@MS`, `e@MS` | kcat's: from and until a time in milliseconds |
//!
//! A time is milliseconds since 1970 (seconds with nine or ten digits), a date, a date and time, or
//! how long ago: `-1h`.
use crate::times::{self, time};
use client::{TopicPartition, admin::OffsetSpec, consumer::Start};
use std::{collections::BTreeMap, str::FromStr};

/// The value of one `--offset`. Two values can be combined, such as kcat's `s@` and `e@`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: Option<Position>,
    pub(crate) until: Option<Position>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    Start,
    End,
    Offset(i64),
    AfterStart(i64),
    BeforeEnd(i64),
    /// Milliseconds since 1970.
    Time(i64),
}

impl Span {
    /// Combines two values. Where both have a position, the later value wins.
    pub(crate) fn and(self, later: Self) -> Self {
        Self {
            from: later.from.or(self.from),
            until: later.until.or(self.until),
        }
    }

    /// Returns the start for the client, unless [`Self::needs_bounds`].
    pub(crate) fn start(self) -> Start {
        match self.from {
            None | Some(Position::Start | Position::AfterStart(_)) => Start::Earliest,
            Some(Position::End) => Start::Latest,
            Some(Position::Offset(offset)) => Start::Offset(offset),
            Some(Position::BeforeEnd(count)) => Start::BeforeLatest(count),
            Some(Position::Time(ms)) => Start::Timestamp(ms),
        }
    }

    /// Whether the first and last offsets of the partitions are needed to find the start and the
    /// stop.
    pub(crate) fn needs_bounds(self) -> bool {
        matches!(self.from, Some(Position::AfterStart(_)))
            || !matches!(self.until, None | Some(Position::End))
    }

    /// Returns the first offset of the span if the partition had all of its records once and has
    /// none of them any more.
    pub(crate) fn deleted_from(self, bounds: &Bounds) -> Option<i64> {
        let from = match self.from {
            None | Some(Position::Start) => 0,
            Some(Position::Offset(from)) => from,
            _ => return None,
        };
        let is_deleted = |until| from < until && until <= bounds.earliest;
        matches!(self.until, Some(Position::Offset(until)) if is_deleted(until)).then_some(from)
    }

    /// Returns the times whose offsets the brokers must look up.
    pub(crate) fn times(self) -> impl Iterator<Item = OffsetSpec> {
        [self.from, self.until]
            .into_iter()
            .flatten()
            .filter_map(|point| match point {
                Position::Time(ms) => Some(OffsetSpec::Timestamp(ms)),
                _ => None,
            })
    }
}

/// The first and the next offset of a partition, and the offsets of times.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bounds {
    pub(crate) earliest: i64,
    pub(crate) latest: i64,
    pub(crate) times: BTreeMap<i64, i64>,
}

impl Bounds {
    /// Returns the offset of a position. A time after the last record gives the end.
    pub(crate) fn offset(&self, point: Position) -> i64 {
        match point {
            Position::Start => self.earliest,
            Position::End => self.latest,
            Position::Offset(offset) => offset,
            Position::AfterStart(count) => self.earliest.saturating_add(count),
            Position::BeforeEnd(count) => self.latest.saturating_sub(count).max(self.earliest),
            Position::Time(ms) => self.times.get(&ms).copied().unwrap_or(self.latest),
        }
    }
}

/// The offset at which reading stops in each partition. Partitions without one have no stop.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stops(pub(crate) BTreeMap<TopicPartition, i64>);

impl Stops {
    /// Returns the stop of this partition, or the highest offset there is.
    pub(crate) fn of(&self, at: &TopicPartition) -> i64 {
        self.0.get(at).copied().unwrap_or(i64::MAX)
    }
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || "expected start, end, N, +N, -N, A:B, @TIME or @TIME:TIME".to_owned();
        let ms = |digits: &str| digits.parse().map(Position::Time).map_err(|_| wrong());
        if let Some(digits) = text.strip_prefix("s@") {
            return Ok(Self {
                from: Some(ms(digits)?),
                until: None,
            });
        }

        if let Some(digits) = text.strip_prefix("e@") {
            return Ok(Self {
                from: None,
                until: Some(ms(digits)?),
            });
        }

        if let Some(times) = text.strip_prefix('@') {
            return times_of(times);
        }
        let point = |text: &str| point(text).ok_or_else(wrong);
        match text.split_once(':') {
            None => Ok(Self {
                from: Some(point(text)?),
                until: None,
            }),
            Some(("", "")) => Err(wrong()),
            Some((from, "")) => Ok(Self {
                from: Some(point(from)?),
                until: None,
            }),
            Some(("", until)) => Ok(Self {
                from: None,
                until: Some(point(until)?),
            }),
            Some((from, until)) => Ok(Self {
                from: Some(point(from)?),
                until: Some(point(until)?),
            }),
        }
    }
}

fn point(text: &str) -> Option<Position> {
    match text {
        "start" | "beginning" | "earliest" => return Some(Position::Start),
        "end" | "latest" => return Some(Position::End),
        _ => {}
    }
    let number: i64 = text.parse().ok()?;
    match text.as_bytes().first()? {
        b'-' => Some(Position::BeforeEnd(number.saturating_neg())),
        b'+' => Some(Position::AfterStart(number)),
        _ => Some(Position::Offset(number)),
    }
}

/// Reads `T`, `T:`, `:U` or `T:U`. A time can contain colons, so it tries every colon as the
/// separator.
fn times_of(text: &str) -> Result<Span, String> {
    let whole = time(text).map(|ms| Span {
        from: Some(Position::Time(ms)),
        until: None,
    });
    if whole.is_ok() {
        return whole;
    }

    for (at, _) in text.match_indices(':') {
        let from = &text[..at];
        let until = &text[at + 1..];
        let from_ms = if from.is_empty() {
            None
        } else {
            Some(time(from))
        };
        let Ok(from_ms) = from_ms.transpose() else {
            continue;
        };

        let until = match (until, from_ms) {
            ("", None) => continue,
            ("", Some(_)) => None,
            ("end", _) => Some(Position::End),
            (until, from_ms) => {
                let span_after = from_ms.and_then(|ms| time_after(ms, until));
                let Some(ms) = span_after.or_else(|| time(until).ok()) else {
                    continue;
                };
                Some(Position::Time(ms))
            }
        };
        return Ok(Span {
            from: from_ms.map(Position::Time),
            until,
        });
    }
    whole
}

/// Reads a span, and returns the time that is this long after `ms`.
fn time_after(ms: i64, text: &str) -> Option<i64> {
    times::after(ms, times::span(text).ok()?)
}

#[cfg(test)]
mod tests {
    use super::Position::{AfterStart, BeforeEnd, End, Offset, Start, Time};
    use super::*;
    use jiff::Timestamp;

    #[test]
    fn reads_every_notation() {
        const T: i64 = 1_700_000_000_000;
        for (text, expected) in [
            ("start", Some((Some(Start), None))),
            ("beginning", Some((Some(Start), None))),
            ("end", Some((Some(End), None))),
            ("0", Some((Some(Offset(0)), None))),
            ("42:", Some((Some(Offset(42)), None))),
            ("-5", Some((Some(BeforeEnd(5)), None))),
            ("+5", Some((Some(AfterStart(5)), None))),
            (":end", Some((None, Some(End)))),
            (":7", Some((None, Some(Offset(7))))),
            ("3:7", Some((Some(Offset(3)), Some(Offset(7))))),
            ("+1:-1", Some((Some(AfterStart(1)), Some(BeforeEnd(1))))),
            ("s@1700000000000", Some((Some(Time(T)), None))),
            ("e@1700000000000", Some((None, Some(Time(T))))),
            ("@1700000000000", Some((Some(Time(T)), None))),
            ("@1700000000", Some((Some(Time(T)), None))),
            ("@0", Some((Some(Time(0)), None))),
            ("@1700000000000:", Some((Some(Time(T)), None))),
            ("@:1700000000000", Some((None, Some(Time(T))))),
            ("@1700000000000:end", Some((Some(Time(T)), Some(End)))),
            (
                "@1700000000000:1h",
                Some((Some(Time(T)), Some(Time(T + 3_600_000)))),
            ),
            (
                "@1700000000000:7d",
                Some((Some(Time(T)), Some(Time(T + 7 * 86_400_000)))),
            ),
            ("@2023-11-14T22:13:20Z", Some((Some(Time(T)), None))),
            ("@2023-11-14T23:13:20+01:00", Some((Some(Time(T)), None))),
            (
                "@2023-11-14T22:13:20Z:2023-11-14T22:13:21Z",
                Some((Some(Time(T)), Some(Time(T + 1000)))),
            ),
            ("middle", None),
            ("", None),
            (":", None),
            ("@", None),
            ("@:", None),
            ("s@yesterday", None),
            ("@yesterdayish", None),
            ("1:2:3", None),
        ] {
            let expected = expected.map(|(from, until)| Span { from, until });
            assert_eq!(text.parse::<Span>().ok(), expected, "{text}");
        }
    }

    #[test]
    fn a_span_is_how_long_ago() {
        for text in ["@1h", "@-1h", "@60m"] {
            let Ok(Span {
                from: Some(Time(ms)),
                until: None,
            }) = text.parse()
            else {
                panic!("{text} is a time")
            };
            let ago = Timestamp::now().as_millisecond() - ms;
            assert!((3_600_000..3_660_000).contains(&ago), "{text}: {ago}");
        }

        let Ok(Span {
            from: Some(Time(from)),
            until: Some(Time(until)),
        }) = "@-2h:-1h".parse()
        else {
            panic!("two times")
        };
        assert!((3_590_000..3_610_000).contains(&(until - from)));
    }

    #[test]
    fn two_of_kcats_add_up() {
        let both = "s@5".parse::<Span>().unwrap().and("e@9".parse().unwrap());
        assert_eq!(
            both,
            Span {
                from: Some(Time(5)),
                until: Some(Time(9))
            }
        );
    }

    #[test]
    fn a_span_that_retention_has_removed_is_known() {
        let bounds = Bounds {
            earliest: 50,
            latest: 60,
            ..Bounds::default()
        };
        for (text, first) in [
            ("0:20", Some(0)),
            ("20:50", Some(20)),
            (":20", Some(0)),
            ("20:51", None),
            ("5:5", None),
            (":0", None),
            ("0", None),
            ("+0:20", None),
            ("@0:1", None),
        ] {
            assert_eq!(
                text.parse::<Span>().unwrap().deleted_from(&bounds),
                first,
                "{text}"
            );
        }
    }

    #[test]
    fn points_are_found_in_a_partition() {
        let bounds = Bounds {
            earliest: 10,
            latest: 20,
            times: [(5, 12)].into(),
        };
        for (point, offset) in [
            (Start, 10),
            (End, 20),
            (Offset(3), 3),
            (AfterStart(4), 14),
            (BeforeEnd(4), 16),
            (BeforeEnd(400), 10),
            (Time(5), 12),
            (Time(6), 20),
        ] {
            assert_eq!(bounds.offset(point), offset, "{point:?}");
        }
    }
}
