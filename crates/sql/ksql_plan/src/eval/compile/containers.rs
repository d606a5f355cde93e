//! Arrays, maps and structs: their constructors, and access to their parts.
use super::{Program, Result, Run, Scope, alike, compile, folded, run_beside, runs};
use crate::{
    eval::{RowError, Scratch, operators},
    text::{Error, Expression, Field, Location, SqlType, nearest},
};
use schema::data::Value;

pub(super) fn field(
    base: &Expression,
    name: &str,
    at: Location,
    scope: &Scope<'_>,
) -> Result<Program> {
    let program = compile(base, scope)?;
    let Some(SqlType::Struct(fields)) = &program.kind else {
        let kind = program
            .kind
            .map_or("null".to_owned(), |kind| kind.to_string());
        return Err(Error::new(format!("Expected STRUCT type, got: {kind}")).at(at));
    };

    let Some(place) = fields.iter().position(|field| field.name == name) else {
        let near = nearest(name, fields.iter().map(|field| field.name.as_str()));
        return Err(
            Error::new(format!("Could not find field '{name}' in '{base}'."))
                .at(at)
                .suggest(near),
        );
    };

    let kind = Some(fields[place].kind.clone());
    let run = program.run;
    let field = move |row: &[Value], scratch: &mut Scratch| match run(row, scratch)? {
        Value::Struct(values) => Ok(values[place].clone()),
        _ => Ok(Value::Null),
    };
    folded(kind, program.constant, Box::new(field))
}

pub(super) fn subscript(
    whole: &Expression,
    base: &Expression,
    index: &Expression,
    scope: &Scope<'_>,
) -> Result<Program> {
    let base_program = compile(base, scope)?;
    let index_program = compile(index, scope)?;
    let constant = base_program.constant && index_program.constant;
    let run = base_program.run;
    match base_program.kind {
        Some(SqlType::Array(item)) => {
            let index = index_program.cast_to(&SqlType::Integer)?.run;
            let element = move |row: &[Value], scratch: &mut Scratch| {
                let base = run(row, scratch)?;
                let (Value::Array(items), Value::Int32(index)) =
                    (&base, run_beside(&base, &*index, row, scratch)?)
                else {
                    return Ok(Value::Null);
                };

                // The first is 1, the last is -1.
                let place = match index {
                    1.. => usize::try_from(index - 1).ok(),
                    0 => None,
                    _ => items.len().checked_sub(index.unsigned_abs() as usize),
                };
                Ok(place
                    .and_then(|place| items.get(place))
                    .cloned()
                    .unwrap_or_default())
            };
            folded(Some(SqlType::clone(&item)), constant, Box::new(element))
        }
        Some(SqlType::Map(key, value)) => {
            let index = index_program.cast_to(&key)?.run;
            let entry = move |row: &[Value], scratch: &mut Scratch| {
                let base = run(row, scratch)?;
                let (Value::Map(entries), key) = (&base, run_beside(&base, &*index, row, scratch)?)
                else {
                    return Ok(Value::Null);
                };
                let found = entries
                    .iter()
                    .rev()
                    .find(|(known, _)| operators::equal(known, &key));
                Ok(found.map(|(_, value)| value.clone()).unwrap_or_default())
            };
            folded(Some(SqlType::clone(&value)), constant, Box::new(entry))
        }
        kind => {
            let advice = match &kind {
                Some(SqlType::Struct(_)) => {
                    format!(" Use the dereference operator for STRUCTS: {base}->{index}")
                }
                _ => String::new(),
            };
            let kind = kind.map_or("null".to_owned(), |kind| kind.to_string());
            Err(Error::new(format!(
                "Subscript expression ({whole}) do not apply to {kind}.{advice}"
            )))
        }
    }
}

/// The parts of an array, a map or a struct. One that fails is NULL, and the others keep their
/// values.
fn elements(programs: Vec<Program>, what: &'static str) -> (bool, Vec<Run>) {
    let constant = programs.iter().all(|program| program.constant);
    let lenient = |program: Program| -> Run {
        Box::new(move |row: &[Value], scratch: &mut Scratch| {
            let mark = scratch.budget.mark();
            (program.run)(row, scratch).or_else(|error| {
                scratch.budget.release(mark);
                scratch.recover(&what, error)
            })
        })
    };
    (constant, programs.into_iter().map(lenient).collect())
}

fn run_all(
    runs: &[Run],
    row: &[Value],
    scratch: &mut Scratch,
) -> std::result::Result<Box<[Value]>, RowError> {
    let mark = scratch.budget.mark();
    let mut values = Vec::with_capacity(runs.len());
    for run in runs {
        let value = run(row, scratch)?;
        scratch.budget.hold(&value)?;
        values.push(value);
    }
    scratch.budget.release(mark);
    Ok(values.into())
}

fn all_null(container: &str, parts: &str, part: &str) -> Error {
    Error::new(format!(
        "Cannot construct {container} with all NULL {parts}. As a workaround, you may cast a \
         NULL {part} to the desired type."
    ))
}

pub(super) fn array(items: &[Expression], scope: &Scope<'_>) -> Result<Program> {
    if items.is_empty() {
        return Err(Error::new(
            "Array constructor cannot be empty. Please supply at least one element.",
        ));
    }
    let Some((kind, items)) = alike(items.iter(), scope)? else {
        return Err(all_null("an array", "elements", "value"));
    };
    let (constant, items) = elements(items, "Error processing array item");
    let array =
        move |row: &[Value], scratch: &mut Scratch| run_all(&items, row, scratch).map(Value::Array);
    folded(Some(SqlType::array(kind)), constant, Box::new(array))
}

pub(super) fn map(entries: &[(Expression, Expression)], scope: &Scope<'_>) -> Result<Program> {
    if entries.is_empty() {
        return Err(Error::new(
            "Map constructor cannot be empty. Please supply at least one key value pair.",
        ));
    }

    let (key_kind, keys) = alike(entries.iter().map(|(key, _)| key), scope)?
        .ok_or_else(|| all_null("a map", "keys", "key"))?;
    let (value_kind, values) = alike(entries.iter().map(|(_, value)| value), scope)?
        .ok_or_else(|| all_null("a map", "values", "value"))?;
    let (constant_keys, keys) = runs(keys);
    let (constant_values, values) = elements(values, "Error processing map value");
    let map = move |row: &[Value], scratch: &mut Scratch| {
        let mut entries: Vec<(Value, Value)> = Vec::with_capacity(keys.len());
        let mark = scratch.budget.mark();
        for (key, value) in keys.iter().zip(&values) {
            let key = key(row, scratch)?;
            scratch.budget.hold(&key)?;
            let value = value(row, scratch)?;
            scratch.budget.hold(&value)?;
            match entries.iter_mut().find(|(known, _)| *known == key) {
                Some(entry) => entry.1 = value,
                None => entries.push((key, value)),
            }
        }
        scratch.budget.release(mark);
        Ok(Value::Map(entries.into()))
    };
    folded(
        Some(SqlType::map(key_kind, value_kind)),
        constant_keys && constant_values,
        Box::new(map),
    )
}

pub(super) fn structure(fields: &[(String, Expression)], scope: &Scope<'_>) -> Result<Program> {
    let mut kinds = Vec::with_capacity(fields.len());
    let mut programs = Vec::with_capacity(fields.len());
    for (name, value) in fields {
        if kinds.iter().any(|field: &Field| field.name == *name) {
            return Err(Error::new(format!(
                "Duplicate field names found in STRUCT: '{name}'"
            )));
        }

        let program = compile(value, scope)?;
        let Some(kind) = program.kind.clone() else {
            return Err(Error::new(format!(
                "Cannot construct a struct with the NULL field {name}. Cast it to a type."
            )));
        };

        kinds.push(Field {
            name: name.clone(),
            kind,
        });
        programs.push(program);
    }

    let (constant, values) = elements(programs, "Error processing struct field");
    let structure = move |row: &[Value], scratch: &mut Scratch| {
        run_all(&values, row, scratch).map(Value::Struct)
    };
    folded(
        Some(SqlType::Struct(kinds.into())),
        constant,
        Box::new(structure),
    )
}
