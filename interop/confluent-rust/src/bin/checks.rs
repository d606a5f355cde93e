//! `checks HOST:PORT NAME` runs one check. Its topic and its group have the check's name.

use anyhow::{Result, bail};
use confluent_kafka::{
    admin::{Admin, AdminClient, AdminClientConfig, NewTopic},
    common::{
        Error, TopicPartition,
        serialization::{StringDeserializer, StringSerializer},
    },
    consumer::{Consumer, ConsumerConfig, KafkaConsumer, OffsetAndMetadata},
    producer::{KafkaProducer, Producer, ProducerConfig, ProducerRecord},
};
use confluent_rust::properties;
use std::{collections::HashMap, ops::Range, slice, time::Duration};

const PARTITIONS: i32 = 4;
const POLL: Duration = Duration::from_millis(100);

type TextProducer = KafkaProducer<String, String>;
type TextConsumer = KafkaConsumer<String, String>;

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, name] = &arguments[..] else {
        bail!("usage: checks HOST:PORT NAME");
    };

    let topic = Topic::create(address, name).await?;
    match name.as_str() {
        "compression" => every_codec_returns_its_records(&topic).await?,
        "commits" => a_group_continues_after_its_commit(&topic).await?,
        "rebalance" => members_share_and_inherit_partitions(&topic).await?,
        "transactions" => only_committed_records_and_offsets_count(&topic).await?,
        "fencing" => a_second_producer_fences_the_first(&topic).await?,
        other => bail!("no check `{other}`"),
    }

    let deletion = topic
        .admin
        .delete_topics_with_string_slice(slice::from_ref(name));
    Ok(deletion.all().get().await?)
}

async fn every_codec_returns_its_records(topic: &Topic) -> Result<()> {
    let mut consumer = topic.member().await?;
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let producer = topic.producer(&[&format!("compression.type={codec}")])?;
        topic.write(&producer, 0..5000).await?;
        expect(&mut consumer, 0..5000).await?;
    }
    Ok(())
}

async fn a_group_continues_after_its_commit(topic: &Topic) -> Result<()> {
    let producer = topic.producer(&[])?;
    for numbers in [0..100, 100..200] {
        topic.write(&producer, numbers.clone()).await?;
        let mut consumer = topic.member().await?;
        expect(&mut consumer, numbers).await?;
        consumer.commit_sync().await?;
        consumer.close().await?;
    }
    Ok(())
}

async fn members_share_and_inherit_partitions(topic: &Topic) -> Result<()> {
    let mut first = topic.member().await?;
    let mut second = topic.member().await?;
    while first.assignment().is_empty() || second.assignment().is_empty() {
        first.poll(POLL).await?;
        second.poll(POLL).await?;
    }
    assert!(first.assignment().is_disjoint(&second.assignment()));
    let groups = topic
        .admin
        .describe_consumer_groups(slice::from_ref(&topic.name));
    assert_eq!(groups.all().get().await?[&topic.name].members().len(), 2);

    first.close().await?;
    topic.write(&topic.producer(&[])?, 0..100).await?;
    expect(&mut second, 0..100).await.map(drop)
}

async fn only_committed_records_and_offsets_count(topic: &Topic) -> Result<()> {
    let producer = topic.transactional_producer().await?;
    producer.begin_transaction()?;
    topic.write(&producer, 0..100).await?;
    producer.abort_transaction().await?;
    producer.begin_transaction()?;
    topic.write(&producer, 100..200).await?;
    producer.commit_transaction().await?;

    let mut consumer = topic.member().await?;
    let offsets = expect(&mut consumer, 100..200).await?;
    producer.begin_transaction()?;
    topic.write(&producer, 200..300).await?;
    producer
        .send_offsets_to_transaction(offsets, &*consumer.group_metadata())
        .await?;
    producer.commit_transaction().await?;
    consumer.close().await?;

    expect(&mut topic.member().await?, 200..300).await.map(drop)
}

async fn a_second_producer_fences_the_first(topic: &Topic) -> Result<()> {
    let first = topic.transactional_producer().await?;
    first.begin_transaction()?;
    topic.write(&first, 0..100).await?;

    let second = topic.transactional_producer().await?;
    let refusal = first.commit_transaction().await;
    assert!(
        matches!(refusal, Err(Error::ProducerFenced(_))),
        "{refusal:?}"
    );
    second.begin_transaction()?;
    topic.write(&second, 100..200).await?;
    second.commit_transaction().await?;

    expect(&mut topic.member().await?, 100..200).await.map(drop)
}

/// Checks that the next records are these numbers, each once. Returns the offsets after them.
async fn expect(
    consumer: &mut TextConsumer,
    numbers: Range<usize>,
) -> Result<HashMap<TopicPartition, OffsetAndMetadata>> {
    let mut found: Vec<usize> = Vec::new();
    let mut offsets = HashMap::new();
    while found.len() < numbers.len() {
        let records = consumer.poll(POLL).await?;
        for record in &records {
            assert_eq!(record.key(), record.value());
            found.push(record.value().map_or("", String::as_str).parse()?);
        }
        offsets.extend(records.next_offsets().clone());
    }

    found.sort_unstable();
    assert_eq!(found, Vec::from_iter(numbers));
    Ok(offsets)
}

struct Topic {
    address: String,
    name: String,
    admin: Box<dyn Admin>,
}

impl Topic {
    async fn create(address: &str, name: &str) -> Result<Self> {
        let admin = AdminClient::create(AdminClientConfig::new(&properties(address, &[])?)?)?;
        let topic = NewTopic::with_num_partitions_replication_factor(name, Some(PARTITIONS), None);
        let created = admin.create_topics(&[topic]);
        assert_eq!(created.num_partitions(name).get().await?, PARTITIONS);

        Ok(Self {
            address: address.to_owned(),
            name: name.to_owned(),
            admin,
        })
    }

    fn producer(&self, settings: &[&str]) -> Result<TextProducer> {
        let config = ProducerConfig::new(&properties(&self.address, settings)?)?;
        Ok(KafkaProducer::new(
            config,
            StringSerializer::new(),
            StringSerializer::new(),
        )?)
    }

    async fn transactional_producer(&self) -> Result<TextProducer> {
        let producer = self.producer(&[&format!("transactional.id={}", self.name)])?;
        producer.init_transactions().await?;
        Ok(producer)
    }

    async fn member(&self) -> Result<TextConsumer> {
        let settings = [
            &format!("group.id={}", self.name),
            // This client has no other protocol.
            "group.protocol=consumer",
            "auto.offset.reset=earliest",
            "enable.auto.commit=false",
            "isolation.level=read_committed",
        ];
        let config = ConsumerConfig::new(&properties(&self.address, &settings)?)?;
        let mut consumer =
            KafkaConsumer::new(config, StringDeserializer::new(), StringDeserializer::new())?;
        consumer
            .subscribe_with_topics(vec![self.name.clone()])
            .await?;
        Ok(consumer)
    }

    async fn write(&self, producer: &TextProducer, numbers: Range<usize>) -> Result<()> {
        let mut deliveries = Vec::new();
        for number in numbers {
            let text = Some(number.to_string());
            let record = ProducerRecord::with_key(self.name.clone(), text.clone(), text);
            deliveries.push(producer.send(record).await?);
        }
        for delivery in deliveries {
            delivery.get().await?;
        }
        Ok(())
    }
}
