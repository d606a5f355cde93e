//! Finds cards that pay too much in a short time: sums in windows, and an alert for each window above the limit.
//!
//! ```text
//! cargo run --release -p mainstem-streams --example fraud
//! ```
//!
//! It reads payments such as `{"card": "4711", "cents": 80000}` from the topic `payments`, and writes to `alerts`.

use mainstem_streams::{
    Application, Config, Error, Hopping, Topology,
    prelude::*,
    serde::{I64, Json, Raw, Str},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// More than this in a window is an alert.
const LIMIT_CENTS: i64 = 100_000;
const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Payment {
    pub card: String,
    pub cents: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    pub cents: i64,
    /// The window, in milliseconds since 1970.
    pub from: i64,
    pub to: i64,
}

pub fn topology() -> Result<Topology, Error> {
    let builder = StreamsBuilder::new();
    builder
        .stream("payments", Consumed::with(Raw, Json::<Payment>::new()))
        .group_by(
            |_, payment| payment.card.clone(),
            Grouped::with(Str, Json::new()).name("by-card"),
        )
        // Ten minutes, of which a new window begins every minute.
        .windowed_by(Hopping::of(MINUTE * 10, MINUTE).grace(MINUTE))
        .aggregate(
            || 0,
            |_, payment, sum| sum + payment.cents,
            Materialized::named("sums").values(I64),
        )
        .to_stream()
        .filter(|_, sum| *sum > LIMIT_CENTS)
        .flat_map(|windowed, cents| {
            windowed.map(|windowed| {
                let window = windowed.window;
                (
                    windowed.key.clone(),
                    Alert {
                        cents: *cents,
                        from: window.start,
                        to: window.end,
                    },
                )
            })
        })
        .to("alerts", Produced::with(Str, Json::new()));
    builder.build()
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = std::env::var("BOOTSTRAP").unwrap_or("localhost:9092".to_owned());
    let application = Application::start(&topology()?, Config::new("fraud", address)?).await?;
    application
        .run_until(mainstem_streams::shutdown_signal())
        .await?;
    Ok(())
}
