//! Pure: global transaction identifiers (GTIDs), and sets of them.

use crate::hex::uuid;
use std::{collections::BTreeMap, fmt};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gtid {
    Mysql { server: u128, number: u64 },
    Mariadb { domain: u32, server: u32, number: u64 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct GtidSet {
    /// For each server of MySQL, the first and last numbers of its intervals, in order.
    pub(super) intervals: BTreeMap<u128, Vec<(u64, u64)>>,
    /// For each domain of MariaDB, the server and the number of its last transaction.
    domains: BTreeMap<u32, (u32, u64)>,
}

impl GtidSet {
    /// Returns `None` for other text, such as MySQL's GTIDs with tags.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut set = Self::default();
        for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let Some((uuid, intervals)) = part.split_once(':') else {
                let mut numbers = part.split('-');
                let domain = numbers.next()?.parse().ok()?;
                set.domains.insert(domain, (numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?));
                continue;
            };
            let server = u128::from_str_radix(&uuid.replace('-', ""), 16).ok()?;
            for interval in intervals.split(':') {
                let (first, last) = interval.split_once('-').unwrap_or((interval, interval));
                set.add_interval(server, (first.parse().ok()?, last.parse().ok()?));
            }
        }
        Some(set)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.intervals.is_empty() && self.domains.is_empty()
    }

    pub(super) fn add(&mut self, gtid: Gtid) {
        match gtid {
            Gtid::Mysql { server, number } => self.add_interval(server, (number, number)),
            Gtid::Mariadb { domain, server, number } => drop(self.domains.insert(domain, (server, number))),
        }
    }

    /// Adds what another set has of the servers whose UUIDs are `wanted`.
    pub(super) fn add_sources(&mut self, other: Self, wanted: impl Fn(&str) -> bool) {
        for (server, intervals) in other.intervals.into_iter().filter(|(server, _)| wanted(&uuid(*server))) {
            intervals.into_iter().for_each(|interval| self.add_interval(server, interval));
        }
    }

    fn add_interval(&mut self, server: u128, interval: (u64, u64)) {
        let intervals = self.intervals.entry(server).or_default();
        intervals.insert(intervals.partition_point(|known| *known < interval), interval);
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
            self.intervals.get(server).is_some_and(|own| own.iter().any(|it| it.0 <= *first && *last <= it.1))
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
    /// Returns what `gtid.source.includes` is matched with.
    pub(super) fn source(self) -> String {
        match self {
            Self::Mysql { server, .. } => uuid(server),
            Self::Mariadb { domain, server, .. } => format!("{domain}-{server}"),
        }
    }
}

impl fmt::Display for Gtid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mysql { server, number } => write!(f, "{}:{number}", uuid(*server)),
            Self::Mariadb { domain, server, number } => write!(f, "{domain}-{server}-{number}"),
        }
    }
}

impl fmt::Display for GtidSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of_server = |(server, intervals): (&u128, &Vec<(u64, u64)>)| {
            intervals.iter().fold(uuid(*server), |text, (first, last)| format!("{text}:{first}-{last}"))
        };
        let of_domain =
            |(domain, (server, number)): (&u32, &(u32, u64))| format!("{domain}-{server}-{number}");
        let parts: Vec<_> =
            self.intervals.iter().map(of_server).chain(self.domains.iter().map(of_domain)).collect();
        f.write_str(&parts.join(","))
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
        set.add(Gtid::Mysql { server: 7, number: 4 });
        assert!(set.contains(&whole) && !whole.contains(&set));
        assert_eq!(set.to_string(), format!("{server}:1-6,{}:9-9", uuid(8)));
        assert_eq!(GtidSet::parse(&format!("{server}:tag:1")), None);
    }
}
