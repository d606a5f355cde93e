//! Pure: the metrics of all runs, one line a run, and the table that adds them up.

use anyhow::{Context, Result};
use std::{collections::BTreeMap, fmt, fmt::Write as _};

/// What a run of one row found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) row: String,
    pub(super) episodes: u64,
    pub(super) acknowledged: u64,
    pub(super) lost: u64,
    pub(super) repeated: u64,
    /// Broken promises of all kinds, and runs that could not end.
    pub(super) faults: u64,
    pub(super) longest_ms: u64,
    pub(super) seed: u64,
    pub(super) commit: String,
}

pub(super) const HEADING: &str =
    "# row episodes acknowledged lost repeated faults longest-ms seed commit\n";

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            row,
            episodes,
            acknowledged,
            lost,
            repeated,
            faults,
            longest_ms,
            seed,
            commit,
        } = self;
        write!(
            f,
            "{row} {episodes} {acknowledged} {lost} {repeated} {faults} {longest_ms} {seed} \
             {commit}"
        )
    }
}

impl Run {
    pub(super) fn parse(line: &str) -> Result<Self> {
        let mut words = line.split(' ');
        let mut word = || {
            words
                .next()
                .with_context(|| format!("a word is missing in `{line}`"))
        };
        let row = word()?.to_owned();
        let mut number = || anyhow::Ok(word()?.parse::<u64>()?);
        Ok(Self {
            row,
            episodes: number()?,
            acknowledged: number()?,
            lost: number()?,
            repeated: number()?,
            faults: number()?,
            longest_ms: number()?,
            seed: number()?,
            commit: word()?.to_owned(),
        })
    }
}

/// Adds up the runs of each row, as a Markdown table.
pub(super) fn table(text: &str, order: &[&str]) -> Result<String> {
    let mut rows: BTreeMap<usize, Vec<Run>> = BTreeMap::new();
    for line in text
        .lines()
        .filter(|line| !line.starts_with('#') && !line.is_empty())
    {
        let run = Run::parse(line)?;
        let place = order.iter().position(|name| *name == run.row);
        rows.entry(place.with_context(|| format!("no row `{}`", run.row))?)
            .or_default()
            .push(run);
    }

    let mut table =
        "| row | episodes | records acknowledged | lost | repeated | other faults | longest pause |\n\
                     |---|---:|---:|---:|---:|---:|---:|\n"
            .to_owned();
    for runs in rows.values() {
        let sum = |metric: fn(&Run) -> u64| runs.iter().map(metric).sum::<u64>();
        let longest = runs.iter().map(|run| run.longest_ms).max().unwrap_or(0) as f64 / 1000.0;
        let lost = sum(|run| run.lost);
        let repeated = sum(|run| run.repeated);
        let others = sum(|run| run.faults).saturating_sub(lost + repeated);
        let episodes = sum(|run| run.episodes);
        let acknowledged = sum(|run| run.acknowledged);
        writeln!(
            table,
            "| {} | {episodes} | {acknowledged} | {lost} | {repeated} | {others} | {longest:.1} \
             s |",
            runs[0].row
        )?;
    }
    Ok(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_adds_runs_up() {
        let run = |row: &str, faults, longest_ms| Run {
            row: row.to_owned(),
            episodes: 10,
            acknowledged: 5000,
            faults,
            longest_ms,
            commit: "abc".to_owned(),
            ..Run::default()
        };

        let text = format!(
            "{HEADING}{}\n{}\n{}\n",
            run("R2", 0, 900),
            run("R1", 0, 4200),
            run("R2", 1, 800)
        );
        let table = table(&text, &["R1", "R2"]).expect("a table");
        let rows: Vec<&str> = table.lines().skip(2).collect();
        assert_eq!(
            rows,
            [
                "| R1 | 10 | 5000 | 0 | 0 | 0 | 4.2 s |",
                "| R2 | 20 | 10000 | 0 | 0 | 1 | 0.9 s |"
            ]
        );
    }
}
