//! AlterClientQuotas (KIP-546, KIP-599, KIP-612).
use super::{Decide, Moment, code_and_message, within_limit};
use crate::{
    Error, MetadataImage, QuotaEntity, Record,
    controller::{Decision, repeated},
};
use core::net::IpAddr;
use protocol::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, ErrorCode,
    alter_client_quotas::{
        request::{EntryData, OpData},
        response,
    },
    metadata_records::{ClientQuotaRecord, client_quota_record},
};
use wire::Text;

/// A quota, and its maximum if it is a whole number.
type Key = (&'static str, Option<f64>);

const CLIENT_KEYS: &[Key] = &[
    ("producer_byte_rate", Some(i64::MAX as f64)),
    ("consumer_byte_rate", Some(i64::MAX as f64)),
    ("request_percentage", None),
    ("controller_mutation_rate", None),
];
const ADDRESS_KEYS: &[Key] = &[("connection_creation_rate", Some(i32::MAX as f64))];

impl Decide for AlterClientQuotasRequest {
    fn decide(
        &self,
        image: &MetadataImage,
        _: &mut Moment<'_>,
    ) -> Result<Decision<Self::Response>, Error> {
        let named_twice = repeated(self.entries.iter().map(entity));
        let mut records = Vec::new();
        let mut entries = Vec::new();
        for entry in &self.entries {
            let entity = entity(entry);
            let outcome = match named_twice.contains(&entity) {
                true => Err("the entity is named more than once".to_owned()),
                false => alter(image, &entity, &entry.ops).map(|changes| records.extend(changes)),
            };
            within_limit(&records, "quotas")?;
            let (code, message) = code_and_message(&outcome.map_err(Error::InvalidRequest));
            entries.push(result(entry, code, message));
        }

        if self.validate_only {
            records.clear();
        }
        Ok(Decision {
            records,
            reply: AlterClientQuotasResponse {
                entries,
                ..Default::default()
            },
        })
    }

    fn refuse(&self, _: i16, code: ErrorCode, message: &str) -> Self::Response {
        let message = Text::copy_from(message);
        let entries = self
            .entries
            .iter()
            .map(|entry| result(entry, code.0, Some(message.clone())))
            .collect();
        AlterClientQuotasResponse {
            entries,
            ..Default::default()
        }
    }
}

fn entity(entry: &EntryData) -> QuotaEntity {
    QuotaEntity::new(
        entry
            .entity
            .iter()
            .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
            .collect(),
    )
}

fn result(entry: &EntryData, error_code: i16, error_message: Option<Text>) -> response::EntryData {
    let entity = entry.entity.iter().map(|part| response::EntityData {
        entity_type: part.entity_type.clone(),
        entity_name: part.entity_name.clone(),
    });
    response::EntryData {
        error_code,
        error_message,
        entity: entity.collect(),
    }
}

/// Returns the records of all operations, or the first fault.
fn alter(
    image: &MetadataImage,
    entity: &QuotaEntity,
    operations: &[OpData],
) -> Result<Vec<Record>, String> {
    let keys = keys_of(image, entity)?;
    if let Some(key) = repeated(operations.iter().map(|operation| &operation.key)).first() {
        return Err(format!("the quota `{key}` is named more than once"));
    }

    let mut records = Vec::new();
    for OpData { key, value, remove } in operations {
        let wanted = if *remove {
            None
        } else {
            Some(validate(keys, key, *value)?)
        };
        if image
            .quota(entity)
            .and_then(|values| values.get(key))
            .copied()
            == wanted
        {
            continue;
        }

        let parts = entity.parts().iter().cloned();
        let entity = parts.map(
            |(entity_type, entity_name)| client_quota_record::EntityData {
                entity_type,
                entity_name,
            },
        );
        let value = wanted.unwrap_or_default();
        records.push(
            ClientQuotaRecord {
                entity: entity.collect(),
                key: key.clone(),
                value,
                remove: *remove,
            }
            .into(),
        );
    }
    Ok(records)
}

/// Returns the quotas that the entity can have.
fn keys_of(image: &MetadataImage, entity: &QuotaEntity) -> Result<&'static [Key], String> {
    let parts = entity.parts();
    if let Some((entity_type, _)) = parts.iter().find(|(_, name)| name.as_deref() == Some("")) {
        return Err(format!("the name of the entity `{entity_type}` is empty"));
    }

    let types: Vec<&str> = parts
        .iter()
        .map(|(entity_type, _)| entity_type.as_str())
        .collect();
    match types[..] {
        ["user"] | ["client-id"] | ["client-id", "user"] => Ok(CLIENT_KEYS),
        // Kafka may have stored a host name, which must stay removable.
        ["ip"] => match &parts[0].1 {
            Some(name) if name.parse::<IpAddr>().is_err() && image.quota(entity).is_none() => {
                Err(format!("`{name}` is not an IP address"))
            }
            _ => Ok(ADDRESS_KEYS),
        },
        _ => Err(format!(
            "an entity is a `user`, a `client-id`, both, or an `ip`, but not [{}]",
            types[..types.len().min(4)].join(", ")
        )),
    }
}

fn validate(keys: &[Key], key: &str, value: f64) -> Result<f64, String> {
    let Some((_, maximum)) = keys.iter().find(|(name, _)| *name == key) else {
        let names: Vec<_> = keys.iter().map(|(name, _)| *name).collect();
        return Err(format!(
            "`{key}` is not a quota of this entity; use {}",
            names.join(", ")
        ));
    };

    match maximum {
        _ if value.is_nan() || value <= 0.0 => {
            Err(format!("`{key}` must be greater than 0, but is {value}"))
        }
        Some(maximum) if value > *maximum => {
            Err(format!("`{key}` must be at most {maximum}, but is {value}"))
        }
        Some(_) if value.fract() > 1e-6 => {
            Err(format!("`{key}` must be a whole number, but is {value}"))
        }
        _ => Ok(value),
    }
}
