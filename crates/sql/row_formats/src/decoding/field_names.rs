//! Pure: finds the columns that a field of a record belongs to, without an allocation.
use super::values::misfit;
use crate::{record_parts::RawJson, source::RecordFormat};
use query::{Column, Json, Result};

/// How well a field's name fits a column. Of equally good fields, the last one counts.
#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
enum Likeness {
    #[default]
    None,
    /// Protobuf's JSON has `orderId` for `order_id`.
    WithoutUnderscores,
    OtherCase,
    Exact,
}

/// What a record has for one column. A missing field is null.
#[derive(Clone, Default)]
pub(super) struct Field<'a> {
    pub value: RawJson<'a>,
    /// The same as `jsonb`, if the scan has built it.
    pub document: Option<Json>,
    likeness: Likeness,
}

impl<'a> Field<'a> {
    pub(super) fn exact(value: RawJson<'a>) -> Self {
        Self {
            value,
            document: None,
            likeness: Likeness::Exact,
        }
    }

    pub(super) fn is_present(&self) -> bool {
        self.likeness != Likeness::None
    }
}

#[derive(Clone)]
struct Spelling {
    name: String,
    column: usize,
    if_equal: Likeness,
    if_other_case: Likeness,
}

pub(super) struct FieldNames {
    /// The name of each column.
    declared: Vec<String>,
    /// A hash table whose hash ignores case. Records only look names up, so they cannot crowd it.
    buckets: Vec<Vec<Spelling>>,
    /// The columns whose `jsonb` a scan builds at once, because they are read.
    pub documents: Vec<usize>,
}

impl FieldNames {
    pub(super) fn new(columns: &[Column], format: RecordFormat) -> Self {
        let mut names = Self {
            declared: columns.iter().map(|it| it.name.clone()).collect(),
            buckets: vec![Vec::new(); (4 * columns.len()).next_power_of_two()],
            documents: Vec::new(),
        };
        for (column, Column { name, .. }) in columns.iter().enumerate() {
            // A spelling that could mean another column too means neither.
            let unless_ambiguous = |spelling: &str, likeness| {
                let is_twin =
                    |it: &Column| it.name.eq_ignore_ascii_case(spelling) && it.name != *name;
                if columns.iter().any(is_twin) {
                    Likeness::None
                } else {
                    likeness
                }
            };

            names.insert(Spelling {
                name: name.clone(),
                column,
                if_equal: Likeness::Exact,
                if_other_case: unless_ambiguous(name, Likeness::OtherCase),
            });
            if format == RecordFormat::Protobuf {
                let joined = name.replace('_', "");
                let likeness = unless_ambiguous(&joined, Likeness::WithoutUnderscores);
                names.insert(Spelling {
                    name: joined,
                    column,
                    if_equal: likeness,
                    if_other_case: likeness,
                });
            }
        }
        names
    }

    /// Reads a document, and puts each member of an object into the field of its column.
    #[inline]
    pub(super) fn fill<'a>(
        &self,
        text: &'a str,
        fields: &mut [Field<'a>],
        mut on_unknown: impl FnMut(&str),
    ) -> Result<RawJson<'a>> {
        // Most records have their fields in the order of the columns. A column's exact name fits no
        // other column, so these fields need no search.
        let mut expected = 0;
        let is_document = |name: &str| {
            !self.documents.is_empty()
                && self
                    .columns_of(name)
                    .any(|(column, _)| self.documents.contains(&column))
        };

        let scanned = RawJson::scan_with_documents(text, is_document, |name, value, document| {
            if self.declared.get(expected).is_some_and(|it| *it == name) {
                fields[expected] = Field {
                    document,
                    ..Field::exact(value)
                };
                expected += 1;
            } else if !self.assign(&name, value, document.as_ref(), fields) {
                on_unknown(&name);
            }
        });
        scanned.map_err(|error| misfit(format!("it is no JSON: {error}")))
    }

    /// Returns whether any column has this name.
    #[inline]
    pub(super) fn assign<'a>(
        &self,
        name: &str,
        value: RawJson<'a>,
        document: Option<&Json>,
        fields: &mut [Field<'a>],
    ) -> bool {
        let mut is_known = false;
        for (column, likeness) in self.columns_of(name) {
            is_known = true;
            if likeness >= fields[column].likeness {
                fields[column] = Field {
                    value,
                    document: document.cloned(),
                    likeness,
                };
            }
        }
        is_known
    }

    /// Takes the indexes and the names of a schema's fields. Returns the field of each column.
    pub(super) fn best_fields<'n>(
        &self,
        fields: impl Iterator<Item = (usize, &'n str)>,
    ) -> Vec<Option<usize>> {
        let mut best = vec![(Likeness::None, None); self.declared.len()];
        for (field, name) in fields {
            for (column, likeness) in self.columns_of(name) {
                if likeness >= best[column].0 {
                    best[column] = (likeness, Some(field));
                }
            }
        }
        best.into_iter().map(|(_, field)| field).collect()
    }

    pub(super) fn is_known(&self, name: &str) -> bool {
        self.columns_of(name).next().is_some()
    }

    #[inline]
    fn columns_of(&self, name: &str) -> impl Iterator<Item = (usize, Likeness)> {
        self.buckets[self.bucket(name)]
            .iter()
            .filter_map(move |spelling| {
                let likeness = if spelling.name == name {
                    spelling.if_equal
                } else if spelling.name.eq_ignore_ascii_case(name) {
                    spelling.if_other_case
                } else {
                    Likeness::None
                };
                (likeness != Likeness::None).then_some((spelling.column, likeness))
            })
    }

    fn insert(&mut self, spelling: Spelling) {
        let bucket = self.bucket(&spelling.name);
        self.buckets[bucket].push(spelling);
    }

    #[inline]
    fn bucket(&self, name: &str) -> usize {
        const LOWER_CASE_BIT: u8 = 0x20;

        let mix = |hash: usize, byte: u8| hash.wrapping_mul(9) ^ usize::from(byte | LOWER_CASE_BIT);
        name.bytes().fold(0, mix) & (self.buckets.len() - 1)
    }
}
