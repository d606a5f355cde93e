//! Pure: converts the columns of a stored row between ksqlDB's types and ours.
//!
//! Most aggregate functions have the same state in both. Ours are wider where ksqlDB's overflow,
//! and a few have another shape.
use crate::{
    eval::fit,
    functions::Aggregation,
    text::{Call, Expression, Field, SqlType},
};
use schema::data::{Decimal, Value};

/// A column of a stored row, with the name and type that it has in ksqlDB.
#[derive(Clone, Debug)]
pub(super) struct StoredColumn {
    pub field: Field,
    pub conversion: Conversion,
}

/// How a column differs from ksqlDB's.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Conversion {
    Same,
    /// ksqlDB does not store the column. It is read as this value.
    Absent(Value),
    /// The same shape, with numbers of this type.
    Numbers(SqlType),
    /// As `Numbers`, and ksqlDB keeps the values whose count is zero.
    Counts(SqlType),
    /// ksqlDB has the sum and the count, and we have the count and the mean.
    Deviation,
    /// ksqlDB has one entry, and we have a list of at most one.
    OneEntry {
        ignores_nulls: bool,
    },
    /// ksqlDB's value says too little, for this reason.
    Impossible(&'static str),
}

impl StoredColumn {
    pub(super) fn same(field: Field) -> Self {
        Self {
            field,
            conversion: Conversion::Same,
        }
    }

    /// Returns the column for the state of a call. `argument` is the type of its first argument.
    pub(super) fn state(
        name: String,
        call: &Call,
        argument: &SqlType,
        aggregation: &Aggregation,
    ) -> Self {
        let ours = aggregation.state.clone();
        let structure = |fields: &[(&str, &SqlType)]| {
            let field = |(name, kind): &(&str, &SqlType)| Field {
                name: (*name).to_owned(),
                kind: (*kind).clone(),
            };
            SqlType::Struct(fields.iter().map(field).collect())
        };

        let double = &SqlType::Double;
        let count = ("COUNT", &SqlType::Bigint);
        let (kind, conversion) = match call.name.to_uppercase().as_str() {
            "SUM" | "SUM_LIST" if ours != aggregation.result => {
                (aggregation.result.clone(), Conversion::Numbers(ours))
            }
            "AVG" => (
                structure(&[("SUM", argument), count]),
                Conversion::Numbers(ours),
            ),
            "CORRELATION" => {
                let sums = ["X_SUM", "Y_SUM", "X_SQUARED_SUM", "Y_SQUARED_SUM", "XY_SUM"];
                let fields: Vec<_> = sums
                    .into_iter()
                    .map(|name| (name, double))
                    .chain([count])
                    .collect();
                (structure(&fields), Conversion::Numbers(ours))
            }
            "STDDEV_SAMP" | "STDDEV_SAMPLE" => (
                structure(&[("SUM", argument), count, ("M2", double)]),
                Conversion::Deviation,
            ),
            "ATTR" => {
                let entry = structure(&[("VALUE", argument), ("COUNT", &SqlType::Integer)]);
                (SqlType::array(entry), Conversion::Counts(ours))
            }
            "EARLIEST_BY_OFFSET" | "LATEST_BY_OFFSET" if aggregation.result == *argument => {
                let ignores_nulls = call.arguments.get(1) != Some(&Expression::Boolean(false));
                (
                    structure(&[("SEQ", &SqlType::Bigint), ("VAL", argument)]),
                    Conversion::OneEntry { ignores_nulls },
                )
            }
            "COUNT_DISTINCT" => {
                let reason = "ksqlDB's COUNT_DISTINCT hashes values in another way";
                (
                    SqlType::array(SqlType::Integer),
                    Conversion::Impossible(reason),
                )
            }
            _ => (ours, Conversion::Same),
        };
        Self {
            field: Field { name, kind },
            conversion,
        }
    }

    pub(super) fn is_stored(&self) -> bool {
        !matches!(self.conversion, Conversion::Absent(_))
    }

    /// Returns the value in ksqlDB's type, or `None` if that cannot hold it.
    pub(super) fn to_ksqldb(&self, value: &Value) -> Option<Value> {
        let kind = &self.field.kind;
        let theirs = match &self.conversion {
            Conversion::Same | Conversion::Absent(_) => return Some(value.clone()),
            Conversion::Impossible(_) => return None,
            Conversion::Numbers(_) | Conversion::Counts(_) => recast(value, kind)?,
            Conversion::Deviation => {
                let [count, mean, squares] = value.as_struct()? else {
                    return None;
                };
                let sum = Value::Float64(mean.as_f64()? * count.as_f64()?);
                recast(
                    &Value::Struct([sum, count.clone(), squares.clone()].into()),
                    kind,
                )?
            }
            Conversion::OneEntry { .. } => {
                let empty = || Value::Struct([Value::Int64(0), Value::Null].into());
                value.as_array()?.first().cloned().unwrap_or_else(empty)
            }
        };
        (self.read(theirs.clone()).as_ref() == Ok(value)).then_some(theirs)
    }

    /// Returns ksqlDB's value in our type.
    pub(super) fn read(&self, value: Value) -> Result<Value, &'static str> {
        let ours = match &self.conversion {
            Conversion::Same => Some(value),
            Conversion::Absent(value) => Some(value.clone()),
            Conversion::Impossible(reason) => return Err(reason),
            Conversion::Numbers(kind) => recast(&value, kind),
            Conversion::Counts(kind) => {
                let counts =
                    |entry: &&Value| entry.as_struct().and_then(|it| it.get(1)?.as_i64()) > Some(0);
                let entries = value
                    .as_array()
                    .unwrap_or_default()
                    .iter()
                    .filter(counts)
                    .cloned();
                recast(&Value::array(entries), kind)
            }
            Conversion::Deviation => deviation(&value),
            Conversion::OneEntry { ignores_nulls } => {
                let has_value = value
                    .as_struct()
                    .and_then(|entry| entry.get(1))
                    .is_some_and(|it| !it.is_null());
                let is_entry = has_value || !(*ignores_nulls || value.is_null());
                Some(Value::array(is_entry.then_some(value)))
            }
        };
        ours.ok_or("the state of an aggregate function has another form")
    }
}

fn deviation(theirs: &Value) -> Option<Value> {
    let [sum, count, squares] = theirs.as_struct()? else {
        return None;
    };
    let mean = sum.as_f64()? / count.as_f64()?.max(1.0);
    Some(Value::Struct(
        [count.clone(), Value::Float64(mean), squares.clone()].into(),
    ))
}

/// Gives the numbers in a value the types of `kind`. Returns `None` if one is too large.
fn recast(value: &Value, kind: &SqlType) -> Option<Value> {
    let whole = || match value {
        Value::Decimal(number) => number.with_scale(0)?.unscaled_i128()?.try_into().ok(),
        _ => value
            .as_i64()
            .or_else(|| value.as_f64().map(|number| number.round() as i64)),
    };
    Some(match (value, kind) {
        (Value::Null, _) => Value::Null,
        (_, SqlType::Integer) => Value::Int32(whole()?.try_into().ok()?),
        (_, SqlType::Bigint) => Value::Int64(whole()?),
        (_, SqlType::Double) => Value::Float64(value.as_f64()?),
        (Value::Decimal(number), SqlType::Decimal { precision, scale }) => {
            fit(number, *precision, *scale).ok()?.into()
        }
        (Value::Int32(_) | Value::Int64(_), SqlType::Decimal { scale: 0, .. }) => {
            Decimal::new(whole()?.into(), 0).into()
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            let values = values
                .iter()
                .zip(fields.iter())
                .map(|(value, field)| recast(value, &field.kind));
            Value::Struct(values.collect::<Option<_>>()?)
        }
        (Value::Array(items), SqlType::Array(kind)) => Value::Array(
            items
                .iter()
                .map(|item| recast(item, kind))
                .collect::<Option<_>>()?,
        ),
        _ => value.clone(),
    })
}
