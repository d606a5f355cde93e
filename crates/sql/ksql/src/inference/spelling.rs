//! Pure: lets a query on a topic quote a field as the data spells it.
//!
//! Inferred columns are in upper case. A query that has only the data's spelling gets that instead.

use ksql_plan::text::{Field, Query, SelectItem, SqlType, quoted};
use schema::infer::Shape;

/// The text of a query, with names in upper case unless they are in backticks. The default
/// changes no name.
#[derive(Default)]
pub(super) struct Spellings(String);

impl Spellings {
    pub(super) fn of(query: &Query, text: &str) -> Self {
        // In a join, the quoted name may be a column of the other side. Double quotes must keep
        // leading to PostgreSQL's dialect.
        if query.sources().len() != 1 || !text.contains('`') {
            return Self::default();
        }

        // An alias reads no field.
        let mut query = query.clone();
        for item in &mut query.select {
            if let SelectItem::Expression { alias, .. } = item {
                *alias = None;
            }
        }

        // The name of a function keeps its parenthesis, so that it differs from a column.
        Self(query.to_string().replace('(', "( "))
    }

    /// Renames a member of `parent`, and the fields within it.
    pub(super) fn apply(&self, name: &mut String, kind: &mut SqlType, parent: &Shape) {
        let mut members = parent.members().iter();
        let Some((member, shape)) = members.find(|(it, _)| it.to_ascii_uppercase() == *name) else {
            return;
        };
        let has_twin = members.any(|(it, _)| it.to_ascii_uppercase() == *name);
        if !has_twin && self.0.contains(&quoted(member.as_str())) && !self.has_word(name) {
            *name = member.to_string();
        }

        if let SqlType::Struct(fields) = kind {
            let mut renamed = fields.to_vec();
            for Field { name, kind } in &mut renamed {
                self.apply(name, kind, shape);
            }
            *fields = renamed.into();
        }
    }

    fn has_word(&self, word: &str) -> bool {
        let is_border = |it: char| !it.is_alphanumeric() && !"_@(".contains(it);
        self.0.split(is_border).any(|it| it == word)
    }
}
