//! How soon the console's pages show a large cluster, and what a search of many records costs.
//!
//! The measurements need a browser, so they are in `interop/console/bench.mjs`.

use crate::{
    interop::{
        broker, process,
        provision::{self, Need},
    },
    steps, workspace,
};
use anyhow::{Context, Result};

/// The options with their defaults, in the order in which the script takes them.
const OPTIONS: [(&str, u64); 3] = [
    ("--topics", 5000),
    ("--groups", 1000),
    ("--records", 10_000_000),
];

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let mut options = OPTIONS;
    for pair in arguments.chunks(2) {
        let word = &pair[0];
        let option = options
            .iter_mut()
            .find(|(name, _)| name == word)
            .with_context(|| format!("no option `{word}`"))?;
        let value = pair
            .get(1)
            .and_then(|value| value.parse().ok())
            .filter(|value| *value > 0);
        option.1 = value.with_context(|| format!("`{word}` needs a number above 0"))?;
    }

    let tools = provision::provision(&[Need::Browser])?;
    broker::build()?;
    let mut node = process::command("node");
    node.arg(workspace::root().join("interop/console/bench.mjs"))
        .args(options.map(|(_, value)| value.to_string()));
    steps::run(
        node.env("MAINSTEM", broker::binary())
            .env("PACKAGES", tools.browser_tools()),
    )
}
