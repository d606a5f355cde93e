//! Calls the scalar functions of ksqlDB's dialect, where PostgreSQL has none of that name.
use super::{Body, Call, Function, Pattern};
use crate::{Result, Value, plan::Expr};
use sql_values::guest::{self, Argument, GuestFunction, GuestFunctions};
use std::sync::Arc;

/// Whether a user's function of this name comes before PostgreSQL's. Users could call their own
/// before these were built in.
pub(crate) fn hides_built_in(name: &str) -> bool {
    name.starts_with("jsonb_path_")
        || matches!(
            name,
            "jsonb_insert" | "sha256" | "sha384" | "sha512" | "to_number" | "verify_hmac"
        )
}

/// Returns the overload of a function that accepts these arguments.
pub(crate) fn find(
    functions: &dyn GuestFunctions,
    name: &str,
    arguments: &[Expr],
) -> Option<Function> {
    let found = functions.overload_for(name, &types_of(arguments));
    found.map(as_function)
}

/// Returns a user's function whose name in a stored plan carries its definition.
pub(super) fn find_pinned(name: &str, arguments: &[Expr]) -> Option<Function> {
    let found = guest::built_in().pinned_overload_for(name, &types_of(arguments));
    found.map(as_function)
}

fn types_of(arguments: &[Expr]) -> Vec<Argument> {
    let type_of = |it: &Expr| Argument {
        kind: it.kind,
        modifier: it.modifier,
    };
    arguments.iter().map(type_of).collect()
}

fn as_function(function: GuestFunction) -> Function {
    let casts = function.casts.iter();
    Function {
        name: function.name.clone(),
        parameters: casts
            .map(|cast| cast.map_or(Pattern::Any, Pattern::Exact))
            .collect(),
        arity: function.casts.len()..=function.casts.len(),
        results: vec![("", Pattern::Exact(function.returns))],
        returns_rows: false,
        body: Body::Guest(Arc::new(function)),
    }
}

pub(super) fn run(function: &GuestFunction, call: &Call<'_>) -> Result<Value> {
    let arguments: Vec<_> = (0..call.len())
        .map(|index| call[index].to_sql(call.kind(index), call.zone()))
        .collect();

    // One call of a user's function can take long.
    call.session.environment.check_interrupt()?;

    let mut state = call.session.guest_state.borrow_mut();
    let state = state.get_or_insert_with(|| {
        let now_micros = call.session.options.now_micros;
        function.program.new_state(now_micros, call.random())
    });
    function.program.run(&arguments, state)
}
