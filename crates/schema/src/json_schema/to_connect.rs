//! From the [`Tree`] of a JSON Schema to Kafka Connect's schema.
use super::{
    ENUM, ONE_OF, from_json,
    tree::{Array, Combination, Criterion, Kind, NodeId, Object, Tree},
};
use crate::{
    Error,
    data::{Schema, Text},
    document::{Content, Json, Members},
};
use base::ColdSort;
use std::collections::{HashMap, HashSet};

type Result<T> = std::result::Result<T, Error>;

/// Maximum number of nodes and maximum depth, after expanding references.
const MAX_NODES: usize = 200_000;
const MAX_DEPTH: usize = 100;

/// With `optional_for_nonrequired`, a property that is not `required` becomes an optional field.
pub(super) fn convert(tree: &Tree, optional_for_nonrequired: bool) -> Result<Schema> {
    Converter {
        tree,
        optional_for_nonrequired,
        open: Vec::new(),
        remaining: MAX_NODES,
    }
    .schema(tree.root, false)
}

struct Converter<'a> {
    tree: &'a Tree,
    optional_for_nonrequired: bool,
    /// The nodes that are being converted.
    open: Vec<NodeId>,
    /// How many more nodes there may be.
    remaining: usize,
}

impl<'a> Converter<'a> {
    fn schema(&mut self, id: NodeId, optional: bool) -> Result<Schema> {
        let id = self.tree.target(id);
        if self.open.contains(&id) {
            return Ok(Schema::json());
        }

        // Each use of a schema gets a copy of its description and parameters.
        let annotations = self.tree.annotations(id).iter();
        self.count(1 + annotations.map(|(_, value)| value.weight()).sum::<usize>() / 16)?;
        if self.open.len() == MAX_DEPTH {
            return Err(Error::schema(format!(
                "it has more than {MAX_DEPTH} levels"
            )));
        }

        self.open.push(id);
        let schema = self.any(id, optional);
        self.open.pop();
        schema
    }

    fn count(&mut self, nodes: usize) -> Result<()> {
        self.remaining = self
            .remaining
            .checked_sub(nodes)
            .ok_or_else(|| Error::schema("it has too many nodes"))?;
        Ok(())
    }

    fn any(&mut self, id: NodeId, optional: bool) -> Result<Schema> {
        let node = &self.tree[id];
        let annotations = self.tree.annotations(id);
        let connect = annotations.text("connect.type");
        let schema = match &node.kind {
            Kind::Combination(all) if all.criterion == Criterion::All => {
                return self.all(id, all, optional);
            }
            Kind::Combination(choice) => return self.choice(id, choice, optional),
            Kind::Object(object) => self.object(object, connect)?,
            Kind::Array(array) => self.array(array, connect)?,
            Kind::Enum(symbols) => self
                .count(symbols.len() / 16)
                .map(|()| enumeration(symbols))?,
            Kind::Number(number) => number_schema(number.is_integer, connect),
            Kind::String(_) if connect == Some("bytes") => Schema::bytes(),
            Kind::String(_) => Schema::string(),
            Kind::Boolean => Schema::boolean(),
            Kind::Const(value) => match &value.content {
                Content::Number(_) => number_schema(value.as_number::<i64>().is_some(), connect),
                Content::Boolean(_) => Schema::boolean(),
                Content::String(_) => Schema::string(),
                _ => Schema::json(),
            },
            _ => Schema::json(),
        };
        self.finish(schema, id, optional)
    }

    /// Adds the annotations of a node. A default beside a list of types, or beside several
    /// keywords, never replaces a null.
    fn finish(&self, schema: Schema, id: NodeId, optional: bool) -> Result<Schema> {
        let schema = annotated(schema, self.tree.annotations(id), optional)?;
        Ok(if schema.is_optional() && self.tree.is_part(id) {
            schema.without_default()
        } else {
            schema
        })
    }

    fn choice(&mut self, id: NodeId, choice: &Combination, optional: bool) -> Result<Schema> {
        let is_null = |id: &NodeId| matches!(self.tree[self.tree.target(*id)].kind, Kind::Null);
        let (nulls, others): (Vec<NodeId>, Vec<NodeId>) =
            choice.parts.iter().copied().partition(is_null);
        let optional = optional || !nulls.is_empty();
        if let [only] = others[..] {
            return self.schema(only, optional);
        }
        let mut structure = Schema::structure();
        for (index, member) in others.into_iter().enumerate() {
            structure = structure.field(
                format!("{ONE_OF}.field.{index}"),
                self.schema(member, true)?,
            );
        }
        self.finish(structure.build()?.with_name(ONE_OF), id, optional)
    }

    /// Returns a struct with the properties of all parts. Without properties, the part that says
    /// most about the type.
    fn all(&mut self, id: NodeId, all: &Combination, optional: bool) -> Result<Schema> {
        let tree = self.tree;
        let mut objects = Vec::new();
        let mut seen = HashSet::new();
        let mut pending = vec![id];
        while let Some(next) = pending.pop().map(|next| tree.target(next)) {
            self.count(1)?;
            match &tree[next].kind {
                _ if !seen.insert(next) => {}
                Kind::Combination(all) if all.criterion == Criterion::All => {
                    pending.extend(all.parts.iter().rev());
                }
                Kind::Object(object) => objects.push(&**object),
                _ => {}
            }
        }

        if objects.iter().any(|object| !object.properties.is_empty()) {
            let schema = self.structure(&objects)?;
            return self.finish(schema, id, optional);
        }

        let mut kinds = all.parts.iter().map(|part| &tree[tree.target(*part)].kind);
        let may_be_text = !kinds.any(|kind| matches!(kind, Kind::Number(_) | Kind::Boolean));
        let rank = |part: &&NodeId| match &tree[tree.target(**part)].kind {
            Kind::Combination(choice) if tree[**part].is_part_of_type && choice.parts.len() > 1 => {
                1
            }
            Kind::Combination(_) => 0,
            Kind::Enum(_) if may_be_text => 2,
            kind if kind.required_type().is_some() => 3,
            Kind::Enum(_) | Kind::Const(_) => 4,
            _ => 5,
        };
        all.parts
            .iter()
            .min_by_key(rank)
            .map_or_else(|| Ok(Schema::json()), |part| self.schema(*part, optional))
    }

    fn array(&mut self, array: &Array, connect: Option<&str>) -> Result<Schema> {
        let Some(items) = array.items else {
            return Ok(Schema::array(Schema::json()));
        };
        let (Some("map"), Kind::Object(entry)) =
            (connect, &self.tree[self.tree.target(items)].kind)
        else {
            return Ok(Schema::array(self.schema(items, false)?));
        };

        let part = |name: &str| {
            entry
                .property(name)
                .ok_or_else(|| Error::schema("an entry of a map is not whole"))
        };
        Ok(Schema::map(
            self.schema(part("key")?, false)?,
            self.schema(part("value")?, false)?,
        ))
    }

    fn object(&mut self, object: &'a Object, connect: Option<&str>) -> Result<Schema> {
        if connect != Some("map") {
            return self.structure(&[object]);
        }
        let values = object
            .additional
            .schema()
            .map(|values| self.schema(values, false))
            .transpose()?;
        Ok(Schema::map(
            Schema::string(),
            values.unwrap_or_else(Schema::json),
        ))
    }

    /// Returns a struct with the properties of some objects. Of two with one name, the last that
    /// has a type counts.
    fn structure(&mut self, objects: &[&'a Object]) -> Result<Schema> {
        let tree = self.tree;
        let mut fields = HashMap::new();
        let properties = objects.iter().enumerate().flat_map(|(part, object)| {
            object
                .properties
                .iter()
                .enumerate()
                .map(move |(position, (name, id))| (part, position, &**name, *id))
        });

        for (part, position, name, id) in properties {
            let index = tree
                .annotations(id)
                .get("connect.index")
                .and_then(Json::as_number);
            if !(fields.contains_key(name) && matches!(tree[id].kind, Kind::Any)) {
                fields.insert(name, ((part, index.unwrap_or(position), position), id));
            }
        }

        let mut fields: Vec<_> = fields.into_iter().collect();
        fields.cold_sort_by_key(|(_, (order, _))| *order);
        let mut structure = Schema::structure();
        for (name, (_, id)) in fields {
            let optional = self.optional_for_nonrequired
                && !objects.iter().any(|it| it.required.contains(name));
            let schema = self
                .schema(id, optional)
                .map_err(|error| error.in_field(name))?;
            structure = structure.field(name, schema);
        }
        Ok(structure.build()?)
    }
}

fn number_schema(is_integer: bool, connect: Option<&str>) -> Schema {
    match connect {
        Some("int8") => Schema::int8(),
        Some("int16") => Schema::int16(),
        Some("int32") => Schema::int32(),
        Some("int64") => Schema::int64(),
        Some("float32") => Schema::float32(),
        Some("float64") => Schema::float64(),
        Some("bytes") => Schema::bytes(),
        _ if is_integer => Schema::int64(),
        _ => Schema::float64(),
    }
}

/// Returns a string, unless a symbol is of another type.
fn enumeration(symbols: &[Json]) -> Schema {
    let name = |symbol: &Json| {
        symbol
            .as_str()
            .or(symbol.is_null().then_some("<NULL>"))
            .map(Text::from)
    };
    let Some(mut names) = symbols.iter().map(name).collect::<Option<Vec<Text>>>() else {
        return Schema::json();
    };

    names.cold_sort();
    names.dedup();
    let parameters = names
        .into_iter()
        .map(|name| (format!("{ENUM}.{name}").into(), name));
    let schema = Schema::string()
        .with_parameter(ENUM, "")
        .with_new_parameters(parameters);
    schema.with_optional(symbols.iter().any(Json::is_null))
}

/// Adds what a schema says besides its type.
fn annotated(mut schema: Schema, annotations: &Members, optional: bool) -> Result<Schema> {
    if let Some(title) = annotations
        .text("title")
        .filter(|_| schema.name().is_none())
    {
        schema = schema.with_name(title);
    }

    if let Some(version) = annotations
        .get("connect.version")
        .and_then(Json::as_number::<i64>)
    {
        let version =
            i32::try_from(version).map_err(|_| Error::schema("`connect.version` is too large"))?;
        schema = schema.with_version(version);
    }

    if let Some(description) = annotations.text("description") {
        schema = schema.with_doc(description);
    }
    let parameters = annotations
        .get("connect.parameters")
        .and_then(Json::as_object);

    for (name, value) in parameters.into_iter().flat_map(Members::iter) {
        schema = schema.with_parameter(
            name,
            value
                .as_str()
                .map_or_else(|| value.to_compact_text(), str::to_owned),
        );
    }

    let optional = optional || schema.is_optional();
    schema = schema.with_optional(optional);

    // A default of another type is ignored.
    if let Some(default) = annotations
        .get("default")
        .filter(|default| !default.is_null())
        && let Ok(value) = from_json(&schema, default.to_compact_text().as_bytes())
        && let Ok(with_default) = schema.clone().with_default(value)
    {
        return Ok(with_default);
    }
    Ok(schema)
}
