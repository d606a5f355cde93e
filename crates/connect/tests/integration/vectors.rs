//! Our converters, transformations and predicates beside Kafka's own: the same cases, the same
//! answers.
//!
//! In `tests/vectors`, `cases.json` has the cases and `kafka-4.4.0.txt` what Kafka's classes
//! answer; `Vectors.java` records that file and says how. `differences.txt` lists where ours differ
//! on purpose: the case, our answer and the reason, with tabs between them.
//!
//! An error must begin with Kafka's words. Where Kafka refuses settings, ours must refuse them too,
//! in any words.

use bytes::Bytes;
use mainstem_connect::{
    catalogue::Plugin,
    config_def::Settings,
    connector::{Converter, HeaderConverter},
    convert, predicate,
    record::{Header, Record},
    transform,
};
use schema::data::{Data, Kind, Schema, Value};
use serde_json::Value as Json;
use std::{collections::BTreeMap, fmt::Write, fs, path::PathBuf};

const TRANSFORMS: &str = "org.apache.kafka.connect.transforms.";

fn file(name: &str) -> String {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/vectors")
        .join(name);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// An answer in the words of `Vectors.java`.
enum Answer {
    Good(String),
    Error(String),
    Refused(String),
}

impl Answer {
    fn text(&self) -> String {
        let text = match self {
            Self::Good(text) => text.clone(),
            Self::Error(text) => format!("error: {text}"),
            Self::Refused(text) => format!("refused: {text}"),
        };
        text.replace('\n', "\\n")
    }

    fn agrees_with(&self, kafka: &str) -> bool {
        match self {
            Self::Good(_) => self.text() == kafka,
            Self::Error(_) => {
                kafka.starts_with("error: ")
                    && self.text().starts_with(kafka.trim_end_matches([':', ' ']))
            }
            Self::Refused(_) => kafka.starts_with("refused: "),
        }
    }
}

#[test]
fn answers_are_those_of_kafka() {
    let cases: Json = serde_json::from_str(&file("cases.json")).unwrap();
    let recorded = file("kafka-4.4.0.txt");
    let mut recorded = recorded.lines();
    let differences = file("differences.txt");
    let mut differences: BTreeMap<&str, &str> = differences
        .lines()
        .map(|line| {
            let mut parts = line.split('\t');
            let known = parts.next().zip(parts.next());
            assert!(
                known.is_some() && parts.next().is_some_and(|why| !why.is_empty()),
                "a tab is missing: {line}"
            );
            known.unwrap()
        })
        .collect();

    let mut problems = String::new();
    for (case, answer) in answers(&cases) {
        let line = recorded
            .next()
            .expect("there is an answer for each case: record them again");
        let case = case.replace('\n', "\\n");
        let kafka = line
            .strip_prefix(&case)
            .and_then(|rest| rest.strip_prefix('\t'));
        let kafka =
            kafka.unwrap_or_else(|| panic!("record the answers again: {line} is not about {case}"));
        let ours = answer.text();
        let problem = match (differences.remove(case.as_str()), answer.agrees_with(kafka)) {
            (None, true) => continue,
            (None, false) => "differ",
            (Some(_), true) => "no longer differ, although differences.txt says so",
            (Some(listed), false) if listed == ours => continue,
            (Some(_), false) => "differ in another way than in differences.txt",
        };
        writeln!(
            problems,
            "{case}\n  {problem}\n  kafka {kafka}\n  ours  {ours}"
        )
        .unwrap();
    }

    assert!(
        recorded.next().is_none(),
        "Kafka was asked more: record the answers again"
    );
    assert!(
        differences.is_empty(),
        "no such cases: {:?}",
        differences.keys()
    );
    assert!(problems.is_empty(), "{problems}");
}

/// Runs all cases, in the order of `Vectors.java`.
fn answers(cases: &Json) -> Vec<(String, Answer)> {
    let converters = convert::for_headers();
    let records = Records {
        cases: &cases["records"],
        json: create_json(),
    };
    let mut answers = Vec::new();
    let mut add = |class: &str, settings: &Settings, name: &str, answer| {
        let settings: Vec<_> = settings
            .iter()
            .map(|(key, value)| format!("{key}={value}"))
            .collect();
        answers.push((
            format!("{class} {{{}}} {name}", settings.join(", ")),
            answer,
        ));
    };

    for step in list(&cases["transformations"]) {
        let class = text(&step[0]);
        let settings = settings(&step[1]);
        for name in list(&step[2]).iter().map(text) {
            let record = records.get(name);
            add(
                class,
                &settings,
                name,
                transformed(class, &settings, record).map_or_else(
                    |error| error,
                    |record| {
                        Answer::Good(
                            record.map_or("dropped".to_owned(), |record| show_record(&record)),
                        )
                    },
                ),
            );
        }
    }
    for step in list(&cases["predicates"]) {
        let class = text(&step[0]);
        let settings = settings(&step[1]);
        for name in list(&step[2]).iter().map(text) {
            let predicates = predicate::all();
            let plugin = find(&predicates, &format!("{TRANSFORMS}predicates.{class}"));
            let answer = match plugin.create(&settings) {
                Ok(predicate) => {
                    Answer::Good(predicate.test(&records.get(name)).unwrap().to_string())
                }
                Err(error) => Answer::Refused(error.to_string()),
            };
            add(class, &settings, name, answer);
        }
    }
    let mut convert_timestamp = |target: &str, format: &Json, name: &str, value: Value| {
        let settings = [("target.type", target), ("format", text(format))];
        let settings = settings
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        let class = "TimestampConverter$Value";
        let record = Record::new("orders", Data::schemaless(value));
        let answer = transformed(class, &settings, record);
        let shown = |record: Option<Record>| {
            Answer::Good(show_value(&record.expect("it is not dropped").value.value))
        };
        add(
            class,
            &settings,
            name,
            answer.map_or_else(|error| error, shown),
        );
    };
    for pattern in list(&cases["dates"]["write"]) {
        for moment in list(&cases["dates"]["moments"]) {
            convert_timestamp(
                "string",
                pattern,
                &moment.to_string(),
                moment.as_i64().unwrap().into(),
            );
        }
    }
    for read in list(&cases["dates"]["read"]) {
        for moment in &list(read)[1..] {
            convert_timestamp("unix", &read[0], text(moment), text(moment).into());
        }
    }
    for step in list(&cases["converters"]) {
        let class = text(&step[0]);
        let settings = settings(&step[1]);
        let plugin = find(&converters, &format!("org.apache.kafka.connect.{class}"));
        let mut all = settings.clone();
        all.insert("converter.type".to_owned(), "header".to_owned());
        if class == "json.JsonConverter" {
            all = with_kafkas_nulls(all);
        }

        let converter = || {
            plugin
                .create(&all)
                .map_err(|error| Answer::Refused(error.to_string()))
        };
        for input in list(&step[2]).iter().map(text) {
            let answer = converter().map_or_else(
                |error| error,
                |converter| match converter.decode("orders", "name", Some(&bytes(input))) {
                    Ok(data) => Answer::Good(show(&data)),
                    Err(error) => Answer::Error(error.to_string()),
                },
            );
            add(class, &settings, &format!("reads {input}"), answer);
        }

        for (index, envelope) in list(&step[3]).iter().enumerate() {
            let header = Header {
                key: "name".into(),
                value: records.data(Some(envelope)),
            };
            let answer = converter().map_or_else(
                |error| error,
                |converter: Box<dyn HeaderConverter>| match converter.encode("orders", &header) {
                    Ok(bytes) => {
                        Answer::Good(bytes.map_or("null".to_owned(), |bytes| readable(&bytes)))
                    }
                    Err(error) => Answer::Error(error.to_string()),
                },
            );
            add(class, &settings, &format!("writes {index}"), answer);
        }
    }
    answers
}

fn transformed(class: &str, settings: &Settings, record: Record) -> Result<Option<Record>, Answer> {
    let transformations = transform::all();
    let plugin = find(&transformations, &format!("{TRANSFORMS}{class}"));
    let mut transformation = plugin
        .create(settings)
        .map_err(|error| Answer::Refused(error.to_string()))?;
    transformation
        .apply(record)
        .map_err(|error| Answer::Error(error.to_string()))
}

pub(crate) fn find<'a, T: ?Sized>(plugins: &'a [Plugin<T>], class: &str) -> &'a Plugin<T> {
    plugins
        .iter()
        .find(|plugin| plugin.class == class)
        .unwrap_or_else(|| panic!("there is no {class}"))
}

fn list(json: &Json) -> &[Json] {
    json.as_array().expect("a list")
}

pub(crate) fn text(json: &Json) -> &str {
    json.as_str().expect("a text")
}

pub(crate) fn settings(json: &Json) -> Settings {
    let settings = json.as_object().expect("settings");
    settings
        .iter()
        .map(|(key, value)| (key.clone(), text(value).to_owned()))
        .collect()
}

/// Adds Kafka's default for nulls, with which its answers were recorded. `nulls.rs` tests ours.
fn with_kafkas_nulls(mut settings: Settings) -> Settings {
    settings
        .entry("replace.null.with.default".to_owned())
        .or_insert_with(|| "true".to_owned());
    settings
}

fn create_json() -> Box<dyn Converter> {
    let converters = convert::all();
    let settings = with_kafkas_nulls([("converter.type".to_owned(), "value".to_owned())].into());
    find(&converters, "org.apache.kafka.connect.json.JsonConverter")
        .create(&settings)
        .unwrap()
}

struct Records<'a> {
    cases: &'a Json,
    json: Box<dyn Converter>,
}

impl Records<'_> {
    fn data(&self, envelope: Option<&Json>) -> Data {
        let bytes = envelope.map(|envelope| Bytes::from(envelope.to_string()));
        self.json.decode("", bytes.as_ref()).unwrap()
    }

    fn get(&self, name: &str) -> Record {
        let case = self
            .cases
            .get(name)
            .unwrap_or_else(|| panic!("there is no record `{name}`"));
        let headers = case.get("headers").map_or(&[][..], list);
        Record {
            topic: case.get("topic").map_or("orders", text).into(),
            partition: Some(1),
            offset: Some(7),
            timestamp: if case.get("timestamp").is_some() {
                None
            } else {
                Some(1_700_000_000_123)
            },
            key: self.data(case.get("key")),
            value: self.data(case.get("value")),
            headers: headers
                .iter()
                .map(|header| Header {
                    key: text(&header[0]).into(),
                    value: self.data(Some(&header[1])),
                })
                .collect(),
        }
    }
}

/// The bytes of a text in which `\xNN` stands for a byte.
fn bytes(text: &str) -> Bytes {
    let digits = text.replace("\\x", "");
    if digits.len() == text.len() {
        return text.to_owned().into();
    }
    (0..digits.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap())
        .collect()
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn readable(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if text.chars().all(|letter| letter >= ' ') => text.to_owned(),
        _ => format!("\\x{}", hexadecimal(bytes)),
    }
}

fn show_record(record: &Record) -> String {
    let mut text = record.topic.to_string();
    if record.key != Data::null() {
        write!(text, " key {}", show(&record.key)).unwrap();
    }
    write!(text, " value {}", show(&record.value)).unwrap();
    for header in &record.headers {
        write!(text, " header {} {}", header.key, show(&header.value)).unwrap();
    }
    text
}

fn show(data: &Data) -> String {
    let schema = data
        .schema
        .as_ref()
        .map_or("-".to_owned(), |schema| show_schema(schema));
    format!("{schema} {}", show_value(&data.value))
}

fn show_schema(schema: &Schema) -> String {
    let mut text = schema.kind().name().to_lowercase();
    match schema.kind() {
        Kind::Array(items) => write!(text, "<{}>", show_schema(items)).unwrap(),
        Kind::Map(keys, values) => {
            write!(text, "<{}, {}>", show_schema(keys), show_schema(values)).unwrap();
        }
        Kind::Struct(fields) => {
            let fields: Vec<_> = fields
                .iter()
                .map(|field| format!("{}: {}", field.name, show_schema(&field.schema)))
                .collect();
            write!(text, "{{{}}}", fields.join(", ")).unwrap();
        }
        _ => {}
    }

    text.push_str(if schema.is_optional() { "?" } else { "" });
    schema
        .name()
        .iter()
        .for_each(|name| write!(text, " {name}").unwrap());
    schema
        .version()
        .iter()
        .for_each(|version| write!(text, " v{version}").unwrap());
    schema
        .doc()
        .iter()
        .for_each(|doc| write!(text, " ({doc})").unwrap());

    if !schema.parameters().is_empty() {
        let mut parameters: Vec<_> = schema
            .parameters()
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        parameters.sort();
        write!(text, " {{{}}}", parameters.join(", ")).unwrap();
    }

    schema
        .default()
        .iter()
        .for_each(|default| write!(text, " = {}", show_value(default)).unwrap());
    text
}

pub(crate) fn show_value(value: &Value) -> String {
    let values = |values: &[Value]| values.iter().map(show_value).collect::<Vec<_>>().join(", ");
    match value {
        Value::Null => "null".to_owned(),
        Value::Boolean(value) => value.to_string(),
        Value::Int8(value) => format!("int8 {value}"),
        Value::Int16(value) => format!("int16 {value}"),
        Value::Int32(value) => format!("int32 {value}"),
        Value::Int64(value) => format!("int64 {value}"),
        Value::Float32(value) => format!("float32 {}", java::float_to_string(*value)),
        Value::Float64(value) => format!("float64 {}", java::double_to_string(*value)),
        Value::String(text) => format!("\"{text}\""),
        Value::Bytes(bytes) => format!("bytes {}", hexadecimal(bytes)),
        Value::Decimal(value) => format!("decimal {value}"),
        Value::Date(days) => format!("date {}", i64::from(*days) * 86_400_000),
        Value::Time(millis) => format!("date {millis}"),
        Value::Timestamp(millis) => format!("date {millis}"),
        Value::Array(items) => format!("[{}]", values(items)),
        Value::Struct(fields) => format!("({})", values(fields)),
        Value::Map(entries) => {
            let mut entries: Vec<_> = entries
                .iter()
                .map(|(key, value)| format!("{}={}", show_value(key), show_value(value)))
                .collect();
            entries.sort();
            format!("{{{}}}", entries.join(", "))
        }
    }
}
