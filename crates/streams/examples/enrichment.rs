//! Adds the customer's name to each order: a stream joined with a table.
//!
//! ```text
//! cargo run --release -p mainstem-streams --example enrichment
//! ```
//!
//! The topic `customers` has a customer for each key, such as `{"name": "Ada"}`. The orders in `orders`, such as
//! `{"customer": "7", "cents": 250}`, go to `orders-with-names`.

use mainstem_streams::{
    Application, Config, Error, Topology,
    prelude::*,
    serde::{Json, Raw, Str},
};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Customer {
    pub name: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    pub customer: String,
    pub cents: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedOrder {
    pub name: Option<String>,
    pub cents: i64,
}

pub fn topology() -> Result<Topology, Error> {
    let builder = StreamsBuilder::new();
    let customers = builder.table(
        "customers",
        Consumed::with(Str, Json::<Customer>::new()),
        Materialized::named("customers"),
    );
    builder
        .stream("orders", Consumed::with(Raw, Json::<Order>::new()))
        // Orders must be in the partition of their customer.
        .select_key(|_, order| order.customer.clone())
        .left_join(
            &customers,
            Joined::with(Str, Json::new()).name("by-customer"),
            |_, order, customer: Option<&Customer>| NamedOrder {
                name: customer.map(|customer| customer.name.clone()),
                cents: order.cents,
            },
        )
        .to("orders-with-names", Produced::with(Str, Json::new()));
    builder.build()
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let address = std::env::var("BOOTSTRAP").unwrap_or("localhost:9092".to_owned());
    let application = Application::start(&topology()?, Config::new("enrichment", address)?).await?;
    application
        .run_until(mainstem_streams::shutdown_signal())
        .await?;
    Ok(())
}
