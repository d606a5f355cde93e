//! Our producer stays in its rack.
use crate::monitored::{Node, voters};
use client::{Properties, producer::Record};
use std::collections::BTreeSet;

#[tokio::test]
async fn only_records_with_keys_leave_the_rack_of_their_producer() {
    let voters = voters(2);
    let mut nodes =
        [(1, "a"), (2, "b")].map(|(id, rack)| Node::new(id, &voters, &[("broker.rack", rack)]));
    nodes.iter_mut().for_each(Node::start);
    nodes.iter().for_each(Node::wait_until_ready);
    nodes[0].create("t", &[&[1], &[2]], &[]);

    for (rack, has_keys, expected) in [
        ("a", false, &[0][..]),
        ("b", false, &[1]),
        ("b", true, &[0, 1]),
        ("elsewhere", false, &[0, 1]),
    ] {
        let settings = Properties::from_iter([
            ("bootstrap.servers", nodes[0].address.to_string().as_str()),
            ("batch.size", "1"),
            ("client.rack", rack),
            ("partitioner.rack.aware", "true"),
        ]);
        let producer = settings.producer().await.unwrap();

        let mut used = BTreeSet::new();
        for number in 0..40_u8 {
            let key = [number];
            let record = Record {
                topic: "t",
                key: has_keys.then_some(&key[..]),
                ..Record::default()
            };
            let delivery = producer.send(record).await.unwrap();
            used.insert(delivery.wait().await.unwrap().partition);
        }
        assert_eq!(Vec::from_iter(used), expected, "{rack}, {has_keys}");
    }
}
