//! The rows that a benchmark has measured, and the file that keeps them.
//!
//! A run writes one file of JSON, with the value of each round. [`all`](super::all) makes
//! `docs/performance.md` from these files.

use crate::workspace;
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    slice,
};

/// The environment variable that names another file for the results.
pub(super) const FILE_VARIABLE: &str = "MAINSTEM_BENCH_RESULTS";

/// What is measured. A row has one unit, so a rate and its processor time are two rows.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) unit: String,
    pub(super) is_rate: bool,
}

impl Row {
    /// A row in which more is better.
    pub(super) fn rate(name: impl Into<String>, unit: &str) -> Self {
        Self {
            name: name.into(),
            unit: unit.to_owned(),
            is_rate: true,
        }
    }

    /// A row in which less is better, such as time or memory.
    pub(super) fn cost(name: impl Into<String>, unit: &str) -> Self {
        Self {
            is_rate: false,
            ..Self::rate(name, unit)
        }
    }
}

/// Whose value it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Mainstem,
    /// The product that does the same work.
    Peer,
    /// A program that does only the unavoidable part of the work.
    Limit,
}

const SIDES: [&str; 3] = ["mainstem", "peer", "limit"];

/// A row with the value of each round, for each [`Side`].
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Measured {
    pub(super) row: Row,
    values: [Vec<f64>; 3],
    /// The values of each peer by its name, in a part that has several. The best of them is the
    /// row's [`Side::Peer`].
    peers: BTreeMap<String, Vec<f64>>,
    jit_shares: Vec<f64>,
}

impl Measured {
    pub(super) fn median(&self, side: Side) -> Option<f64> {
        match (side, self.best_peer()) {
            (Side::Peer, Some(name)) => median(&self.peers[name]),
            _ => median(&self.values[side as usize]),
        }
    }

    /// Returns the name of the peer with the best median, in a part that has several.
    pub(super) fn best_peer(&self) -> Option<&str> {
        let sign = if self.row.is_rate { -1.0 } else { 1.0 };
        let (name, _) = self
            .peers
            .iter()
            .filter_map(|(name, values)| Some((name, sign * median(values)?)))
            .min_by(|one, other| one.1.total_cmp(&other.1))?;
        Some(name)
    }

    /// The share of the peer's processor time that went to the compilers of its JVM.
    pub(super) fn jit_share(&self) -> Option<f64> {
        median(&self.jit_shares)
    }

    /// How many times better Mainstem is than the peer. Below 1 it is worse.
    pub(super) fn advantage(&self) -> Option<f64> {
        let ours = self.median(Side::Mainstem)?;
        let peer = self.median(Side::Peer)?;
        Some(if self.row.is_rate {
            ours / peer
        } else {
            peer / ours
        })
        .filter(|ratio| ratio.is_normal())
    }
}

/// The names in the head of a part's table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part<'a> {
    /// Also the name of its file, such as `broker`.
    pub(super) name: &'a str,
    pub(super) peer: &'a str,
    pub(super) limit: &'a str,
}

/// One run of one part's benchmark.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Results {
    pub(super) part: String,
    pub(super) peer: String,
    pub(super) limit: String,
    /// The command that has measured the rows.
    pub(super) command: String,
    /// The build and the machine, once the rows are in the manual.
    pub(super) setup: String,
    pub(super) rows: Vec<Measured>,
}

impl Results {
    pub(super) fn new(part: Part<'_>) -> Self {
        let [name, peer, limit] = [part.name, part.peer, part.limit].map(str::to_owned);
        let command = format!(
            "cargo xtask {}",
            Vec::from_iter(env::args().skip(1)).join(" ")
        );
        Self {
            part: name,
            peer,
            limit,
            command,
            setup: String::new(),
            rows: Vec::new(),
        }
    }

    /// Adds the value of one round, and prints it. Rows keep the order of their first values.
    pub(super) fn add(&mut self, row: &Row, side: Side, value: f64) {
        println!(
            "    {:<8} {}: {value:.3} {}",
            SIDES[side as usize], row.name, row.unit
        );
        self.entry(row).values[side as usize].push(value);
    }

    /// Like [`add`](Self::add), for one of several peers.
    pub(super) fn add_of_peer(&mut self, row: &Row, peer: &str, value: f64) {
        println!("    {peer:<8} {}: {value:.3} {}", row.name, row.unit);
        let peers = &mut self.entry(row).peers;
        peers.entry(peer.to_owned()).or_default().push(value);
    }

    /// Adds the [`Measured::jit_share`] of one round.
    pub(super) fn add_jit_share(&mut self, row: &Row, share: f64) {
        self.entry(row).jit_shares.push(share);
    }

    fn entry(&mut self, row: &Row) -> &mut Measured {
        let index = self
            .rows
            .iter()
            .position(|measured| measured.row == *row)
            .unwrap_or_else(|| {
                self.rows.push(Measured {
                    row: row.clone(),
                    values: Default::default(),
                    peers: BTreeMap::new(),
                    jit_shares: Vec::new(),
                });
                self.rows.len() - 1
            });
        &mut self.rows[index]
    }

    /// Saves the rows, and prints their table.
    pub(super) fn finish(&self) -> Result<()> {
        println!(
            "\n{}\nThe values are in {}.",
            super::report::table(slice::from_ref(self)),
            self.path().display()
        );
        self.save()
    }

    /// Writes the file, so that the rows so far outlast a failure. Their work must have been
    /// checked.
    pub(super) fn save(&self) -> Result<()> {
        fs::create_dir_all(folder())?;
        let new = self.path().with_extension("new");
        fs::write(&new, format!("{:#}\n", self.to_json()))?;
        Ok(fs::rename(new, self.path())?)
    }

    fn path(&self) -> PathBuf {
        env::var_os(FILE_VARIABLE).map_or_else(
            || folder().join(format!("{}.json", self.part)),
            PathBuf::from,
        )
    }

    pub(super) fn read(path: &Path) -> Result<Self> {
        let read = || Self::from_json(&serde_json::from_slice(&fs::read(path)?)?);
        read().with_context(|| path.display().to_string())
    }

    pub(super) fn to_json(&self) -> Value {
        let row = |Measured {
                       row,
                       values,
                       peers,
                       jit_shares,
                   }: &Measured| {
            let better = if row.is_rate { "more" } else { "less" };
            let mut object =
                json!({ "name": row.name, "unit": row.unit, "better": better, "jit": jit_shares });
            for (side, values) in SIDES.iter().zip(values) {
                object[side] = json!(values);
            }
            if !peers.is_empty() {
                object["peers"] = json!(peers);
            }
            object
        };
        let rows: Vec<Value> = self.rows.iter().map(row).collect();
        json!({ "part": self.part, "peer": self.peer, "limit": self.limit, "command": self.command, "setup": self.setup, "rows": rows })
    }

    pub(super) fn from_json(json: &Value) -> Result<Self> {
        let text = |object: &Value, key: &str| {
            object[key]
                .as_str()
                .map(str::to_owned)
                .with_context(|| format!("`{key}` is missing"))
        };
        let measured = |object: &Value| {
            let numbers = |side| {
                object[side]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .filter_map(Value::as_f64)
                    .collect()
            };

            let name = text(object, "name")?;
            let unit = text(object, "unit")?;
            let row = Row {
                name,
                unit,
                is_rate: text(object, "better")? == "more",
            };
            Ok(Measured {
                row,
                jit_shares: numbers("jit"),
                values: SIDES.map(numbers),
                peers: match object.get("peers") {
                    Some(peers) => serde_json::from_value(peers.clone())?,
                    None => BTreeMap::new(),
                },
            })
        };

        let rows = json["rows"].as_array().context("`rows` is missing")?;
        Ok(Self {
            part: text(json, "part")?,
            peer: text(json, "peer")?,
            limit: text(json, "limit")?,
            command: text(json, "command")?,
            setup: text(json, "setup").unwrap_or_default(),
            rows: rows.iter().map(measured).collect::<Result<_>>()?,
        })
    }
}

/// Where the files of the last runs are.
pub(super) fn folder() -> PathBuf {
    workspace::target().join("bench")
}

/// The order in which contestants run in a round. Each round another one goes first, because that
/// one finds a quieter machine.
pub(super) fn in_turns<T>(round: u32, contestants: &[T]) -> impl Iterator<Item = &T> {
    contestants
        .iter()
        .cycle()
        .skip(round as usize)
        .take(contestants.len())
}

fn median(values: &[f64]) -> Option<f64> {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    let upper = values.get(values.len() / 2)?;
    Some(upper.midpoint(values[(values.len() - 1) / 2]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advantage_is_above_one_where_mainstem_is_better() {
        let rate = Row::rate("produce", "MB/s");
        let cost = Row::cost("produce", "ms");
        let mut results = Results::default();
        for (side, value) in [
            (Side::Mainstem, 9.0),
            (Side::Mainstem, 3.0),
            (Side::Peer, 2.0),
        ] {
            results.add(&rate, side, value);
            results.add(&cost, side, value);
        }

        results.add(&Row::cost("alone", "ms"), Side::Mainstem, 1.0);
        results.add_jit_share(&rate, 0.25);
        let advantages: Vec<_> = results.rows.iter().map(Measured::advantage).collect();
        assert_eq!(advantages, [Some(3.0), Some(1.0 / 3.0), None]);
        assert_eq!(Results::from_json(&results.to_json()).unwrap(), results);
    }

    #[test]
    fn a_row_is_compared_with_its_best_peer() {
        let mut results = Results::default();
        for row in [Row::rate("filter", "1/s"), Row::cost("filter", "µs")] {
            results.add(&row, Side::Mainstem, 4.0);
            results.add_of_peer(&row, "low", 2.0);
            results.add_of_peer(&row, "high", 16.0);
        }

        let rows = results.rows.iter();
        let found = Vec::from_iter(rows.map(|row| (row.best_peer(), row.advantage())));
        assert_eq!(
            found,
            [(Some("high"), Some(0.25)), (Some("low"), Some(0.5))]
        );
        assert_eq!(Results::from_json(&results.to_json()).unwrap(), results);
    }

    #[test]
    fn each_round_another_one_goes_first() {
        let order = |round| in_turns(round, &['a', 'b', 'c']).collect::<String>();
        assert_eq!([0, 1, 2, 3].map(order), ["abc", "bca", "cab", "abc"]);
    }
}
