//! The rows that a benchmark has measured, and the file that keeps them.
//!
//! Each part of the product has one file of JSON, with every value of each row's last run. A run keeps the other rows if they are of the
//! same commit and machine, so groups of rows can be measured one after the other. [`report`](super::report) makes the table and the
//! chart of `docs/performance.md` from these files.

use crate::{interop::broker, steps, workspace};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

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
        Self { name: name.into(), unit: unit.to_owned(), is_rate: true }
    }

    /// A row in which less is better, such as time or memory.
    pub(super) fn cost(name: impl Into<String>, unit: &str) -> Self {
        Self { is_rate: false, ..Self::rate(name, unit) }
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
    /// The command that has measured it.
    pub(super) command: String,
    values: [Vec<f64>; 3],
}

impl Measured {
    pub(super) fn median(&self, side: Side) -> Option<f64> {
        let mut values = self.values[side as usize].clone();
        values.sort_by(f64::total_cmp);
        let upper = values.get(values.len() / 2)?;
        Some(upper.midpoint(values[(values.len() - 1) / 2]))
    }

    /// How many times better Mainstem is than the peer. Below 1 it is worse.
    pub(super) fn advantage(&self) -> Option<f64> {
        let (ours, peer) = (self.median(Side::Mainstem)?, self.median(Side::Peer)?);
        Some(if self.row.is_rate { ours / peer } else { peer / ours }).filter(|ratio| ratio.is_normal())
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
    /// The commit, the machine and the build.
    pub(super) setup: String,
    pub(super) rows: Vec<Measured>,
}

impl Results {
    /// To be called after [`broker::build`].
    pub(super) fn new(part: Part<'_>) -> Self {
        let [name, peer, limit] = [part.name, part.peer, part.limit].map(str::to_owned);
        Self { part: name, peer, limit, setup: setup(), rows: Vec::new() }
    }

    /// Adds the value of one round, and prints it. Rows keep the order of their first values.
    pub(super) fn add(&mut self, row: &Row, side: Side, value: f64) {
        println!("    {:<8} {}: {value:.3} {}", SIDES[side as usize], row.name, row.unit);
        let index = self.rows.iter().position(|measured| measured.row == *row).unwrap_or_else(|| {
            let command = format!("cargo xtask {}", Vec::from_iter(std::env::args().skip(1)).join(" "));
            self.rows.push(Measured { row: row.clone(), command, values: Default::default() });
            self.rows.len() - 1
        });
        self.rows[index].values[side as usize].push(value);
    }

    /// Prints the table, and puts the rows into the part's file.
    pub(super) fn finish(&self) -> Result<()> {
        fs::create_dir_all(folder())?;
        let path = folder().join(format!("{}.json", self.part));
        let all = Self::read(&path).map_or_else(|_| self.clone(), |earlier| self.after(earlier));
        fs::write(&path, format!("{:#}\n", all.to_json()))?;
        println!("\n{}\nThe values are in {}.", super::report::table(self), path.display());
        Ok(())
    }

    /// These rows, in the place of those that an earlier run of the same setup has.
    fn after(&self, mut earlier: Self) -> Self {
        if earlier.setup != self.setup {
            return self.clone();
        }
        for measured in &self.rows {
            match earlier.rows.iter_mut().find(|other| other.row == measured.row) {
                Some(other) => other.clone_from(measured),
                None => earlier.rows.push(measured.clone()),
            }
        }
        earlier
    }

    pub(super) fn read(path: &Path) -> Result<Self> {
        let read = || Self::from_json(&serde_json::from_slice(&fs::read(path)?)?);
        read().with_context(|| path.display().to_string())
    }

    pub(super) fn to_json(&self) -> Value {
        let row = |Measured { row, command, values }: &Measured| {
            let better = if row.is_rate { "more" } else { "less" };
            let mut object =
                json!({ "name": row.name, "unit": row.unit, "better": better, "command": command });
            for (side, values) in SIDES.iter().zip(values) {
                object[side] = json!(values);
            }
            object
        };
        let rows: Vec<Value> = self.rows.iter().map(row).collect();
        json!({ "part": self.part, "peer": self.peer, "limit": self.limit, "setup": self.setup, "rows": rows })
    }

    fn from_json(json: &Value) -> Result<Self> {
        let text = |object: &Value, key: &str| {
            object[key].as_str().map(str::to_owned).with_context(|| format!("`{key}` is missing"))
        };
        let measured = |object: &Value| {
            let numbers =
                |side| object[side].as_array().into_iter().flatten().filter_map(Value::as_f64).collect();
            let (name, unit) = (text(object, "name")?, text(object, "unit")?);
            let row = Row { name, unit, is_rate: text(object, "better")? == "more" };
            Ok(Measured { row, command: text(object, "command")?, values: SIDES.map(numbers) })
        };
        let rows = json["rows"].as_array().context("`rows` is missing")?;
        Ok(Self {
            part: text(json, "part")?,
            peer: text(json, "peer")?,
            limit: text(json, "limit")?,
            setup: text(json, "setup")?,
            rows: rows.iter().map(measured).collect::<Result<_>>()?,
        })
    }
}

/// Where the files of the last runs are.
pub(super) fn folder() -> PathBuf {
    workspace::target().join("bench")
}

/// The order in which contestants run in a round. Each round another one goes first, because that one finds a quieter machine.
pub(super) fn in_turns<T>(round: u32, contestants: &[T]) -> impl Iterator<Item = &T> {
    contestants.iter().cycle().skip(round as usize).take(contestants.len())
}

fn setup() -> String {
    let mut git = Command::new("git");
    git.args(["describe", "--always", "--dirty", "--exclude=*"]).current_dir(workspace::root());
    let commit = steps::quiet(&mut git).unwrap_or_else(|_| "unknown".to_owned());
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = processors.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    format!(
        "commit `{}`, on {} cores ({}). {}",
        commit.trim(),
        thread::available_parallelism().map_or(0, usize::from),
        model.map_or("unknown processor", |(_, name)| name),
        broker::which_build(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advantage_is_above_one_where_mainstem_is_better() {
        let (rate, cost) = (Row::rate("produce", "MB/s"), Row::cost("produce", "ms"));
        let mut results = Results::default();
        for (side, value) in [(Side::Mainstem, 9.0), (Side::Mainstem, 3.0), (Side::Peer, 2.0)] {
            results.add(&rate, side, value);
            results.add(&cost, side, value);
        }
        results.add(&Row::cost("alone", "ms"), Side::Mainstem, 1.0);
        let advantages: Vec<_> = results.rows.iter().map(Measured::advantage).collect();
        assert_eq!(advantages, [Some(3.0), Some(1.0 / 3.0), None]);
        assert_eq!(Results::from_json(&results.to_json()).unwrap(), results);
    }

    #[test]
    fn rows_of_another_setup_are_not_kept() {
        let run = |setup: &str, names: &[&str], value| {
            let mut results = Results { setup: setup.to_owned(), ..Results::default() };
            names.iter().for_each(|name| results.add(&Row::cost(*name, "ms"), Side::Mainstem, value));
            results
        };
        let values = |setup| {
            let all = run(setup, &["b", "c"], 2.0).after(run("same", &["a", "b"], 1.0));
            Vec::from_iter(all.rows.iter().filter_map(|row| row.median(Side::Mainstem)))
        };
        assert_eq!((values("same"), values("other")), (vec![1.0, 2.0, 2.0], vec![2.0, 2.0]));
    }

    #[test]
    fn each_round_another_one_goes_first() {
        let order = |round| in_turns(round, &['a', 'b', 'c']).collect::<String>();
        assert_eq!([0, 1, 2, 3].map(order), ["abc", "bca", "cab", "abc"]);
    }
}
