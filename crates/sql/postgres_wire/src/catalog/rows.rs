//! Builds and scans the rows of a system relation.
use super::relations::is_system_view;
use query::{Condition, Constraint, Result, Scan, ScanRequest, Table, Type, Value, Zone};
use std::sync::Arc;

pub(super) type SharedRows = Arc<Vec<Vec<Value>>>;

/// What can be the value of a column.
pub(super) trait Cell {
    fn value(&self) -> Value;
}

macro_rules! cells {
    ($($($kind:ty),+ => |$it:ident| $value:expr;)+) => {
        $($(impl Cell for $kind {
            fn value(&self) -> Value {
                let $it = self;
                $value
            }
        })+)+
    };
}

cells! {
    i16, i32, u32 => |it| Value::Int((*it).into());
    usize => |it| Value::Int(*it as i64);
    Option<i32> => |it| it.map(i64::from).into();
    bool => |it| Value::Bool(*it);
    &str, String => |it| Value::text(it);
    Value => |it| it.clone();
}

/// A column that a row does not name is false or NULL. In a table, a number is 0.
pub(super) struct RowBuilder<'a> {
    table: &'a Table,
    template: Vec<Value>,
    variables: Vec<usize>,
    rows: Vec<Vec<Value>>,
}

impl<'a> RowBuilder<'a> {
    pub(super) fn new(table: &'a Table) -> Self {
        let template = table.columns.iter().map(|column| match column.kind {
            Type::Bool => false.into(),
            _ if is_system_view(table) => Value::Null,
            _ if column.name == "tableoid" => table.oid.value(),
            Type::Int2 | Type::Int4 | Type::Oid | Type::Xid => Value::Int(0),
            Type::Char => "".into(),
            Type::RegProc => Value::object(0, "-"),
            _ => Value::Null,
        });
        Self {
            table,
            template: template.collect(),
            variables: Vec::new(),
            rows: Vec::new(),
        }
    }

    /// Names the columns of [`add`](Self::add). `NAME=VALUE` is the same in all further rows.
    pub(super) fn columns(&mut self, names: &str) -> &mut Self {
        self.variables.clear();
        for word in names.split_whitespace() {
            let (name, constant) = word
                .split_once('=')
                .map_or((word, None), |(name, value)| (name, Some(value)));
            let index = self
                .table
                .columns
                .iter()
                .position(|it| it.name == name)
                .expect("the relation has the column");

            match constant
                .map(|text| Value::parse(text, self.table.columns[index].kind, &Zone::utc()))
            {
                Some(value) => {
                    self.template[index] = value.expect("the constant has the column's type");
                }
                None => self.variables.push(index),
            }
        }
        self
    }

    pub(super) fn add(&mut self, cells: &[&dyn Cell]) {
        assert_eq!(
            cells.len(),
            self.variables.len(),
            "each named column has a value"
        );
        let mut row = self.template.clone();
        self.variables
            .iter()
            .zip(cells)
            .for_each(|(index, cell)| row[*index] = cell.value());
        self.rows.push(row);
    }

    pub(super) fn finish(self) -> SharedRows {
        Arc::new(self.rows)
    }
}

pub(super) struct CatalogScan {
    rows: SharedRows,
    request: ScanRequest,
    position: usize,
}

impl CatalogScan {
    pub(super) fn new(rows: SharedRows, request: &ScanRequest) -> Self {
        Self {
            rows,
            request: request.clone(),
            position: 0,
        }
    }
}

impl Scan for CatalogScan {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        for found in &self.rows[self.position..] {
            self.position += 1;
            let excludes = |Constraint { column, condition }: &Constraint| matches!((condition, &found[*column]), (Condition::In(all), value @ Value::Int(_)) if !all.contains(value));
            if !self.request.constraints.iter().any(excludes) {
                self.request
                    .columns
                    .iter()
                    .for_each(|index| row[*index] = found[*index].clone());
                return Ok(true);
            }
        }
        Ok(false)
    }
}
