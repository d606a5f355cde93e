//! Writes the events of a sink into Iceberg or Parquet, whose columns keep what a schema declares.
//!
//! A source reads a record of Avro or Protobuf as `jsonb`, and a decimal as a plain `numeric`. If
//! such a column reaches the sink unchanged, its [`Shape`] gives the lake the struct or the digits.
//!
//! The shapes are those of the subject's latest version. A value that does not fit, as with a nested
//! field that was added since, makes the encoder widen them to all versions. Each event names its
//! shapes, so the target follows.
mod schemas;

use crate::{
    encoder::{EncodeError, RowEncoder},
    source::{RecordFormat, TopicSource, reader_schema::ReaderColumn},
};
use parking_lot::Mutex;
use query::{Column, Error, SqlState, Type, Value};
use schema::registry::Registry;
use schemas::Versions;
use sql_values::shape::{Misfit, Shape, Shapes};
use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

/// Values that fit no version cause one request in this time for each place.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);

/// The field of a topic's values from which a column comes.
pub struct SourceField {
    topic: String,
    format: RecordFormat,
    reader: ReaderColumn,
}

impl SourceField {
    /// Returns `None` unless a registered schema can say more about this column than its type does.
    pub fn of(source: &TopicSource, position: usize) -> Option<Self> {
        let column = source.description.columns.get(position)?;
        let can_have_shape = match column.kind() {
            Type::Jsonb => true,
            Type::Numeric | Type::Array(Type::Numeric) => column.modifier < 0,
            _ => false,
        };
        let is_field =
            source.expression_of(position).is_none() && !source.key_columns.contains(&column.name);
        if !(can_have_shape && is_field && source.format.is_registered()) {
            return None;
        }

        let reader = source.reader_schema.as_ref()?.columns.get(&column.name)?;
        Some(Self {
            topic: source.topic.clone(),
            format: source.format,
            reader: reader.clone(),
        })
    }

    /// Returns the shape that holds its values in all versions, if that suits a column of this type.
    /// It blocks on the registry.
    pub fn widest_shape(
        &self,
        registry: &Arc<dyn Registry>,
        kind: Type,
    ) -> Result<Option<Shape>, schema::Error> {
        let mut newest_first = schemas::shapes(registry, self, Versions::All)?
            .into_iter()
            .rev();
        let Some(mut shape) = newest_first.next().filter(|it| suits(it, kind)) else {
            return Ok(None);
        };

        newest_first.for_each(|other| schemas::widen(&mut shape, other));
        Ok(Some(shape))
    }
}

pub struct LakeEncoder {
    columns: Vec<Column>,
    /// By the positions of their columns.
    fields: BTreeMap<usize, SourceField>,
    /// The columns that may be rounded to fit.
    quotients: Vec<usize>,
    registry: Arc<dyn Registry>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// `None` before the first row.
    layout: Option<Arc<Layout>>,
    /// When the registry was last asked about the place of a misfit.
    lookups: BTreeMap<String, Instant>,
}

struct Layout {
    shapes: Shapes,
    encoder: RowEncoder,
}

impl LakeEncoder {
    /// It sends no request.
    pub fn new(
        columns: &[Column],
        fields: BTreeMap<usize, SourceField>,
        quotients: Vec<usize>,
        registry: Arc<dyn Registry>,
    ) -> Self {
        Self {
            columns: columns.to_vec(),
            fields,
            quotients,
            registry,
            state: Mutex::default(),
        }
    }

    /// Appends an event, or nothing if it fails. It can block on the registry.
    pub fn encode(&self, row: &[Value], out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let mut layout = self.layout()?;
        let shaped = match self.shaped(row, &layout.shapes) {
            Ok(shaped) => shaped,
            Err(misfit) => {
                layout = self.widened_for(&misfit)?;
                self.shaped(row, &layout.shapes).map_err(|misfit| {
                    EncodeError::Row(Error::new(SqlState::DATA_EXCEPTION, misfit))
                })?
            }
        };

        let rounded = layout.encoder.with_rounded(&shaped, &self.quotients);
        layout.encoder.encode(rounded.iter(), out).map(drop)
    }

    fn shaped(&self, row: &[Value], shapes: &Shapes) -> Result<Vec<Value>, Misfit> {
        let mut shaped = row.to_vec();
        for (&position, shape) in shapes {
            let value = shape.convert(&row[position]);
            shaped[position] = value.map_err(|it| it.within(&self.columns[position].name))?;
        }
        Ok(shaped)
    }

    fn layout(&self) -> Result<Arc<Layout>, EncodeError> {
        let mut state = self.state.lock();
        if let Some(layout) = &state.layout {
            return Ok(Arc::clone(layout));
        }

        let mut shapes = Shapes::new();
        for (&position, field) in &self.fields {
            let latest = self.declared(field, Versions::Latest)?.pop();
            let fitting = latest.filter(|it| suits(it, self.columns[position].kind));
            shapes.extend(fitting.map(|shape| (position, shape)));
        }
        Ok(self.set_shapes(&mut state, shapes))
    }

    /// Returns the present layout if the registry was asked about this place a moment ago.
    fn widened_for(&self, misfit: &Misfit) -> Result<Arc<Layout>, EncodeError> {
        let mut state = self.state.lock();
        let present = state.layout.clone().expect("a misfit has met a layout");
        state.lookups.retain(|_, at| at.elapsed() < LOOKUP_INTERVAL);
        if state.lookups.contains_key(misfit.place()) {
            return Ok(present);
        }

        let mut shapes = present.shapes.clone();
        for (position, shape) in &mut shapes {
            for other in self.declared(&self.fields[position], Versions::All)? {
                schemas::widen(shape, other);
            }
        }
        state
            .lookups
            .insert(misfit.place().to_owned(), Instant::now());
        Ok(self.set_shapes(&mut state, shapes))
    }

    fn declared(&self, field: &SourceField, versions: Versions) -> Result<Vec<Shape>, EncodeError> {
        schemas::shapes(&self.registry, field, versions).map_err(EncodeError::Registry)
    }

    fn set_shapes(&self, state: &mut State, shapes: Shapes) -> Arc<Layout> {
        let encoder = RowEncoder::shaped_rows(&self.columns, &shapes);
        Arc::clone(state.layout.insert(Arc::new(Layout { shapes, encoder })))
    }
}

/// A source can declare any type for a field. Only one that loses nothing of it takes its shape.
fn suits(shape: &Shape, kind: Type) -> bool {
    match (shape, kind) {
        (Shape::Struct { .. } | Shape::List { .. } | Shape::Map { .. }, Type::Jsonb)
        | (Shape::Decimal { .. }, Type::Numeric) => true,
        (Shape::List { items }, Type::Array(element)) => suits(items, *element),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use query::Json;
    use schema::data::Decimal;
    use sql_values::shape::Member;

    fn convert(json: &str) -> Result<Value, Misfit> {
        let member = |name: &str, shape| Member::new(name, name, shape);
        let price = Shape::Decimal {
            precision: 4,
            scale: 2,
        };
        let members = vec![
            member("price", price),
            member("count", Shape::Scalar(Type::Int8)),
        ];
        let items = Box::new(Shape::Struct { members });

        let document = Value::Jsonb(Json::parse(json).unwrap());
        Shape::List { items }.convert(&document)
    }

    #[test]
    fn members_are_in_the_order_of_their_schema() {
        let price = Value::numeric(Decimal::new(150, 2));
        let expected = vec![
            Value::array(vec![price, Value::Int(7)]),
            Value::array(vec![Value::Null, Value::Null]),
        ];
        let found = convert(r#"[{"count": "7", "price": 1.5}, {"gone": null}]"#);
        assert_eq!(found.unwrap(), Value::array(expected));
    }

    #[test]
    fn nothing_is_dropped_or_rounded() {
        for (json, expected) in [
            (r#"[{"new": 1}]"#, "new is in no version"),
            (
                r#"[{"price": 1.555}]"#,
                "price is 1.555, which does not fit",
            ),
            (r#"[{"price": 100}]"#, "price is 100, which does not fit"),
            (
                r#"[{"count": 1.5}]"#,
                "count is 1.5, which does not have the type",
            ),
        ] {
            let message = convert(json).unwrap_err().to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }
}
