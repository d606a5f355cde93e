//! Runs a benchmark that is written in Python. It prints its values with `suitekit.measurements`.

use super::results::{Results, Row, Side};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

/// Adds the script's values to the results as they come, and passes its other output on.
pub(super) fn run(python: &mut Command, results: &mut Results) -> Result<()> {
    let mut child = python.stdout(Stdio::piped()).spawn()?;

    for line in BufReader::new(child.stdout.take().context("stdout is piped")?).lines() {
        let line = line?;
        if line.starts_with('{') {
            add(&serde_json::from_str(&line)?, results).context(line)?;
        } else {
            println!("{line}");
        }
    }

    let status = child.wait()?;
    ensure!(status.success(), "the script has ended with {status}");
    Ok(())
}

fn add(value: &Value, results: &mut Results) -> Result<()> {
    let [name, unit, side] =
        ["name", "unit", "side"].map(|key| value[key].as_str().unwrap_or_default());
    let is_rate = unit.ends_with("/s") || unit.ends_with("per CPU-s");
    let row = if is_rate {
        Row::rate(name, unit)
    } else {
        Row::cost(name, unit)
    };
    let side = match side {
        "peer" => Side::Peer,
        "limit" => Side::Limit,
        _ => Side::Mainstem,
    };

    let number = value["value"].as_f64().context("there is no value")?;
    match value["peer"].as_str() {
        Some(peer) => results.add_of_peer(&row, peer, number),
        None => results.add(&row, side, number),
    }
    if let (Side::Peer, Some(share)) = (side, value["jit"].as_f64()) {
        results.add_jit_share(&row, share);
    }
    results.save()
}
