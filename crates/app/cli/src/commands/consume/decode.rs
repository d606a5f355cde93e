//! Turns the keys and values that have a schema into JSON.
//!
//! Other data can begin like a schema id. So bytes count as a record with a schema only if the
//! registry has the id and the rest fits that schema. All others stay as they are. The registry is
//! not looked for until a record needs it.
use crate::{
    failure::{Exit, Failure},
    schema_registry::{Api, Settings, discover},
};
use client::consumer::Record;
use inspect::search::Field;
use schema::{Error, KEY_SCHEMA_ID_HEADER, RecordDecoder, SchemaId, VALUE_SCHEMA_ID_HEADER};
use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant},
};

/// How long the registry is left alone after it has failed, or has lacked an id.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// How many unknown ids of a topic's keys or values are asked for in that time. Binary data has
/// endless ones.
const MAX_MISSES: usize = 20;
/// Bytes with a higher id are most likely other data, so nothing is said if they cannot be decoded.
const MAX_LIKELY_ID: i32 = 1 << 20;
/// The same for eight bytes. A timestamp begins like an id above 100,000.
const MAX_LIKELY_ID_OF_LONG: i32 = 10_000;

/// A key or a value as JSON.
#[derive(Clone, Debug)]
pub(crate) struct Decoded {
    /// `None` for Connect's JSON, which has its schema with it.
    pub(super) id: Option<SchemaId>,
    pub(super) json: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    Key,
    Value,
}

impl Part {
    fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }
}

pub(super) struct Decoder {
    settings: Settings,
    cluster: client::Config,
    /// Whether keys and values are shown.
    wanted: [bool; 2],
    /// Whether Connect's JSON is decoded to its payload.
    pub(super) unwraps: bool,
    /// Whether Avro's dates and times become text. `produce --schema` reads only their numbers.
    pub(super) has_dates: bool,
    /// Whether a failure of the registry ends the command. Otherwise records are written as they
    /// are meanwhile.
    is_strict: bool,
    registry: Option<(Api, RecordDecoder)>,
    failed_at: Option<Instant>,
    /// The ids whose schemas the decoder has, so that it needs no registry for them.
    fetched: HashSet<SchemaId>,
    topics: HashMap<String, [Findings; 2]>,
    /// What to say before the first decoded record.
    hint: Option<&'static str>,
}

/// What is known about the keys or the values of a topic.
#[derive(Default)]
struct Findings {
    /// Ids that the registry lacked or whose schemas cannot be used, since `missed_at`.
    misses: HashSet<SchemaId>,
    missed_at: Option<Instant>,
    /// Whether each id belongs to this topic.
    own_ids: HashMap<SchemaId, bool>,
    is_warned: bool,
}

/// A key or a value that may have a schema.
struct Candidate<'a> {
    topic: &'a str,
    offset: i64,
    part: Part,
    id: SchemaId,
    bytes: &'a [u8],
    header: Option<&'a [u8]>,
}

impl Candidate<'_> {
    /// Whether it may be a number of 64 bits. Each one from 2^24 on begins like a schema id.
    fn may_be_long(&self) -> bool {
        self.header.is_none() && self.bytes.len() == size_of::<i64>()
    }

    fn has_likely_id(&self) -> bool {
        self.header.is_some() || matches!(self.id, SchemaId::Id(..=MAX_LIKELY_ID))
    }

    fn is_likely(&self) -> bool {
        if self.may_be_long() {
            matches!(self.id, SchemaId::Id(..=MAX_LIKELY_ID_OF_LONG))
        } else {
            self.has_likely_id()
        }
    }
}

impl Decoder {
    pub(super) fn new(
        mut settings: Settings,
        cluster: client::Config,
        wanted: [bool; 2],
        hint: Option<&'static str>,
    ) -> Self {
        let is_strict = settings.is_named();
        if is_strict {
            settings.set_default("max.retries", "4");
        } else {
            settings.set_default("http.read.timeout.ms", "10000");
        }

        let (fetched, topics) = Default::default();
        Self {
            settings,
            cluster,
            wanted,
            unwraps: true,
            has_dates: false,
            is_strict,
            registry: None,
            failed_at: None,
            fetched,
            topics,
            hint,
        }
    }

    pub(super) fn wants(&self, part: Part) -> bool {
        self.wanted[part as usize]
    }

    /// Rules most records without a schema out at once.
    #[inline]
    pub(super) fn may_decode(&self, record: &Record<'_>) -> bool {
        let may_have_id = |bytes: Option<&[u8]>| matches!(bytes, Some(&[0 | 1, ..]));
        self.unwraps
            || may_have_id(record.value)
            || may_have_id(record.key)
            || !record.headers.is_empty()
    }

    /// Returns the key or the value as JSON, if it has a schema.
    pub(super) fn decode(
        &mut self,
        topic: &str,
        record: &Record<'_>,
        part: Part,
    ) -> Result<Option<Decoded>, Failure> {
        let (bytes, name) = match part {
            Part::Key => (record.key, KEY_SCHEMA_ID_HEADER),
            Part::Value => (record.value, VALUE_SCHEMA_ID_HEADER),
        };
        let Some(bytes) = bytes.filter(|_| self.wants(part)) else {
            return Ok(None);
        };

        let header = record
            .headers
            .filter(|header| header.key == name.as_bytes())
            .last()
            .and_then(|it| it.value);
        match SchemaId::split(header.unwrap_or(bytes)) {
            None if self.unwraps => Ok(Field::connect_json(bytes).map(|field| Decoded {
                id: None,
                json: field.text.into_owned(),
            })),
            None | Some((SchemaId::Id(..=0), _)) => Ok(None),
            Some((id, _)) => self.decode_candidate(&Candidate {
                topic,
                offset: record.offset.0,
                part,
                id,
                bytes,
                header,
            }),
        }
    }

    fn decode_candidate(&mut self, candidate: &Candidate<'_>) -> Result<Option<Decoded>, Failure> {
        if !self.topics.contains_key(candidate.topic) {
            self.topics
                .insert(candidate.topic.to_owned(), Default::default());
        }

        let is_recent = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < RETRY_INTERVAL);
        if self.fetched.contains(&candidate.id) {
            return self
                .convert(candidate)
                .or_else(|failure| self.fail(candidate, failure));
        }

        let findings = findings(&mut self.topics, candidate);
        if !is_recent(findings.missed_at) {
            findings.misses.clear();
        }

        let max_misses = if candidate.is_likely() {
            50 * MAX_MISSES
        } else {
            MAX_MISSES
        };
        if findings.misses.contains(&candidate.id) || findings.misses.len() >= max_misses {
            return Ok(None);
        }

        // In strict mode, only a failure for unlikely bytes gets here, and it must not hide one for
        // likely bytes.
        if is_recent(self.failed_at) && !(self.is_strict && candidate.has_likely_id()) {
            return self.stay_raw(candidate, "the schema registry cannot be asked");
        }

        self.connect()
            .and_then(|()| self.convert(candidate))
            .or_else(|failure| self.fail(candidate, failure))
    }

    fn connect(&mut self) -> Result<(), Failure> {
        if self.registry.is_none() {
            let url = match self.settings.url() {
                Some(url) => url.to_owned(),
                None => discover(self.cluster.clone(), None)?.ok_or_else(|| {
                    Failure::new(
                        Exit::Connection,
                        "no schema registry was found for the cluster",
                    )
                    .next_step("name one with --registry URL")
                })?,
            };

            let api = self.settings.open(&url)?;
            let decoder = RecordDecoder::new(api.client.clone());
            self.registry = Some((
                api,
                if self.has_dates {
                    decoder.with_dates()
                } else {
                    decoder
                },
            ));
        }
        Ok(())
    }

    /// Fails only if the registry does.
    fn convert(&mut self, candidate: &Candidate<'_>) -> Result<Option<Decoded>, Failure> {
        let Some((api, decoder)) = &self.registry else {
            return Ok(None);
        };
        let findings = findings(&mut self.topics, candidate);
        let id = candidate.id;
        let mut json = String::new();
        let problem = match decoder.to_json(candidate.bytes, candidate.header, &mut json) {
            Ok(_) => {
                self.fetched.insert(id);
                if !candidate.may_be_long() {
                    findings.own_ids.insert(id, true);
                }

                if *findings
                    .own_ids
                    .entry(id)
                    .or_insert_with(|| belongs_to_topic(api, candidate))
                {
                    self.hint
                        .take()
                        .into_iter()
                        .for_each(|hint| note!("{hint}"));
                    return Ok(Some(Decoded { id: Some(id), json }));
                }
                "it may be a `long`, since that schema is not registered for the topic".to_owned()
            }
            Err(Error::Data(reason)) => {
                self.fetched.insert(id);
                format!("it does not fit that schema: {reason}")
            }
            Err(error @ (Error::NotFound(_) | Error::Schema(_))) => {
                if findings.misses.is_empty() {
                    findings.missed_at = Some(Instant::now());
                }
                findings.misses.insert(id);
                error.to_string()
            }
            Err(error) => return Err(error.into()),
        };
        self.stay_raw(candidate, &problem)
    }

    fn fail(
        &mut self,
        candidate: &Candidate<'_>,
        failure: Failure,
    ) -> Result<Option<Decoded>, Failure> {
        if self.is_strict && candidate.has_likely_id() {
            return Err(failure.next_step("--raw writes the bytes without a registry"));
        }
        let is_first = self.failed_at.replace(Instant::now()).is_none();
        // An earlier warning about other bytes does not tell that the registry is away.
        findings(&mut self.topics, candidate).is_warned &= !is_first;
        self.stay_raw(candidate, failure.line().trim_start_matches("error: "))
    }

    /// Says once for the keys and once for the values of a topic why they are not decoded.
    fn stay_raw(
        &mut self,
        candidate: &Candidate<'_>,
        problem: &str,
    ) -> Result<Option<Decoded>, Failure> {
        let findings = findings(&mut self.topics, candidate);
        // A registry that exists and fails could have had any schema.
        let is_away = self.registry.is_some()
            && self
                .failed_at
                .is_some_and(|at| at.elapsed() < RETRY_INTERVAL);
        let is_notable = if is_away {
            candidate.has_likely_id()
        } else {
            candidate.is_likely()
        };

        if is_notable && !std::mem::replace(&mut findings.is_warned, true) {
            let Candidate {
                topic, offset, id, ..
            } = candidate;
            let part = candidate.part.name();
            let problem = terminal::visible(problem);
            note!(
                "warning: the {part} at offset {offset} of `{topic}` seems to have the schema \
                 {id}, but {problem}; such {part}s are written as they are"
            );
        }
        Ok(None)
    }
}

fn findings<'a>(
    topics: &'a mut HashMap<String, [Findings; 2]>,
    candidate: &Candidate<'_>,
) -> &'a mut Findings {
    &mut topics
        .get_mut(candidate.topic)
        .expect("the topic was added")[candidate.part as usize]
}

/// Whether the schema is registered for this part of the topic, or under a name that is not that of
/// any topic. If the registry does not tell, the bytes stay as they are.
fn belongs_to_topic(api: &Api, candidate: &Candidate<'_>) -> bool {
    let Some(id) = candidate.id.number() else {
        return true;
    };
    let own = format!("{}-{}", candidate.topic, candidate.part.name());
    let subjects = api
        .list(&format!("/schemas/ids/{id}/subjects?deleted=true"))
        .unwrap_or_default();
    let mut subjects = subjects.iter().filter_map(serde_json::Value::as_str);
    subjects.any(|subject| {
        subject == own || !(subject.ends_with("-key") || subject.ends_with("-value"))
    })
}
