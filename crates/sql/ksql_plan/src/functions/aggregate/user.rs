//! The aggregations of CREATE AGGREGATE, and of FILTER.
use super::{Aggregation, Merge, Result, Step, field};
use crate::{
    eval::{Cast, Program, Scope, Scratch, cast, compile_body},
    text::{Definition, Error, Implementation, SqlType},
};
use schema::data::Value;
use std::{cell::RefCell, sync::Arc};

thread_local! {
    /// It only caches patterns: aggregates use neither the clock nor random values.
    static SCRATCH: RefCell<Scratch> = RefCell::new(Scratch::new(0, 0).strict());
}

/// The stored state is NULL before the first row, and then a struct around the user's state, which
/// can be NULL itself.
struct Programs {
    steps: Vec<(&'static str, Program)>,
    casts: Vec<Cast>,
}

impl Programs {
    fn get(&self, step: &str) -> Option<&Program> {
        self.steps
            .iter()
            .find(|(known, _)| *known == step)
            .map(|(_, program)| program)
    }

    fn run(&self, step: &str, inputs: &[Value]) -> Result<Value> {
        let program = self
            .get(step)
            .ok_or_else(|| format!("the aggregate has no {step}"))?;
        SCRATCH.with_borrow_mut(|scratch| program.run(inputs, scratch))
    }

    fn state(&self, stored: Value) -> Result<Value> {
        match stored {
            Value::Struct(fields) => Ok(fields.into_iter().next().unwrap_or_default()),
            _ => self.run("INITIAL", &[]),
        }
    }

    fn next(&self, step: &str, inputs: &[Value]) -> Result<Value> {
        Ok(Value::Struct(
            [self.run(step, inputs)?].into_iter().collect(),
        ))
    }

    fn change(&self, step: &str, stored: Value, arguments: &[Value]) -> Result<Value> {
        if arguments.iter().any(Value::is_null) {
            return Ok(stored);
        }
        let mut inputs = Vec::with_capacity(1 + arguments.len());
        inputs.push(self.state(stored)?);
        for (cast, argument) in self.casts.iter().zip(arguments) {
            inputs.push(cast(argument.clone())?);
        }
        self.next(step, &inputs)
    }
}

/// Compiles an aggregate for arguments of these types.
pub(crate) fn of_user(
    definition: &Arc<Definition>,
    kinds: &[Option<SqlType>],
    scope: &Scope<'_>,
) -> std::result::Result<Aggregation, Error> {
    let Implementation::Aggregate { state, steps } = &definition.implementation else {
        return Err(Error::new(format!(
            "{} is not an aggregate function",
            definition.name
        )));
    };

    let mut programs = Programs {
        steps: Vec::new(),
        casts: Vec::new(),
    };
    for (step, body) in steps {
        let inputs = Definition::inputs_of(step, state, &definition.parameters);
        let returns = if *step == "RESULT" {
            &definition.returns
        } else {
            state
        };
        let program =
            compile_body(definition, body, (&inputs, returns), scope).map_err(|error| Error {
                message: format!("{step}: {}", error.message),
                ..error
            })?;
        programs.steps.push((*step, program));
    }

    for (kind, parameter) in kinds.iter().zip(&definition.parameters) {
        let from = kind.as_ref().unwrap_or(&parameter.kind);
        let to = &parameter.kind;
        programs.casts.push(
            cast(from, to)
                .ok_or_else(|| Error::new(format!("Cast of {from} to {to} is not supported")))?,
        );
    }

    let programs = Arc::new(programs);
    let change = |step: &'static str| -> Step {
        let programs = Arc::clone(&programs);
        Box::new(move |stored, arguments, _| programs.change(step, stored, arguments))
    };
    let merging = Arc::clone(&programs);
    let finishing = Arc::clone(&programs);
    let merge: Merge = Box::new(move |left, right| match (left, right) {
        (Value::Null, only) | (only, Value::Null) => Ok(only),
        (left, right) => merging.next("MERGE", &[merging.state(left)?, merging.state(right)?]),
    });
    Ok(Aggregation {
        state: SqlType::Struct([field("STATE", state.clone())].into()),
        result: definition.returns.clone(),
        start: Value::Null,
        add: change("ADD"),
        undo: programs.get("REMOVE").map(|_| change("REMOVE")),
        merge,
        can_merge: programs.get("MERGE").is_some(),
        finish: Box::new(move |stored| {
            finishing.run("RESULT", &[finishing.state(stored.clone())?])
        }),
    })
}

impl Aggregation {
    /// Takes a condition before the other arguments, and skips the rows that do not meet it.
    #[must_use]
    pub fn filtered(self) -> Self {
        let filtered = |step: Step| -> Step {
            Box::new(move |state, arguments, sequence| match arguments {
                [Value::Boolean(true), rest @ ..] => step(state, rest, sequence),
                _ => Ok(state),
            })
        };
        Self {
            add: filtered(self.add),
            undo: self.undo.map(filtered),
            ..self
        }
    }
}
