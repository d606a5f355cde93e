use super::*;
use crate::{
    bson::{read_json, write_json::JsonStyle},
    client::Namespace,
};
use connect_api::record::Record;
use schema::data::Data;

fn topic(settings: &str) -> Arc<Topic> {
    let settings = format!(
        "database=d {}",
        settings.replace('~', "com.mongodb.kafka.connect.sink.")
    );
    let pairs = settings
        .split_whitespace()
        .filter_map(|pair| pair.split_once('='));
    let config = definition()
        .parse(
            &pairs
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect(),
        )
        .unwrap();
    Topic::new(&config, "t").unwrap().into()
}

/// Without `expected` statements, the record must be refused.
#[track_caller]
fn check(settings: &str, value: &str, expected: &[&str]) {
    let record = SinkRecord {
        record: Record::new("t", Data::schemaless(value)),
        at: TopicPartition::new("t", 0),
        offset: 7,
    };
    let statements = topic(settings).statements(&record);
    assert_eq!(statements.is_err(), expected.is_empty());

    let json = |document: Result<Document>| JsonStyle::RELAXED.document(&document.unwrap());
    let found: Vec<_> = statements
        .into_iter()
        .flat_map(|it| it.1)
        .map(|it| json(Document::decode(&it.1)))
        .collect();
    assert_eq!(
        found,
        expected
            .iter()
            .map(|text| json(read_json::document(text)))
            .collect::<Vec<_>>()
    );
}

#[test]
fn a_record_cannot_match_other_documents() {
    check(
        "",
        "{_id: {$ne: 1}}",
        &["{q: {_id: {$eq: {$ne: 1}}}, u: {}, upsert: true}"],
    );
    check("", "{$inc: {a: 1}, _id: 1}", &[]);
    check(
        "writemodel.strategy=~writemodel.strategy.DeleteOneBusinessKeyStrategy",
        "{_id: {}}",
        &[],
    );
    check(
        "topic.override.t.document.id.strategy=~processor.id.strategy.FullKeyStrategy",
        "{a: 1}",
        &[],
    );
}

#[test]
fn an_array_is_truncated_before_its_items_change() {
    check(
        "change.data.capture.handler=~cdc.mongodb.ChangeStreamHandler",
        "{operationType: 'update', documentKey: {_id: 1}, fullDocument: null, updateDescription: \
         {updatedFields: {'a.0': 5}, truncatedArrays: [{field: 'a', newSize: 2}]}}",
        &[
            "{q: {_id: 1}, u: {$push: {a: {$each: [], $slice: 2}}}, upsert: false}",
            "{q: {_id: 1}, u: {$set: {'a.0': 5}}, upsert: false}",
        ],
    );
}

#[test]
fn only_the_refused_record_of_a_batch_is_skipped() {
    let mut batch = Batch::new(
        &topic(""),
        &Arc::new(Namespace::new("d", "t")),
        ("insert", "documents"),
    );
    (5..8).for_each(|record| batch.push(record, Vec::new()));

    let response = |code: i32| {
        read_json::document(&format!(
            "{{ok: 1, writeErrors: [{{index: 1, code: {code}}}]}}"
        ))
        .unwrap()
    };
    assert!(
        batch.settle(&response(13)).is_err(),
        "a missing privilege is not the record's fault"
    );
    assert_eq!(batch.settle(&response(11000)).unwrap()[0].0, 6);
    assert_eq!(batch.request().sequence.unwrap().1.len(), 1);
}
