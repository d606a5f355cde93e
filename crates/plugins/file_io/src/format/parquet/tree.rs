//! Pure: a Parquet schema as a tree of structs, lists and maps over its columns.

use super::{Precision, leaf::Leaf};
use parquet::{
    basic::{ConvertedType, Repetition},
    schema::types::Type,
};
use schema::data::Schema;
use std::{ops::Range, sync::Arc};

const MAX_DEPTH: usize = 100;

pub(super) struct Node {
    /// The definition level from which the value is not null.
    pub(super) definition: i16,
    /// The columns below it. There is at least one.
    pub(super) columns: Range<usize>,
    pub(super) shape: Shape,
    pub(super) schema: Arc<Schema>,
}

pub(super) enum Shape {
    Leaf,
    Struct(Vec<Node>),
    /// A list with the node of its elements, or a map with those of its keys and values. It has
    /// elements from one definition level above its own.
    Repeated {
        repetition: i16,
        parts: Vec<Node>,
    },
}

/// Returns the tree of a file's schema, and the type of each column.
pub(super) fn build(root: &Type, precision: Precision) -> Result<(Node, Vec<Leaf>), String> {
    let mut builder = Builder {
        leaves: Vec::new(),
        precision,
    };
    let node = builder.content(root, Levels::default(), false)?;
    Ok((node, builder.leaves))
}

#[derive(Clone, Copy, Default)]
struct Levels {
    definition: i16,
    repetition: i16,
    depth: usize,
}

impl Levels {
    fn repeated(self) -> Self {
        Self {
            definition: self.definition + 1,
            repetition: self.repetition + 1,
            ..self
        }
    }
}

struct Builder {
    leaves: Vec<Leaf>,
    precision: Precision,
}

impl Builder {
    fn field(&mut self, field: &Type, levels: Levels) -> Result<Node, String> {
        match repetition(field) {
            Repetition::REQUIRED => self.content(field, levels, false),
            Repetition::OPTIONAL => self.content(
                field,
                Levels {
                    definition: levels.definition + 1,
                    ..levels
                },
                true,
            ),
            Repetition::REPEATED => {
                let element = self.content(field, levels.repeated(), false)?;
                Ok(repeated(vec![element], levels, false))
            }
        }
    }

    /// Builds the node of a field, apart from its repetition.
    fn content(
        &mut self,
        field: &Type,
        mut levels: Levels,
        is_optional: bool,
    ) -> Result<Node, String> {
        let first = self.leaves.len();
        let definition = levels.definition;
        if field.is_primitive() {
            let (leaf, schema) = Leaf::of(field, self.precision);
            self.leaves.push(leaf);
            let schema = schema.with_optional(is_optional).into();
            return Ok(Node {
                definition,
                columns: first..first + 1,
                shape: Shape::Leaf,
                schema,
            });
        }

        levels.depth += 1;
        if levels.depth > MAX_DEPTH {
            return Err(format!("the schema has more than {MAX_DEPTH} levels"));
        }

        let children = field.get_fields();
        let parts = match (field.get_basic_info().converted_type(), children) {
            (_, []) => return Err(format!("the struct {} has no fields", field.name())),
            (ConvertedType::LIST, [inner]) if repetition(inner) == Repetition::REPEATED => {
                let is_element =
                    inner.name() == "array" || inner.name() == format!("{}_tuple", field.name());
                vec![match fields(inner) {
                    [element] if !is_element && repetition(element) != Repetition::REPEATED => {
                        self.field(element, levels.repeated())?
                    }
                    _ => self.content(inner, levels.repeated(), false)?,
                }]
            }
            (ConvertedType::MAP | ConvertedType::MAP_KEY_VALUE, [inner])
                if repetition(inner) == Repetition::REPEATED
                    && matches!(fields(inner).len(), 1 | 2) =>
            {
                fields(inner)
                    .iter()
                    .map(|part| self.field(part, levels.repeated()))
                    .collect::<Result<_, _>>()?
            }
            _ => {
                let nodes: Vec<_> = children
                    .iter()
                    .map(|child| self.field(child, levels))
                    .collect::<Result<_, _>>()?;
                let named = children.iter().zip(&nodes);
                let builder = named.fold(Schema::structure(), |builder, (child, node)| {
                    builder.field(child.name(), node.schema.clone())
                });
                let schema = builder
                    .build()
                    .map_err(|error| error.to_string())?
                    .with_optional(is_optional)
                    .into();
                return Ok(Node {
                    definition,
                    columns: first..self.leaves.len(),
                    shape: Shape::Struct(nodes),
                    schema,
                });
            }
        };
        Ok(repeated(parts, levels, is_optional))
    }
}

fn repeated(parts: Vec<Node>, levels: Levels, is_optional: bool) -> Node {
    let first = &parts[0];
    let last = &parts[parts.len() - 1];
    let schema = match parts.len() {
        1 => Schema::array(first.schema.clone()),
        _ => Schema::map(first.schema.clone(), last.schema.clone()),
    };
    Node {
        definition: levels.definition,
        columns: first.columns.start..last.columns.end,
        schema: schema.with_optional(is_optional).into(),
        shape: Shape::Repeated {
            repetition: levels.repetition + 1,
            parts,
        },
    }
}

fn repetition(field: &Type) -> Repetition {
    let info = field.get_basic_info();
    if info.has_repetition() {
        info.repetition()
    } else {
        Repetition::REQUIRED
    }
}

fn fields(field: &Type) -> &[Arc<Type>] {
    if field.is_group() {
        field.get_fields()
    } else {
        &[]
    }
}
