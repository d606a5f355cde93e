//! What happens to a record between a connector and a topic: transformations and converters, as the
//! connector's settings name them. Only what somebody looks at is converted; see [`payload`].

use super::{
    failures::{Failure, Stage},
    sql_conversion::ValueOptions,
    sql_events::EventConverter,
};
use crate::{
    Result,
    catalogue::Catalogue,
    config_def::{Config, Settings, with_prefix},
    connector::{Connector, Converter, Finding, HeaderConverter, Predicate, Transformation},
    payload::{self, Parts},
    plugins::named_fields::{HiddenFields, MISSING_FIELDS, NamedFields},
    record::{Header, Record},
    settings::connector,
};
use bytes::Bytes;
use client::consumer::ConsumedRecord;
use connect_api::{memory, process::max_decoded_bytes};
use schema::{
    KEY_SCHEMA_ID_HEADER, VALUE_SCHEMA_ID_HEADER,
    data::{Data, Text},
};
use std::ops::BitOr;

/// Transformations may always make a record so many times as large as it was.
const MAX_GROWTH: usize = 4;

/// The transformations and converters of a task.
pub(crate) struct Chain {
    steps: Vec<Step>,
    /// What the steps look at.
    pub(super) looks_at: Parts,
    /// Whether the sink wants all digits of numbers without a schema.
    pub(crate) has_exact_numbers: bool,
    key: PluginInstance<dyn Converter>,
    value: PluginInstance<dyn Converter>,
    header: PluginInstance<dyn HeaderConverter>,
    /// Replaces these three in a sink of SQL's events.
    events: Option<EventConverter>,
    /// Fields that the first records do not have, until somebody asks for them.
    warnings: Vec<Finding>,
    /// Whether a record passes although it lacks a field that should be hidden.
    ignores_missing_fields: bool,
}

struct Step {
    transformation: PluginInstance<dyn Transformation>,
    /// With the result that it must have.
    predicate: Option<(PluginInstance<dyn Predicate>, bool)>,
    names: NamedFields,
    hidden: HiddenFields,
}

/// Whether a setting of a transformation names fields that nobody may see.
fn hides(class: &str, setting: &str) -> bool {
    class.contains(".MaskField")
        || class.contains(".ReplaceField") && matches!(setting, "exclude" | "blacklist")
        || class.ends_with(".Sql") && setting == "drop"
}

impl Step {
    /// The part of a record whose fields the transformation names.
    fn named_part<'a>(&self, record: &'a Record) -> &'a Data {
        if self.transformation.plugin.looks_at().value {
            &record.value
        } else {
            &record.key
        }
    }

    /// Searches a record for the fields that the transformation names.
    fn search(&mut self, record: &Record) -> Vec<Finding> {
        if self.names.is_done() {
            return Vec::new();
        }
        self.names.search(self.named_part(record))
    }

    fn looks_at(&self) -> Parts {
        let predicate = self
            .predicate
            .as_ref()
            .map(|(predicate, _)| predicate.plugin.looks_at());
        self.transformation.plugin.looks_at() | predicate.unwrap_or_default()
    }
}

struct PluginInstance<T: ?Sized> {
    class: String,
    plugin: Box<T>,
}

impl PluginInstance<dyn Converter> {
    fn encode(&self, topic: &str, data: &Data) -> Result<Option<Bytes>> {
        payload::raw_bytes(data).map_or_else(|| self.plugin.encode(topic, data), Ok)
    }

    /// Encodes a key or a value. The header `id_header` then names its new schema, or is removed.
    fn encode_beside(
        &self,
        topic: &str,
        data: &Data,
        id_header: &str,
        headers: &mut Vec<(Text, Option<Bytes>)>,
    ) -> Result<Option<Bytes>> {
        if let Some(bytes) = payload::raw_bytes(data) {
            return Ok(bytes);
        }
        let Some(encoded) = self.plugin.encode(topic, data)? else {
            return Ok(None);
        };
        let split = self.plugin.split_schema_id(&encoded)?;
        if split.is_some() || self.plugin.reads_schema_id_header() {
            headers.retain(|(key, _)| key != id_header);
        }
        let Some((id, rest)) = split else {
            return Ok(Some(encoded));
        };
        headers.push((id_header.into(), Some(id)));
        Ok(Some(rest))
    }

    /// `id` is the value of the header that may name the schema.
    fn decode(
        &self,
        topic: &str,
        bytes: Option<&Bytes>,
        id: Option<&Bytes>,
        is_exact: bool,
    ) -> Result<Data> {
        let id = id.filter(|_| self.plugin.reads_schema_id_header());
        let joined = id
            .zip(bytes)
            .map(|(id, bytes)| Bytes::from([&id[..], bytes].concat()));
        let bytes = joined.as_ref().or(bytes);
        if is_exact {
            self.plugin.decode_exactly(topic, bytes)
        } else {
            self.plugin.decode(topic, bytes)
        }
    }

    /// Decodes a key or a value of a consumed record, if somebody looks at it.
    fn decode_part(
        &self,
        raw: &ConsumedRecord,
        is_key: bool,
        is_wanted: bool,
        is_exact: bool,
    ) -> Result<Data> {
        let (bytes, name) = if is_key {
            (&raw.key, KEY_SCHEMA_ID_HEADER)
        } else {
            (&raw.value, VALUE_SCHEMA_ID_HEADER)
        };
        if !is_wanted {
            return Ok(payload::raw(bytes.clone()));
        }

        let id = raw
            .headers
            .iter()
            .rfind(|header| header.key[..] == *name.as_bytes());
        self.decode(
            &raw.at.topic,
            bytes.as_ref(),
            id.and_then(|header| header.value.as_ref()),
            is_exact,
        )
    }
}

impl PluginInstance<dyn HeaderConverter> {
    fn encode(&self, topic: &str, header: &Header) -> Result<Option<Bytes>> {
        payload::raw_bytes(&header.value).map_or_else(|| self.plugin.encode(topic, header), Ok)
    }
}

impl<T: ?Sized> PluginInstance<T> {
    fn failed(&self, stage: Stage) -> impl FnOnce(crate::Error) -> Failure {
        move |error| Failure {
            stage,
            class: self.class.clone(),
            error,
        }
    }
}

/// A record as it is sent to a topic.
#[derive(Debug)]
pub(crate) struct EncodedRecord {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<(Text, Option<Bytes>)>,
}

impl EncodedRecord {
    pub(crate) fn size(&self) -> usize {
        let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
        length(&self.key)
            + length(&self.value)
            + self
                .headers
                .iter()
                .map(|(_, value)| length(value))
                .sum::<usize>()
    }
}

impl Chain {
    /// Creates the plug-ins that a connector's settings name, or else those of the worker.
    pub(crate) fn new(catalogue: &Catalogue, worker: &Config, settings: &Settings) -> Result<Self> {
        let list = |key: &str| {
            let text = settings.get(key).map_or("", String::as_str);
            text.split(',')
                .map(str::trim)
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect::<Vec<_>>()
        };

        let steps = list("transforms").into_iter().map(|alias| {
            let mut own = with_prefix(settings, &format!("transforms.{alias}."));
            let predicate = own.remove("predicate");
            let negate = own.remove("negate");
            let class = own.remove("type").unwrap_or_default();
            let transformation = catalogue.transformation(class.trim())?;
            let predicate = predicate.map(|alias| {
                let mut own = with_prefix(settings, &format!("predicates.{alias}."));
                let plugin = catalogue.predicate(own.remove("type").unwrap_or_default().trim())?;
                let named = PluginInstance {
                    class: plugin.class.clone(),
                    plugin: plugin.create(&own)?,
                };
                let negate =
                    negate.is_some_and(|negate| negate.trim().eq_ignore_ascii_case("true"));
                Ok::<_, crate::Error>((named, !negate))
            });

            let named = PluginInstance {
                class: transformation.class.clone(),
                plugin: transformation.create(&own)?,
            };
            let prefix = format!("transforms.{alias}.");
            let fields = named.plugin.named_fields();
            let hidden = fields
                .iter()
                .copied()
                .filter(|(setting, _)| hides(&named.class, setting));
            let hidden = HiddenFields::new(&prefix, hidden);
            let names = NamedFields::new(prefix, fields);
            Ok(Step {
                transformation: named,
                predicate: predicate.transpose()?,
                names,
                hidden,
            })
        });

        let steps = steps.collect::<Result<Vec<_>>>()?;
        let looks_at = steps
            .iter()
            .map(Step::looks_at)
            .fold(Parts::NONE, Parts::bitor);
        let converter = |kind: &str| {
            let (class, mut own) = converter(worker, settings, kind);
            let plugin = catalogue.converter(&class)?;
            let registry = worker.optional_string(connector::REGISTRY_URL);
            connector::inherit_registry(&plugin.definition, &mut own, registry);
            if let Some(issuers) = worker.optional_string(connector::REGISTRY_ISSUERS)
                && own
                    .get(connector::REGISTRY_URL)
                    .zip(registry)
                    .is_some_and(|(own, of_worker)| connector::is_same_registry(own, of_worker))
            {
                own.entry(connector::REGISTRY_ISSUERS.to_owned())
                    .or_insert_with(|| issuers.to_owned());
            }
            connector::inherit_registry_password(worker, &mut own);

            Ok::<_, crate::Error>(PluginInstance {
                class: plugin.class.clone(),
                plugin: plugin.create(&own)?,
            })
        };

        let (class, own) = self::converter(worker, settings, "header");
        let header = catalogue.header_converter(&class)?;
        let header = PluginInstance {
            class: header.class.clone(),
            plugin: header.create(&own)?,
        };
        let key = converter("key")?;
        let value = converter("value")?;
        Ok(Self {
            steps,
            looks_at,
            key,
            value,
            header,
            events: EventConverter::of(settings),
            has_exact_numbers: false,
            warnings: Vec::new(),
            ignores_missing_fields: settings
                .get(MISSING_FIELDS)
                .is_some_and(|it| it.trim().eq_ignore_ascii_case("ignore")),
        })
    }

    /// Lets a sink of SQL's events round their quotients to what its target holds. `connector` is
    /// called only for such a sink.
    pub(crate) fn fit_events(
        &mut self,
        settings: &Settings,
        connector: impl FnOnce() -> Result<Box<dyn Connector>>,
    ) -> Result<()> {
        if let Some(events) = &mut self.events {
            events.values = ValueOptions::of(settings, connector()?.decimal_support());
        }
        Ok(())
    }

    /// Returns fields that transformations name and that the first records do not have, each once.
    pub(crate) fn take_warnings(&mut self) -> Vec<Finding> {
        std::mem::take(&mut self.warnings)
    }

    /// Returns what the events of SQL have lost in their conversion.
    pub(crate) fn conversion_warning(&self) -> Option<String> {
        self.events.as_ref()?.warning()
    }

    /// Whether a transformation hides fields.
    pub(crate) fn hides_fields(&self) -> bool {
        self.steps.iter().any(|step| !step.hidden.is_empty())
    }

    /// Applies only the transformations that hide fields, for the dead letter of a record that has
    /// not passed them. `None` if they cannot hide all their fields in it.
    pub(crate) fn hide_fields(&mut self, mut record: Record) -> Option<Record> {
        for step in self.steps.iter_mut().filter(|it| !it.hidden.is_empty()) {
            if !step.hidden.are_in(step.named_part(&record)) {
                return None;
            }
            record = step.transformation.plugin.apply(record).ok().flatten()?;
        }
        Some(record)
    }

    /// Whether every field that a transformation names was found, or searched for in enough
    /// records.
    pub(crate) fn has_searched(&self) -> bool {
        self.steps.iter().all(|step| step.names.is_done())
    }

    /// Returns fields that transformations name and that no record had so far.
    pub(crate) fn missing_fields(&self) -> Vec<Finding> {
        self.steps
            .iter()
            .flat_map(|step| step.names.missing())
            .collect()
    }

    fn masks(&self) -> impl Iterator<Item = &Step> {
        self.steps
            .iter()
            .filter(|step| step.transformation.class.contains(".MaskField"))
    }

    pub(crate) fn has_masks(&self) -> bool {
        self.masks().next().is_some()
    }

    /// Returns fields that a `MaskField` names, and that the schemas of the first records have
    /// under a similar name.
    pub(crate) fn misspelled_masks(&self) -> Vec<Finding> {
        self.masks()
            .flat_map(|step| step.names.misspelled())
            .collect()
    }

    /// Applies the transformations. `None` if one of them dropped the record.
    pub(crate) fn transform(&mut self, mut record: Record) -> Result<Option<Record>, Failure> {
        if self.steps.is_empty() {
            return Ok(Some(record));
        }

        let limit = max_decoded_bytes().max(MAX_GROWTH * memory::of_record(&record));
        for step in &mut self.steps {
            if let Some((predicate, expected)) = &step.predicate {
                let holds = predicate
                    .plugin
                    .test(&record)
                    .map_err(predicate.failed(Stage::Transformation))?;
                if holds != *expected {
                    continue;
                }
            }

            self.warnings.extend(step.search(&record));
            if !self.ignores_missing_fields {
                let part = step.named_part(&record);
                let checked = step.hidden.check(part);
                checked.map_err(step.transformation.failed(Stage::Transformation))?;
            }

            let transformation = &mut step.transformation;
            let applied = transformation.plugin.apply(record);
            let applied = applied.and_then(|record| within_limit(record, limit));
            match applied.map_err(transformation.failed(Stage::Transformation))? {
                Some(changed) => record = changed,
                None => return Ok(None),
            }
        }
        Ok(Some(record))
    }

    pub(crate) fn encode(&self, record: &Record) -> Result<EncodedRecord, Failure> {
        let topic = &*record.topic;
        let headers = record.headers.iter().map(|header| {
            let value = self.header.encode(topic, header);
            Ok((
                header.key.clone(),
                value.map_err(self.header.failed(Stage::HeaderConverter))?,
            ))
        });

        let mut headers = headers.collect::<Result<_, Failure>>()?;
        let key = self
            .key
            .encode_beside(topic, &record.key, KEY_SCHEMA_ID_HEADER, &mut headers);
        let key = key.map_err(self.key.failed(Stage::KeyConverter))?;
        let value =
            self.value
                .encode_beside(topic, &record.value, VALUE_SCHEMA_ID_HEADER, &mut headers);
        Ok(EncodedRecord {
            key,
            value: value.map_err(self.value.failed(Stage::ValueConverter))?,
            headers,
        })
    }

    /// Encodes a record for people who look for an error: what cannot be converted is there as
    /// text.
    pub(crate) fn encode_or_describe(&self, record: &Record) -> EncodedRecord {
        let topic = &*record.topic;
        let text = |data: &Data| (!data.value.is_null()).then(|| Bytes::from(data.to_string()));
        let header = |header: &Header| {
            let value = self.header.encode(topic, header);
            (
                header.key.clone(),
                value.unwrap_or_else(|_| text(&header.value)),
            )
        };

        let part = |converter: &PluginInstance<dyn Converter>, data: &Data| {
            converter.encode(topic, data).unwrap_or_else(|_| text(data))
        };
        EncodedRecord {
            key: part(&self.key, &record.key),
            value: part(&self.value, &record.value),
            headers: record.headers.iter().map(header).collect(),
        }
    }

    /// Converts what the steps look at in a record of a source that copies records.
    pub(crate) fn open(&self, record: &mut Record) -> Result<(), Failure> {
        let Parts {
            key,
            value,
            headers,
        } = self.looks_at;
        let topic = record.topic.clone();
        let id = |name: &str| {
            payload::raw_bytes(
                &record
                    .headers
                    .iter()
                    .rfind(|header| header.key == name)?
                    .value,
            )?
        };

        let key_id = id(KEY_SCHEMA_ID_HEADER);
        let value_id = id(VALUE_SCHEMA_ID_HEADER);
        if let Some(bytes) = payload::raw_bytes(&record.key).filter(|_| key) {
            let key = self
                .key
                .decode(&topic, bytes.as_ref(), key_id.as_ref(), false);
            record.key = key.map_err(self.key.failed(Stage::KeyConverter))?;
        }

        if let Some(bytes) = payload::raw_bytes(&record.value).filter(|_| value) {
            let value = self
                .value
                .decode(&topic, bytes.as_ref(), value_id.as_ref(), false);
            record.value = value.map_err(self.value.failed(Stage::ValueConverter))?;
        }

        for header in record.headers.iter_mut().filter(|_| headers) {
            if let Some(bytes) = payload::raw_bytes(&header.value) {
                let value = self
                    .header
                    .plugin
                    .decode(&topic, &header.key, bytes.as_ref());
                header.value = value.map_err(self.header.failed(Stage::HeaderConverter))?;
            }
        }
        Ok(())
    }

    /// Decodes the key and the value of a record, if both are structs. A sink that ignores keys
    /// seldom has their converter, so that of the values gets a try too.
    pub(super) fn decode_structs(&self, raw: &ConsumedRecord) -> Option<(Data, Data)> {
        let decode = |converter: &PluginInstance<dyn Converter>, is_key| {
            let data = converter.decode_part(raw, is_key, true, false).ok()?;
            data.value.as_struct().is_some().then_some(data)
        };
        let value = decode(&self.value, false)?;
        let key = decode(&self.key, true).or_else(|| decode(&self.value, true))?;
        Some((key, value))
    }

    /// Converts what the steps or the reader look at.
    pub(crate) fn decode(&self, raw: &ConsumedRecord, reader: Parts) -> Result<Record, Failure> {
        if let Some(events) = &self.events {
            return events
                .decode(raw)
                .map_err(self.value.failed(Stage::ValueConverter));
        }

        let topic = &raw.at.topic;
        let wanted = self.looks_at | reader;
        let key = self
            .key
            .decode_part(raw, true, wanted.key, self.has_exact_numbers);
        let value = self
            .value
            .decode_part(raw, false, wanted.value, self.has_exact_numbers);
        let headers = raw.headers.iter().map(|header| {
            let key = Text::from(String::from_utf8_lossy(&header.key));
            if !wanted.headers {
                return Ok(Header {
                    key,
                    value: payload::raw(header.value.clone()),
                });
            }
            let value = self
                .header
                .plugin
                .decode(topic, &key, header.value.as_ref());
            Ok(Header {
                key,
                value: value.map_err(self.header.failed(Stage::HeaderConverter))?,
            })
        });
        Ok(Record {
            topic: topic.clone(),
            partition: Some(raw.at.partition),
            offset: Some(raw.offset),
            timestamp: (raw.timestamp >= 0).then_some(raw.timestamp),
            key: key.map_err(self.key.failed(Stage::KeyConverter))?,
            value: value.map_err(self.value.failed(Stage::ValueConverter))?,
            headers: headers.collect::<Result<_, Failure>>()?,
        })
    }
}

fn within_limit(record: Option<Record>, limit: usize) -> Result<Option<Record>> {
    let size = record.as_ref().map_or(0, memory::of_record);
    if size > limit {
        return Err(crate::Error::new(format!(
            "the record has grown to {size} bytes, and the limit is {limit}; let the \
             transformations add less, or give the worker more memory"
        )));
    }
    Ok(record)
}

/// Returns the class of a converter and its settings. A connector that names a converter of its own
/// inherits none of the worker's settings for it.
fn converter(worker: &Config, settings: &Settings, kind: &str) -> (String, Settings) {
    let key = format!("{kind}.converter");
    let prefix = format!("{key}.");
    let (class, mut own) = match settings.get(&key) {
        Some(class) => (class.trim().to_owned(), with_prefix(settings, &prefix)),
        None => (worker.string(&key).to_owned(), worker.with_prefix(&prefix)),
    };
    own.insert("converter.type".to_owned(), kind.to_owned());
    (class, own)
}

#[cfg(test)]
mod tests {
    use super::*;
    use client::{TopicPartition, consumer::TimestampType};

    fn chain(settings: &[(&str, &str)]) -> Chain {
        let settings = settings
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect();
        let worker = crate::settings::worker::definition()
            .parse(&Settings::new())
            .unwrap();
        Chain::new(&Catalogue::new(Vec::new()), &worker, &settings).unwrap()
    }

    /// A record whose key and value are no JSON.
    fn broken() -> ConsumedRecord {
        ConsumedRecord {
            at: TopicPartition::new("t", 0),
            offset: 0,
            leader_epoch: None,
            timestamp: 0,
            timestamp_type: TimestampType::CreateTime,
            key: Some(Bytes::from_static(b"{ key")),
            value: Some(Bytes::from_static(b"{ value")),
            headers: Vec::new(),
        }
    }

    const ROUTER: [(&str, &str); 4] = [
        ("transforms", "a"),
        ("transforms.a.type", "RegexRouter"),
        ("transforms.a.regex", "t"),
        ("transforms.a.replacement", "u"),
    ];

    #[test]
    fn what_nobody_looks_at_keeps_its_bytes() {
        let mut chain = chain(&ROUTER);
        let record = chain.decode(&broken(), Parts::NONE).unwrap();
        let record = chain.transform(record).unwrap().unwrap();
        let encoded = chain.encode(&record).unwrap();
        assert_eq!(
            (&*record.topic, encoded.key, encoded.value),
            ("u", broken().key, broken().value)
        );

        let stage = |reader| {
            chain
                .decode(&broken(), reader)
                .map_err(|failure| failure.stage)
                .err()
        };
        assert_eq!(stage(Parts::KEY), Some(Stage::KeyConverter));
        assert_eq!(stage(Parts::VALUE), Some(Stage::ValueConverter));
    }

    #[test]
    fn a_misspelled_field_is_noticed() {
        let json = |text: &'static str| ConsumedRecord {
            value: Some(Bytes::from_static(text.as_bytes())),
            ..broken()
        };
        for (class, setting, value, missing) in [
            ("MaskField$Value", "fields", "id,emial", "emial"),
            ("Cast$Value", "spec", "emial:string", "emial"),
            ("ReplaceField$Value", "exclude", "emial", "emial"),
            (
                "ReplaceField$Value",
                "renames",
                "id:number,emial:mail",
                "emial",
            ),
            ("ExtractField$Value", "field", "emial", "emial"),
            ("ValueToKey", "fields", "emial", "emial"),
        ] {
            let setting = format!("transforms.a.{setting}");
            let mut chain = chain(&[
                ("transforms", "a"),
                ("transforms.a.type", class),
                (setting.as_str(), value),
                ("value.converter", "JsonConverter"),
                ("value.converter.schemas.enable", "false"),
            ]);

            let record = chain
                .decode(&json(r#"{"id":1,"email":"a@b"}"#), Parts::VALUE)
                .unwrap();
            let _ = chain.transform(record);
            let found = chain.take_warnings();
            assert_eq!(found.len(), 1, "{class}: {found:?}");
            assert_eq!(found[0].key, setting);

            let text = format!("the first record has no field {missing}; did you mean email?");
            assert_eq!(found[0].message, text);
            assert_eq!(chain.missing_fields(), found);
            assert!(chain.take_warnings().is_empty());
        }
    }

    #[test]
    fn a_dead_letter_has_no_hidden_field() {
        let mut chain = chain(&[
            ("transforms", "cast,mask"),
            ("transforms.cast.type", "Cast$Value"),
            ("transforms.cast.spec", "id:int32"),
            ("transforms.mask.type", "MaskField$Value"),
            ("transforms.mask.fields", "card"),
        ]);
        let record = |secret: &str| {
            let value = schema::data::Value::map([("id", "x"), (secret, "4111")]);
            Record::new("t", Data::schemaless(value))
        };
        assert!(chain.transform(record("card")).is_err());

        let hidden = chain.hide_fields(record("card")).unwrap();
        assert!(hidden.value.get("id").is_some());
        assert!(!hidden.value.to_string().contains("4111"));
        assert!(chain.hide_fields(record("number")).is_none());
    }

    #[test]
    fn what_a_transformation_looks_at_is_converted() {
        let hoist = [
            ("transforms", "a"),
            ("transforms.a.type", "HoistField$Key"),
            ("transforms.a.field", "f"),
        ];
        let chain = chain(&hoist);
        assert_eq!(
            chain.decode(&broken(), Parts::NONE).unwrap_err().stage,
            Stage::KeyConverter
        );

        // A source can return records as they are.
        let copied = |key: &'static [u8]| Record {
            key: payload::raw(Some(Bytes::from_static(key))),
            ..Record::new("t", payload::raw(broken().value))
        };
        assert_eq!(
            chain.open(&mut copied(b"{ key")).unwrap_err().stage,
            Stage::KeyConverter
        );

        let mut record = copied(br#"{"schema":null,"payload":1}"#);
        chain.open(&mut record).unwrap();
        assert_eq!(record.key, Data::schemaless(schema::data::Value::Int64(1)));
        assert_eq!(payload::raw_bytes(&record.value), Some(broken().value));
    }
}
