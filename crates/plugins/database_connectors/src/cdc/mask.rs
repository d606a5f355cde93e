//! Pure: the settings `column.mask.*` and `column.truncate.*`.

use super::names::Patterns;
use base::ColdSort;
use base::hex::to_hex;
use connect_api::{config_def::Settings, connector::Finding};
use ring::digest::{self, Algorithm};
use schema::data::{Schema, Value};

const MAX_MASK_CHARS: usize = 1 << 16;

#[derive(Clone, Debug)]
pub(super) enum Mask {
    Truncate(usize),
    Stars(usize),
    /// The first version of Debezium's hash covers Java's serialized form of the string.
    Hash {
        algorithm: &'static Algorithm,
        salt: String,
        is_serialized: bool,
    },
}

/// Returns the masks with their columns. The first that matches a column counts.
pub(super) fn parse(settings: &Settings) -> Result<Vec<(Patterns, Mask)>, Finding> {
    let mut masks = Vec::new();
    for (key, columns) in settings {
        let length = |rest: &str, before: &str| {
            rest.strip_prefix(before)?
                .strip_suffix(".chars")?
                .parse()
                .ok()
        };
        let mask = match (
            key.strip_prefix("column.mask."),
            key.strip_prefix("column.truncate."),
        ) {
            (Some(rest), _) => {
                let stars = length(rest, "with.").filter(|count| *count <= MAX_MASK_CHARS);
                stars.map(Mask::Stars).or_else(|| hash(rest))
            }
            (_, Some(rest)) => length(rest, "to.").map(Mask::Truncate),
            _ => continue,
        };

        let message = "is not one of column.truncate.to.N.chars, column.mask.with.N.chars and \
             column.mask.hash[.v2].ALGORITHM.with.salt.SALT, with SHA-1, SHA-256, SHA-384 or \
             SHA-512";
        let mask = mask.ok_or_else(|| Finding {
            key: key.clone(),
            message: message.to_owned(),
        })?;
        masks.push((Patterns::parse(key, columns)?, mask));
    }

    masks.cold_sort_by_key(|(_, mask)| matches!(mask, Mask::Truncate(_)));
    Ok(masks)
}

fn hash(rest: &str) -> Option<Mask> {
    let (name, salt) = rest.strip_prefix("hash.")?.split_once(".with.salt.")?;
    let (name, is_serialized) = name
        .strip_prefix("v2.")
        .map_or((name, true), |name| (name, false));
    let algorithm = match name.to_ascii_uppercase().as_str() {
        "SHA-1" => &digest::SHA1_FOR_LEGACY_USE_ONLY,
        "SHA-256" => &digest::SHA256,
        "SHA-384" => &digest::SHA384,
        "SHA-512" => &digest::SHA512,
        _ => return None,
    };
    Some(Mask::Hash {
        algorithm,
        salt: salt.to_owned(),
        is_serialized,
    })
}

impl Mask {
    pub(super) fn mark(&self, schema: Schema) -> Schema {
        match self {
            Self::Truncate(length) => schema.with_parameter("truncateLength", length.to_string()),
            _ => schema.with_parameter("masked", "true"),
        }
    }

    /// `max_length` is that of the column.
    pub(super) fn apply(&self, value: Value, max_length: Option<usize>) -> Value {
        match (self, &value) {
            (Self::Stars(count), _) => Value::string("*".repeat(*count)),
            (Self::Truncate(length), Value::String(text)) => {
                Value::string(text.chars().take(*length).collect::<String>())
            }
            (Self::Truncate(length), Value::Bytes(bytes)) => {
                Value::Bytes(bytes[..bytes.len().min(*length)].into())
            }
            (
                Self::Hash {
                    algorithm,
                    salt,
                    is_serialized,
                },
                Value::String(text),
            ) => {
                let bytes = if *is_serialized {
                    serialized(text)
                } else {
                    text.as_utf8().to_vec()
                };
                let mut hash =
                    to_hex(digest::digest(algorithm, &[salt.as_bytes(), &bytes].concat()).as_ref());
                hash.truncate(max_length.unwrap_or(usize::MAX));
                Value::string(hash)
            }
            _ => value,
        }
    }
}

/// Returns what Java's `ObjectOutputStream` writes for a string.
fn serialized(text: &str) -> Vec<u8> {
    let mut modified_utf8 = Vec::new();
    for unit in text.encode_utf16() {
        let part =
            |shift: u8, mask: u8, marker: u8| (unit >> shift).to_le_bytes()[0] & mask | marker;
        match unit {
            1..0x80 => modified_utf8.push(part(0, 0x7f, 0)),
            0 | 0x80..0x800 => modified_utf8.extend([part(6, 0x1f, 0xc0), part(0, 0x3f, 0x80)]),
            _ => modified_utf8.extend([
                part(12, 0x0f, 0xe0),
                part(6, 0x3f, 0x80),
                part(0, 0x3f, 0x80),
            ]),
        }
    }

    let length = (modified_utf8.len() as u64).to_be_bytes();
    let (tag, length) = if modified_utf8.len() <= 0xffff {
        (0x74, &length[6..])
    } else {
        (0x7c, &length[..])
    };
    [&[0xac, 0xed, 0, 5, tag], length, &modified_utf8].concat()
}
