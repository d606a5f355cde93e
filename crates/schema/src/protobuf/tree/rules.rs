//! The rules of Protobuf that a stored schema may break, because Confluent's registry does not
//! check them.
use crate::{
    ParseError,
    protobuf::syntax::{Definitions, Field, Message, Reserved, error},
};
use base::ColdSort;
use std::collections::{HashMap, HashSet};

pub(super) fn check(definitions: &Definitions) -> Result<(), ParseError> {
    for found in &definitions.enums {
        let mut names = HashSet::new();
        if let Some(value) = found.values.iter().find(|value| !names.insert(&value.name)) {
            let message = format!(
                "the enum `{}` has the value `{:.200}` twice",
                found.name, value.name
            );
            return Err(error(found.position, message));
        }
        if names.is_empty() {
            return Err(error(
                found.position,
                format!("the enum `{}` has no values", found.name),
            ));
        }
    }

    definitions
        .messages
        .iter()
        .try_for_each(|it| check_fields(it).and_then(|()| check(&it.definitions)))
}

fn check_fields(message: &Message) -> Result<(), ParseError> {
    let members = message.oneofs.iter().flat_map(|oneof| &oneof.fields);
    let mut fields: Vec<&Field> = message
        .fields
        .iter()
        .chain(members)
        .map(|field| &**field)
        .collect();
    fields.cold_sort_by_key(|field| (field.number, field.position));

    let refuse = |field: &Field, problem: &str| {
        Err(error(
            field.position,
            format!(
                "the field `{:.200}` of `{}` {problem}",
                field.name, message.name
            ),
        ))
    };

    if let Some(pair) = fields
        .windows(2)
        .find(|pair| pair[0].number == pair[1].number)
    {
        return refuse(
            pair[1],
            &format!(
                "has the number {}, which `{:.200}` has too",
                pair[0].number, pair[0].name
            ),
        );
    }

    let mut by_name = HashMap::new();
    if let Some(field) = fields
        .iter()
        .find(|field| by_name.insert(field.name.as_str(), **field).is_some())
    {
        return refuse(field, "is defined twice");
    }

    let mut oneofs = HashSet::new();
    if let Some(oneof) = message
        .oneofs
        .iter()
        .find(|oneof| !oneofs.insert(&oneof.name))
    {
        return Err(error(
            message.position,
            format!("the `oneof` `{:.200}` is defined twice", oneof.name),
        ));
    }

    for reserved in message.reserved.iter().flatten() {
        let (field, problem) = match reserved {
            Reserved::Name(name) => (by_name.get(name.as_str()), "has a reserved name"),
            Reserved::Numbers(first, last) => {
                let next = fields.get(fields.partition_point(|field| field.number < *first));
                (
                    next.filter(|field| field.number <= last.unwrap_or(*first)),
                    "has a reserved number",
                )
            }
        };
        if let Some(field) = field {
            return refuse(field, problem);
        }
    }
    Ok(())
}
