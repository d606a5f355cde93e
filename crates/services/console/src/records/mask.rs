//! Pure: hides fields of records by rule, before they are searched or shown.
//!
//! Each field has a path that begins with `key`, `value` or `headers`. A rule matches if its names
//! are on that path in their order, so envelopes and the wrappers of unions do not get around it.
//!
//! Invariant: what may have fields, but cannot be read as fields, is hidden whole.
use super::decode::{Field, Format};
use crate::settings::rules::TopicRules;
use config::{Properties, policy::Refusal};
use inspect::dead_letters::{may_quote_record, origins_by_name};
use ksql_plan::json::Json;

pub(crate) const PREFIX: &str = "mainstem.console.mask.";
const HIDDEN: &str = "****";
/// Whatever is nested more deeply is hidden.
const MAX_DEPTH: usize = 100;
/// An error may quote its record, whoever has written it. Dead letters have more such headers: see
/// [`may_quote_record`].
const ERROR_HEADERS: [&str; 4] = [
    "headers.errors.message",
    "headers.*exceptionmessage",
    "headers.*stacktrace",
    "headers.errors.source.offset",
];
/// Where SQL and Connect keep settings, state, errors and offsets, which have passwords, or parts
/// of any record without their names.
const QUOTING_TOPICS: [&str; 11] = [
    "_confluent-ksql-*",
    "*ksql_processing_log",
    "*connect-cluster-status",
    "*connect-cluster-offsets",
    "*connect-status*",
    "*connect_status*",
    "*connect-config",
    "*connect-configs",
    "*connect-offset",
    "*connect-offsets",
    "*connect_offsets",
];

/// The hidden paths, as [`names`] splits them.
#[derive(Debug)]
pub(crate) struct Mask(Vec<Vec<String>>);

pub(crate) fn rules(settings: &Properties) -> Result<TopicRules<Mask>, Refusal> {
    TopicRules::read(settings, PREFIX, &["fields"], |section| {
        let paths: Vec<Vec<_>> = section
            .list("fields")
            .iter()
            .map(|path| names(path).collect())
            .collect();
        let is_wrong = |name: &String| {
            name.is_empty() || name == "$" || name.contains(['[', '/', '>', ';', '|', ' '])
        };
        if paths.is_empty() || paths.iter().flatten().any(is_wrong) {
            let reason = "list names such as `email, card.number`, with `*` for any text; arrays need no \
                 index";
            return Err(section.refuse("fields", reason));
        }
        Ok(Mask(paths))
    })
}

/// Adds a rule that hides the internal topics of SQL and Connect whole.
pub(crate) fn hide_quoting_topics(rules: &mut TopicRules<Mask>) {
    rules.add(&QUOTING_TOPICS, Mask(vec![vec!["*".to_owned()]]));
}

/// Returns what is shown for a field that is hidden whole.
fn hidden() -> Field<'static> {
    Field::new("masked", HIDDEN, &[])
}

/// `card_number` is `cardNumber` in Protobuf's JSON, and `CARD_NUMBER` after a query.
fn names(path: &str) -> impl Iterator<Item = String> {
    path.split('.')
        .map(|name| name.to_lowercase().replace(['_', '-'], ""))
}

/// What is hidden in one record: the masks of its topic, and of the topics that it has failed in.
#[derive(Debug)]
pub(super) struct RecordMask {
    mask: Mask,
    is_dead_letter: bool,
}

impl RecordMask {
    /// `origins` are the topics that the headers name. In a chain of retries, that may be only the
    /// last retry topic, whose name then leads to the first topic.
    pub(super) fn of(rules: &TopicRules<Mask>, topic: &str, origins: &[&str]) -> Option<Self> {
        let named = origins.iter().copied().chain([topic]);
        let by_name = named.clone().flat_map(origins_by_name);
        let topics: Vec<_> = named.chain(by_name).collect();

        Some(Self {
            mask: Mask::of(rules, &topics)?,
            is_dead_letter: topics.len() > 1,
        })
    }

    /// `side` is `key` or `value`. Returns `None` if nothing is hidden.
    pub(super) fn apply_to_side(
        &self,
        side: &str,
        field: &Field<'_>,
        chosen: Format,
    ) -> Option<Field<'static>> {
        self.mask.apply(side, field, chosen)
    }

    pub(super) fn apply_to_header(
        &self,
        name: &[u8],
        field: &Field<'_>,
        chosen: Format,
    ) -> Option<Field<'static>> {
        if self.is_dead_letter && may_quote_record(name) {
            return Some(hidden());
        }
        let root = format!("headers.{}", String::from_utf8_lossy(name));
        self.mask.apply(&root, field, chosen)
    }
}

impl Mask {
    /// Joins all rules for the topics. Returns `None` if there are none.
    pub(super) fn of(rules: &TopicRules<Self>, topics: &[&str]) -> Option<Self> {
        let mut paths: Vec<_> = rules
            .of_any(topics)
            .flat_map(|rule| &rule.0)
            .cloned()
            .collect();
        paths.first()?;
        paths.extend(ERROR_HEADERS.map(|path| names(path).collect::<Vec<_>>()));
        Some(Self(paths))
    }

    /// `root` is `key`, `value` or `headers.NAME`. Returns `None` if nothing is hidden.
    fn apply(&self, root: &str, field: &Field<'_>, chosen: Format) -> Option<Field<'static>> {
        let mut path: Vec<_> = names(root).collect();
        if self.covers(&path) || field.format == "binary" || chosen != Format::Auto {
            // The decoder's own reason may quote the record.
            let problem = field
                .problem
                .as_ref()
                .map(|_| "its schema is not available, or does not fit".to_owned());
            return Some(Field {
                problem,
                ..hidden()
            });
        }

        let Some(mut json) = document(&field.text) else {
            return (root == "value" || field.text.contains('{')).then(hidden);
        };
        self.hide(&mut json, &mut path, 0).then(|| Field {
            is_json: true,
            size: field.size,
            schema_id: field.schema_id,
            ..Field::new(field.format, json.to_string(), &[])
        })
    }

    fn covers(&self, path: &[String]) -> bool {
        self.0.iter().any(|rule| {
            let mut rest = path.iter();
            rule.iter()
                .all(|pattern| rest.any(|name| web::matches_wildcards(pattern, name)))
        })
    }

    /// Returns whether it has changed anything.
    fn hide(&self, json: &mut Json<'_>, path: &mut Vec<String>, depth: usize) -> bool {
        if depth > MAX_DEPTH || self.covers(path) {
            *json = Json::String(HIDDEN.into());
            return true;
        }

        let mut is_changed = false;
        let length = path.len();
        match json {
            Json::Array(items) => {
                items
                    .iter_mut()
                    .for_each(|item| is_changed |= self.hide(item, path, depth + 1));
            }
            Json::Object(members) => {
                // A Protobuf `Any` of an unknown type has its fields in base64.
                if let [(first, Json::String(url)), (second, Json::String(packed))] =
                    &mut members[..]
                    && (&**first, &**second) == ("@type", "value")
                    && !url.contains("/google.protobuf.")
                {
                    (*packed, is_changed) = (HIDDEN.into(), true);
                }
                for (name, value) in members {
                    path.extend(names(name).take(MAX_DEPTH + 1));
                    let depth = depth + path.len() - length;
                    is_changed |= self.hide(value, path, depth);
                    path.truncate(length);
                }
            }
            // Columns of the type JSON arrive as strings.
            Json::String(text) => {
                let masked = match document(text) {
                    Some(mut inner) => self
                        .hide(&mut inner, path, depth + 1)
                        .then(|| inner.to_string()),
                    // A member of JSON that is cut, or has other text around it.
                    None => text.contains("\":").then(|| HIDDEN.to_owned()),
                };
                if let Some(masked) = masked {
                    (*text, is_changed) = (masked.into(), true);
                }
            }
            _ => {}
        }
        is_changed
    }
}

fn document(text: &str) -> Option<Json<'_>> {
    text.trim_start()
        .starts_with(['{', '['])
        .then(|| Json::parse(text).ok())
        .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_hidden_wherever_they_are() {
        let settings = [
            ("topics", "shop-*"),
            ("fields", "e_mail, card.number, *token"),
        ];
        let rules = rules(
            &settings
                .map(|(key, value)| (format!("{PREFIX}a.{key}"), value.to_owned()))
                .into(),
        )
        .unwrap();
        assert!(Mask::of(&rules, &["other"]).is_none());

        let mask = Mask::of(&rules, &["shop-users"]).unwrap();
        for (root, text, expected) in [
            ("value", r#"{"number":1.10}"#, None),
            (
                "value",
                r#"{"a":[{"EMail":1,"email":{}}],"n":1.10}"#,
                Some(r#"{"a":[{"EMail":"****","email":"****"}],"n":1.10}"#),
            ),
            (
                "value",
                r#"{"card":{"x.Visa":{"number":4}}}"#,
                Some(r#"{"card":{"x.Visa":{"number":"****"}}}"#),
            ),
            (
                "value",
                r#"{"a":"{\"email\":1}"}"#,
                Some(r#"{"a":"{\"email\":\"****\"}"}"#),
            ),
            ("value", r#"{"email":"cut"#, Some(HIDDEN)),
            ("value", "1,ada@example.com", Some(HIDDEN)),
            ("value", r#"{"a":"{\"email\":1"}"#, Some(r#"{"a":"****"}"#)),
            ("key", "42", None),
            ("key", "Struct{email=a}", Some(HIDDEN)),
            ("key", "\x01ab", Some(HIDDEN)),
            ("headers.X-Access-Token", "a", Some(HIDDEN)),
            (
                "headers.__connect.errors.exception.message",
                "a",
                Some(HIDDEN),
            ),
            ("headers.__streams.errors.message", "a", Some(HIDDEN)),
            ("headers.kafka_dlt-exception-stacktrace", "a", Some(HIDDEN)),
            (
                "value",
                r#"{"@type":"a/B","value":"CgFh"}"#,
                Some(r#"{"@type":"a/B","value":"****"}"#),
            ),
            ("headers.trace", "a", None),
        ] {
            let masked = mask.apply(root, &Field::plain(text.as_bytes()), Format::Auto);
            assert_eq!(
                masked.as_ref().map(|it| &*it.text),
                expected,
                "{root} {text}"
            );
        }
    }

    #[test]
    fn a_failed_record_keeps_its_masks_and_hides_its_errors() {
        let settings = [("topics", "orders"), ("fields", "eur")];
        let settings = settings.map(|(key, value)| (format!("{PREFIX}a.{key}"), value.to_owned()));
        let rules = rules(&settings.into()).unwrap();
        let field = Field::plain(br#"{"eur":7.5}"#);
        let error = Field::plain(b"7.5 is too much");

        for (topic, origins, hides_errors) in [
            ("orders", &[][..], false),
            ("orders-retry-200", &[], true),
            ("parked", &["other", "orders"], true),
            ("parked", &["orders_retry_200"], true),
        ] {
            let mask = RecordMask::of(&rules, topic, origins).expect(topic);
            let value = mask.apply_to_side("value", &field, Format::Auto).unwrap();
            assert_eq!(value.text, r#"{"eur":"****"}"#);

            let hides = |name: &[u8]| mask.apply_to_header(name, &error, Format::Auto).is_some();
            assert_eq!(hides(b"dead-letter-reason"), hides_errors, "{topic}");
            assert!(!hides(b"trace"));
        }
        assert!(RecordMask::of(&rules, "orders-eu", &["other"]).is_none());
    }

    #[test]
    fn the_status_and_offsets_of_connect_are_hidden_under_their_usual_names() {
        let mut rules = rules(&config::Properties::default()).unwrap();
        hide_quoting_topics(&mut rules);
        for topic in [
            "connect-status",
            "connect-offsets",
            "connect-cluster-status",
            "my-connect-cluster-offsets",
        ] {
            let mask = Mask::of(&rules, &[topic]).expect(topic);
            let masked = mask.apply("value", &Field::plain(br#"{"trace":"Ada"}"#), Format::Auto);
            assert!(!masked.unwrap().text.contains("Ada"), "{topic}");
        }
        assert!(Mask::of(&rules, &["cluster-status"]).is_none());
    }
}
