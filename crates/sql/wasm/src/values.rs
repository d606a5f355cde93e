//! How values of SQL enter and leave a guest: as a number, as bytes, or as JSON.
use ksql_plan::{
    eval::{RowError, conform},
    json::{self, Dates, Json},
    text::SqlType,
};
use schema::data::{Decimal, Value};
use wasmi::{FuncType, Val, ValType};

/// Returns `None` for the types that are a pointer and a length.
pub(crate) fn number_type(kind: &SqlType) -> Option<ValType> {
    match kind {
        SqlType::Boolean | SqlType::Integer | SqlType::Date | SqlType::Time => Some(ValType::I32),
        SqlType::Bigint | SqlType::Timestamp => Some(ValType::I64),
        SqlType::Double => Some(ValType::F64),
        _ => None,
    }
}

pub(crate) fn check_signature(
    found: &FuncType,
    parameters: &[ValType],
    results: &[ValType],
) -> Result<(), String> {
    if found.params() == parameters && found.results() == results {
        return Ok(());
    }
    let takes = found.params();
    let returns = found.results();
    Err(format!(
        "has the type {takes:?} -> {returns:?}, and must have {parameters:?} -> {results:?}"
    )
    .to_lowercase())
}

/// The arguments of a call.
#[derive(Default)]
pub(crate) struct Arguments {
    pub numbers: Vec<Val>,
    pub buffer: Vec<u8>,
    /// The index in `numbers` of each pointer, and its offset in the buffer.
    pub pointers: Vec<(usize, i32)>,
}

impl Arguments {
    pub(crate) fn push(&mut self, value: &Value, kind: &SqlType) -> Result<(), RowError> {
        self.numbers.push(match value {
            Value::Boolean(value) => Val::I32((*value).into()),
            Value::Int32(number) | Value::Date(number) | Value::Time(number) => Val::I32(*number),
            Value::Int64(number) | Value::Timestamp(number) => Val::I64(*number),
            Value::Float64(number) => Val::F64((*number).into()),
            _ => return self.push_bytes(value, kind),
        });
        Ok(())
    }

    fn push_bytes(&mut self, value: &Value, kind: &SqlType) -> Result<(), RowError> {
        let start = self.buffer.len() as i32;
        if let Some(bytes) = value
            .as_str()
            .map(str::as_bytes)
            .or_else(|| value.as_bytes())
        {
            self.buffer.extend_from_slice(bytes);
        } else {
            let mut text = String::new();
            json::write(&mut text, value, kind, Dates::Numbers)?;
            self.buffer.extend_from_slice(text.as_bytes());
        }

        let end =
            i32::try_from(self.buffer.len()).map_err(|_| "the arguments are larger than 2 GiB")?;
        self.pointers.push((self.numbers.len(), start));
        self.numbers.extend([Val::I32(0), Val::I32(end - start)]);
        Ok(())
    }
}

pub(crate) fn from_number(number: &Val, kind: &SqlType) -> Result<Value, RowError> {
    match (number, kind) {
        (Val::I32(number @ (0 | 1)), SqlType::Boolean) => Ok(Value::Boolean(*number == 1)),
        (Val::I32(number), _) => conform(&Value::Int32(*number), kind),
        (Val::I64(number), _) => conform(&Value::Int64(*number), kind),
        (Val::F64(number), _) => Ok(Value::Float64((*number).into())),
        _ => Err("it is no number".into()),
    }
}

pub(crate) fn from_bytes(bytes: &[u8], kind: &SqlType) -> Result<Value, RowError> {
    let text = || std::str::from_utf8(bytes).map_err(|_| RowError::from("it is not UTF-8"));
    match kind {
        SqlType::Bytes => Ok(bytes.into()),
        SqlType::String => Ok(text()?.into()),
        _ => conform(&untyped(&Json::parse(text()?)?)?, kind),
    }
}

fn untyped(json: &Json<'_>) -> Result<Value, RowError> {
    Ok(match json {
        Json::Null => Value::Null,
        Json::Boolean(value) => Value::Boolean(*value),
        Json::String(text) => Value::from(&**text),
        Json::Number(digits) => match digits.parse() {
            Ok(whole) => Value::Int64(whole),
            Err(_) => digits
                .parse::<Decimal>()
                .map_err(|_| "a number is out of range")?
                .into(),
        },
        Json::Array(items) => Value::Array(items.iter().map(untyped).collect::<Result<_, _>>()?),
        Json::Object(members) => {
            let entries = members
                .iter()
                .map(|(name, value)| Ok((Value::from(&**name), untyped(value)?)));
            Value::unique_map(entries.collect::<Result<_, RowError>>()?)
        }
    })
}
