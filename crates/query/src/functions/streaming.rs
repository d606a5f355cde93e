//! Calls the scalar functions of persistent queries, where PostgreSQL has none of that name.
use super::{Body, Call, Function, Pattern};
use crate::{Result, Type, Value, error::fail, plan::Expr};
use sql_plan::{
    eval::{Program, Scope, compile},
    functions::Functions,
    text::{Field, parse_expression},
};
use std::sync::Arc;

pub(crate) fn find(functions: &Functions, name: &str, arguments: &[Expr]) -> Option<Function> {
    let upper = name.to_ascii_uppercase();
    functions.get(&upper).filter(|function| !function.is_aggregate() && !function.is_table())?;
    let names: Vec<_> = (0..arguments.len()).map(|index| format!("A{index}")).collect();
    let field = |(name, argument): (&String, &Expr)| Field {
        name: name.clone(),
        kind: argument.kind.to_sql(argument.modifier),
    };
    let columns: Vec<_> = names.iter().zip(arguments).map(field).collect();
    let call = parse_expression(&format!("{upper}({})", names.join(", "))).ok()?;
    let program = compile(&call, &Scope::new(&columns, functions)).ok()?;
    Some(Function {
        name: name.to_owned(),
        parameters: vec![Pattern::Any],
        arity: arguments.len()..=arguments.len(),
        results: vec![("", Pattern::Exact(Type::of(program.kind.as_ref()?).0))],
        returns_rows: false,
        body: Body::Streaming(Arc::new(program)),
    })
}

/// A failure is an error here, and not NULL as in a persistent query.
pub(super) fn run(program: &Program, call: &Call<'_>) -> Result<Value> {
    let row: Vec<_> =
        (0..call.len()).map(|index| call[index].to_sql(call.kind(index), call.zone())).collect();
    let mut scratch = call.session.scratch.borrow_mut();
    let value = program.evaluate(&row, &mut scratch, &"the call failed");
    if let Some(entry) = scratch.log.pop() {
        fail!(DATA_EXCEPTION, "{}: {}", call.expr.function().name, entry.cause);
    }
    Ok(program.kind.as_ref().map(|kind| Value::from_sql(value, kind)).into())
}
