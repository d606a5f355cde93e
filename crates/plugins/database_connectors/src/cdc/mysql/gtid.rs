//! Pure: global transaction identifiers (GTIDs), and sets of them.

use super::Input;
use base::hex::uuid;
use std::{collections::BTreeMap, fmt};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Gtid {
    /// The tag is empty if there is none.
    Mysql {
        server: u128,
        tag: String,
        number: u64,
    },
    Mariadb {
        domain: u32,
        server: u32,
        number: u64,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GtidSet {
    /// For each server and tag of MySQL, the first and last numbers of its intervals, in order.
    pub(super) intervals: BTreeMap<(u128, String), Vec<(u64, u64)>>,
    /// For each domain of MariaDB, the server and the number of its last transaction.
    domains: BTreeMap<u32, (u32, u64)>,
}

impl GtidSet {
    /// Returns `None` for other text.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut set = Self::default();
        for part in text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
        {
            let Some((uuid, intervals)) = part.split_once(':') else {
                let mut numbers = part.split('-');
                let domain = numbers.next()?.parse().ok()?;
                set.domains.insert(
                    domain,
                    (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?),
                );
                continue;
            };

            let server = u128::from_str_radix(&uuid.replace('-', ""), 16).ok()?;
            let mut tag = String::new();
            for interval in intervals.split(':') {
                if interval.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_') {
                    tag = interval.to_ascii_lowercase();
                    continue;
                }
                let (first, last) = interval.split_once('-').unwrap_or((interval, interval));
                set.add_interval(
                    (server, tag.clone()),
                    (first.parse().ok()?, last.parse().ok()?),
                );
            }
        }
        Some(set)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.intervals.is_empty() && self.domains.is_empty()
    }

    pub(super) fn add(&mut self, gtid: Gtid) {
        match gtid {
            Gtid::Mysql {
                server,
                tag,
                number,
            } => self.add_interval((server, tag), (number, number)),
            Gtid::Mariadb {
                domain,
                server,
                number,
            } => drop(self.domains.insert(domain, (server, number))),
        }
    }

    /// Adds what another set has of the servers whose UUIDs are `wanted`.
    pub(super) fn add_sources(&mut self, other: Self, wanted: impl Fn(&str) -> bool) {
        for (server, intervals) in other
            .intervals
            .into_iter()
            .filter(|(server, _)| wanted(&uuid(server.0)))
        {
            intervals
                .into_iter()
                .for_each(|interval| self.add_interval(server.clone(), interval));
        }
    }

    /// Keeps the servers that `gtid.source.includes` would match as `wanted`.
    pub(super) fn retain_sources(&mut self, wanted: impl Fn(&str) -> bool) {
        self.intervals
            .retain(|(server, _), _| wanted(&uuid(*server)));
        self.domains
            .retain(|domain, (server, _)| wanted(&format!("{domain}-{server}")));
    }

    fn add_interval(&mut self, server: (u128, String), interval: (u64, u64)) {
        let intervals = self.intervals.entry(server).or_default();
        intervals.insert(
            intervals.partition_point(|known| *known < interval),
            interval,
        );
        intervals.dedup_by(|next, last| {
            let touches = next.0 <= last.1.saturating_add(1);
            if touches {
                last.1 = last.1.max(next.1);
            }
            touches
        });
    }

    pub(super) fn contains(&self, other: &Self) -> bool {
        let has = |server, (first, last): &(u64, u64)| {
            self.intervals
                .get(server)
                .is_some_and(|own| own.iter().any(|it| it.0 <= *first && *last <= it.1))
        };
        other
            .intervals
            .iter()
            .all(|(server, intervals)| intervals.iter().all(|interval| has(server, interval)))
            && other
                .domains
                .iter()
                .all(|(domain, last)| self.domains.get(domain).is_some_and(|own| own.1 >= last.1))
    }
}

impl Gtid {
    /// Reads the event of a GTID with a tag, and the time of its commit. Each field follows its
    /// number.
    pub(super) fn read_tagged(mut input: Input<'_>) -> Option<(Self, i64)> {
        let _version = input.byte()?;
        let _size = input.variable()?;
        let _last_required = input.variable()?;
        let mut server = 0;
        let mut tag = String::new();
        let mut number = 0;

        loop {
            match input.variable()? {
                1 => {
                    server = (0..16).try_fold(0, |bytes, _| {
                        Some(bytes << 8 | u128::from(input.variable()?))
                    })?;
                }
                // The lowest bit is the sign.
                2 => number = input.variable()? >> 1,
                3 => {
                    let length = input.variable()?.try_into().ok()?;
                    tag = str::from_utf8(input.take(length)?).ok()?.into();
                }
                6 => {
                    return Some((
                        Self::Mysql {
                            server,
                            tag,
                            number,
                        },
                        input.variable()?.cast_signed(),
                    ));
                }
                _ => drop(input.variable()?),
            }
        }
    }

    /// Returns what `gtid.source.includes` is matched with.
    pub(super) fn source(&self) -> String {
        match self {
            Self::Mysql { server, .. } => uuid(*server),
            Self::Mariadb { domain, server, .. } => format!("{domain}-{server}"),
        }
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mysql {
                server,
                tag,
                number,
            } if !tag.is_empty() => {
                write!(f, "{}:{tag}:{number}", uuid(*server))
            }
            Self::Mysql { server, number, .. } => write!(f, "{}:{number}", uuid(*server)),
            Self::Mariadb {
                domain,
                server,
                number,
            } => write!(f, "{domain}-{server}-{number}"),
        }
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        let mut last_server = None;
        for ((server, tag), intervals) in &self.intervals {
            if last_server.replace(server) != Some(server) {
                write!(
                    f,
                    "{}{}",
                    std::mem::replace(&mut separator, ","),
                    uuid(*server)
                )?;
            }
            if !tag.is_empty() {
                write!(f, ":{tag}")?;
            }
            intervals
                .iter()
                .try_for_each(|(first, last)| write!(f, ":{first}-{last}"))?;
        }

        for (domain, (server, number)) in &self.domains {
            write!(
                f,
                "{}{domain}-{server}-{number}",
                std::mem::replace(&mut separator, ",")
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_merge_when_their_gap_is_filled() {
        let server = uuid(7);
        let mut set = GtidSet::parse(&format!("{server}:5-6:1-3,\n{}:9", uuid(8))).unwrap();
        let whole = GtidSet::parse(&format!("{server}:1-6")).unwrap();
        assert!(!set.contains(&whole));
        set.add(Gtid::Mysql {
            server: 7,
            tag: String::new(),
            number: 4,
        });
        assert!(set.contains(&whole) && !whole.contains(&set));
        assert_eq!(set.to_string(), format!("{server}:1-6,{}:9-9", uuid(8)));
        let tagged = GtidSet::parse(&format!("{server}:admin:1,{server}:1-6")).unwrap();
        assert!(tagged.contains(&whole) && !whole.contains(&tagged));
        assert_eq!(tagged.to_string(), format!("{server}:1-6:admin:1-1"));
    }
}
