//! Finds out how long people stay: clicks of a user that follow each other within half an hour are one visit.
//!
//! ```text
//! cargo run --release -p mainstem-streams --example sessions
//! ```
//!
//! The keys of the topic `clicks` are the users. Each visit goes to `visits` when it has ended, as text.

use mainstem_streams::{
    Application, Config, Error, SessionWindows, Topology,
    prelude::*,
    serde::{Raw, Str},
};
use std::time::Duration;

const HALF_AN_HOUR: Duration = Duration::from_secs(1800);

pub fn topology() -> Result<Topology, Error> {
    let builder = StreamsBuilder::new();
    builder
        .stream("clicks", Consumed::with(Str, Raw))
        .group_by_key(Grouped::with(Str, Raw))
        .windowed_by(SessionWindows::of(HALF_AN_HOUR).grace(Duration::from_secs(60)))
        .emit_on_close()
        .count(Materialized::named("visits"))
        .to_stream()
        .flat_map(|visit, clicks| {
            visit.map(|visit| {
                let minutes = (visit.window.end - visit.window.start) / 60_000;
                (
                    visit.key.clone(),
                    format!("{clicks} clicks in {minutes} minutes"),
                )
            })
        })
        .to("visits", Produced::with(Str, Str));
    builder.build()
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = std::env::var("BOOTSTRAP").unwrap_or("localhost:9092".to_owned());
    let application = Application::start(&topology()?, Config::new("visits", address)?).await?;
    application
        .run_until(mainstem_streams::shutdown_signal())
        .await?;
    Ok(())
}
