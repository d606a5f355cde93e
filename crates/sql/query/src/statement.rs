//! Prepared statements and their cursors.
use crate::{
    Catalog, Column, Environment, Options, Result, Table, Type, Value, bind,
    error::fail,
    execute::{Execution, Rows},
    plan::{self, Program},
    syntax,
};
use std::{fmt, sync::Arc};

/// The stack that a thread needs to prepare and run the deepest query that is accepted.
pub const STACK_BYTES: usize = if cfg!(debug_assertions) {
    64 << 20
} else {
    16 << 20
};

/// Parses and plans one query. It reads no rows.
///
/// The types of parameters that are left out or [`Type::Unknown`] are inferred. Literals are read in the time zone
/// of `options`.
pub fn prepare(
    sql: &str,
    parameter_types: &[Type],
    catalog: &dyn Catalog,
    options: &Options,
) -> Result<Statement> {
    let (mut program, description) = bind::bind(
        &syntax::parse_query(sql)?,
        parameter_types,
        catalog,
        options,
    )?;
    plan::optimize(&mut program);
    Ok(Statement {
        program: Arc::new(program),
        description: Arc::new(description),
    })
}

/// A query that can run any number of times.
#[derive(Clone)]
pub struct Statement {
    program: Arc<Program>,
    description: Arc<bind::Description>,
}

impl Statement {
    /// Returns the columns of its result.
    pub fn columns(&self) -> &[Column] {
        &self.description.columns
    }

    /// Returns the types of its parameters.
    pub fn parameters(&self) -> &[Type] {
        &self.description.parameters
    }

    /// Returns the tables that it names.
    pub fn tables(&self) -> &[Arc<Table>] {
        &self.description.tables
    }

    /// Estimates the memory of its plan, without the text of long literals.
    pub fn memory_bytes(&self) -> usize {
        self.description.plan_bytes
    }

    /// Returns its plan, one step to a line.
    pub fn explain(&self) -> Vec<String> {
        self.program.explain()
    }

    /// Returns a cursor before the first row. The values must have the types of [`parameters`](Self::parameters).
    pub fn execute(
        &self,
        parameters: Vec<Value>,
        environment: Arc<dyn Environment>,
        options: &Options,
    ) -> Result<Cursor> {
        if parameters.len() != self.parameters().len() {
            fail!(
                UNDEFINED_PARAMETER,
                "the query has {} parameters, but {} were given",
                self.parameters().len(),
                parameters.len()
            );
        }
        let mut execution = Box::new(Execution::new(
            Arc::clone(&self.program),
            environment,
            options,
        ));
        execution.set_parameters(parameters, self.parameters())?;
        Ok(Cursor(Some((execution, None))))
    }
}

/// A running query. Its scans and its memory are released at its end, at an error, or when it is dropped.
pub struct Cursor(Option<(Box<Execution>, Option<Rows>)>);

impl Cursor {
    /// Returns the next row. There are none after an error.
    pub fn next_row(&mut self) -> Result<Option<Vec<Value>>> {
        let Some((mut execution, rows)) = self.0.take() else {
            return Ok(None);
        };
        let mut rows = rows.map_or_else(|| execution.start(), Ok)?;
        if !rows(&mut execution)? {
            return Ok(None);
        }
        let row = execution.result_row();
        self.0 = Some((execution, Some(rows)));
        Ok(Some(row))
    }
}

impl fmt::Debug for Statement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Statement").finish_non_exhaustive()
    }
}

impl fmt::Debug for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Cursor").finish_non_exhaustive()
    }
}
