//! Checks the field `post` of a case: the streams, tables and topics that its statements leave.
use super::{
    Bench,
    json::{definition, list},
};
use java::regex::AnchoredPattern;
use ksql_plan::{
    catalogue::{Feature, FormatInfo, Formats, Schema, Source, WindowInfo},
    text,
};
use schema::{
    protobuf::{MessageSelector, Nulls, Protobuf},
    registry::{Definition, Format as Language, Registry},
};
use serde_json::{Value, json};

type Result<T = ()> = std::result::Result<T, String>;

impl Bench {
    pub(super) fn check_post(&self, post: &Value) -> Result {
        for expected in list(&post["sources"]) {
            let name = expected["name"]
                .as_str()
                .ok_or("a source in `post` has no name")?;
            let source = self
                .catalogue()
                .source(name)
                .ok_or_else(|| format!("there is no source {name}"))?;
            check_source(source, expected)
                .map_err(|problem| format!("source {name}: {problem}"))?;
        }

        if let Some(pattern) = post["topics"]["blacklist"].as_str() {
            let forbidden =
                AnchoredPattern::new(pattern).map_err(|error| format!("blacklist: {error}"))?;
            if let Some(name) = self
                .topic_names()
                .find(|name| forbidden.matches(name).unwrap_or(true))
            {
                return Err(format!("the topic {name} is on the blacklist {pattern}"));
            }
        }

        for expected in list(&post["topics"]["topics"]) {
            let name = expected["name"]
                .as_str()
                .ok_or("a topic in `post` has no name")?;
            self.check_topic(name, expected)
                .map_err(|problem| format!("topic {name}: {problem}"))?;
        }
        Ok(())
    }

    fn topic_names(&self) -> impl Iterator<Item = &str> {
        let internal = self.queries.iter().flat_map(|query| &query.internal_topics);
        self.topics
            .keys()
            .map(String::as_str)
            .chain(internal.map(|name| &**name))
    }

    fn check_topic(&self, name: &str, expected: &Value) -> Result {
        let owner = self
            .queries
            .iter()
            .find(|query| query.internal_topics.iter().any(|it| **it == *name));
        let mut partitions = self.topics.get(name).map(|topic| topic.partitions);
        if let Some(query) = owner {
            // Its formats are those of one of the query's steps.
            let mut formats = Vec::new();
            collect_formats(&json!(query.plan.physical_plan), &mut formats);
            let results = formats
                .iter()
                .map(|formats| check_formats(formats, expected));
            results.reduce(Result::or).unwrap_or(Ok(()))?;

            let topics = query.plan.physical_plan.topics().into_iter();
            let mut counts = topics.filter_map(|topic| Some(self.topics.get(topic)?.partitions));

            // Each side of a join by foreign key keeps its own number of partitions.
            partitions = if query
                .internal_topics
                .iter()
                .any(|topic| topic.contains("-FK-JOIN-"))
            {
                let is_right = ["-REGISTRATION-", "-STATE-STORE-", "Right"]
                    .iter()
                    .any(|part| name.contains(part));
                counts.nth(usize::from(is_right))
            } else {
                counts.max()
            };
        } else if partitions.is_none() {
            return Err(format!(
                "it does not exist; there are {:?}",
                self.topic_names().collect::<Vec<_>>()
            ));
        } else if let Some(source) = self.source_of(name) {
            check_formats(&source.formats, expected)?;
            check_window(source.window, &expected["keyFormat"])?;
        }

        same("partitions", &json!(partitions), &expected["partitions"])?;
        for part in ["key", "value"] {
            let schema = &expected[format!("{part}Schema")];
            if schema.is_null() {
                continue;
            }

            // The internal topics of a join share one subject for their keys.
            let sample = owner.and_then(|query| query.samples.get(name));
            let bytes = sample.and_then(|it| {
                if part == "key" {
                    it.key.as_deref()
                } else {
                    it.value.as_deref()
                }
            });

            let found = match bytes {
                Some([0, a, b, c, d, ..]) => {
                    self.registry.schema(i32::from_be_bytes([*a, *b, *c, *d]))
                }
                _ => self
                    .registry
                    .latest(&format!("{name}-{part}"))
                    .map(|latest| latest.definition),
            };

            let found = found.map_err(|error| error.to_string())?;
            let wanted = definition(schema, &Value::Null).text;
            if !is_same_schema(&found, &wanted) {
                return Err(format!(
                    "the {part} schema is {}\nand not {wanted}",
                    found.text
                ));
            }
        }
        Ok(())
    }
}

fn check_source(source: &Source, expected: &Value) -> Result {
    if let Some(schema) = expected["schema"].as_str() {
        let schema = Schema::of(text::parse_columns(schema).map_err(|error| error.to_string())?);
        if schema != source.schema {
            return Err(format!("the schema is {}\nand not {schema}", source.schema));
        }
    }

    let kind = expected["type"].as_str().map(str::to_uppercase);
    same("type", &json!(source.kind.to_string()), &json!(kind))?;
    same("isSource", &json!(source.read_only), &expected["isSource"])?;
    same(
        "keyFeatures",
        &json!(source.formats.key_features),
        &expected["keyFeatures"],
    )?;
    same(
        "valueFeatures",
        &json!(source.formats.value_features),
        &expected["valueFeatures"],
    )?;
    check_formats(&source.formats, expected)?;
    check_window(source.window, &expected["keyFormat"])
}

fn check_formats(formats: &Formats, expected: &Value) -> Result {
    check_format(
        "keyFormat",
        (&formats.key_format, &formats.key_features),
        &expected["keyFormat"],
    )?;
    check_format(
        "valueFormat",
        (&formats.value_format, &formats.value_features),
        &expected["valueFormat"],
    )
}

/// A case has the name of a format alone, or an object with its details.
fn check_format(
    part: &str,
    (info, features): (&FormatInfo, &[Feature]),
    expected: &Value,
) -> Result {
    let name = expected["format"]
        .as_str()
        .or(expected.as_str())
        .map(str::to_uppercase);
    same(part, &json!(info.format), &json!(name))?;
    same(
        &format!("{part}.features"),
        &json!(features),
        &expected["features"],
    )?;
    same(
        &format!("{part}.properties"),
        &json!(info.as_declared().properties),
        &expected["properties"],
    )
}

fn check_window(window: Option<WindowInfo>, format: &Value) -> Result {
    let kind = json!(window.map(|it| it.kind));
    let seconds = window.and_then(|it| it.size);
    same("windowType", &kind, &format["windowType"])?;
    same("windowInfo.type", &kind, &format["windowInfo"]["type"])?;
    let sizes = [
        format["windowSize"].as_f64().map(|ms| ms / 1000.0),
        format["windowInfo"]["size"].as_f64(),
    ];
    sizes.iter().try_for_each(|wanted| {
        same(
            "the size of windows in seconds",
            &json!(seconds),
            &json!(wanted),
        )
    })
}

/// What a case leaves out can be anything.
fn same(what: &str, found: &Value, expected: &Value) -> Result {
    if expected.is_null() || found == expected {
        return Ok(());
    }
    Err(format!("{what} is {found} and not {expected}"))
}

fn collect_formats(json: &Value, found: &mut Vec<Formats>) {
    match json {
        Value::Object(fields) if fields.contains_key("keyFormat") => {
            found.extend(serde_json::from_value(json.clone()));
        }
        Value::Object(fields) => fields
            .values()
            .for_each(|field| collect_formats(field, found)),
        _ => {}
    }
}

/// Compares schemas without their layout.
fn is_same_schema(found: &Definition, wanted: &str) -> bool {
    if found.format != Language::Protobuf {
        let json = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_else(|_| text.into());
        return json(&found.text) == json(wanted);
    }
    let dense = |text: &str| text.split_whitespace().collect::<String>();
    let parsed = |text: &str| {
        let message = Protobuf::parse(text, [], MessageSelector::At(&[0]), Nulls::Default);
        message.ok().map(|message| format!("{message:?}"))
    };
    dense(&found.text) == dense(wanted)
        || parsed(wanted).is_some_and(|it| Some(it) == parsed(&found.text))
}
