//! Names of fields, also of nested ones, as settings of Kafka Connect write them.

use super::{Error, Field, Schema, Text, View};

/// How a setting names a field (`field.syntax.version`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathSyntax {
    /// The whole text is the name of a field at the top.
    V1,
    /// Dots lead into nested fields. A name with dots stands between backticks: ``
    /// `host.name`.first ``.
    V2,
}

/// The path to a field, which may be nested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldPath {
    steps: Vec<Text>,
}

impl FieldPath {
    /// Parses a path. Fails if a backtick is not closed.
    pub fn parse(text: &str, syntax: PathSyntax) -> Result<Self, Error> {
        let steps = match syntax {
            PathSyntax::V1 => vec![text.into()],
            PathSyntax::V2 => parse_steps(text)?,
        };
        Ok(Self { steps })
    }

    /// The names from the top down.
    pub fn steps(&self) -> &[Text] {
        &self.steps
    }

    /// Finds the field in a struct's schema.
    pub fn in_schema<'a>(&self, schema: &'a Schema) -> Option<&'a Field> {
        let (last, parents) = self.steps.split_last()?;
        let parent = parents
            .iter()
            .try_fold(schema, |schema, step| Some(&*schema.field(step)?.schema))?;
        parent.field(last)
    }

    /// Finds the value in a struct or a map. A parent that is null has its default, if there is
    /// one.
    pub fn in_value<'a>(&self, data: View<'a>) -> Option<View<'a>> {
        let (last, parents) = self.steps.split_last()?;
        let parent = parents
            .iter()
            .try_fold(data, |data, step| Some(data.get(step)?.or_default()))?;
        parent.get(last)
    }
}

impl<'a> View<'a> {
    /// The same value, or the schema's default in place of a null.
    pub fn or_default(self) -> Self {
        let default = self
            .schema
            .filter(|_| self.value.is_null())
            .and_then(|schema| schema.default());
        Self {
            value: default.unwrap_or(self.value),
            ..self
        }
    }
}

fn parse_steps(path: &str) -> Result<Vec<Text>, Error> {
    let mut steps = Vec::new();
    let mut at = 0;
    while at < path.len() {
        let rest = &path[at..];
        let (step, length) = match rest.strip_prefix('`') {
            Some(quoted) => {
                let (step, length) = quoted_step(quoted).ok_or_else(|| Error::OpenBacktick {
                    path: path.to_owned(),
                    position: path[..at].chars().count(),
                })?;
                (step, length + 1)
            }
            None => {
                let length = rest.find('.').unwrap_or(rest.len());
                (rest[..length].to_owned(), length)
            }
        };
        steps.push(step.into());
        at += length + 1; // the dot
    }

    if path.is_empty() || path.ends_with('.') {
        steps.push(Text::default());
    }
    Ok(steps)
}

/// Reads up to the backtick that ends a name: one before a dot or the end. A backslash makes such a
/// backtick part of the name. Returns the name and the length with its last backtick.
fn quoted_step(text: &str) -> Option<(String, usize)> {
    let mut step = String::new();
    let mut start = 0;
    for (at, _) in text.match_indices('`') {
        let escaped = text[..at].ends_with('\\');
        match text.as_bytes().get(at + 1) {
            None if escaped => return None,
            None | Some(b'.') if !escaped => return Some((step + &text[start..at], at + 1)),
            Some(b'.') => {
                step.push_str(&text[start..at - 1]);
                start = at;
            }
            _ => {}
        }
    }
    None
}
