//! Programs that use earlier names still compile.
use client::{
    Connection, Pending, Unanswered, Unplaced, admin, consumer, producer, properties, tls,
};
use protocol::ProduceRequest;

#[test]
fn earlier_names_are_the_same_types() {
    fn same<T>(_: Option<T>, _: Option<T>) {}
    same(None::<Pending<()>>, None::<client::PendingResponse<()>>);
    same(None::<Unanswered<()>>, None::<client::PendingWrite<()>>);
    same(None::<Unplaced<'_>>, None::<client::PartitionerInput<'_>>);
    same(
        None::<admin::Gathered<()>>,
        None::<admin::BrokerResults<()>>,
    );
    same(
        None::<consumer::Heard<'_>>,
        None::<consumer::ListenerFuture<'_>>,
    );
    same(
        None::<producer::Delivered>,
        None::<producer::RecordMetadata>,
    );
    same(None::<tls::Opening>, None::<tls::StoreOptions>);
    same(
        None::<transport::Pending<()>>,
        None::<transport::PendingResponse<()>>,
    );
    same(
        None::<transport::Unanswered<()>>,
        None::<transport::PendingWrite<()>>,
    );
    same(
        None::<properties::Error>,
        None::<transport::settings::Error>,
    );

    let _ = Connection::send_without_answer::<ProduceRequest>;
    let _ = transport::Connection::send_without_answer::<ProduceRequest>;
    let _ = transport::Peers::ask::<ProduceRequest>;
    let warning = properties::Warning {
        key: "a".to_owned(),
        reason: "b".to_owned(),
    };
    assert_eq!(warning.to_string(), "`a` has no effect: b");
}
