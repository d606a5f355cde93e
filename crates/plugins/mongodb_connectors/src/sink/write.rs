//! Pure: one write, as a statement of the commands `insert`, `update` and `delete`. The data of a
//! record never acts as a query operator.

use crate::bson::{Bson, Document};
use connect_api::{Error, Result};

/// MongoDB's limit for a document, with room for the filter.
const MAX_STATEMENT_BYTES: usize = (16 << 20) + 4096;

pub(super) enum Write {
    Insert(Document),
    Replace {
        filter: Document,
        document: Document,
    },
    Update {
        filter: Document,
        operators: Document,
        upsert: bool,
    },
    Delete(Document),
}

/// The name of a command, and of its array of statements.
pub(super) type Command = (&'static str, &'static str);

impl Write {
    pub(super) fn encode(self) -> Result<(Command, Vec<u8>)> {
        const UPDATE: Command = ("update", "updates");
        let (command, statement) = match self {
            Self::Insert(document) => (("insert", "documents"), document),
            Self::Replace { document, .. } if has_operator(&document) => {
                return Err(Error::new(
                    "the first field of the document begins with `$`; rename it",
                ));
            }
            Self::Replace { filter, document } => (
                UPDATE,
                query(filter)?.with("u", document).with("upsert", true),
            ),
            Self::Update {
                filter,
                operators,
                upsert,
            } => (
                UPDATE,
                query(filter)?.with("u", operators).with("upsert", upsert),
            ),
            Self::Delete(filter) => (("delete", "deletes"), query(filter)?.with("limit", 1)),
        };

        let bytes = statement.encode()?;
        if bytes.len() > MAX_STATEMENT_BYTES {
            return Err(Error::new(format!(
                "the document has {} bytes, and MongoDB allows 16 MiB",
                bytes.len()
            )));
        }
        Ok((command, bytes))
    }
}

fn has_operator(document: &Document) -> bool {
    document
        .0
        .first()
        .is_some_and(|(name, _)| name.as_utf8().starts_with(b"$"))
}

fn query(mut filter: Document) -> Result<Document> {
    if filter.0.is_empty()
        || filter
            .0
            .iter()
            .any(|(name, _)| name.as_utf8().starts_with(b"$"))
    {
        return Err(Error::new(
            "the fields that identify the document are missing, or begin with `$`",
        ));
    }

    for (_, value) in &mut filter.0 {
        if matches!(value, Bson::Regex(_)) || value.as_document().is_some_and(has_operator) {
            *value = Document::of("$eq", value.clone()).into();
        }
    }
    Ok(Document::of("q", filter))
}
