//! A stand-in for Snowflake, after its manual. It commits late, fences by sequencers, and drops
//! what is not committed when a channel is opened again. Names in its paths are identifiers of SQL,
//! as Snowflake's own clients write them. A column that nobody has declared gets its type from its
//! first value, and later values are rounded to it.

use super::support::{self, Answer, Call, KEYS};
use axum::http::StatusCode;
use connect::config_def::Settings;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex},
};

#[derive(Clone, Default)]
pub(super) struct Snowflake {
    address: String,
    pub tables: BTreeMap<String, Vec<Value>>,
    /// The types of each table's columns, by their names.
    pub columns: BTreeMap<String, BTreeMap<String, String>>,
    pub statements: Vec<String>,
    /// The pipes that the user has created, each with its table.
    pub pipes: BTreeMap<String, String>,
    channels: BTreeMap<String, Channel>,
    verified: BTreeSet<String>,
    /// A higher number makes the earlier tokens expire.
    pub token_generation: u32,
    /// The status of every response, in an outage.
    pub outage: Option<StatusCode>,
    /// Whether the next rows are taken, but answered with 500.
    pub loses_response: bool,
    /// The bodies of the responses to statements, by how these begin.
    pub results: Vec<(&'static str, Value)>,
    pub opens: u32,
    /// The fields of `RECORD_METADATA`, if that is a structured `OBJECT`.
    pub metadata_fields: Option<&'static [&'static str]>,
}

#[derive(Clone, Default)]
struct Channel {
    table: String,
    client_sequencer: u64,
    row_sequencer: u64,
    uncommitted: VecDeque<(String, Vec<Value>)>,
    committed: Option<String>,
    errors: u64,
}

/// Starts one, and returns the settings of a connector for it.
pub(super) async fn start() -> (Arc<Mutex<Snowflake>>, Settings) {
    let server = Arc::new(Mutex::new(Snowflake::default()));
    let address = support::serve(&server, Snowflake::answer).await;
    let settings = [
        ("name", "orders"),
        ("snowflake.url.name", &format!("http://{address}")),
        ("snowflake.user.name", "loader"),
        ("snowflake.private.key", &KEYS.private),
        ("snowflake.database.name", "shop"),
        ("snowflake.schema.name", "public"),
        ("linger.ms", "0"),
    ];
    server.lock().unwrap().address = address;
    (server, support::with(Settings::new(), &settings))
}

/// Returns the name that a part of a path stands for.
fn resolve(part: &str) -> String {
    let name = web::percent_decode(part);
    let quoted = name
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    quoted.map_or_else(|| name.to_uppercase(), |name| name.replace(r#""""#, "\""))
}

/// Adds the columns that a row needs, as schema evolution does, and rounds its numbers to theirs.
fn infer_and_round(columns: &mut BTreeMap<String, String>, row: &mut Value) {
    for (name, value) in row.as_object_mut().unwrap() {
        let inferred = match &*value {
            Value::Null => continue,
            Value::Bool(_) => "BOOLEAN",
            Value::Number(number) if number.is_f64() => "FLOAT",
            Value::Number(_) => "NUMBER(38,0)",
            Value::String(_) => "VARCHAR",
            Value::Array(_) | Value::Object(_) => "VARIANT",
        };
        let kind = columns
            .entry(name.to_uppercase())
            .or_insert_with(|| inferred.to_owned());

        if let Some(scale) = kind.strip_prefix("NUMBER(38,").filter(|_| value.is_f64()) {
            let places: usize = scale.trim_end_matches(')').parse().unwrap();
            let rounded = format!("{:.places$}", value.as_f64().unwrap());
            *value = serde_json::from_str(&rounded).unwrap();
        }
    }
}

fn error(status: u16, code: &str) -> Answer {
    (
        StatusCode::from_u16(status).unwrap(),
        json!({"code": code, "message": code}).to_string(),
    )
}

impl Snowflake {
    fn answer(&mut self, call: &Call) -> Answer {
        if let Some(status) = self.outage {
            return (status, "try later".to_owned());
        }
        let token = format!("scoped-{}", self.token_generation);
        let is_streaming = call.path.contains("/databases/");
        if !(if is_streaming {
            call.bearer() == token
        } else {
            self.is_signed(call.bearer())
        }) {
            return error(401, "the token is invalid");
        }

        match call.path.as_str() {
            "/v2/streaming/hostname" => (StatusCode::OK, self.address.clone()),
            "/oauth/token" if support::form(&call.body)["scope"].ends_with(&self.address) => {
                (StatusCode::OK, token)
            }
            "/api/v2/statements" if call.headers.contains_key("user-agent") => {
                self.execute(&call.body)
            }
            _ if is_streaming => self.stream(call),
            _ => error(400, "no such route"),
        }
    }

    fn stream(&mut self, call: &Call) -> Answer {
        let parts: Vec<_> = call
            .path
            .split_once("/databases/")
            .unwrap()
            .1
            .split(['/', ':'])
            .collect();

        let [database, "schemas", schema, "pipes", pipe, rest @ ..] = &parts[..] else {
            return error(404, "no such route");
        };
        let pipe = resolve(pipe);
        let table = self
            .pipes
            .get(&pipe)
            .map(String::as_str)
            .or(pipe.strip_suffix("-STREAMING"));
        let is_known = [resolve(database), resolve(schema)] == ["SHOP", "PUBLIC"];

        let Some(table) = table
            .filter(|table| is_known && self.tables.contains_key(*table))
            .map(str::to_owned)
        else {
            return error(404, "ERR_PIPE_DOES_NOT_EXIST_OR_NOT_AUTHORIZED");
        };

        match (call.method.as_str(), rest) {
            ("PUT", ["channels", name]) => self.open(
                table,
                &name.to_uppercase(),
                &serde_json::from_str(&call.body).unwrap(),
            ),
            ("POST", ["channels", name, "rows"]) => self.append(&name.to_uppercase(), call),
            ("POST", ["pipe-info"]) => (
                StatusCode::OK,
                json!({"parameter_overrides": {}}).to_string(),
            ),
            ("POST", ["bulk-channel-status"]) => self.statuses(&call.body),
            _ => error(404, "no such route"),
        }
    }

    fn is_signed(&mut self, token: &str) -> bool {
        // The account is the first label of the host.
        let is_right = |claims: Value| {
            ["127.LOADER", "LOCALHOST.LOADER"].into_iter().any(|user| {
                claims["iss"] == format!("{user}.SHA256:{}", KEYS.fingerprint)
                    && claims["sub"] == user
            })
        };
        self.verified.contains(token)
            || support::verified_claims(token).is_some_and(is_right)
                && self.verified.insert(token.to_owned())
    }

    fn execute(&mut self, body: &str) -> Answer {
        let statement = serde_json::from_str::<Value>(body).unwrap()["statement"]
            .as_str()
            .unwrap()
            .to_owned();
        if let Some((_, result)) = self
            .results
            .iter()
            .find(|(start, _)| statement.starts_with(start))
        {
            return (StatusCode::OK, result.to_string());
        }

        let table = statement.split('"').nth(5).unwrap_or_default().to_owned();
        if !statement.contains(r#""SHOP"."PUBLIC""#)
            || statement.starts_with("describe pipe") && !self.pipes.contains_key(&table)
            || statement.starts_with("describe table") && !self.tables.contains_key(&table)
        {
            return error(422, "does not exist or not authorized");
        }

        let columns = self.columns.entry(table.clone()).or_default();
        if statement.starts_with("describe table") {
            let rows = columns
                .iter()
                .map(|(name, kind)| json!([name, kind, "COLUMN", "Y"]));
            return (
                StatusCode::OK,
                json!({"data": Value::from_iter(rows)}).to_string(),
            );
        }

        if let Some((_, added)) = statement.split_once(" add column ") {
            for column in added.split(", ") {
                let parts: Vec<_> = column.split('"').collect();
                let kind = parts[2].trim().replace("DOUBLE", "FLOAT");
                columns.entry(parts[1].to_owned()).or_insert(kind);
            }
        }

        if statement.starts_with("create") {
            columns.insert("RECORD_METADATA".to_owned(), "VARIANT".to_owned());
            self.tables.entry(table).or_default();
            self.statements.push(statement);
        }
        (StatusCode::OK, "{}".to_owned())
    }

    fn open(&mut self, table: String, name: &str, options: &Value) -> Answer {
        let channel = self
            .channels
            .entry(name.to_owned())
            .or_insert_with(|| Channel {
                table,
                ..Channel::default()
            });

        if options["fail_on_uncommitted_rows"] == true && !channel.uncommitted.is_empty() {
            self.commit_oldest(name);
            return error(409, "ERR_CHANNEL_HAS_UNCOMMITTED_DATA");
        }

        if let Some(token) = options["offset_token"].as_str() {
            channel.committed = Some(token.to_owned());
        }
        self.opens += 1;
        channel.client_sequencer += 1;
        channel.uncommitted.clear();
        (StatusCode::OK, json!({"next_continuation_token": channel.continuation(), "channel_status": channel.status(name)}).to_string())
    }

    fn append(&mut self, name: &str, call: &Call) -> Answer {
        let Some(channel) = self.channels.get_mut(name) else {
            return error(404, "ERR_CHANNEL_DOES_NOT_EXIST");
        };
        if call.query["continuationToken"] != channel.continuation() {
            return error(400, "STALE_CONTINUATION_TOKEN_SEQUENCER");
        }

        assert!(call.body.len() <= 4_000_000 && call.body.ends_with('\n'));
        channel.row_sequencer += 1;
        let rows = call
            .body
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        channel
            .uncommitted
            .push_back((call.query["endOffsetToken"].clone(), rows));

        let answer = (
            StatusCode::OK,
            json!({"next_continuation_token": channel.continuation()}).to_string(),
        );

        // A busy channel commits without being asked.
        if channel.uncommitted.len() > 2 || self.loses_response {
            self.commit_oldest(name);
        }

        if std::mem::take(&mut self.loses_response) {
            error(500, "lost")
        } else {
            answer
        }
    }

    /// Reports first and commits then, so that the report is always late.
    fn statuses(&mut self, body: &str) -> Answer {
        let mut statuses = json!({});
        for name in serde_json::from_str::<Value>(body).unwrap()["channel_names"]
            .as_array()
            .unwrap()
        {
            let name = name.as_str().unwrap();
            if let Some(channel) = self.channels.get(name) {
                statuses[name] = channel.status(name);
                self.commit_oldest(name);
            }
        }
        (
            StatusCode::OK,
            json!({"channel_statuses": statuses}).to_string(),
        )
    }

    /// A row with the member `wrong_type` does not fit its table. Neither does one whose metadata
    /// has other fields than a structured column.
    fn commit_oldest(&mut self, name: &str) {
        let channel = self.channels.get_mut(name).unwrap();
        let Some((token, rows)) = channel.uncommitted.pop_front() else {
            return;
        };

        let structure = self.metadata_fields;
        let fits = |row: &Value| {
            let sent = row["RECORD_METADATA"].as_object();
            let is_whole = structure.zip(sent).is_none_or(|(fields, sent)| {
                sent.len() == fields.len() && fields.iter().all(|it| sent.contains_key(*it))
            });
            is_whole && row["wrong_type"].is_null()
        };
        let (mut good, bad): (Vec<_>, Vec<_>) = rows.into_iter().partition(fits);
        let columns = self.columns.entry(channel.table.clone()).or_default();
        for row in &mut good {
            infer_and_round(columns, row);
        }
        self.tables.get_mut(&channel.table).unwrap().extend(good);
        (channel.committed, channel.errors) = (Some(token), channel.errors + bad.len() as u64);
    }

    /// Leaves only the offset in each token, as Snowflake's connector and earlier releases write
    /// it.
    pub(super) fn shorten_tokens(&mut self) {
        for token in self
            .channels
            .values_mut()
            .filter_map(|channel| channel.committed.as_mut())
        {
            token.truncate(token.find(':').unwrap());
        }
    }

    /// Returns the column `n` of the table `orders`.
    pub(super) fn numbers(&self) -> Vec<i64> {
        self.tables
            .get("orders")
            .into_iter()
            .flatten()
            .map(|row| row["n"].as_i64().unwrap())
            .collect()
    }
}

impl Channel {
    fn continuation(&self) -> String {
        format!("{}_{}", self.client_sequencer, self.row_sequencer)
    }

    fn status(&self, name: &str) -> Value {
        json!({
            "channel_name": name,
            "channel_status_code": "SUCCESS",
            "last_committed_offset_token": self.committed,
            "rows_error_count": self.errors,
            "last_error_message": (self.errors > 0).then_some("cannot cast"),
        })
    }
}
