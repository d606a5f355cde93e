//! Puts the body of a user's function in the place of its call. So a stored plan has a copy of it.
use super::{Binder, MAX_DEPTH, coercion::kinds, scope::Scope};
use crate::{
    Error, Result, SqlState, Type, Value,
    data::{NO_MODIFIER, cast},
    definition::SqlFunction,
    error::fail,
    functions::Function,
    plan::{Expr, Op},
    syntax::{
        parse_function_body,
        tree::{Form, Node},
    },
};
use std::sync::Arc;

/// What a call adds to the depth, which also ends a recursion.
const CALL_DEPTH: usize = 10;

/// Nested calls multiply their arguments, which would use up the limit of a statement.
const MAX_COPIED_NODES: usize = 10_000;

impl Binder<'_> {
    /// Returns `None` if no function of PostgreSQL's dialect takes these arguments.
    pub(super) fn inlined_call(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        let in_ksql = self.catalog.streaming_functions();
        if !in_ksql.has(name) || self.catalog.sql_functions(name).is_empty() {
            return self.inline(name, arguments);
        }

        // A function of both dialects keeps the calls that only ksqlDB's can plan. That copies no
        // argument, and has other rules for overloads.
        if arguments.iter().map(Expr::size).sum::<usize>() > MAX_COPIED_NODES {
            return Ok(None);
        }
        match self.inline(name, arguments) {
            Err(error) if error.code() != SqlState::QUERY_CANCELED => Ok(None),
            outcome => outcome,
        }
    }

    fn inline(&mut self, name: &str, arguments: &[Expr]) -> Result<Option<Expr>> {
        let catalog = self.catalog;
        let given = kinds(arguments);
        let mut functions = catalog.sql_functions(name.strip_prefix("public.").unwrap_or(name));
        functions.retain(|function| accepts(function, &given));
        if functions.is_empty() {
            return Ok(None);
        }

        let overloads = Vec::from_iter(functions.iter().map(|it| Arc::new(Function::of_user(it))));
        let call = self.resolve(name, &overloads, arguments.to_vec())?;
        let chosen = kinds(&call.operands);
        let function = functions
            .iter()
            .find(|it| it.parameter_types() == chosen)
            .expect("the arguments have the types of one overload");

        // A position in the body means nothing in the caller's text.
        let mut body = self.function_body(function).map_err(|error| {
            Error::new(error.code(), error.message())
                .with_hint(format!("This is in the body of the function {name}."))
        })?;

        let mut uses = vec![0; arguments.len()];
        self.substitute(&mut body, &call, &mut uses)?;
        for (argument, _) in call
            .operands
            .iter()
            .zip(&uses)
            .filter(|(_, count)| **count == 0)
        {
            body = with_rows_of(argument, body);
        }
        if height(&body) + self.depth > MAX_DEPTH {
            fail!(
                STATEMENT_TOO_COMPLEX,
                "the call of {name} is nested more than {MAX_DEPTH} levels deep"
            );
        }

        if arguments
            .iter()
            .zip(uses)
            .any(|(argument, count)| count > 1 && argument.is_volatile())
        {
            fail!(
                FEATURE_NOT_SUPPORTED,
                "{name} uses a volatile argument twice; compute that in a subquery"
            );
        }

        self.program
            .inlined_functions
            .insert(function.name.to_ascii_uppercase());
        Ok(Some(body))
    }

    /// A second binder continues the limits, and knows no name but those of the parameters.
    fn function_body(&mut self, function: &SqlFunction) -> Result<Expr> {
        if self.depth + CALL_DEPTH >= MAX_DEPTH {
            fail!(
                STATEMENT_TOO_COMPLEX,
                "a function is recursive, or nested too deeply"
            );
        }

        let mut node = parse_function_body(&function.body)?;
        number_parameters(&mut node, function)?;

        let parameters = function.parameter_types();
        let mut inner = Binder {
            scopes: vec![Scope::default()],
            expression_count: self.expression_count,
            depth: self.depth + CALL_DEPTH,
            omits_same_type_casts: self.omits_same_type_casts,
            ..Binder::new(&parameters, self.catalog, self.options)
        };
        let mut body = inner.scalar(&node, "the body of a function")?;
        self.expression_count = inner.expression_count;
        self.program
            .inlined_functions
            .append(&mut inner.program.inlined_functions);

        let returns = function.returns;
        if !cast::is_assignable(body.kind, returns) {
            fail!(
                DATATYPE_MISMATCH,
                "the function returns {returns}, but its body has the type {}",
                body.kind
            );
        }
        inner.coerce(&mut body, returns)?;
        if body.modifier != NO_MODIFIER {
            body = Expr::new(Op::Cast, vec![body], returns);
        }

        Ok(if function.is_strict {
            strict(body, &parameters)
        } else {
            body
        })
    }

    /// Replaces the parameters of a body, and counts how often each is used.
    fn substitute(&mut self, body: &mut Expr, call: &Expr, uses: &mut [usize]) -> Result<()> {
        if let Op::Parameter(index) = body.op {
            uses[index] += 1;
            *body = self.copy(&call.operands[index])?;
            return Ok(());
        }

        body.at = call.at;
        body.operands
            .iter_mut()
            .try_for_each(|operand| self.substitute(operand, call, uses))
    }
}

fn accepts(function: &SqlFunction, given: &[Type]) -> bool {
    let wanted = function.parameter_types();
    wanted.len() == given.len()
        && given
            .iter()
            .zip(wanted)
            .all(|(from, to)| cast::is_implicit(*from, to))
}

fn number_parameters(node: &mut Node, function: &SqlFunction) -> Result<()> {
    match &node.form {
        Form::Name(path) if let [name] = &path[..] => {
            if let Some(index) = function
                .parameters
                .iter()
                .position(|(known, _)| known == name)
            {
                node.form = Form::Parameter(index);
            }
        }
        Form::Parameter(index) if *index >= function.parameters.len() => {
            fail!(UNDEFINED_PARAMETER, "there is no parameter ${}", index + 1);
        }
        Form::Subquery(..) => fail!(
            FEATURE_NOT_SUPPORTED,
            "a function cannot have a subquery; use a view"
        ),
        _ => {}
    }

    node.operands
        .iter_mut()
        .try_for_each(|operand| number_parameters(operand, function))
}

/// Returns NULL in the place of a body if any parameter is NULL.
fn strict(body: Expr, parameters: &[Type]) -> Expr {
    let returns = body.kind;
    let mut branches = Vec::new();
    for (index, kind) in parameters.iter().enumerate() {
        let parameter = Expr::new(Op::Parameter(index), Vec::new(), *kind);
        branches.push(Expr::new(Op::IsNull, vec![parameter], Type::Bool));
        branches.push(Expr::constant(Value::Null, returns));
    }

    branches.push(body);
    Expr::new(Op::Case, branches, returns)
}

/// Keeps an argument that the body does not use, if it decides how many rows the query has.
fn with_rows_of(argument: &Expr, body: Expr) -> Expr {
    if argument
        .find(&|it| it.is_aggregate() || it.returns_rows())
        .is_none()
    {
        return body;
    }

    let is_null = |operand| Expr::new(Op::IsNull, vec![operand], Type::Bool);
    let never = is_null(is_null(argument.clone()));
    let returns = body.kind;
    Expr::new(
        Op::Case,
        vec![never, Expr::constant(Value::Null, returns), body],
        returns,
    )
}

fn height(expr: &Expr) -> usize {
    1 + expr.operands.iter().map(height).max().unwrap_or(0)
}
