//! How a topic is read for which nobody has declared a source.
use super::{RecordFormat, TopicSource, reader_schema::ReaderColumn};
use serde::{Deserialize, Serialize};

/// A topic with the columns that were inferred at one moment. A materialized view stores a copy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UndeclaredTopic {
    /// The source that has a column for each field of the values.
    pub fields: TopicSource,
    /// One for each column of the topic's table.
    pub places: Vec<Place>,
    pub rows: RowRule,
}

/// Where in a record a column is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Place {
    /// The column of [`UndeclaredTopic::fields`] with this index.
    Field(usize),
    Key,
    Time,
    Partition,
    Offset,
    Headers,
    IsDeleted,
    Value,
}

/// Which records are rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RowRule {
    /// Each is one, and what does not fit is NULL. The schema `topics` has this rule.
    AllRecords,
    /// Those that have a value, as in a source. A value or a field that does not fit is an error.
    /// A topic's bare name has this rule.
    ReadableValues,
}

/// How a column is read, without the indexes that other columns shift.
#[derive(PartialEq)]
pub enum ColumnReading<'a> {
    Field {
        name: &'a str,
        reader: Option<&'a ReaderColumn>,
    },
    Key(RecordFormat),
    Part(Place),
}

impl UndeclaredTopic {
    /// Whether both have a row for the same records, whatever their columns are.
    pub fn has_same_records(&self, other: &Self) -> bool {
        self.fields.topic == other.fields.topic
            && self.fields.format == other.fields.format
            && self.rows == other.rows
    }

    /// Returns how these columns of its table are read.
    pub fn readings(&self, columns: &[usize]) -> Vec<ColumnReading<'_>> {
        let reading = |column: &usize| match self.places[*column] {
            Place::Field(index) => {
                let name = self.fields.description.columns[index].name.as_str();
                let schema = self.fields.reader_schema.as_ref();
                let reader = schema.and_then(|it| it.columns.get(name));
                ColumnReading::Field { name, reader }
            }
            Place::Key => ColumnReading::Key(self.fields.key_format),
            part => ColumnReading::Part(part),
        };
        columns.iter().map(reading).collect()
    }
}
