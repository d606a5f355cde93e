//! Turns the changes of a relation into those of a subscription's query.
use super::{
    moment::Moment,
    relation::{Change, OldRow, short_hash},
};
use postgres_wire::Context;
use query::{
    Result, Value,
    algebra::{Selection, encode_row},
};
use sql_catalog::catalog::{errors::system_error, relation::Relation};

pub(super) struct Filter {
    pub selection: Selection,
    /// Its text and its time zone.
    identity: String,
}

impl Filter {
    pub(super) fn compile(query: &str, view: &Relation, context: &Context) -> Result<Self> {
        let options = context.options();
        Ok(Self {
            selection: Selection::compile(query, &view.table(), context, &options)?,
            identity: serde_json::to_string(&(&options.zone, query.trim()))
                .map_err(system_error)?,
        })
    }

    /// Returns `None` if the client's copy stays as it is. A row that stops matching is deleted.
    pub(super) fn apply(&mut self, change: Change) -> Result<Option<Change>> {
        let Change { key, old, row } = change;
        let row = row
            .map(|it| self.selection.apply(it))
            .transpose()?
            .flatten();
        let old = match old {
            OldRow::Present(old) => match self.selection.apply(old) {
                Ok(result) => result.map_or(OldRow::Absent, OldRow::Present),
                // A client without a snapshot has never met that error.
                Err(_) => OldRow::Unknown,
            },
            other => other,
        };

        let is_unchanged = match (&old, &row) {
            (OldRow::Absent, None) => true,
            (OldRow::Present(old), Some(new)) => encoded(old) == encoded(new),
            _ => false,
        };
        Ok((!is_unchanged).then_some(Change { key, old, row }))
    }

    /// Returns a moment that no other query can resume, because its copy would lack rows.
    pub(super) fn own_moment(&self, moment: &Moment) -> Moment {
        Moment {
            identity: short_hash(&format!("{} {}", moment.identity, self.identity)),
            ..moment.clone()
        }
    }
}

/// Equal values can look different, as 1.0 and 1.00 do.
fn encoded(row: &[Value]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_row(row, &mut bytes);
    bytes
}
