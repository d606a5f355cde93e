//! Committed offsets that no longer belong to the results.
use crate::{LIMIT, Place, last, outdated_state, wait_for};
use client::{Admin, TopicPartition, admin::CommittedOffset};
use mainstem_streams::{
    Application, BoxError, Clock, Processor, ProcessorContext, Setup, Store, StreamRecord, Timer,
    prelude::*, serde::Str,
};
use std::time::Duration;

const LENIENT: &[(&str, &str)] = &[("mainstem.fail.on.lost.input", "false")];

/// Starts to count exactly once, without any local state.
async fn start(place: &Place, more: &[(&str, &str)]) -> Application {
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .group_by_key(Grouped::with(Str, Str))
        .count(Materialized::named("counts").without_cache())
        .to_stream()
        .map_values(|_, count| count.to_string())
        .to("out", Produced::with(Str, Str));
    let pairs = [&[("processing.guarantee", "exactly_once_v2")], more].concat();
    crate::start(&builder.build().unwrap(), place.config("app"), &pairs).await
}

/// Sends a new key, and returns the count of `a` once that key is counted.
async fn count_after(place: &Place, key: &str) -> String {
    place.send("in", [(key.into(), "x".into())]).await;
    let out = place
        .read_until("out", |out| last(out, key).is_some())
        .await;
    last(&out, "a").unwrap().to_owned()
}

/// An application has counted one `a`, and has stopped.
async fn after_first_run() -> (Place, Admin) {
    let place = Place::new().await;
    place.create("in", 1).await;
    place.create("out", 1).await;
    let application = start(&place, &[]).await;
    assert_eq!(count_after(&place, "a").await, "1");
    application.stop().await.unwrap();

    let admin = Admin::new(&place.cluster);
    (place, admin)
}

/// Starts with default settings, and returns why the application has stopped.
async fn failure(place: &Place) -> String {
    let application = start(place, &[]).await;
    let outcome = application.run_until(tokio::time::sleep(LIMIT)).await;
    outcome.unwrap_err().to_string()
}

async fn start_accepting(place: &Place) -> Application {
    let now = testkit::now_ms().to_string();
    start(place, &[("mainstem.accept.lost.input.until.ms", &now)]).await
}

async fn wait_for_report(application: &Application) {
    wait_for("the loss is reported", || {
        application
            .handle()
            .skipped_records()
            .remove("lostPositions")
    })
    .await;
}

async fn committed(admin: &Admin) -> CommittedOffset {
    let offsets = admin
        .list_group_offsets(&["app".into()], true)
        .await
        .only()
        .unwrap();
    offsets.committed.into_values().next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lenient_application_reports_state_without_offsets_until_that_is_accepted() {
    let (place, admin) = after_first_run().await;
    let without_loss = committed(&admin).await.metadata.len();
    admin.delete_group("app").await.unwrap();

    for key in ["b", "c"] {
        let application = start(&place, LENIENT).await;
        count_after(&place, key).await;
        wait_for_report(&application).await;
        application.stop().await.unwrap();
    }

    let application = start_accepting(&place).await;
    count_after(&place, "d").await;
    application.stop().await.unwrap();
    assert_eq!(committed(&admin).await.metadata.len(), without_loss);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_stops_before_it_counts_twice_and_runs_after_a_reset() {
    let (place, admin) = after_first_run().await;
    admin.delete_group("app").await.unwrap();

    let error = failure(&place).await;
    assert!(error.contains("has state, but"), "{error}");
    assert_eq!(place.read("out").await.len(), 1);

    admin.delete_topic("app-counts-changelog").await.unwrap();
    let application = start(&place, &[]).await;
    assert_eq!(count_after(&place, "b").await, "1");
    application.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_input_stops_the_application_until_it_is_accepted() {
    let (place, admin) = after_first_run().await;
    place.send("in", [("a".into(), "x".into())]).await;
    admin
        .delete_records(&[(TopicPartition::new("in", 0), 2)].into())
        .await
        .only()
        .unwrap();

    let error = failure(&place).await;
    assert!(error.contains("were deleted before"), "{error}");

    let application = start_accepting(&place).await;
    assert_eq!(count_after(&place, "b").await, "1");
    application.stop().await.unwrap();
}

/// A power cut leaves this, because it keeps transactions and can lose plain records.
#[tokio::test(flavor = "multi_thread")]
async fn an_input_that_has_lost_its_end_is_not_counted_again() {
    let (place, admin) = after_first_run().await;
    let beyond = CommittedOffset {
        offset: 50,
        ..committed(&admin).await
    };
    let offsets = [(TopicPartition::new("in", 0), beyond)].into();
    admin
        .alter_group_offsets("app", &offsets)
        .await
        .only()
        .unwrap();

    let error = failure(&place).await;
    assert!(error.contains("has lost its end"), "{error}");
    assert_eq!(committed(&admin).await.offset, 1);

    // The offset is in the log again, so only the commit can tell of the loss.
    let error = failure(&place).await;
    assert!(error.contains("nobody has accepted"), "{error}");

    let application = start_accepting(&place).await;
    assert_eq!(count_after(&place, "b").await, "1");
    application.stop().await.unwrap();
}

/// `mainstem backup restore-topic` commits the saved metadata, and a reset commits none.
#[tokio::test(flavor = "multi_thread")]
async fn an_offset_of_an_earlier_topic_is_a_loss_unless_a_person_has_set_it() {
    for is_restored in [true, false] {
        let (mut place, admin) = after_first_run().await;
        let mut saved = committed(&admin).await;
        admin.delete_topic("in").await.unwrap();
        place.create("in", 1).await;
        place = Place::at(place.address, place._broker, place.prefix).await;
        place.send("in", [("a".into(), "x".into())]).await;

        if !is_restored {
            saved.metadata.clear();
        }
        let offsets = [(TopicPartition::new("in", 0), saved)].into();
        admin
            .alter_group_offsets("app", &offsets)
            .await
            .only()
            .unwrap();

        if is_restored {
            let error = failure(&place).await;
            assert!(error.contains("from an earlier topic"), "{error}");

            let application = start_accepting(&place).await;
            count_after(&place, "c").await;
            application.stop().await.unwrap();
        }

        let application = start(&place, &[]).await;
        assert_eq!(count_after(&place, "b").await, "1");
        application.stop().await.unwrap();
    }
}

/// The task that reads the input has no state, and the one with the state still has its offsets.
#[tokio::test(flavor = "multi_thread")]
async fn an_input_that_was_created_again_is_a_loss_before_a_repartitioning_too() {
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .group_by(|_, value| value.clone(), Grouped::with(Str, Str))
        .count(Materialized::named("counts").without_cache())
        .to_stream()
        .map_values(|_, count| count.to_string())
        .to("out", Produced::with(Str, Str));
    let topology = builder.build().unwrap();
    let folder = tempfile::tempdir().unwrap();

    let mut place = Place::new().await;
    place.create("in", 1).await;
    place.create("out", 1).await;
    let application = outdated_state::start(&place, &topology, folder.path()).await;
    place.send("in", [("k".into(), "a".into())]).await;
    place.read_until("out", |out| !out.is_empty()).await;
    application.stop().await.unwrap();

    Admin::new(&place.cluster).delete_topic("in").await.unwrap();
    place.create("in", 1).await;
    place = Place::at(place.address, place._broker, place.prefix).await;

    let application = outdated_state::start(&place, &topology, folder.path()).await;
    let outcome = application.run_until(tokio::time::sleep(LIMIT)).await;
    let error = outcome.unwrap_err().to_string();
    assert!(error.contains("the state that it feeds"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_repartitioning_before_the_state_is_no_loss() {
    let (place, _) = after_first_run().await;
    let builder = StreamsBuilder::new();
    builder
        .stream("in", Consumed::with(Str, Str))
        .group_by(|_, value| value.clone(), Grouped::with(Str, Str))
        .count(Materialized::named("counts").without_cache())
        .to_stream()
        .map_values(|_, count| count.to_string())
        .to("out", Produced::with(Str, Str));

    // The task before the new topic can write to it before the one with the state opens.
    place.create("app-counts-repartition", 1).await;
    place
        .send("app-counts-repartition", [("a".into(), "a".into())])
        .await;

    let settings = [("processing.guarantee", "exactly_once_v2")];
    let application = crate::start(&builder.build().unwrap(), place.config("app"), &settings).await;
    place
        .read_until("out", |out| last(out, "a") == Some("2"))
        .await;
    application.stop().await.unwrap();
}

/// Stores and sends a tick by the clock, and passes records on.
struct Ticks(Store<String, String>);

impl Processor<String, String> for Ticks {
    type Key = String;
    type Value = String;

    fn init(&mut self, setup: &mut Setup<'_, '_>) {
        setup.schedule(Clock::WallTime, Duration::from_millis(50));
    }

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        record: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        context.forward(record)
    }

    fn punctuate(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        _: Timer,
        time: i64,
    ) -> Result<(), BoxError> {
        let tick = "tick".to_owned();
        self.0.put(context, &tick, Some(&tick))?;
        context.forward(Record::new(Some(tick.clone()), Some(tick), time))
    }
}

/// The commit of a punctuation has the offsets of the inputs, although no record has moved them.
#[tokio::test(flavor = "multi_thread")]
async fn state_from_a_punctuation_is_no_loss_when_the_first_records_arrive_later() {
    let builder = StreamsBuilder::new();
    let ticks = Store::new("ticks", Str, Str);
    builder.add_store(&ticks);
    builder
        .stream("in", Consumed::with(Str, Str))
        .process(&["ticks"], move || Ticks(ticks.clone()))
        .to("out", Produced::with(Str, Str));
    let topology = builder.build().unwrap();

    let place = Place::new().await;
    place.create("in", 1).await;
    place.create("out", 1).await;
    for awaited in ["tick", "a"] {
        let pairs = [("processing.guarantee", "exactly_once_v2")];
        let application = crate::start(&topology, place.config("app"), &pairs).await;
        place
            .read_until("out", |out| last(out, awaited).is_some())
            .await;
        application.stop().await.unwrap();
        place.send("in", [("a".into(), "x".into())]).await;
    }
}
