//! Pure: reads the rows of later versions with the columns that a reader was planned for.

use super::{Member, RowCodec, RowRecord};
use crate::{Error, Result, TableColumn, Versions};
use sql_values::{
    Value,
    data::numeric::{self, Rounding},
};
use std::sync::{PoisonError, RwLock};

impl RowCodec {
    /// Returns a codec for the columns of `known` that also reads the further versions of `all`.
    /// It finds a renamed column by its id, and fails for one that is gone or has another type.
    pub fn pinned(known: &Versions, all: &Versions) -> Self {
        Self::pinned_where(known, all, TableColumn::reads_like)
    }

    fn pinned_where(
        known: &Versions,
        all: &Versions,
        fits: fn(&TableColumn, &TableColumn) -> bool,
    ) -> Self {
        let mut codec = Self::new(known);
        for (index, later) in (0..).zip(all.iter()).skip(known.number() as usize) {
            let mut members = Member::all_of(later);
            let mut names = Vec::new();
            for (position, column) in known.current().columns.iter().enumerate() {
                let found = later.column(column.id).filter(|it| fits(column, it));
                if found.is_none() {
                    codec.changed.push((index, position));
                }
                names.push(found.and_then(|it| members.remove(&it.id)));
            }
            codec.names.push(names);
        }
        codec
    }
}

/// Converts a value of a later version, whose `numeric` can have another scale.
///
/// A plan relies on equal values of a column with a scale being identical. So a number gets that
/// scale, or the fewest further places that keep it exact.
pub(super) fn in_one_form(value: Value, column: &TableColumn) -> Value {
    let Value::Numeric(number) = &value else {
        return value;
    };
    let Some((_, places)) = column.digits() else {
        return value;
    };

    let places = places.max(numeric::trim(number).scale());
    numeric::round(number, places, Rounding::HalfUp).map_or(value, Value::numeric)
}

/// Returns the descriptions of a table, at least up to the one with this number.
type LookUp = Box<dyn Fn(u32) -> Result<Versions> + Send + Sync>;

/// The codec of a reader that outlives migrations, such as a materialized view. It gives the values
/// of a column that has become wider in the type that the reader knows.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct PinnedCodec {
    codec: RwLock<RowCodec>,
    look_up: Option<LookUp>,
    ignores_dropped_columns: bool,
}

impl PinnedCodec {
    /// Without `look_up`, the columns that are read must keep their names and types.
    pub fn new(known: &Versions, look_up: Option<LookUp>) -> Self {
        Self {
            codec: RwLock::new(RowCodec::new(known)),
            look_up,
            ignores_dropped_columns: false,
        }
    }

    /// Lets it give any value for a column that is gone, for a reader that then has no use for it.
    pub fn ignoring_dropped_columns(self) -> Self {
        Self {
            ignores_dropped_columns: true,
            ..self
        }
    }

    /// Returns some columns of a record's row, or `None` for a deletion.
    pub fn decode(&self, record: &RowRecord, columns: &[usize]) -> Result<Option<Vec<Value>>> {
        let codec = self.codec.read().unwrap_or_else(PoisonError::into_inner);
        match (codec.decode(record, columns), &self.look_up) {
            (Err(Error::NewerVersion), Some(look_up)) => {
                let all = look_up(record.version)?;
                let mut extended =
                    RowCodec::pinned_where(codec.versions(), &all, TableColumn::can_follow);
                drop(codec);
                if self.ignores_dropped_columns {
                    extended.changed.clear();
                }

                let row = extended.decode(record, columns);
                *self.codec.write().unwrap_or_else(PoisonError::into_inner) = extended;
                row
            }
            (Err(Error::NewerVersion), None) => {
                let version = codec.versions().number();
                codec.decode(
                    &RowRecord {
                        version,
                        ..record.clone()
                    },
                    columns,
                )
            }
            (row, _) => row,
        }
    }
}
