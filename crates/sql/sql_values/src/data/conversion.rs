//! Converts a value for a column, or for Connect's data model.
use super::{MODIFIER_OFFSET, Type, Value, Zone, cast};
use crate::{Result, error::fail};
use schema::data::Value as Datum;

impl Value {
    /// Fits it to the length or the scale of a column, as an assignment does.
    pub fn fitted(self, kind: Type, modifier: i32) -> Result<Self> {
        if modifier < 0 {
            return Ok(self);
        }
        if let (Self::Array(items), Some(element)) = (&self, kind.element()) {
            let items = items
                .iter()
                .map(|item| item.clone().fitted(element, modifier));
            return Ok(Self::array(items.collect::<Result<_>>()?));
        }

        if let Self::Text(text) = &self
            && text.trim_end_matches(' ').chars().count() > (modifier - MODIFIER_OFFSET) as usize
        {
            fail!(
                STRING_DATA_RIGHT_TRUNCATION,
                "value too long for type {}",
                kind.format(modifier)
            );
        }
        cast::apply_modifier(self, kind, modifier)
    }

    /// Converts it to the nearest value of Connect's data model. Times lose their microseconds.
    pub fn to_sql(&self, kind: Type, zone: &Zone) -> Datum {
        match (self, kind) {
            (Self::Null, _) => Datum::Null,
            (Self::Bool(truth), _) => Datum::Boolean(*truth),
            (Self::Int(number), Type::Int2 | Type::Int4) => Datum::Int32(*number as i32),
            (Self::Int(number), _) => Datum::Int64(*number),
            (Self::Float(number), _) => Datum::Float64(*number),
            (Self::Numeric(number), _) => Datum::Decimal(Box::new(number.as_ref().clone())),
            (Self::Text(text), _) => Datum::String(text.clone()),
            (Self::Bytes(bytes), _) => Datum::Bytes(bytes.clone()),
            (Self::Date(days), _) => Datum::Date(*days),
            (Self::Time(micros), _) => Datum::Time((micros / 1000) as i32),
            (Self::Timestamp(micros), _) => Datum::Timestamp(micros.div_euclid(1000)),
            (Self::Array(items), Type::Array(element)) => {
                Datum::array(items.iter().map(|item| item.to_sql(*element, zone)))
            }
            _ => Datum::string(self.to_text(kind, zone)),
        }
    }
}
