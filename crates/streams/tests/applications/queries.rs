//! Interactive queries over two instances, for every kind of store.
use crate::{LIMIT, Place, wait_for};
use client::producer::Record;
use mainstem_streams::{
    Application, BoxError, Config, Host, Processor, ProcessorContext, Queries, QueryError,
    QueryServer, Scan, SessionWindows, Store, StoreType, StreamRecord, Topology, Tumbling,
    prelude::{Consumed, Grouped, Materialized, StreamsBuilder},
    serde::{I64, Str},
};
use std::{
    fmt::Debug,
    time::{Duration, Instant},
};
use tokio::net::TcpListener;

const KEYS: [&str; 8] = ["a", "ab", "abc", "b", "c", "d", "e", "f"];
const MINUTE: i64 = 60_000;
const DAY: Duration = Duration::from_secs(86_400);

/// Keeps the key of each record under its value.
struct ByValue(Store<String, String>);

impl Processor<String, String> for ByValue {
    type Key = String;
    type Value = String;

    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, '_, String, String>,
        record: StreamRecord<String, String>,
    ) -> Result<(), BoxError> {
        self.0
            .put(context, &record.value.unwrap(), record.key.as_ref())
    }
}

fn topology() -> Topology {
    let builder = StreamsBuilder::new();
    builder.global_table(
        "global",
        Consumed::with(Str, Str),
        Materialized::named("everywhere"),
    );

    let events = builder.stream("in", Consumed::with(Str, Str));
    let grouped = events.group_by_key(Grouped::with(Str, Str));
    let minute = Duration::from_secs(60);
    grouped.count(Materialized::named("counts"));
    grouped
        .windowed_by(Tumbling::of(minute).grace(DAY))
        .count(Materialized::named("minutes"));
    grouped
        .windowed_by(SessionWindows::of(minute).grace(DAY))
        .count(Materialized::named("sessions"));
    events.to_table(Materialized::named("versions").versioned(DAY));

    let by_value = Store::new("by-value", Str, Str);
    builder.add_store(&by_value);
    events.process(&["by-value"], move || ByValue(by_value.clone()));
    builder.build().unwrap()
}

struct Instance {
    application: Application,
    queries: Queries,
    server: QueryServer,
}

async fn start(config: Config, standbys: &str) -> Instance {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let host = Host {
        name: "127.0.0.1".into(),
        port: listener.local_addr().unwrap().port(),
    };
    let config = Config {
        host: Some(host),
        ..config
    };
    let application =
        crate::start(&topology(), config, &[("num.standby.replicas", standbys)]).await;
    let mut queries = application
        .queries()
        .with_timeout(LIMIT)
        .with_secret("shared");

    // The tests with standbys also cover TLS.
    if standbys != "0" {
        queries = queries
            .with_tls(shared_certificate(), client::tls::ClientAuth::Required)
            .unwrap();
    }

    Instance {
        server: queries.serve_on(listener).unwrap(),
        application,
        queries,
    }
}

fn shared_certificate() -> client::Tls {
    use client::tls::{Identity, Pem, Roots};
    static PEM: std::sync::LazyLock<Pem> = std::sync::LazyLock::new(|| {
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        Pem::Text(own.cert.pem() + &own.signing_key.serialize_pem())
    });
    let identity = Some(Identity {
        certificates: PEM.clone(),
        key: PEM.clone(),
    });
    client::Tls {
        identity,
        roots: Roots::Pem(PEM.clone()),
        ..Default::default()
    }
}

/// Starts two instances, and waits until both have tasks.
async fn start_two(standbys: &str) -> (Place, Instance, Instance) {
    let place = Place::new().await;
    place.create("in", 4).await;
    place.create("global", 2).await;
    let config = || place.config("app");
    let (one, two) = tokio::join!(start(config(), standbys), start(config(), standbys));
    let has_half = |instance: &Instance| instance.application.active_tasks().len() == 2;
    wait_for("the division of the tasks", || {
        (has_half(&one) && has_half(&two)).then_some(())
    })
    .await;
    (place, one, two)
}

/// Sends a record with the value `KEY@MILLISECONDS` for each key and time. Returns the time that is
/// counted from.
async fn send(place: &Place, times: &[i64]) -> i64 {
    let zero = testkit::now_ms() / MINUTE * MINUTE - 10 * MINUTE;
    for (key, time) in KEYS
        .iter()
        .flat_map(|key| times.iter().map(move |time| (key, time)))
    {
        let value = format!("{key}@{time}");
        let key = Some(key.as_bytes());
        let value = Some(value.as_bytes());
        let timestamp = Some(zero + time);
        place
            .producer
            .send(Record {
                topic: "in",
                key,
                value,
                timestamp,
                ..Record::default()
            })
            .await
            .unwrap();
    }

    place.producer.flush().await.unwrap();
    zero
}

/// The entries of a scan as `KEY[START..END]=VALUE`, with times counted from `zero`.
async fn show<V: Clone + Debug + Send + Sync + 'static>(
    scan: Scan<String, V>,
    zero: i64,
) -> String {
    let time = |time: Option<i64>| time.map_or(String::new(), |time| (time - zero).to_string());
    let entries = scan
        .take(usize::MAX)
        .await
        .unwrap()
        .into_iter()
        .map(|entry| {
            let times = entry
                .start
                .map(|_| format!("[{}..{}]", time(entry.start), time(entry.end)));
            format!(
                "{}{}={:?}",
                entry.key,
                times.unwrap_or_default(),
                entry.value
            )
            .replace('"', "")
        });
    entries.collect::<Vec<_>>().join(" ")
}

async fn until<T: Debug + PartialEq>(expected: T, look: impl AsyncFn() -> T) {
    let began = Instant::now();
    loop {
        let found = look().await;
        if found == expected {
            return;
        }
        assert!(began.elapsed() < LIMIT, "{found:?} instead of {expected:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn all_counts(count: i64) -> String {
    KEYS.map(|key| format!("{key}={count}")).join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_instance_answers_for_every_kind_of_store() {
    let (place, one, two) = start_two("0").await;
    place
        .send(
            "global",
            KEYS.map(|key| (key.to_owned(), key.to_uppercase())),
        )
        .await;

    let zero = send(&place, &[0, 10, 5 * MINUTE]).await;
    let key = |key: &str| key.to_owned();
    for Instance {
        queries,
        application,
        ..
    } in [&one, &two]
    {
        let counts = queries.store("counts", Str, I64).unwrap();
        until(all_counts(3), async || show(counts.all(), 0).await).await;
        for name in KEYS {
            assert_eq!(counts.get(&key(name)).await.unwrap(), Some(3));
            assert!(counts.locate(&key(name)).unwrap().active.is_some());
        }
        assert_eq!(counts.get(&key("z")).await.unwrap(), None);
        assert_eq!(show(counts.prefix("ab"), 0).await, "ab=3 abc=3");
        assert_eq!(
            show(counts.range(key("abc")..key("d")).descending(), 0).await,
            "c=3 b=3 abc=3"
        );
        assert_eq!(show(counts.range(key("e")..key("a")), 0).await, "");
        let here = counts
            .clone()
            .in_local_partitions()
            .all()
            .take(100)
            .await
            .unwrap();
        assert_eq!(
            here.len(),
            application
                .store("counts", Str, I64)
                .unwrap()
                .entries()
                .unwrap()
                .len()
        );
        assert!((1..KEYS.len()).contains(&here.len()));
        let store = queries.raw_store("counts").unwrap();
        for key in ["a".into(), "no such key".into()] {
            assert_eq!(
                store.entry(&key).await.unwrap(),
                store.key(&key).next().await.unwrap()
            );
        }
        let raw = store.get(&"a".into()).await.unwrap();
        assert_eq!(raw.unwrap(), 3_i64.to_be_bytes()[..]);

        let minutes = queries.store("minutes", Str, I64).unwrap();
        assert_eq!(minutes.store_type(), StoreType::Window);
        assert_eq!(
            show(minutes.key(&key("a")), zero).await,
            "a[0..]=2 a[300000..]=1"
        );
        assert_eq!(
            show(minutes.prefix("ab").times(zero + 1..), zero).await,
            "ab[300000..]=1 abc[300000..]=1"
        );
        assert_eq!(minutes.get_at(&key("f"), zero).await.unwrap(), Some(2));

        let sessions = queries.store("sessions", Str, I64).unwrap();
        assert_eq!(
            show(sessions.key(&key("b")).descending(), zero).await,
            "b[300000..300000]=1 b[0..10]=2"
        );
        assert_eq!(
            show(sessions.range(key("e")..).times(zero + 5..zero + 6), zero).await,
            "e[0..10]=2 f[0..10]=2"
        );

        let versions = queries.store("versions", Str, Str).unwrap();
        assert_eq!(versions.get(&key("c")).await.unwrap().unwrap(), "c@300000");
        assert_eq!(
            versions
                .get_at(&key("c"), zero + 99)
                .await
                .unwrap()
                .unwrap(),
            "c@10"
        );
        assert_eq!(versions.get_at(&key("c"), zero - 1).await.unwrap(), None);
        assert_eq!(
            show(versions.key(&key("d")).times(..zero + 11), zero).await,
            "d[0..10]=d@0 d[10..300000]=d@10"
        );
        assert_eq!(
            show(versions.prefix("ab"), zero).await,
            "ab[300000..]=ab@300000 abc[300000..]=abc@300000"
        );

        let by_value = queries
            .store("by-value", Str, Str)
            .unwrap()
            .in_all_partitions();
        for name in KEYS {
            assert_eq!(
                by_value.get(&format!("{name}@10")).await.unwrap().unwrap(),
                name
            );
        }
        assert_eq!(
            show(by_value.prefix("e"), 0).await,
            "e@0=e e@10=e e@300000=e"
        );

        let everywhere = queries.store("everywhere", Str, Str).unwrap();
        until("a=A ab=AB abc=ABC".to_owned(), async || {
            show(everywhere.prefix("a"), 0).await
        })
        .await;
        assert_eq!(
            application
                .store("everywhere", Str, Str)
                .unwrap()
                .get(&key("ab"))
                .unwrap()
                .unwrap(),
            "AB"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scan_goes_on_when_its_partitions_move() {
    let (place, one, two) = start_two("0").await;
    let keys: Vec<String> = (0..400)
        .map(|number| format!("{number:03}{}", "k".repeat(5000)))
        .collect();
    place
        .send("in", keys.iter().map(|key| (key.clone(), "x".to_owned())))
        .await;

    let counts = one.queries.store("counts", Str, I64).unwrap();
    until(keys.len(), async || {
        counts.all().take(usize::MAX).await.unwrap().len()
    })
    .await;

    let mut scan = counts.all();
    assert!(scan.next().await.unwrap().unwrap().key == keys[0]);
    two.application.stop().await.unwrap();
    assert!(
        scan.take(usize::MAX)
            .await
            .unwrap()
            .iter()
            .map(|entry| &entry.key)
            .eq(&keys[1..])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_answers_while_the_active_instance_does_not() {
    let (place, one, two) = start_two("1").await;
    let counts = one.queries.store("counts", Str, I64).unwrap();
    let stale = counts.clone().with_standbys(0);
    two.server.stop().await;
    for count in 1..=2 {
        send(&place, &[0]).await;
        until(all_counts(count), async || show(stale.all(), 0).await).await;
    }
    let entries = stale.all().take(100).await.unwrap();
    let remote = entries.iter().find(|entry| entry.lag == Some(0)).unwrap();
    assert!(entries.iter().any(|entry| entry.lag.is_none()));
    assert_eq!(counts.locate(&remote.key).unwrap().standbys.len(), 1);

    let at_once = one
        .queries
        .with_timeout(Duration::ZERO)
        .store("counts", Str, I64)
        .unwrap();
    let error = at_once.get(&remote.key).await.unwrap_err();
    assert!(
        matches!(error, QueryError::Unavailable { partition, .. } if partition == remote.partition),
        "{error}"
    );
    assert!(
        error.is_retriable() && error.to_string().contains("127.0.0.1:"),
        "{error}"
    );

    // The standby becomes active, and reads only what it lacks.
    let restored = crate::outdated_state::restored;
    let has_all = || {
        one.application
            .standby_tasks()
            .iter()
            .all(|(_, lag)| *lag == Some(0))
    };
    wait_for("the standbys", || has_all().then_some(())).await;
    let before = restored(&one.application);
    two.application.stop().await.unwrap();
    assert_eq!(show(counts.all(), 0).await, all_counts(2));
    assert!(restored(&one.application) - before < before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_that_cannot_work_says_why() {
    let (place, one, two) = start_two("0").await;
    send(&place, &[0]).await;
    let queries = one.queries;
    let a = "a".to_owned();
    let counts = queries.store("counts", Str, I64).unwrap();
    until(all_counts(1), async || show(counts.all(), 0).await).await;

    let other_secret = queries
        .clone()
        .with_secret("another")
        .store("counts", Str, I64)
        .unwrap();
    for (error, expected) in [
        (
            queries.raw_store("count").unwrap_err(),
            "there is no store `count`; the topology has: ",
        ),
        (
            queries
                .store("minutes", Str, I64)
                .unwrap()
                .get(&a)
                .await
                .unwrap_err(),
            "use `key` or `get_at`",
        ),
        (
            counts.get_at(&a, 0).await.unwrap_err(),
            "cannot be read by time",
        ),
        (
            counts.clone().in_partition(4).get(&a).await.unwrap_err(),
            "it has no partition 4",
        ),
        (
            queries
                .store("counts", I64, I64)
                .unwrap()
                .all()
                .next()
                .await
                .unwrap_err(),
            "a serde of the query",
        ),
        (
            other_secret.all().next().await.unwrap_err(),
            "the secret is wrong",
        ),
    ] {
        assert!(
            error.to_string().contains(expected) && !error.is_retriable(),
            "{error}"
        );
    }

    let handle = one.application.handle();
    handle.stop().await.unwrap();
    assert!(matches!(counts.get(&a).await, Err(QueryError::Stopped)));
    drop(two);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_library_serves_on_loopback() {
    let place = Place::new().await;
    place.create("in", 1).await;
    place.create("global", 1).await;
    let application = Application::start(&topology(), place.config("without"))
        .await
        .unwrap();
    let error = application.queries().serve().await.unwrap_err();
    assert!(
        error.to_string().contains("`application.server`"),
        "{error}"
    );

    let port = testkit::free_port();
    let config = Config {
        host: Some(Host {
            name: "localhost".into(),
            port,
        }),
        ..place.config("with")
    };
    let application = Application::start(&topology(), config).await.unwrap();
    let server = application.queries().serve().await.unwrap();
    assert_eq!(server.address(), ([127, 0, 0, 1], port).into());
    let url = web::Url::parse(&format!("http://{}", server.address())).unwrap();
    let request = web::Client::new().request(web::Method::POST, &url, "/_streams/v1/page");
    assert_eq!(
        request.json("{}").send().await.unwrap().status,
        web::StatusCode::BAD_REQUEST
    );
}
