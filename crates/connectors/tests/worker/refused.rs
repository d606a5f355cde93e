//! Settings that do not fit each other are refused when a connector is created, and not when its
//! first record comes.

use connect::{
    Connect,
    catalogue::Catalogue,
    config_def::Settings,
    control::{Problem, Target},
};

const SINK: &[(&str, &str)] = &[
    ("connector.class", "JdbcSink"),
    ("connection.url", "jdbc:sqlite:a.db"),
    ("topics", "users"),
];
const SOURCE: &[(&str, &str)] = &[
    ("connector.class", "JdbcSource"),
    ("connection.url", "jdbc:sqlite:a.db"),
    ("topic.prefix", "shop-"),
];

#[tokio::test]
async fn settings_that_do_not_fit_each_other_are_refused() {
    let connectors = mainstem_connectors::jdbc::plugins().into();
    let worker = Connect::start(Catalogue::new(connectors), &Settings::new()).unwrap();
    for (common, more, key, reason) in [
        (
            SINK,
            &[("insert.mode", "upsert")][..],
            "pk.mode",
            "must say what identifies a row",
        ),
        (
            SINK,
            &[("insert.mode", "update")],
            "pk.mode",
            "must say what identifies a row",
        ),
        (
            SINK,
            &[("delete.enabled", "true"), ("pk.mode", "record_value")],
            "pk.mode",
            "must be record_key",
        ),
        (
            SINK,
            &[("connection.url", "sqlite:a.db")],
            "connection.url",
            "must begin with `jdbc:`",
        ),
        (
            SOURCE,
            &[("mode", "timestamp")],
            "timestamp.column.name",
            "names no column",
        ),
        (
            SINK,
            &[("connection.url", "jdbc:postgresql:a?requireAuth=md5")],
            "connection.url",
            "parameter `requireAuth`",
        ),
        (
            SINK,
            &[("trim.sensitive.log", "true")],
            "trim.sensitive.log",
            "cannot use `trim.sensitive.log=true`",
        ),
        (SOURCE, &[], "mode", "must be one of bulk"),
    ] {
        let pairs = [("name", "a")]
            .iter()
            .chain(common)
            .chain(more)
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let settings: Settings = pairs.collect();
        let Err(Problem::Invalid(refusal)) =
            worker.create("a", settings.clone(), Target::Running).await
        else {
            panic!("{more:?} was accepted");
        };

        assert!(refusal.contains(reason), "{refusal}");
        let infos = worker.validate(&settings).await.unwrap();
        let errors = infos
            .configs
            .iter()
            .map(|info| &info.value)
            .filter(|value| !value.errors.is_empty());
        assert_eq!(
            errors.map(|value| value.name.as_str()).collect::<Vec<_>>(),
            [key]
        );
    }
    worker.stop().await;
}

#[tokio::test]
async fn a_misspelled_mask_is_refused() {
    let worker = Connect::start(
        Catalogue::new(vec![mainstem_connectors::datagen::source()]),
        &Settings::new(),
    )
    .unwrap();
    let create = async |name: &str, field: &str| {
        let pairs = [
            ("connector.class", "Datagen"),
            ("kafka.topic", "users"),
            ("quickstart", "users"),
            ("max.interval", "1"),
            ("transforms", "mask"),
            ("transforms.mask.type", "MaskField$Value"),
            ("transforms.mask.fields", field),
        ];
        let settings = pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        worker.create(name, settings, Target::Stopped).await
    };

    let refusal = create("a", "usreid").await.unwrap_err().to_string();
    assert!(
        refusal.contains("no field usreid; did you mean userid?"),
        "{refusal}"
    );
    create("b", "userid").await.unwrap();
    create("c", "telephone").await.unwrap();
    worker.stop().await;
}

#[tokio::test]
async fn a_stray_key_of_published_configurations_is_no_typo() {
    let worker =
        Connect::start(Catalogue::new(mainstem_connectors::all()), &Settings::new()).unwrap();
    let pairs = [
        ("connector.class", "Datagen"),
        ("kafka.topic", "users"),
        ("quickstart", "users"),
        ("maxInterval", "100"),
    ];
    let settings = pairs
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    worker.create("a", settings, Target::Stopped).await.unwrap();
    worker.stop().await;
}
