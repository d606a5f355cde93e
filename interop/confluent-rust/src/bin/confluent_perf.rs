//! Does with Confluent's client what the example `perf` of `mainstem-client` does.
//!
//! It uses that client's forms of `send` and of a deserializer that copy the least.

use anyhow::{Result, bail, ensure};
use confluent_kafka::{
    common::{
        TopicPartition,
        serialization::{ByteArraySerializer, BytesDeserializer},
    },
    consumer::{Consumer, ConsumerConfig, KafkaConsumer},
    producer::{KafkaProducer, Producer, ProducerConfig, ProducerRecord},
};
use confluent_rust::properties;
use std::time::Duration;

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["produce", address, topic, records, size, settings @ ..] => {
            let config = ProducerConfig::new(&properties(address, settings)?)?;
            produce(config, topic, records.parse()?, size.parse()?).await
        }
        ["consume", address, topic, records, settings @ ..] => {
            let settings = [settings, &["group.protocol=consumer"]].concat();
            let config = ConsumerConfig::new(&properties(address, &settings)?)?;
            consume(config, topic, records.parse()?).await
        }
        _ => bail!("usage: produce|consume HOST:PORT TOPIC RECORDS [SIZE] [KEY=VALUE...]"),
    }
}

async fn produce(config: ProducerConfig, topic: &str, records: usize, size: usize) -> Result<()> {
    let producer: KafkaProducer<Vec<u8>, Vec<u8>> = KafkaProducer::new(
        config,
        ByteArraySerializer::new(),
        ByteArraySerializer::new(),
    )?;
    let value = vec![b'x'; size];
    for _ in 0..records {
        let record = ProducerRecord::with_key(topic.to_owned(), None, Some(&value[..]));
        producer.send(record, None).await?;
    }
    Ok(producer.flush().await?)
}

async fn consume(config: ConsumerConfig, topic: &str, records: usize) -> Result<()> {
    let mut consumer =
        KafkaConsumer::new(config, BytesDeserializer::new(), BytesDeserializer::new())?;
    let partition = TopicPartition::new(topic, 0);
    consumer.assign(vec![partition.clone()]).await?;
    consumer.seek_with_offset(partition, 0).await?;

    let mut seen = 0;
    let mut bytes = 0;
    while seen < records {
        let polled = consumer.poll(Duration::from_secs(10)).await?;
        ensure!(polled.count() > 0, "nothing came after {seen} records");
        for record in &polled {
            bytes += record.value().map_or(0, |value| value.len());
            seen += 1;
        }
    }
    std::hint::black_box(bytes);
    Ok(())
}
