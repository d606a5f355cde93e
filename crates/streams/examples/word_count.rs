//! Counts the words of a topic, and writes each new count as text.
//!
//! ```text
//! cargo run --release -p mainstem-streams --example word_count -- \
//!     --bootstrap-server localhost:9092 --input lines --output counts
//! ```
//!
//! Start it several times, and the instances share the partitions of the input.

use clap::Parser;
use mainstem_streams::{
    Application, Config, Error, State, Topology,
    prelude::*,
    serde::{Raw, Str},
};
use std::{path::PathBuf, time::Duration};

#[derive(Parser)]
struct Options {
    /// Comma-separated addresses of brokers.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:9092")]
    bootstrap_server: String,
    /// The topic with lines of text.
    #[arg(long, value_name = "TOPIC", default_value = "lines")]
    input: String,
    /// The topic for the counts. Its keys are the words.
    #[arg(long, value_name = "TOPIC", default_value = "counts")]
    output: String,
    /// Instances with the same name share the work.
    #[arg(long, value_name = "NAME", default_value = "word-count")]
    application_id: String,
    /// A folder for the counts, one for each instance. Without it, they are read from the cluster after each start.
    #[arg(long, value_name = "FOLDER")]
    state: Option<PathBuf>,
    /// After so many milliseconds of silence, others take over the work of an instance.
    #[arg(long, value_name = "MS", default_value_t = 45_000)]
    session_timeout: u64,
}

pub fn topology(input: &str, output: &str) -> Result<Topology, Error> {
    let builder = StreamsBuilder::new();
    builder
        .stream(input, Consumed::with(Raw, Str))
        .flat_map_values(|_, line| {
            let line = line.to_lowercase();
            let words = line
                .split(|letter: char| !letter.is_alphanumeric())
                .filter(|word| !word.is_empty());
            words.map(str::to_owned).collect::<Vec<_>>()
        })
        .group_by(|_, word| word.clone(), Grouped::with(Str, Str))
        .count(Materialized::named("counts"))
        .to_stream()
        .map_values(|_, count| count.to_string())
        .to(output, Produced::with(Str, Str));
    builder.build()
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let options = Options::parse();
    let mut config = Config {
        commit_interval: Some(Duration::from_secs(1)),
        session_timeout: Duration::from_millis(options.session_timeout),
        ..Config::new(options.application_id, options.bootstrap_server)?
    };
    if let Some(folder) = options.state {
        config.state = State::on_disk(folder, 256 << 20)?;
    }
    let application =
        Application::start(&topology(&options.input, &options.output)?, config).await?;
    eprintln!(
        "counting the words of `{}` into `{}`; Ctrl+C ends it",
        options.input, options.output
    );
    application
        .run_until(mainstem_streams::shutdown_signal())
        .await?;
    Ok(())
}
