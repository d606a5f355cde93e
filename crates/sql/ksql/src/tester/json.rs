//! Test cases in files of JSON, as ksqlDB's test runner and its own tests have them.
use super::{Bench, DEFAULT_TOPIC, Failure, judge_error, statements};
use ksql_plan::text::{self, Error, Statement};
use ksql_topology::format::parse_exactly;
use schema::registry::{Definition, Format as Language, Memory, Reference, Registry};
use serde_json::Value;
use sql_catalog::engine::{TopicInfo, to_text};

type Result<T> = std::result::Result<T, String>;

/// One case, after `{FORMAT}` and `{CONFIG}` were replaced.
#[derive(Clone, Debug)]
pub struct Case {
    /// The name of the case, with its format.
    pub name: String,
    /// Its number in the file, and the format and setting that it was made for.
    pub place: String,
    /// The statements, with their placeholders replaced.
    pub statements: Vec<String>,
    /// With the fields of the file.
    pub json: Value,
}

/// Reads the cases of a file, which has them in the field `tests`.
pub fn cases(text: &str) -> Result<Vec<Case>> {
    let file: Value = parse_exactly(text).map_err(|error| error.to_string())?;
    let tests = file["tests"]
        .as_array()
        .ok_or("the file has no list `tests`")?;
    let mut cases = Vec::new();
    for (number, case) in tests
        .iter()
        .enumerate()
        .filter(|(_, case)| case["enabled"] != Value::Bool(false))
    {
        let strings = |name: &str| match case[name].as_array() {
            Some(values) => values
                .iter()
                .map(|value| value.as_str().unwrap_or_default().to_owned())
                .collect(),
            None => vec![String::new()],
        };

        for format in strings("format") {
            for config in strings("config") {
                let text = case
                    .to_string()
                    .replace("{FORMAT}", &format)
                    .replace("{CONFIG}", &config);
                let json = parse_exactly(&text).map_err(|error| error.to_string())?;
                let statements = json["statements"].as_array().into_iter().flatten();
                let statements = statements
                    .filter_map(|text| text.as_str().map(str::to_owned))
                    .collect();
                let variant = if format.is_empty() {
                    String::new()
                } else {
                    format!(" - {format}")
                };
                let name = format!(
                    "{}{variant}{config}",
                    json["name"].as_str().unwrap_or_default()
                );
                let place = [
                    number.to_string().as_str(),
                    format.as_str(),
                    config.as_str(),
                ]
                .join(" ")
                .trim_end()
                .to_owned();
                cases.push(Case {
                    name,
                    place,
                    statements,
                    json,
                });
            }
        }
    }
    Ok(cases)
}

impl Case {
    /// The message that the case expects, if it expects an error.
    pub fn error(&self) -> Option<&str> {
        let error = self
            .json
            .get("expectedException")
            .or_else(|| self.json.get("expectedError"))?;
        Some(error["message"].as_str().unwrap_or_default())
    }

    /// Runs the case. The error says what is not as expected.
    pub fn run(&self) -> Result<()> {
        let mut bench = Bench::new(
            self.json["properties"]
                .as_object()
                .map(to_text)
                .unwrap_or_default(),
        );
        let result = self.play(&mut bench);
        if let Some(expected) = self.error() {
            return judge_error(result, expected);
        }
        result.map_err(|(Failure::Last(error) | Failure::Earlier(error))| error)?;
        bench.compare(list(&self.json["outputs"]))?;
        bench.check_post(&self.json["post"])
    }

    fn play(&self, bench: &mut Bench) -> std::result::Result<(), Failure> {
        // A statement can choose the partitions of a topic for which the case has none.
        self.add_topics(bench, |topic| {
            topic["partitions"].is_number() || topic["replicas"].is_number()
        });
        register_schemas(&self.json, &bench.registry, true).map_err(Failure::Earlier)?;

        let mut has_query = false;
        let text = self.statements.join("\n");
        let statements = statements(&text);
        for (index, statement) in statements.iter().enumerate() {
            let failed =
                |error: Error| Failure::new(error.to_string(), index + 1 == statements.len());
            for parsed in bench
                .substituted(statement, &text)
                .and_then(|it| text::parse(&it))
                .map_err(failed)?
            {
                if !has_query && matches!(parsed.statement, Statement::CreateAs(_)) {
                    register_schemas(&self.json, &bench.registry, false)
                        .map_err(Failure::Earlier)?;
                    has_query = true;
                }
                bench.run(&parsed).map_err(failed)?;
            }
        }

        self.add_topics(bench, |_| true);
        bench
            .feed(list(&self.json["inputs"]))
            .map_err(Failure::Last)
    }

    fn add_topics(&self, bench: &mut Bench, is_wanted: fn(&Value) -> bool) {
        for topic in list(&self.json["topics"])
            .iter()
            .filter(|topic| is_wanted(topic))
        {
            let count = |name: &str| {
                topic[name]
                    .as_i64()
                    .and_then(|count| i32::try_from(count).ok())
            };
            let partitions = count("partitions").unwrap_or(DEFAULT_TOPIC.partitions);
            let replicas = count("replicas").unwrap_or(DEFAULT_TOPIC.replicas);
            let name = topic["name"].as_str().unwrap_or_default().to_owned();
            bench.topics.entry(name).or_insert(TopicInfo {
                partitions,
                replicas,
            });
        }
    }
}

impl Bench {
    /// Registers all schemas that a case gives for its topics.
    pub fn register_schemas(&self, case: &Value) -> Result<()> {
        [true, false]
            .into_iter()
            .try_for_each(|with_inputs| register_schemas(case, &self.registry, with_inputs))
    }
}

/// Registers the schemas that a case gives for its topics. Statements count on the ids: topics with inputs come first, and
/// others only before the first query; keys come before values.
pub fn register_schemas(case: &Value, registry: &Memory, with_inputs: bool) -> Result<()> {
    let text = |error: schema::Error| error.to_string();
    let inputs = list(&case["inputs"]);
    let has_inputs = |topic: &&Value| {
        inputs.is_empty() || inputs.iter().any(|input| input["topic"] == topic["name"])
    };
    for topic in list(&case["topics"])
        .iter()
        .filter(|topic| has_inputs(topic) == with_inputs)
    {
        let name = topic["name"].as_str().unwrap_or_default();
        for part in ["key", "value"] {
            let Some(schema) = topic.get(format!("{part}Schema")) else {
                continue;
            };
            let mut given = definition(schema, &topic[format!("{part}Format")]);
            let used = list(&topic[format!("{part}SchemaReferences")]);
            let reference = |used: &Value| {
                let name = used["name"].as_str().unwrap_or_default().to_owned();
                Reference {
                    subject: name.clone(),
                    name,
                    version: 1,
                }
            };
            given.references = used.iter().map(reference).collect();

            let subject = format!("{name}-{part}");
            let id = topic[format!("{part}SchemaId")]
                .as_i64()
                .and_then(|id| id.try_into().ok());
            match id {
                Some(id) => registry.register_with_id(&subject, &given, id),
                None => drop(registry.register(&subject, &given).map_err(text)?),
            }

            for used in used {
                let name = used["name"].as_str().unwrap_or_default();
                let definition = definition(&used["schema"], &used["format"]);
                if id.is_none() {
                    registry.register(name, &definition).map_err(text)?;
                } else if let Some(free) = (i32::MIN..0).find(|id| registry.schema(*id).is_err()) {
                    // The case may give the next id to another schema.
                    registry.register_with_id(name, &definition, free);
                }
            }
        }
    }
    Ok(())
}

/// A schema as cases have it: JSON, or the text of a `.proto` file.
pub fn definition(schema: &Value, format: &Value) -> Definition {
    let format = match format.as_str() {
        Some("PROTOBUF") => Language::Protobuf,
        Some("JSON" | "JSON_SR") => Language::Json,
        _ => Language::Avro,
    };
    Definition::new(
        format,
        schema
            .as_str()
            .map_or_else(|| schema.to_string(), str::to_owned),
    )
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
