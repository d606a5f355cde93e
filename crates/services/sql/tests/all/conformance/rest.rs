//! Runs the cases for servers over HTTP, against a server with its cluster in memory.
use super::cases::{Case, Outcome, cases, judge};
use ksql::tester::{Bench, equal, record};
use ksql_plan::text::{self, Expression, ParsedStatement, Statement};
use ksql_topology::topology::Host;
use mainstem_sql::{
    rest,
    server::{MemoryCluster, Parts, Server},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    time::timeout,
};

#[test]
#[ignore = "needs the folder shared; run by cargo xtask shared-tests"]
fn requests_have_ksqldbs_answers() {
    let cases = cases("rest-query-validation");
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    judge("rest-failing.txt", &cases, |case| {
        runtime.block_on(run(case))
    });
}

async fn run(case: &Case) -> Outcome {
    let time_limit = Duration::from_secs(20);
    match timeout(time_limit, play(case)).await {
        Ok(Ok(())) => Outcome::Passes,
        Ok(Err(Problem::OutOfReach(reason))) => Outcome::OutOfReach(reason),
        Ok(Err(Problem::Fails(reason))) => Outcome::Fails(reason),
        Err(_) => Outcome::Fails("there was no answer in time".to_owned()),
    }
}

enum Problem {
    OutOfReach(&'static str),
    Fails(String),
}

impl From<String> for Problem {
    fn from(reason: String) -> Self {
        Self::Fails(reason)
    }
}

/// A server for one case, and what is known about its topics.
struct Rig {
    address: SocketAddr,
    cluster: MemoryCluster,
    /// Has the same streams and tables, to make records for them.
    bench: Bench,
    properties: BTreeMap<String, String>,
}

async fn play(case: &Case) -> Result<(), Problem> {
    let properties = case.json["properties"].as_object().into_iter().flatten();
    let setting = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let properties: BTreeMap<String, String> = properties
        .map(|(name, value)| (name.clone(), setting(value)))
        .collect();
    let mut bench = Bench::new(properties.clone());
    bench.register_schemas(&case.json)?;
    let now = Box::new(|| 1_700_000_000_000);
    let log = Box::new(|_| {});
    let host = Arc::new(Host {
        now,
        log,
        registry: Some(bench.registry()),
    });
    let cluster = MemoryCluster::new(Arc::clone(&host));
    let is_rows = |text: &&String| {
        let text = text.trim_start().to_uppercase();
        text.starts_with("SELECT") || text.starts_with("PRINT")
    };
    let (rows, admin): (Vec<&String>, Vec<&String>) = case.statements.iter().partition(is_rows);
    let admin = admin
        .into_iter()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join("\n");
    for parsed in text::parse(&admin).unwrap_or_default() {
        add_topic(&parsed, &cluster);
        // What the server refuses is judged there.
        let _ = bench.run(&parsed);
    }

    let shared = Arc::new(cluster.clone());
    let parts = Parts {
        cluster: shared.clone(),
        queries: shared,
        host,
        settings: properties.clone(),
    };
    let server = Server::start(parts)
        .await
        .map_err(|problem| problem.to_string())?;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serving = tokio::spawn(rest::serve(server, listener, std::future::pending()));
    let rig = Rig {
        address,
        cluster,
        bench,
        properties,
    };
    let result = rig.answer(case, &admin, &rows).await;
    serving.abort();
    result
}

/// ksqlDB's runner creates the topics that statements only name.
fn add_topic(parsed: &ParsedStatement, cluster: &MemoryCluster) {
    let Statement::CreateSource(create) = &parsed.statement else {
        return;
    };
    let property = |name: &str| {
        create
            .properties
            .iter()
            .find(|it| it.name == name)
            .map(|it| &it.value)
    };
    if let (Some(Expression::String(topic)), None) =
        (property("KAFKA_TOPIC"), property("PARTITIONS"))
    {
        cluster.add_topic(topic, 1);
    }
}

impl Rig {
    async fn answer(&self, case: &Case, admin: &str, rows: &[&String]) -> Result<(), Problem> {
        let expected_error = case.json.get("expectedError");
        if !admin.is_empty() {
            let request = json!({ "ksql": admin, "streamsProperties": self.session() });
            let (status, answer) = self.ask("/ksql", &request).await?;
            if status != 200 {
                return judge_error(expected_error, status, &answer);
            }
        }

        let inputs = case.json["inputs"]
            .as_array()
            .map_or(&[][..], Vec::as_slice);
        let waits = case.json["inputConditions"]["waitForActivePushQuery"] == true;
        if !waits {
            self.feed(inputs)?;
        }

        let responses = case.json["responses"].as_array().into_iter().flatten();
        let mut responses = responses.filter(|response| response.get("admin").is_none());
        for query in rows {
            let request = json!({ "ksql": query, "streamsProperties": self.session() });
            let (status, mut body) = self.begin("/query", &request).await?;
            let mut text = Vec::new();
            if waits && status == 200 {
                // The header ends with the second bracket.
                for _ in 0..2 {
                    body.read_until(b'}', &mut text)
                        .await
                        .map_err(|error| error.to_string())?;
                }
                self.feed(inputs)?;
            }

            body.read_to_end(&mut text)
                .await
                .map_err(|error| error.to_string())?;
            let answer: Value = serde_json::from_slice(&text)
                .map_err(|error| format!("{error}: {}", String::from_utf8_lossy(&text)))?;
            if status != 200 {
                return judge_error(expected_error, status, &answer);
            }

            if let Some(expected) = responses.next() {
                let Some(expected) = expected["query"].as_array() else {
                    return Err(Problem::OutOfReach("rows in Protobuf"));
                };
                let in_order = case.json["outputConditions"]["verifyOrder"] == true;
                same_rows(
                    answer.as_array().map_or(&[], Vec::as_slice),
                    expected,
                    in_order,
                )
                .map_err(|reason| format!("{query}: {reason}\nfound  {answer}"))?;
            }
        }

        if let Some(expected) = expected_error {
            return Err(format!("there was no error, and not {expected}").into());
        }
        let outputs = case.json["outputs"]
            .as_array()
            .map_or(&[][..], Vec::as_slice);
        Ok(self
            .bench
            .compare_all(outputs, &|topic| self.cluster.records(topic))?)
    }

    /// Queries of the cases read everything and send every change, as in ksqlDB's runner, unless a case says otherwise.
    fn session(&self) -> BTreeMap<String, String> {
        let defaults = [
            ("auto.offset.reset", "earliest"),
            ("cache.max.bytes.buffering", "0"),
        ];
        let mut session =
            BTreeMap::from(defaults.map(|(name, value)| (name.to_owned(), value.to_owned())));
        session.extend(self.properties.clone());
        session
    }

    fn feed(&self, inputs: &[Value]) -> Result<(), String> {
        for input in inputs {
            let topic = input["topic"].as_str().unwrap_or_default();
            let record = record(input, self.bench.source_of(topic), &self.bench.registry())?;
            self.cluster
                .append(topic, record)
                .map_err(|problem| problem.to_string())?;
        }
        Ok(())
    }

    async fn ask(&self, path: &str, request: &Value) -> Result<(u16, Value), String> {
        let (status, mut body) = self.begin(path, request).await?;
        let mut text = String::new();
        body.read_to_string(&mut text)
            .await
            .map_err(|error| error.to_string())?;
        Ok((
            status,
            serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))?,
        ))
    }

    /// Sends a request with HTTP 1.0, whose answers end with the connection.
    async fn begin(
        &self,
        path: &str,
        request: &Value,
    ) -> Result<(u16, BufReader<TcpStream>), String> {
        let exchange = async {
            let mut stream = TcpStream::connect(self.address).await?;
            let body = request.to_string();
            let length = body.len();
            let head = format!(
                "POST {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n"
            );
            stream.write_all((head + &body).as_bytes()).await?;

            let mut answer = BufReader::new(stream);
            let mut first = String::new();
            answer.read_line(&mut first).await?;
            let mut line = first.clone();
            while !line.trim().is_empty() {
                line.clear();
                answer.read_line(&mut line).await?;
            }
            Ok::<_, std::io::Error>((first, answer))
        };

        let (first, answer) = exchange.await.map_err(|error| error.to_string())?;
        let status = first
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok());
        Ok((status.ok_or("this is no answer of HTTP")?, answer))
    }
}

fn judge_error(expected: Option<&Value>, status: u16, answer: &Value) -> Result<(), Problem> {
    let Some(expected) = expected else {
        return Err(format!("status {status}: {answer}").into());
    };
    let message = answer["message"].as_str().unwrap_or_default();
    let wanted = expected["message"].as_str().unwrap_or_default();
    let kind = match expected["type"]
        .as_str()
        .unwrap_or_default()
        .rsplit('.')
        .next()
    {
        Some("KsqlStatementErrorMessage") => "statement_error",
        Some("KsqlErrorMessage") => "generic_error",
        _ => answer["@type"].as_str().unwrap_or_default(),
    };

    let has_status = expected["status"]
        .as_u64()
        .is_none_or(|wanted| wanted == u64::from(status));
    if has_status && ksql::tester::has_message(message, wanted) && answer["@type"] == kind {
        return Ok(());
    }
    Err(format!("status {status}: {answer}\nand not {expected}").into())
}

/// Compares what is given of the header, and the rows in any order unless it matters.
fn same_rows(found: &[Value], expected: &[Value], in_order: bool) -> Result<(), String> {
    if found.len() != expected.len() {
        return Err(format!(
            "there are {} parts and not {}",
            found.len(),
            expected.len()
        ));
    }

    let fits = |found: &Value, expected: &Value| match expected.get("header") {
        Some(header) => {
            let begins = header["queryId|starts_with"].as_str().unwrap_or_default();
            found["header"]["schema"] == header["schema"]
                && found["header"]["queryId"]
                    .as_str()
                    .is_some_and(|id| id.starts_with(begins))
        }
        None => equal(found, expected),
    };

    let mut left: Vec<&Value> = found.iter().collect();
    for (place, expected) in expected.iter().enumerate() {
        let found = if in_order {
            left.first()
                .filter(|found| fits(found, expected))
                .map(|_| 0)
        } else {
            left.iter().position(|found| fits(found, expected))
        };
        let Some(found) = found else {
            return Err(format!("part {place} is missing: {expected}"));
        };
        left.remove(found);
    }
    Ok(())
}
