//! Deletes or empties a topic, and undoes that. Every acknowledged record must be back at its offset,
//! and the group at its position.
use super::{
    Client,
    groups::{self, BUSY},
    of_value, producer, topics,
};
use base::TopicId;
use history::Record;
use protocol::{
    DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest,
    delete_records::request::{DeleteRecordsPartition, DeleteRecordsTopic},
    delete_topics::request::DeleteTopicState,
    fetch::request::{FetchPartition, FetchTopic},
};
use records::{BatchBuilder, Batches, Compression};
use std::collections::BTreeMap;
use undo::{
    UndoRequest,
    messages::{Call, Command, Id, Reply},
};
use uuid::Uuid;
use wire::Text;

const SETTINGS: &[(&str, &str)] = &[("segment.ms", "500"), ("retention.ms", "-1")];
/// What the group commits for the topic, and for one that has taken its name.
const POSITION: i64 = 1;
const OTHER_POSITION: i64 = 1000;

struct Victim {
    client: Client,
    name: &'static str,
    id: Uuid,
    acknowledged: BTreeMap<i64, Record>,
}

pub(super) async fn make_and_undo(mut client: Client, name: &'static str) {
    let id = loop {
        topics::create(&mut client, name, 1, SETTINGS).await;
        if let Some(place) = client.place_in(name, 0).await
            && commit(&mut client, place.topic_id, POSITION).await
        {
            break place.topic_id;
        }
        client.rest(200).await;
    };

    let mut victim = Victim {
        client,
        name,
        id,
        acknowledged: BTreeMap::new(),
    };
    victim.recover().await;
    while !victim.client.shared.is_over() {
        if victim.client.random.one_in(3) {
            victim.empty().await;
        } else {
            victim.delete().await;
        }
        victim.client.rest(600).await;
        victim.recover().await;
    }
}

async fn commit(client: &mut Client, id: Uuid, offset: i64) -> bool {
    match groups::coordinator(client, BUSY).await {
        Some(coordinator) => groups::send(client, BUSY, coordinator, id, offset).await,
        None => false,
    }
}

impl Victim {
    async fn delete(&mut self) {
        let topic = DeleteTopicState {
            name: None,
            topic_id: self.id,
        };
        let request = DeleteTopicsRequest {
            topics: vec![topic],
            timeout_ms: 2000,
            ..Default::default()
        };
        let _ = self.client.ask_any(&request).await;

        if self.client.random.one_in(2)
            && topics::create(&mut self.client, self.name, 2, &[]).await
            && let Some(newer) = self.client.place_in(self.name, 0).await
            && newer.topic_id != self.id
        {
            commit(&mut self.client, newer.topic_id, OTHER_POSITION).await;
        }
    }

    async fn empty(&mut self) {
        let Some(place) = self.client.place_in(self.name, 0).await else {
            return;
        };
        let all = DeleteRecordsPartition {
            partition_index: 0,
            offset: -1,
        };
        let topic = DeleteRecordsTopic {
            name: Text::from(self.name),
            partitions: vec![all],
        };
        let request = DeleteRecordsRequest {
            topics: vec![topic],
            timeout_ms: 1000,
        };
        let _ = self.client.ask(place.leader, &request).await;
    }

    /// Undoes whatever has happened, until the topic takes a record and has all earlier ones. A
    /// mistake without a response can take effect at any time. If this never ends, the run fails.
    async fn recover(&mut self) {
        loop {
            let topic = self.name.to_owned();
            let id = Id(TopicId(self.id));
            self.undo(Command::ReturnTopic {
                topic: topic.clone(),
                id,
                new_name: topic.clone(),
                replace: true,
            })
            .await;
            self.undo(Command::ReturnRecords { topic, since_ms: 0 })
                .await;

            if self.write().await.is_some()
                && self.check_records().await.is_some()
                && self.check_position().await.is_some()
            {
                return;
            }
            self.client.rest(200).await;
        }
    }

    async fn undo(&mut self, command: Command) {
        let response = self
            .client
            .ask_any(&UndoRequest::new(Call::Client(command)))
            .await;
        tracing::debug!(topic = self.name, ?response, "an undo was tried");
        if let Ok(Ok(Reply::Returned(_))) = response.map(|response| response.0) {
            self.client.shared.seen().undone += 1;
        }
    }

    async fn write(&mut self) -> Option<()> {
        let place = self
            .client
            .place_in(self.name, 0)
            .await
            .filter(|place| place.topic_id == self.id)?;
        let record = Record {
            producer: 0,
            number: self.client.random.number(),
        };
        let batch = producer::batch(BatchBuilder::new(Compression::None), &[record]);
        let response = self
            .client
            .produce_at(place, (self.name, 0), &batch, None, i16::MAX)
            .await;

        let offset = response
            .filter(|response| response.error_code == 0)?
            .base_offset;
        if self.acknowledged.insert(offset, record).is_some() {
            self.client
                .shared
                .violation(format!("{} has given out offset {offset} twice", self.name));
        }
        Some(())
    }

    /// Returns `None` unless a leader has served all offsets from 0 on.
    async fn check_records(&mut self) -> Option<()> {
        let place = self.client.place_in(self.name, 0).await?;
        let last = *self.acknowledged.keys().next_back()?;

        let mut found = BTreeMap::new();
        let mut next = 0;
        while next <= last {
            let partition = FetchPartition {
                fetch_offset: next,
                current_leader_epoch: place.epoch,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            };
            let topic = FetchTopic {
                topic_id: self.id,
                partitions: vec![partition],
                ..Default::default()
            };
            let request = FetchRequest {
                max_bytes: 1 << 20,
                topics: vec![topic],
                ..Default::default()
            };
            let mut response = self.client.ask(place.leader, &request).await.ok()?;
            let data = response.responses.pop()?.partitions.pop()?;

            let batches = data.records.filter(|records| !records.is_empty())?;
            for batch in Batches::new(batches.into_bytes()).flatten() {
                for record in batch.records(1 << 20).ok()?.iter().flatten() {
                    found.insert(record.offset.0, record.value.and_then(of_value));
                }
                next = batch.next_offset().0;
            }
        }

        for (offset, record) in &self.acknowledged {
            if found.get(offset) != Some(&Some(*record)) {
                self.client.shared.violation(format!(
                    "{} has come back without its record at offset {offset}",
                    self.name
                ));
            }
        }
        Some(())
    }

    async fn check_position(&mut self) -> Option<()> {
        let coordinator = groups::coordinator(&mut self.client, BUSY).await?;
        let position = groups::fetch(&mut self.client, BUSY, coordinator, self.id).await?;
        if position != POSITION {
            self.client.shared.violation(format!(
                "{} has come back with its group at {position}",
                self.name
            ));
        }
        Some(())
    }
}
