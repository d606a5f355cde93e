//! Applies a planned statement to one row at a time.
//!
//! The statement scans a table that has just the given row. Its cursor stays open between rows, so
//! a subquery that does not depend on the row runs only once.
use crate::{
    Column, Cursor, Environment, Options, Result, Scan, ScanRequest, SpillSpace, Statement, Table,
    Type, Value,
};
use std::sync::{Arc, Mutex, PoisonError};

/// No table of a catalog has this OID.
const INPUT_OID: u32 = 0;

/// Returns the table from which a function reads its argument.
pub(crate) fn input_table(columns: Vec<Column>) -> Arc<Table> {
    Arc::new(Table {
        oid: INPUT_OID,
        schema: "pg_catalog".to_owned(),
        name: String::new(),
        columns,
        key: Vec::new(),
    })
}

/// Opens the functions of one execution.
pub(super) struct RowFunctions<'a> {
    pub parameters: &'a [Value],
    pub environment: &'a Arc<dyn Environment>,
    pub options: Options,
}

impl<'a> RowFunctions<'a> {
    pub(super) fn open(&mut self, statement: &'a Statement) -> RowFunction<'a> {
        // With one seed, two columns with the default `random()` would get equal values.
        self.options.seed = next_seed(self.options.seed);

        RowFunction {
            statement,
            // A default or a check has no parameters.
            parameters: &self.parameters[..statement.parameters().len()],
            environment: Arc::new(WithInput {
                input: Input::default(),
                rest: Arc::clone(self.environment),
            }),
            options: self.options.clone(),
            cursor: None,
        }
    }
}

pub(super) struct RowFunction<'a> {
    statement: &'a Statement,
    parameters: &'a [Value],
    environment: Arc<WithInput>,
    options: Options,
    cursor: Option<Cursor>,
}

impl RowFunction<'_> {
    pub(super) fn apply(&mut self, row: Vec<Value>) -> Result<Vec<Value>> {
        self.environment.input.replace(Some(row));
        if let Some(cursor) = &mut self.cursor
            && let Some(result) = cursor.next_row()?
        {
            return Ok(result);
        }

        // A plan that sorts rows for its subqueries has read ahead, and found the end.
        self.options.seed = next_seed(!self.options.seed);
        let environment = Arc::clone(&self.environment) as Arc<dyn Environment>;
        let cursor =
            self.statement
                .execute(self.parameters.to_vec(), environment, &self.options)?;
        let result = self.cursor.insert(cursor).next_row()?;
        Ok(result.expect("a function has a result for each row"))
    }

    /// Applies a function with one result.
    pub(super) fn value(&mut self, row: Vec<Value>) -> Result<Value> {
        Ok(self.apply(row)?.swap_remove(0))
    }
}

/// A step of Knuth's linear congruential generator.
fn next_seed(seed: u64) -> u64 {
    seed.wrapping_mul(6_364_136_223_846_793_005)
        .wrapping_add(1_442_695_040_888_963_407)
}

#[derive(Clone, Default)]
struct Input(Arc<Mutex<Option<Vec<Value>>>>);

impl Input {
    fn replace(&self, row: Option<Vec<Value>>) -> Option<Vec<Value>> {
        let mut slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut slot, row)
    }
}

impl Scan for Input {
    fn next(&mut self, row: &mut [Value]) -> Result<bool> {
        let Some(values) = self.replace(None) else {
            return Ok(false);
        };
        for (slot, value) in row.iter_mut().zip(values) {
            *slot = value;
        }
        Ok(true)
    }
}

struct WithInput {
    input: Input,
    rest: Arc<dyn Environment>,
}

impl Environment for WithInput {
    fn scan(&self, request: &ScanRequest) -> Result<Box<dyn Scan>> {
        if request.table.oid == INPUT_OID {
            return Ok(Box::new(self.input.clone()));
        }
        self.rest.scan(request)
    }

    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value> {
        self.rest.call(name, arguments)
    }

    fn resolve_object(&self, kind: Type, key: &Value) -> Result<Value> {
        self.rest.resolve_object(kind, key)
    }

    fn check_interrupt(&self) -> Result<()> {
        self.rest.check_interrupt()
    }

    fn reserve_memory(&self, bytes: usize) -> Result<()> {
        self.rest.reserve_memory(bytes)
    }

    fn spill_space(&self) -> Option<Arc<dyn SpillSpace>> {
        self.rest.spill_space()
    }
}
