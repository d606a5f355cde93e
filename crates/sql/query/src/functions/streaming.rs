//! Calls the scalar functions of persistent queries, where PostgreSQL has none of that name.
use super::{Body, Call, Function, Pattern};
use crate::{Result, Type, Value, error::fail, plan::Expr};
use sql_plan::{
    eval::{Program, Scope, compile},
    functions::{Functions, ParameterType},
    text::{self, Expression, Field, Location, SqlType},
};
use std::sync::Arc;

/// A compiled call.
pub(crate) struct StreamingCall {
    program: Program,
    /// For a user's function: its name with all definitions that it needs.
    pub pinned_name: Option<String>,
}

impl StreamingCall {
    /// Returns a call of the user's function, which tells what that depends on.
    pub(crate) fn pinned_call(&self) -> Option<Expression> {
        Some(Expression::Call(text::Call {
            name: self.pinned_name.clone()?,
            arguments: Vec::new(),
            at: Location::default(),
        }))
    }
}

/// Whether a user's function of this name comes before PostgreSQL's. Users could call their own
/// before these were built in.
pub(crate) fn hides_built_in(name: &str) -> bool {
    name.starts_with("jsonb_path_")
        || matches!(
            name,
            "jsonb_insert" | "sha256" | "sha384" | "sha512" | "to_number" | "verify_hmac"
        )
}

/// Returns an overload for these arguments, if persistent queries have a scalar function of this
/// name that accepts them.
///
/// A literal or parameter without a type is tried as text, and then with the type that each
/// overload declares.
pub(crate) fn find(functions: &Functions, name: &str, arguments: &[Expr]) -> Option<Function> {
    let function = functions
        .get(&name.to_ascii_uppercase())
        .or(functions.get(name))
        .filter(|it| !it.is_aggregate() && !it.is_table())?;

    // The other engine compiles expressions over a row. Here, that row holds the arguments.
    let names: Vec<_> = (0..arguments.len())
        .map(|index| format!("A{index}"))
        .collect();
    let at = Location::default();
    let columns = names.iter().map(|name| Expression::Column {
        source: None,
        name: name.clone(),
        at,
    });
    let call = Expression::Call(text::Call {
        name: function.name.clone(),
        arguments: columns.collect(),
        at,
    });

    // The first attempt declares no parameter types.
    let mut overloads = std::iter::once(&[][..]).chain(
        function
            .forms
            .iter()
            .map(|form| form.signature.parameters.as_slice()),
    );
    overloads.find_map(|declared| {
        let mut columns = Vec::new();
        let mut parameters = Vec::new();
        for (index, argument) in arguments.iter().enumerate() {
            let declared = declared
                .get(index)
                .and_then(|parameter| exact_type(&parameter.kind));
            let (kind, pattern) = argument_type(argument, declared);
            columns.push(Field {
                name: names[index].clone(),
                kind,
            });
            parameters.push(pattern);
        }

        let program = compile(&call, &Scope::new(&columns, functions)).ok()?;
        Some(Function {
            name: name.to_owned(),
            parameters,
            arity: arguments.len()..=arguments.len(),
            results: vec![("", Pattern::Exact(Type::of(program.kind.as_ref()?).0))],
            returns_rows: false,
            body: Body::Streaming(Arc::new(StreamingCall {
                program,
                pinned_name: functions.pin(&function.name),
            })),
        })
    })
}

/// Returns the type of an argument in the other engine, and the pattern to which the binder casts
/// it.
fn argument_type(argument: &Expr, declared: Option<SqlType>) -> (SqlType, Pattern) {
    match (argument.kind, declared) {
        (Type::Unknown, Some(kind)) if Type::of(&kind).0 != Type::Jsonb => {
            let (own_kind, _) = Type::of(&kind);
            (kind, Pattern::Exact(own_kind))
        }
        (Type::Numeric, Some(kind @ SqlType::Decimal { .. })) => (kind, Pattern::Any),
        _ => (argument.kind.to_sql(argument.modifier), Pattern::Any),
    }
}

fn exact_type(parameter: &ParameterType) -> Option<SqlType> {
    match parameter {
        ParameterType::Exactly(kind) => Some(kind.clone()),
        ParameterType::Array(element) => Some(SqlType::Array(Arc::new(exact_type(element)?))),
        _ => None,
    }
}

/// Evaluates the compiled call. A failure is an error here, and not NULL as in a persistent query.
pub(super) fn run(StreamingCall { program, .. }: &StreamingCall, call: &Call<'_>) -> Result<Value> {
    let row: Vec<_> = (0..call.len())
        .map(|index| call[index].to_sql(call.kind(index), call.zone()))
        .collect();

    // One call of a user's function can take long.
    call.session.environment.check_interrupt()?;
    let mut scratch = call.session.scratch.borrow_mut();
    let value = program.evaluate(&row, &mut scratch, &"the call failed");
    if let Some(entry) = scratch.log.pop() {
        fail!(
            DATA_EXCEPTION,
            "{}: {}",
            call.expr.function().name,
            entry.cause
        );
    }

    Ok(program
        .kind
        .as_ref()
        .map(|kind| Value::from_sql(value, kind))
        .into())
}
