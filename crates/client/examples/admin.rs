//! Creates a topic unless it exists, and lets its records stay for a day.
//!
//! ```text
//! cargo run -p mainstem-client --example admin -- localhost:9092 TOPIC
//! ```
use anyhow::{Context, Result};
use mainstem_client::{
    Admin, Cluster, ErrorCode,
    admin::{ConfigChange, CreateOptions, NewTopic, Resource},
};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let bootstrap = arguments.next().context("usage: admin HOST:PORT TOPIC")?;
    let name = arguments.next().context("usage: admin HOST:PORT TOPIC")?;

    let admin = Admin::new(&Cluster::connect(bootstrap).await?);
    let topic = NewTopic {
        name: name.clone(),
        partitions: Some(3),
        ..Default::default()
    };
    match admin.create_topic(&topic, CreateOptions::default()).await {
        Ok(_) => println!("created {name}"),
        Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => {
            println!("{name} exists");
        }
        Err(error) => return Err(error.into()),
    }

    let a_day = ConfigChange::Set("retention.ms".to_owned(), "86400000".to_owned());
    admin
        .alter_configs(&[(Resource::Topic(name.clone()), vec![a_day])], false)
        .await
        .only()?;

    let topic = admin.describe_topic(&name).await?;
    println!("{name} has {} partitions", topic.partitions.len());
    Ok(())
}
