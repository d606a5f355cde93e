//! Makes up records, to try things with: users who look at pages, order and rate.
//!
//! The settings and the fields of the quickstarts are those of Confluent's `DatagenConnector`. An
//! Avro schema may stand in place of a quickstart.
mod quickstarts;
mod random_avro;

use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::{
        Config, ConfigDef,
        Importance::{High, Low},
        Key, Policy, Settings, Type,
        keys::{long, required, text},
    },
    connector::{Connector, Finding, SourceTask, Step},
    plugin::ConnectorPlugin,
    progress::Progress,
    record::{Document, Record, SourceOffsets, SourcePartition, SourceRecord},
    transactions::ExactlyOnceSupport,
};
use quickstarts::Quickstart;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use random_avro::RandomAvro;
use schema::data::{Data, Schema, Value};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// How many records are made at once when there is no pause between them.
const BATCH: u64 = 1000;
/// A poll returns after this time even if no record is due.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns `DatagenConnector`, which generates records.
pub fn source() -> ConnectorPlugin {
    let definition = ConfigDef::of(vec![
        required("kafka.topic", "Topic to write to."),
        text(
            "quickstart",
            "",
            &format!(
                "What the records are about: {}.",
                quickstarts::names().join(", ")
            ),
        )
        .importance(High)
        .check(|value| match value.to_string().as_str() {
            "" => Ok(()),
            name => Quickstart::named(name).map(drop),
        }),
        text(
            "schema.string",
            "",
            "Avro schema of the records, in place of a quickstart. `arg.properties` in its types \
             describe the values.",
        ),
        text(
            "schema.filename",
            "",
            "File on the worker with such a schema.",
        ),
        long(
            "max.interval",
            500,
            "Maximum pause between two records, in milliseconds. 0 makes them as fast as possible.",
        )
        .importance(High),
        long(
            "iterations",
            -1,
            "Number of records from each task. Without end if it is less than 1.",
        )
        .importance(High),
        Key::new("random.seed", Type::Long)
            .optional()
            .importance(Low)
            .doc(
                "Number that decides about all values. Two connectors with the same one make the \
                 same records.",
            ),
        text(
            "schema.keyfield",
            "",
            "Field that becomes the key. Empty for that of the quickstart, or for no key with a \
             schema.",
        ),
    ])
    .with_policy(
        Policy::new()
            .without_effect(
                ["maxInterval"],
                "it is an option of ksql-datagen; the connector reads `max.interval`",
            )
            .without_effect(["generate.timeout"], "a record takes no time to generate"),
    );
    ConnectorPlugin::source(
        "io.confluent.kafka.connect.datagen.DatagenConnector",
        definition,
        Task::new,
    )
    .with_connector(|config| Task::new(config).map(|_| DatagenConnector(config.settings().clone())))
}

/// Has as many tasks as it may, each with a number.
struct DatagenConnector(Settings);

impl Connector for DatagenConnector {
    fn tasks(&mut self, max_tasks: usize) -> Step<'_, Result<Vec<Settings>>> {
        let task = |number: usize| {
            let mut settings = self.0.clone();
            settings.insert("task.id".to_owned(), number.to_string());
            settings
        };
        let tasks = (0..max_tasks).map(task).collect();
        Box::pin(async { Ok(tasks) })
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }
}

/// What makes the values of records.
enum Records {
    Quickstart(&'static Quickstart),
    Schema(Box<RandomAvro>),
}

impl Records {
    fn new(config: &Config) -> Result<Self, Finding> {
        const SOURCES: [&str; 3] = ["quickstart", "schema.string", "schema.filename"];
        let given: Vec<&str> = SOURCES
            .into_iter()
            .filter(|key| !config.string(key).is_empty())
            .collect();
        let [key] = given[..] else {
            let message =
                "set exactly one of `quickstart`, `schema.string` and `schema.filename`".to_owned();
            return Err(Finding::new(given.last().unwrap_or(&"quickstart"), message));
        };

        let of_schema =
            |text: &str| RandomAvro::new(text).map(|schema| Self::Schema(schema.into()));
        let value = config.string(key);
        let records = match key {
            "quickstart" => Quickstart::named(value).map(Self::Quickstart),
            "schema.string" => of_schema(value),
            _ => match random_avro::read_file(value) {
                Ok(text) => of_schema(&text),
                // Confluent's connector also finds the files of its quickstarts by name.
                Err(error) => {
                    let name = value
                        .strip_suffix(".avro")
                        .map(|name| name.trim_end_matches("_schema"));
                    name.and_then(|name| Quickstart::named(name).ok())
                        .map(Self::Quickstart)
                        .ok_or(error)
                }
            },
        };
        records.map_err(|message| Finding::new(key, message))
    }

    /// Returns the index of the field that becomes the key, and the key's schema.
    fn key(&self, schema: &Schema, name: &str) -> Result<(Option<usize>, Arc<Schema>), String> {
        let fields = match self {
            Self::Quickstart(quickstart) => {
                let index = quickstart.key(name)?;
                let field = schema
                    .fields()
                    .filter(|_| !quickstart.has_text_key())
                    .map(|it| &it[index].schema);
                return Ok((
                    Some(index),
                    field.map_or_else(|| Schema::string().into(), Arc::clone),
                ));
            }
            Self::Schema(_) if name.is_empty() => {
                return Ok((None, Schema::string().optional().into()));
            }
            Self::Schema(_) => schema.fields(),
        };

        let fields = || fields.into_iter().flatten();
        let found = fields()
            .enumerate()
            .find(|(_, field)| field.name.as_str() == name);
        found
            .map(|(index, field)| (Some(index), Arc::clone(&field.schema)))
            .ok_or_else(|| {
                let names: Vec<&str> = fields().map(|field| field.name.as_str()).collect();
                format!("must be one of the fields {}", names.join(", "))
            })
    }
}

struct Task {
    topic: Arc<str>,
    records: Records,
    schema: Arc<Schema>,
    key_schema: Arc<Schema>,
    /// The index of the field that becomes the key.
    key: Option<usize>,
    max_interval: u64,
    /// `None` is without end.
    count: Option<u64>,
    partition: SourcePartition,
    number: u64,
    seed: u64,
    /// How many records were made.
    made: u64,
}

impl Task {
    fn new(config: &Config) -> Result<Self> {
        let number = config
            .settings()
            .get("task.id")
            .and_then(|number| number.parse().ok())
            .unwrap_or(0);
        let records = Records::new(config)?;
        let seed = config
            .optional_int("random.seed")
            .map_or_else(rand::random, |seed| seed.cast_unsigned());
        let schema = match &records {
            Records::Quickstart(quickstart) => quickstart.schema()?.into(),
            Records::Schema(records) => Arc::clone(records.schema()),
        };
        let key = records.key(&schema, config.string("schema.keyfield"));
        let (key, key_schema) = key.map_err(|message| Finding::new("schema.keyfield", message))?;
        Ok(Self {
            key,
            topic: config.string("kafka.topic").into(),
            schema,
            records,
            key_schema,
            max_interval: u64::try_from(config.int("max.interval")).unwrap_or(0),
            count: u64::try_from(config.int("iterations"))
                .ok()
                .filter(|count| *count > 0),
            partition: Arc::new([("task.id".to_owned(), number.into())].into()),
            number,
            seed,
            made: 0,
        })
    }

    /// Makes the next record. It depends on the seed and the numbers of the task and the record
    /// only.
    fn next(&mut self) -> Result<SourceRecord> {
        let seed =
            self.seed ^ self.number.rotate_left(48) ^ self.made.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut random = StdRng::seed_from_u64(seed);
        let value = match &mut self.records {
            Records::Quickstart(quickstart) => {
                Value::Struct(quickstart.row(&mut random, self.made))
            }
            Records::Schema(records) => records.record(&mut random).map_err(Error::new)?,
        };
        self.made += 1;

        let key = match (
            self.key.and_then(|index| value.as_struct()?.get(index)),
            &self.records,
        ) {
            (Some(key), Records::Quickstart(quickstart)) if quickstart.has_text_key() => {
                Value::string(key.to_string())
            }
            (key, _) => key.cloned().unwrap_or(Value::Null),
        };

        let mut record = Record::new(self.topic.clone(), Data::new(self.schema.clone(), value));
        record.key = Data::new(self.key_schema.clone(), key);
        Ok(SourceRecord {
            record,
            partition: self.partition.clone(),
            offset: None,
        })
    }

    async fn make(&mut self, room: ByteCount) -> Result<Vec<SourceRecord>> {
        let left = self
            .count
            .map_or(u64::MAX, |count| count.saturating_sub(self.made));
        if left == 0 {
            sleep(POLL_TIMEOUT).await;
            return Ok(Vec::new());
        }

        let mut count = left.min(BATCH);
        if self.max_interval > 0 {
            let pause = Duration::from_millis(rand::rng().random_range(0..=self.max_interval));
            sleep(pause).await;
            count = 1;
        }

        let mut records = vec![self.next()?];
        if let Records::Schema(schema) = &self.records {
            // A schema can ask for large records.
            count = count.min(room.0 / schema.last_size().max(1));
        }

        for _ in 1..count {
            records.push(self.next()?);
        }
        if let Some(last) = records.last_mut() {
            let offset = [("current.iteration", self.made), ("random.seed", self.seed)];
            last.offset = Some(
                offset
                    .map(|(key, value)| (key.to_owned(), value.into()))
                    .into(),
            );
        }
        Ok(records)
    }
}

impl SourceTask for Task {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        if let Some(offset) = from.get(&self.partition) {
            let number =
                |offset: &Document, key: &str| offset.get(key).and_then(|value| value.as_u64());
            self.made = number(offset, "current.iteration").unwrap_or(0);
            self.seed = number(offset, "random.seed").unwrap_or(self.seed);
        }
        if let Records::Schema(records) = &mut self.records {
            records.resume(self.made);
        }
        Box::pin(async { Ok(()) })
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        progress.contact_interval = Duration::from_millis(self.max_interval);
        progress.lag_records = self.count.map(|count| count.saturating_sub(self.made));
        progress
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(self.make(room))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn records(more: &[(&str, &str)]) -> Vec<SourceRecord> {
        let pairs = [&[("kafka.topic", "t"), ("max.interval", "0")], more].concat();
        let settings: Settings = pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let mut task = Task::new(&source().connector.definition.parse(&settings).unwrap()).unwrap();
        let records = task.poll(ByteCount(1 << 20)).await.unwrap();
        assert!(records.last().unwrap().offset.is_some());
        records
    }

    async fn values(more: &[(&str, &str)], count: usize) -> Vec<String> {
        records(more)
            .await
            .iter()
            .take(count)
            .map(|record| format!("{}: {}", record.record.key, record.record.value))
            .collect()
    }

    #[tokio::test]
    async fn every_quickstart_fits_its_schema() {
        for name in quickstarts::names() {
            let quickstart = Quickstart::named(name).unwrap();
            let schema = quickstart.schema().unwrap();
            let mut random = StdRng::seed_from_u64(1);
            for number in 0..100 {
                schema
                    .validate(&Value::Struct(quickstart.row(&mut random, number)))
                    .unwrap();
            }
        }
    }

    #[tokio::test]
    async fn a_seed_decides_about_all_values() {
        let users = [("quickstart", "users"), ("random.seed", "1")];
        let first = values(&users, 20).await;
        assert_eq!(first, values(&users, 20).await);
        assert!(
            first[0].starts_with("User_") && first[0].contains("Struct{registertime="),
            "{}",
            first[0]
        );
        let pages = values(&[("quickstart", "PAGEVIEWS"), ("iterations", "3")], 20).await;
        assert_eq!(pages.len(), 3);
        assert!(
            pages[2].starts_with("21: Struct{viewtime=21,userid=User_"),
            "{}",
            pages[2]
        );
    }

    #[tokio::test]
    async fn a_key_has_the_type_of_its_field() {
        for (name, schema, key) in [
            ("pageviews", Schema::int64(), Value::Int64(1)),
            ("stores", Schema::int32(), Value::Int32(1)),
            (
                "shoes",
                Schema::string(),
                "00000001-0000-4000-8000-000000000001".into(),
            ),
            ("shop_customers", Schema::string(), "1".into()),
        ] {
            let records = records(&[("quickstart", name), ("iterations", "1")]).await;
            assert_eq!(records[0].record.key, Data::new(schema, key), "{name}");
        }
    }

    #[tokio::test]
    async fn the_key_field_can_be_chosen() {
        let pages = values(
            &[("quickstart", "pageviews"), ("schema.keyfield", "userid")],
            1,
        )
        .await;
        assert!(pages[0].starts_with("User_"), "{}", pages[0]);
    }

    #[tokio::test]
    async fn a_schema_stands_in_place_of_a_quickstart() {
        let schema = r#"{"type":"record","name":"R","fields":[
            {"name":"id","type":{"type":"int","arg.properties":{"iteration":{"start":5}}}}]}"#;
        let keyed = values(&[("schema.string", schema), ("schema.keyfield", "id")], 2).await;
        assert_eq!(keyed, ["5: Struct{id=5}", "6: Struct{id=6}"]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("\u{feff}{}", schema.replace('\n', "\r\n"))).unwrap();
        let from_file = values(&[("schema.filename", file.path().to_str().unwrap())], 1).await;
        assert_eq!(from_file, ["null: Struct{id=5}"]);
    }

    #[test]
    fn an_unknown_quickstart_gets_a_suggestion() {
        assert!(
            Quickstart::named("pageview")
                .is_err_and(|error| error.contains("did you mean pageviews?"))
        );
    }
}
