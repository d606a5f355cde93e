//! The recorded times of the suites. They are part of the checkout, so a fresh clone knows them.

use super::{report::Row, schedule::Job};
use crate::{
    interop::suites::{self, Placement, Suite},
    workspace,
};
use anyhow::{Context, Result};
use std::{collections::BTreeMap, fmt::Write as _, fs, time::Duration};

const FILE: &str = "interop/costs.txt";
const HEADER: &str = "\
# The seconds and the CPU seconds of each suite, by which the runner admits it.
# `cargo xtask interop --record-costs` writes those of the last run.
";
/// What a suite is assumed to keep busy until its cost is recorded.
const UNKNOWN_CORES: f64 = 0.4;

#[derive(Clone, Copy, Debug)]
struct Cost {
    elapsed: Duration,
    cpu: Duration,
}

#[derive(Debug)]
pub(super) struct Costs(BTreeMap<String, Cost>);

impl Costs {
    pub(super) fn read() -> Result<Self> {
        let text = fs::read_to_string(workspace::root().join(FILE)).context(FILE)?;
        let lines = text
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'));
        let costs = lines.map(|line| {
            parse(line).with_context(|| format!("{FILE}: `{line}` is not a name and two numbers"))
        });
        Ok(Self(costs.collect::<Result<_>>()?))
    }

    pub(super) fn job(&self, suite: &Suite, budget: Duration) -> Job {
        let cost = self.0.get(suite.name);
        let duration = cost.map_or(suite.allowance(), |cost| cost.elapsed);
        Job {
            duration: duration.max(budget),
            cores: cost.map_or(UNKNOWN_CORES, |cost| {
                cost.cpu.div_duration_f64(cost.elapsed)
            }),
            runs_alone: suite.placement != Placement::Shared,
        }
    }

    /// Writes the file again, with the times of the suites that have passed.
    pub(super) fn record(mut self, rows: &[Row]) -> Result<()> {
        for row in rows.iter().filter(|row| row.has_passed()) {
            if let Some(verdict) = &row.verdict {
                let cost = Cost {
                    elapsed: verdict.elapsed,
                    cpu: verdict.cpu,
                };
                self.0.insert(row.name.to_owned(), cost);
            }
        }
        self.0.retain(|name, _| suites::find(name).is_ok());

        let mut text = HEADER.to_owned();
        for (name, Cost { elapsed, cpu }) in &self.0 {
            writeln!(
                text,
                "{name:<23} {:>5} {:>5}",
                elapsed.as_secs(),
                cpu.as_secs()
            )?;
        }
        fs::write(workspace::root().join(FILE), text)?;
        println!("--- {FILE} has the costs of {} suites", self.0.len());
        Ok(())
    }
}

fn parse(line: &str) -> Option<(String, Cost)> {
    let mut words = line.split_whitespace();
    let name = words.next()?.to_owned();
    let mut seconds = || words.next()?.parse().ok().map(Duration::from_secs);

    // The CPU time is divided by it.
    let elapsed = seconds()?.max(Duration::from_secs(1));
    let cpu = seconds()?;
    Some((name, Cost { elapsed, cpu }))
}
