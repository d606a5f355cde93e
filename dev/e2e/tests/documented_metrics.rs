//! The guide to monitoring and the dashboard name the metrics that a broker has.
use std::{
    collections::BTreeSet,
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
};
use testkit::TestBroker;

/// Names of the metrics that a broker has, also before anybody used it.
fn names_at_broker() -> BTreeSet<String> {
    let broker = TestBroker::with(&[("mainstem.admin.listener", "127.0.0.1:0")]);
    let mut stream = TcpStream::connect(broker.admin_address()).unwrap();
    write!(
        stream,
        "GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
    )
    .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let types = answer
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    types.map(str::to_owned).collect()
}

/// Names of the metrics in a file of the repository.
fn names_in(file: &str) -> BTreeSet<String> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(file);
    let text = fs::read_to_string(path).unwrap();
    // The suite `health` checks the panels from this row on, which are about other parts.
    let text = text.split(r#""title": "All parts""#).next().unwrap();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let is_metric = |word: &&str| {
        ["kafka_", "mainstem_", "process_"]
            .iter()
            .any(|start| word.starts_with(start))
    };
    words.filter(is_metric).map(str::to_owned).collect()
}

#[test]
fn the_guide_and_the_dashboard_name_what_is_there() {
    let at_broker = names_at_broker();
    assert_eq!(
        names_in("docs/reference/metrics.md"),
        at_broker,
        "the reference, and the broker"
    );
    assert!(
        names_in("docs/operations/monitoring.md").is_subset(&at_broker),
        "the guide, and the broker"
    );

    let in_dashboard = names_in("packaging/grafana-dashboard.json");
    assert!(!in_dashboard.is_empty());
    let unknown: Vec<_> = in_dashboard.difference(&at_broker).collect();
    assert!(
        unknown.is_empty(),
        "the dashboard asks for metrics that no broker has: {unknown:?}"
    );
}
