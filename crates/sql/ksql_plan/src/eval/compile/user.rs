//! Calls of the functions of users.
//!
//! A body is compiled with its parameters as the only columns, and runs with the arguments as its
//! row. So each argument is computed once, and no name of the caller is captured.
use super::{Program, Result, Scope, compile};
use crate::{
    eval::Scratch,
    functions::{Argument, Function, Functions, Linker, new_linker},
    text::{Call, Definition, Error, Expression, Field, Implementation, SqlType},
};
use schema::data::Value;
use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Maximum number of nodes in all bodies that one call expands to.
const MAX_NODES: usize = 10_000;
/// Maximum height of their tree. Each level takes room on the stack.
const MAX_HEIGHT: usize = 200;
/// What a call adds to the height.
const CALL_HEIGHT: usize = 4;

/// The bodies around an expression.
#[derive(Clone, Debug, Default)]
pub(super) struct Expansion {
    callers: Vec<Arc<Definition>>,
    height: usize,
    nodes: Arc<AtomicUsize>,
    linker: Arc<OnceLock<Option<Box<dyn Linker>>>>,
}

impl Expansion {
    fn enter(&self, definition: &Arc<Definition>, body: &Expression) -> Result<Self> {
        let mut inner = self.clone();
        inner.callers.push(Arc::clone(definition));
        if self
            .callers
            .iter()
            .any(|caller| Arc::ptr_eq(caller, definition))
        {
            let names: Vec<&str> = inner.callers.iter().map(|it| it.name.as_str()).collect();
            return Err(Error::new(format!(
                "A function cannot be recursive: {}.",
                names.join(" calls ")
            )));
        }

        if self.callers.is_empty() {
            inner.nodes = Arc::default();
        }
        inner.height += CALL_HEIGHT + height(body);

        let nodes = body.parts().len();
        if inner.nodes.fetch_add(nodes, Relaxed) + nodes > MAX_NODES || inner.height > MAX_HEIGHT {
            let name = &inner.callers[0].name;
            let message =
                format!("{name} expands to more than {MAX_NODES} nodes or {MAX_HEIGHT} levels.");
            return Err(
                Error::new(message).advise("Pass repeated parts as arguments, or use WebAssembly.")
            );
        }
        Ok(inner)
    }
}

fn height(expression: &Expression) -> usize {
    let mut highest = 0;
    expression.children(&mut |child| highest = highest.max(height(child)));
    highest + 1
}

/// Compiles a call. The arguments use the functions of `scope`, and the body uses `functions`.
pub(super) fn call(
    call: &Call,
    function: &Function,
    functions: &Functions,
    scope: &Scope<'_>,
) -> Result<Program> {
    let programs: Vec<Program> = call
        .arguments
        .iter()
        .map(|it| compile(it, scope))
        .collect::<Result<_>>()?;
    let arguments: Vec<_> = programs
        .iter()
        .map(|it| it.kind.clone().map_or(Argument::Null, Argument::Value))
        .collect();
    let found = function
        .overload(&arguments)
        .map_err(|message| Error::new(message).at(call.at))?;
    let definition = found
        .form
        .form()
        .definition()
        .ok_or_else(|| Error::new(function.rejects(&arguments)))?;
    let mut runs = Vec::new();
    for (program, parameter) in programs.into_iter().zip(&definition.parameters) {
        runs.push(program.cast_to(&parameter.kind)?.run);
    }

    let body = compile_definition(
        definition,
        &Scope {
            functions,
            ..scope.clone()
        },
    )
    .map_err(|error| Error {
        at: call.at.0,
        ..error
    })?
    .run;

    let what = format!("Error in {}", function.name);
    let run = move |row: &[Value], scratch: &mut Scratch| {
        scratch.budget.check_turnover()?;
        let mark = scratch.budget.mark();
        let mut values = Vec::with_capacity(runs.len());
        for run in &runs {
            let value = run(row, scratch)?;
            scratch.budget.hold(&value)?;
            values.push(value);
        }
        let outer = std::mem::take(&mut scratch.parameters);
        let result = body(&values, scratch);
        scratch.parameters = outer;
        scratch.budget.release(mark);
        result.or_else(|error| scratch.recover(&what, error))
    };
    Ok(Program {
        kind: Some(definition.returns.clone()),
        constant: false,
        run: Box::new(run),
    })
}

/// Compiles a scalar function, for a row of its arguments.
pub(crate) fn compile_definition(
    definition: &Arc<Definition>,
    scope: &Scope<'_>,
) -> Result<Program> {
    if let Implementation::Sql(body) = &definition.implementation {
        return compile_body(
            definition,
            body,
            (&definition.parameters, &definition.returns),
            scope,
        );
    }

    let (Some(linker), Some(export)) = (
        scope.expansion.linker.get_or_init(new_linker),
        definition.export(),
    ) else {
        return Err(Error::new(format!(
            "{} needs WebAssembly, which this program does not run.",
            definition.name
        )));
    };

    let function = linker.link(definition, export);
    let run = move |arguments: &[Value], scratch: &mut Scratch| {
        if arguments.iter().any(Value::is_null) {
            Ok(Value::Null)
        } else {
            function(arguments, scratch)
        }
    };
    Ok(Program {
        kind: Some(definition.returns.clone()),
        constant: false,
        run: Box::new(run),
    })
}

/// Compiles one expression of a definition, for a row of `columns`.
pub(crate) fn compile_body(
    definition: &Arc<Definition>,
    body: &Expression,
    (columns, returns): (&[Field], &SqlType),
    scope: &Scope<'_>,
) -> Result<Program> {
    let expansion = scope.expansion.enter(definition, body)?;
    let program = compile(
        body,
        &Scope {
            columns,
            parameters: Vec::new(),
            expansion,
            ..scope.clone()
        },
    )?;

    if let Some(kind) = program
        .kind
        .as_ref()
        .filter(|kind| !is_assignable(kind, returns))
    {
        let message = format!(
            "{} must return {returns}, but its expression is of type {kind}.",
            definition.name
        );
        return Err(Error::new(message).advise("Change the declared type, or add a CAST."));
    }
    program.cast_to(returns)
}

fn is_assignable(from: &SqlType, to: &SqlType) -> bool {
    use SqlType as T;
    match (from, to) {
        (T::Integer, T::Bigint) | (T::Date, T::Timestamp) => true,
        (_, T::Double | T::Decimal { .. }) => from.is_numeric(),
        (T::Array(from), T::Array(to)) => is_assignable(from, to),
        (T::Map(from_key, from), T::Map(to_key, to)) => {
            is_assignable(from_key, to_key) && is_assignable(from, to)
        }
        (T::Struct(from), T::Struct(to)) => {
            let has = |to: &Field| {
                from.iter()
                    .any(|it| it.name == to.name && is_assignable(&it.kind, &to.kind))
            };
            from.len() == to.len() && to.iter().all(has)
        }
        _ => from == to,
    }
}
