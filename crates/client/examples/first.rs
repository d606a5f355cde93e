use mainstem_client::{Cluster, Consumer, Producer, consumer, producer};
use std::{error::Error, time::Duration};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::var("BOOTSTRAP").unwrap_or("localhost:9092".to_owned());
    let cluster = Cluster::connect(address).await?;

    let producer = Producer::new(&cluster, producer::Config::default());
    let order = producer::Record {
        topic: "orders",
        key: Some(b"alice"),
        value: Some(b"42 apples"),
        ..Default::default()
    };
    let written = producer.send(order).await?.wait().await?;
    println!("written to partition {}", written.partition);

    let config = consumer::Config {
        group_id: Some("billing".to_owned()),
        // A group that has read nothing yet begins with the first record.
        on_out_of_range: consumer::OnOutOfRange::Earliest,
        ..Default::default()
    };
    let mut consumer = Consumer::new(&cluster, config);
    consumer.subscribe(["orders"])?;
    if let Some(order) = consumer.next().await? {
        let value = order.value.unwrap_or_default();
        println!(
            "read {} at offset {}",
            String::from_utf8_lossy(&value),
            order.offset
        );
    }
    // Remembers how far the group has read.
    consumer.close(Duration::from_secs(5)).await?;
    Ok(())
}
