//! Sends every API that a listener advertises, in every version, as each user, and compares the
//! answers with those of Apache Kafka.
//!
//! Of a response, only what ACLs decide is compared: which resources it names, with or without
//! their ids, the errors of authorization, those that reveal that a topic does not exist, and the
//! authorized operations. `cargo xtask interop acls` records Kafka's answers.
use super::{
    Secured, log_in, requests,
    scene::{self, Topic, USERS},
};
use protocol::{ApiKey, ApiVersionsRequest, ErrorCode, Request};
use std::{collections::BTreeMap, fmt::Write, fs, net::SocketAddr, path::PathBuf};
use testkit::Wire;

/// They need no permission, and the first ones no login.
const OPEN: [ApiKey; 5] = [
    ApiKey::ApiVersions,
    ApiKey::SaslHandshake,
    ApiKey::SaslAuthenticate,
    ApiKey::GetTelemetrySubscriptions,
    ApiKey::PushTelemetry,
];
/// The fields of responses that name a resource.
const NAMES: [&str; 8] = [
    "name",
    "topic",
    "topic_name",
    "group_id",
    "key",
    "transactional_id",
    "resource_name",
    "principal_name",
];
const SHOWN_CODES: [ErrorCode; 8] = [
    ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    ErrorCode::GROUP_AUTHORIZATION_FAILED,
    ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED,
    ErrorCode::OPERATION_NOT_ATTEMPTED,
    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode::UNKNOWN_TOPIC_ID,
];

/// The requests of one user for one version of one API.
pub(super) struct Visit<'a> {
    pub user: &'a str,
    pub version: i16,
    pub is_controller: bool,
    wire: &'a mut Wire,
    answers: Vec<String>,
}

impl Visit<'_> {
    pub(super) fn send<R: Request>(&mut self, request: &R)
    where
        R::Response: std::fmt::Debug,
    {
        let response = self.wire.try_ask(self.version, request);
        let shown = response.map(|response| outline(&mut format!("{response:#?}").lines().skip(1)));
        self.answers
            .push(shown.unwrap_or_else(|_| CLOSED.to_owned()));
    }
}

const CLOSED: &str = "closed";

/// Returns what is compared of the lines up to the end of a structure. The order of lists does not
/// count.
fn outline<'a>(lines: &mut impl Iterator<Item = &'a str>) -> String {
    let mut fields = Vec::new();
    let mut parts = Vec::new();
    while let Some(line) = lines
        .next()
        .map(|line| line.trim().trim_end_matches(','))
        .filter(|line| *line != "}")
    {
        if line.ends_with('{') {
            parts.push(outline(lines));
            continue;
        }

        let Some((field, mut value)) = line.split_once(": ") else {
            continue;
        };
        if value == "Some(" && NAMES.contains(&field) {
            value = lines.next().unwrap().trim().trim_end_matches(',');
        }

        if NAMES.contains(&field) && (value.starts_with("\"open") || value.starts_with("\"secret"))
        {
            fields.push(
                value
                    .trim_matches('"')
                    .split(':')
                    .next()
                    .unwrap()
                    .to_owned(),
            );
        } else if field == "topic_id" && value.contains(|digit| !matches!(digit, '0' | '-')) {
            fields.push("id".to_owned());
        } else if field.ends_with("authorized_operations") && value != i32::MIN.to_string() {
            fields.push(format!("operations={value}"));
        } else if field.ends_with("error_code") {
            let code = SHOWN_CODES.iter().find(|code| code.0.to_string() == value);
            fields.extend(
                code.map(|code| code.name().unwrap().trim_end_matches("_FAILED").to_owned()),
            );
        }
    }

    parts.retain(|part| !part.is_empty());
    parts.sort();
    fields.extend(parts.iter().map(|part| format!("({part})")));
    fields.join(" ")
}

/// Each API and version that needs a permission.
fn advertised(address: SocketAddr) -> Vec<(ApiKey, i16)> {
    let served = Wire::to(address)
        .ask(0, &ApiVersionsRequest::default())
        .api_keys;
    let versions = served.iter().flat_map(|api| {
        let key = ApiKey::try_from(api.api_key).unwrap();
        (api.min_version..=api.max_version)
            .filter(move |version| key.stable_versions().contains(version))
            .map(move |version| (key, version))
    });

    // Controllers agree with each other by requests of their own, in an Envelope.
    let of_kafkas_quorum = [
        ApiKey::Vote,
        ApiKey::BeginQuorumEpoch,
        ApiKey::EndQuorumEpoch,
        ApiKey::UpdateRaftVoter,
    ];
    versions
        .filter(|(key, _)| !OPEN.contains(key) && !of_kafkas_quorum.contains(key))
        .collect()
}

fn visit(
    wire: &mut Wire,
    user: &str,
    is_controller: bool,
    (key, version): (ApiKey, i16),
    topics: &[Topic; 4],
) -> Vec<String> {
    let mut visit = Visit {
        user,
        version,
        is_controller,
        wire,
        answers: Vec::new(),
    };
    assert!(
        requests::visit(&mut visit, key, topics),
        "requests.rs has no request for {key:?}"
    );
    visit.answers
}

/// Returns a line for each API and answer, with the versions and users that get it.
fn walk(broker: SocketAddr, controller: SocketAddr) -> String {
    let topics = scene::prepare(&mut log_in(broker, "admin"));
    let mut lines = BTreeMap::<_, BTreeMap<Vec<i16>, Vec<&str>>>::new();
    for (address, is_controller) in [(broker, false), (controller, true)] {
        let apis = advertised(address);
        // A controller would take what a node sends.
        let users = USERS
            .iter()
            .map(|(user, _)| *user)
            .filter(|user| !is_controller || *user != "node");
        let mut wires: Vec<_> = users.map(|user| (user, log_in(address, user))).collect();

        for versions in apis.chunk_by(|a, b| a.0 == b.0) {
            for (user, wire) in &mut wires {
                let mut by_answer = BTreeMap::<_, Vec<i16>>::new();
                for api in versions {
                    let answers = visit(wire, user, is_controller, *api, &topics);
                    if answers.iter().any(|answer| answer == CLOSED) {
                        *wire = log_in(address, user);
                    }
                    answers
                        .into_iter()
                        .enumerate()
                        .for_each(|answer| by_answer.entry(answer).or_default().push(api.1));
                }

                for (answer, these) in by_answer {
                    lines
                        .entry((is_controller, versions[0].0, answer))
                        .or_default()
                        .entry(these)
                        .or_default()
                        .push(user);
                }
            }
        }
    }

    let mut text = String::new();
    for ((is_controller, key, (request, answer)), senders) in lines {
        let listener = if is_controller {
            "controller"
        } else {
            "broker"
        };
        for (versions, users) in senders {
            let runs = versions
                .chunk_by(|a, b| a + 1 == *b)
                .map(|run| format!("{}-{}", run[0], run[run.len() - 1]));
            let versions = runs.collect::<Vec<_>>().join(",");
            let users = users.join(",");
            let line = format!("{listener} {key:?} #{request} v{versions} {users}: {answer}");
            writeln!(text, "{}", line.trim_end()).unwrap();
        }
    }
    text
}

fn file(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/acls")
        .join(name)
}

#[test]
fn every_api_answers_restricted_users_as_kafka_does() {
    let node = Secured::start(&[]);
    let found = walk(node.users(), node.tools);
    let recorded = fs::read_to_string(file("kafka-4.4.0.txt")).unwrap();
    let lacking = |sign: char, these: &str, those: &str| {
        let lines = these
            .lines()
            .filter(|line| !those.lines().any(|other| other == *line));
        lines
            .map(|line| format!("{sign} {line}"))
            .collect::<Vec<_>>()
    };

    let differences = [
        lacking('-', &recorded, &found),
        lacking('+', &found, &recorded),
    ]
    .concat();
    let known = fs::read_to_string(file("differences.txt")).unwrap();
    let known: Vec<_> = known
        .lines()
        .filter(|line| line.starts_with(['-', '+']))
        .collect();
    let unknown: Vec<_> = differences
        .iter()
        .map(String::as_str)
        .filter(|line| !known.contains(line))
        .collect();
    assert!(
        unknown.is_empty(),
        "Kafka (-) and Mainstem (+) differ:\n{}",
        unknown.join("\n")
    );
    assert_eq!(
        differences.len(),
        known.len(),
        "differences.txt has lines that no longer differ"
    );
}

#[test]
fn no_api_answers_a_stranger() {
    let node = Secured::start(&[]);
    let topics = ["a", "b", "c", "d"].map(|name| Topic {
        name,
        id: uuid::Uuid::from_u128(7),
    });
    for (address, is_controller) in [(node.users(), false), (node.tools, true)] {
        for api in advertised(address) {
            let answers = visit(
                &mut Wire::to(address),
                "stranger",
                is_controller,
                api,
                &topics,
            );
            assert!(
                !answers.is_empty() && answers.iter().all(|answer| answer == CLOSED),
                "{api:?}: {answers:?}"
            );
        }
    }
}

#[test]
#[ignore = "needs Apache Kafka; run by cargo xtask interop acls"]
fn record_the_answers_of_kafka() {
    let [broker, controller] = ["MAINSTEM_TEST_USERS", "MAINSTEM_TEST_TOOLS"]
        .map(|name| std::env::var(name).unwrap().parse().unwrap());
    fs::write(file("kafka-4.4.0.txt"), walk(broker, controller)).unwrap();
}
