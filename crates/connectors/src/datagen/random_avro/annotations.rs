//! Reads the types of an Avro schema with their `arg.properties`. The schema itself has been
//! checked before.
use super::{
    Affixes, Iteration, MAX_DEPTH, MAX_RECORD_SIZE, Node, Pattern, Real, Steps, Text, put_bytes,
    put_long, read_file,
};
use serde_json::{Value as Json, json};
use std::{collections::HashMap, ops::Range};

type Result<T> = std::result::Result<T, String>;

const PROPERTIES: &str = "arg.properties";
const DEFAULT_LENGTH: Range<usize> = 8..16;
const INT: Range<i128> = i32::MIN as i128..i32::MAX as i128;
const LONG: Range<i128> = i64::MIN as i128..i64::MAX as i128;

/// Returns the nodes of all types. The first is that of the schema itself.
pub(super) fn nodes(schema: &Json) -> Result<Vec<Node>> {
    let mut reader = Reader {
        nodes: Vec::new(),
        named: HashMap::new(),
        open: Vec::new(),
        path: Vec::new(),
    };
    match reader.add(schema, "") {
        Ok(_) => Ok(reader.nodes),
        Err(reason) if reader.path.is_empty() => Err(reason),
        Err(reason) => Err(format!("field `{}`: {reason}", reader.path.join("."))),
    }
}

struct Reader<'a> {
    nodes: Vec<Node>,
    /// The node, the definition and the namespace of each named type, by its full name.
    named: HashMap<String, (usize, &'a Json, String)>,
    /// The nodes that are being read.
    open: Vec<usize>,
    /// The fields that are being read. An error leaves them.
    path: Vec<&'a str>,
}

fn type_name(schema: &Json) -> &str {
    schema
        .as_str()
        .or(schema["type"].as_str())
        .unwrap_or("union")
}

fn full_name(namespace: &str, name: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

/// Returns the namespace in which the parts of a type are named.
fn inner_namespace<'a>(schema: &'a Json, outer: &'a str) -> &'a str {
    let own = schema["name"]
        .as_str()
        .and_then(|name| Some(name.rsplit_once('.')?.0));
    own.or(schema["namespace"].as_str()).unwrap_or(outer)
}

fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl<'a> Reader<'a> {
    fn find(&self, schema: &Json, namespace: &str) -> Option<&(usize, &'a Json, String)> {
        let name = schema.as_str()?;
        self.named
            .get(&full_name(namespace, name))
            .or_else(|| self.named.get(name))
    }

    fn push(&mut self, node: Node) -> usize {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    fn add(&mut self, schema: &'a Json, namespace: &str) -> Result<usize> {
        if let Some(&(known, ..)) = self.find(schema, namespace) {
            return Ok(if self.open.contains(&known) {
                self.push(Node::Recursion(known))
            } else {
                known
            });
        }

        let index = self.push(Node::Null);
        let namespace = inner_namespace(schema, namespace);
        if let ("record" | "error" | "enum" | "fixed", Some(name)) =
            (type_name(schema), schema["name"].as_str())
        {
            self.named.insert(
                full_name(namespace, name),
                (index, schema, namespace.to_owned()),
            );
        }

        self.open.push(index);
        // Also with options, since it may define types that others use.
        let node = self.node(schema, namespace)?;
        self.nodes[index] = self.listed(schema, namespace)?.unwrap_or(node);
        self.open.pop();
        Ok(index)
    }

    fn node(&mut self, schema: &'a Json, namespace: &str) -> Result<Node> {
        let properties = &schema[PROPERTIES];
        Ok(match type_name(schema) {
            "union" if items(schema).is_empty() => {
                return Err("an empty union has no values".to_owned());
            }
            "union" => Node::Union(
                items(schema)
                    .iter()
                    .map(|it| self.add(it, namespace))
                    .collect::<Result<_>>()?,
            ),
            "record" | "error" => {
                let mut fields = Vec::new();
                for field in items(&schema["fields"]) {
                    self.path.push(field["name"].as_str().unwrap_or_default());
                    if field.get(PROPERTIES).is_some() {
                        tracing::warn!(
                            "`{PROPERTIES}` of the field `{}` has no effect; move it into the \
                             field's type",
                            self.path.join(".")
                        );
                    }
                    fields.push(self.add(&field["type"], namespace)?);
                    self.path.pop();
                }
                Node::Record(fields)
            }
            "array" => Node::Array {
                items: self.add(&schema["items"], namespace)?,
                length: length(properties)?,
            },
            "map" => {
                // Without annotations, a key is one character.
                let annotations = properties
                    .get("keys")
                    .cloned()
                    .unwrap_or_else(|| json!({ "length": 1 }));
                let key = json!({ "type": "string", PROPERTIES: annotations });
                let keys = self.listed(&key, "")?.map_or_else(|| scalar(&key), Ok)?;
                Node::Map {
                    keys: self.push(keys),
                    values: self.add(&schema["values"], namespace)?,
                    length: length(properties)?,
                }
            }
            _ => scalar(schema)?,
        })
    }

    /// Returns the node for `options`, if the type has them. Also checks the annotations as a
    /// whole.
    fn listed(&self, schema: &Json, namespace: &str) -> Result<Option<Node>> {
        let Some(properties) = schema.get(PROPERTIES) else {
            return Ok(None);
        };
        let names = properties
            .as_object()
            .ok_or_else(|| format!("`{PROPERTIES}` must be an object"))?
            .keys();
        let has = |name: &&str| properties.get(name).is_some();
        let sources: Vec<&str> = ["options", "iteration", "range", "regex", "length"]
            .into_iter()
            .filter(has)
            .collect();
        if let [first @ ("options" | "iteration"), second, ..] = sources[..] {
            return Err(format!("`{first}` and `{second}` exclude each other"));
        }

        for name in names.filter(|name| !is_obeyed(name, schema)) {
            tracing::warn!(
                "`{name}` in `{PROPERTIES}` of the field `{}` has no effect on its type",
                self.path.join(".")
            );
        }

        let options = match &properties["options"] {
            Json::Null => return Ok(None),
            Json::Array(options) => options.clone(),
            source => match (source["file"].as_str(), source["encoding"].as_str()) {
                (Some(path), Some("json")) => {
                    let text = read_file(path)?;
                    let values = serde_json::Deserializer::from_str(&text).into_iter();
                    values
                        .collect::<serde_json::Result<_>>()
                        .map_err(|error| format!("{path}: {error}"))?
                }
                _ => {
                    return Err(
                        r#"`options` must be a list, or {"file": PATH, "encoding": "json"}"#
                            .to_owned(),
                    );
                }
            },
        };

        let encode = |option: &Json| {
            let mut bytes = Vec::new();
            let encoded = self
                .encode(option, (schema, namespace), 0, &mut bytes)
                .map(|()| bytes);
            encoded.ok_or_else(|| {
                format!(
                    "the option {:.100} is not of the type {}",
                    option.to_string(),
                    type_name(schema)
                )
            })
        };

        match options.iter().map(encode).collect::<Result<Vec<_>>>()? {
            options if options.is_empty() => Err("`options` is empty".to_owned()),
            options => Ok(Some(Node::Options(options))),
        }
    }

    /// Encodes an option. Returns `None` if it is not of the type.
    fn encode(
        &self,
        value: &Json,
        (schema, namespace): (&Json, &str),
        depth: usize,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        let known = self
            .find(schema, namespace)
            .map(|(_, schema, namespace)| (*schema, namespace.as_str()));
        let (schema, namespace) =
            known.unwrap_or_else(|| (schema, inner_namespace(schema, namespace)));
        let inner = |value, schema, out: &mut Vec<u8>| {
            (depth < MAX_DEPTH && out.len() < MAX_RECORD_SIZE)
                .then(|| self.encode(value, (schema, namespace), depth + 1, out))?
        };

        match type_name(schema) {
            "null" => value.as_null()?,
            "boolean" => out.push(value.as_bool()?.into()),
            "int" => put_long(i32::try_from(value.as_i64()?).ok()?.into(), out),
            "long" => put_long(value.as_i64()?.into(), out),
            "float" => Real::Float.put(value.as_f64()?, out),
            "double" => Real::Double.put(value.as_f64()?, out),
            "string" | "bytes" => put_bytes(value.as_str()?.as_bytes(), out),
            "fixed" => out.extend(
                value
                    .as_str()
                    .filter(|text| schema["size"] == text.len())?
                    .as_bytes(),
            ),
            "enum" => {
                put_long(
                    items(&schema["symbols"])
                        .iter()
                        .position(|symbol| symbol == value)? as i128,
                    out,
                );
            }
            "array" => {
                for item in value.as_array()? {
                    put_long(1, out);
                    inner(item, &schema["items"], out)?;
                }
                out.push(0);
            }
            "map" => {
                for (key, item) in value.as_object()? {
                    put_long(1, out);
                    put_bytes(key.as_bytes(), out);
                    inner(item, &schema["values"], out)?;
                }
                out.push(0);
            }
            "union" => {
                let start = out.len();
                items(schema).iter().zip(0..).find_map(|(member, index)| {
                    out.truncate(start);
                    put_long(index, out);
                    inner(value, member, out)
                })?;
            }
            _ => {
                for field in schema["fields"].as_array()? {
                    inner(
                        value
                            .as_object()?
                            .get(field["name"].as_str()?)
                            .or(field.get("default"))?,
                        &field["type"],
                        out,
                    )?;
                }
            }
        }
        Some(())
    }
}

fn is_obeyed(annotation: &str, schema: &Json) -> bool {
    let type_ = type_name(schema);
    let is_decimal = schema["logicalType"] == "decimal";
    match annotation {
        "options" | "iteration" => true,
        "range" => is_decimal || matches!(type_, "int" | "long" | "float" | "double"),
        "length" => !is_decimal && matches!(type_, "string" | "bytes" | "array" | "map"),
        "regex" | "prefix" | "suffix" => {
            type_ == "string" && schema[PROPERTIES].get("options").is_none()
        }
        "odds" => type_ == "boolean",
        "keys" => type_ == "map",
        _ => false,
    }
}

fn scalar(schema: &Json) -> Result<Node> {
    let properties = &schema[PROPERTIES];
    let type_ = type_name(schema);
    if let Some(steps) = properties.get("iteration") {
        return iteration(type_, steps, properties).map(Node::Iteration);
    }

    let size = schema["size"]
        .as_u64()
        .and_then(|size| usize::try_from(size).ok());
    if size.is_some_and(|size| size > MAX_RECORD_SIZE) {
        return Err(format!("`size` must be at most {MAX_RECORD_SIZE}"));
    }

    let range = &properties["range"];
    let logical = schema["logicalType"].as_str().unwrap_or_default();
    Ok(match (type_, logical) {
        ("boolean", _) => match real(properties, "odds")?.unwrap_or(0.5) {
            odds @ 0.0..=1.0 => Node::Boolean(odds),
            odds => return Err(format!("`odds` is {odds}, and must be from 0 to 1")),
        },
        ("int", "time-millis") if range.is_null() => Node::Integer(0..86_400_000),
        ("int" | "long", _) => {
            let all = if type_ == "int" { INT } else { LONG };
            let bound = |name| integer(range, name, &all);
            Node::Integer(ordered(
                bound("min")?.unwrap_or(all.start)..bound("max")?.unwrap_or(all.end),
            )?)
        }
        ("float" | "double", _) => {
            let (kind, max) = real_kind(type_);
            let bounds = real(range, "min")?.unwrap_or(-max)..real(range, "max")?.unwrap_or(max);
            Node::Real(
                kind,
                if range.is_null() {
                    0.0..1.0
                } else {
                    ordered(bounds)?
                },
            )
        }
        ("string", _) => {
            let pattern = string(properties, "regex")?.map(Pattern::new).transpose()?;
            Node::Text(Text {
                pattern,
                length: length(properties)?,
                affixes: affixes(properties)?,
            })
        }
        ("bytes" | "fixed", "decimal") => {
            let digits = |name| {
                schema[name]
                    .as_u64()
                    .map_or(0, |digits| digits.min(38) as u32)
            };
            let limit = 10_i128.pow(digits("precision"));
            let unit = 10_f64.powf(digits("scale").into());
            let bound = |name| {
                real(range, name)
                    .map(|it| it.map(|it| ((it * unit).round() as i128).clamp(1 - limit, limit)))
            };
            Node::Decimal(
                ordered(bound("min")?.unwrap_or(1 - limit)..bound("max")?.unwrap_or(limit))?,
                size.filter(|_| type_ == "fixed"),
            )
        }
        ("bytes", _) => Node::Bytes(length(properties)?),
        ("fixed", _) => Node::Fixed(size.unwrap_or_default()),
        ("enum", _) if items(&schema["symbols"]).is_empty() => {
            return Err("an empty enum has no values".to_owned());
        }
        ("enum", _) => Node::Integer(0..items(&schema["symbols"]).len() as i128),
        _ => Node::Null,
    })
}

fn real_kind(type_: &str) -> (Real, f64) {
    if type_ == "float" {
        (Real::Float, f32::MAX.into())
    } else {
        (Real::Double, f64::MAX)
    }
}

fn iteration(type_: &str, given: &Json, properties: &Json) -> Result<Iteration> {
    match type_ {
        "boolean" => given["start"]
            .as_bool()
            .map(Iteration::Boolean)
            .ok_or_else(|| "`iteration` needs `start`: true or false".to_owned()),
        "int" | "long" | "string" => {
            let all = if type_ == "long" { LONG } else { INT };
            let steps = steps(&|name| integer(given, name, &all), all.clone())?;
            Ok(Iteration::Integer(
                steps,
                (type_ == "string")
                    .then(|| affixes(properties))
                    .transpose()?,
            ))
        }
        "float" | "double" => {
            let (kind, max) = real_kind(type_);
            Ok(Iteration::Real(
                kind,
                steps(&|name| real(given, name), -max..max)?,
            ))
        }
        _ => Err(format!("`iteration` is not possible for the type {type_}")),
    }
}

fn steps<T: Copy + PartialOrd + From<i8>>(
    get: &dyn Fn(&str) -> Result<Option<T>>,
    all: Range<T>,
) -> Result<Steps<T>> {
    let start = get("start")?.ok_or("`iteration` needs `start`")?;
    let restart = get("restart")?;
    let zero = T::from(0);
    let step = get("step")?.unwrap_or_else(|| {
        T::from(if restart.is_some_and(|restart| restart < start) {
            -1
        } else {
            1
        })
    });

    let restart = restart.unwrap_or(if step > zero { all.end } else { all.start });
    if step == zero || restart == start || (restart > start) != (step > zero) {
        return Err("`step` of `iteration` must lead from `start` to `restart`".to_owned());
    }

    Ok(Steps {
        start,
        restart,
        step,
        initial: get("initial")?.unwrap_or(start),
    })
}

fn length(properties: &Json) -> Result<Range<usize>> {
    const ALL: Range<i128> = 0..MAX_RECORD_SIZE as i128;
    let range = match &properties["length"] {
        Json::Null => return Ok(DEFAULT_LENGTH),
        bounds @ Json::Object(_) => {
            let min = integer(bounds, "min", &ALL)?.unwrap_or(0);
            ordered(min..integer(bounds, "max", &ALL)?.unwrap_or(min + DEFAULT_LENGTH.end as i128))?
        }
        _ => integer(properties, "length", &ALL)?.map_or(0..1, |exact| exact..exact + 1),
    };
    Ok(range.start as usize..range.end as usize)
}

fn affixes(properties: &Json) -> Result<Affixes> {
    let get = |name| string(properties, name).map(|text| text.unwrap_or_default().to_owned());
    Ok(Affixes(get("prefix")?, get("suffix")?))
}

fn ordered<T: PartialOrd>(range: Range<T>) -> Result<Range<T>> {
    if range.is_empty() {
        Err("`min` must be less than `max`, which is never reached".to_owned())
    } else {
        Ok(range)
    }
}

/// Returns a member of an object, if it is there. `read` returns `None` for a value that is not
/// what is `expected`.
fn member<'j, T>(
    object: &'j Json,
    name: &str,
    expected: &str,
    read: impl Fn(&'j Json) -> Option<T>,
) -> Result<Option<T>> {
    let read = |value| {
        read(value).ok_or_else(|| {
            format!(
                "`{name}` is {:.100}, and must be {expected}",
                value.to_string()
            )
        })
    };
    object.get(name).map(read).transpose()
}

/// The end of `bounds` is allowed.
fn integer(object: &Json, name: &str, bounds: &Range<i128>) -> Result<Option<i128>> {
    let read = |value: &Json| {
        value
            .as_i64()
            .map(i128::from)
            .filter(|it| (bounds.start..=bounds.end).contains(it))
    };
    member(
        object,
        name,
        &format!("an integer from {} to {}", bounds.start, bounds.end),
        read,
    )
}

fn real(object: &Json, name: &str) -> Result<Option<f64>> {
    member(object, name, "a number", Json::as_f64)
}

fn string<'j>(object: &'j Json, name: &str) -> Result<Option<&'j str>> {
    member(object, name, "a string", Json::as_str)
}
