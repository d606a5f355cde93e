//! Compiles and runs a scalar function of this dialect for a query in PostgreSQL's.
use super::{KsqlType, KsqlValue};
use crate::{
    eval::{Program, Scope, Scratch, compile},
    functions::{Functions, Parameter, ParameterType},
    text::{Call, Expression, Field, Location, SqlType},
};
use schema::data::Value as Datum;
use sql_values::{
    Result, Type, Value, fail,
    guest::{
        self, Argument, GuestFunction, GuestFunctions, GuestProgram, GuestState, UserFunction,
    },
};
use std::sync::Arc;

/// Lets the queries and the stored plans of this process call the built-in functions.
pub fn install() {
    guest::install(Functions::built_in());
}

impl GuestFunctions for Functions {
    fn has(&self, name: &str) -> bool {
        self.get(&name.to_ascii_uppercase()).is_some()
    }

    /// A literal or parameter without a type is tried as text, and then with the type that each
    /// overload declares.
    fn overload_for(&self, name: &str, arguments: &[Argument]) -> Option<GuestFunction> {
        let function = self
            .get(&name.to_ascii_uppercase())
            .or(self.get(name))
            .filter(|it| !it.is_aggregate() && !it.is_table())?;

        // This dialect compiles expressions over a row. Here, that row holds the arguments.
        let columns = (0..arguments.len()).map(|index| Expression::Column {
            source: None,
            name: column_name(index),
            at: Location::default(),
        });
        let call = call_of(&function.name, columns.collect());

        // The first attempt declares no parameter types.
        let declared = function.forms.iter();
        let declared = declared.map(|form| form.signature.parameters.as_slice());
        std::iter::once(&[][..])
            .chain(declared)
            .find_map(|declared| {
                let (columns, casts) = typed_columns(arguments, declared);
                let program = compile(&call, &Scope::new(&columns, self)).ok()?;

                Some(GuestFunction {
                    name: name.to_owned(),
                    casts,
                    returns: Type::of(program.kind.as_ref()?).0,
                    user: self.pin(&function.name).map(user_function),
                    program: Box::new(CompiledCall {
                        name: name.to_owned(),
                        program,
                    }),
                })
            })
    }

    fn pinned_overload_for(&self, name: &str, arguments: &[Argument]) -> Option<GuestFunction> {
        let (name, functions) = Self::unpin(name)?;
        functions.overload_for(&name.to_ascii_lowercase(), arguments)
    }
}

fn column_name(index: usize) -> String {
    format!("A{index}")
}

fn call_of(name: &str, arguments: Vec<Expression>) -> Expression {
    Expression::Call(Call {
        name: name.to_owned(),
        arguments,
        at: Location::default(),
    })
}

fn user_function(pinned_name: String) -> UserFunction {
    let call = call_of(&pinned_name, Vec::new());
    UserFunction {
        definitions: call.definitions().into_iter().map(|it| it.name).collect(),
        reads_clock: call.reads_clock(),
        is_volatile: call.is_volatile(),
        pinned_name,
    }
}

/// Returns a column for each argument, and the type to which the binder must cast that argument.
fn typed_columns(
    arguments: &[Argument],
    declared: &[Parameter],
) -> (Vec<Field>, Vec<Option<Type>>) {
    let column = |(index, argument): (usize, &Argument)| {
        let declared = declared.get(index).and_then(|it| exact_type(&it.kind));
        let (kind, cast) = match (argument.kind, declared) {
            (Type::Unknown, Some(kind)) if Type::of(&kind).0 != Type::Jsonb => {
                let (cast, _) = Type::of(&kind);
                (kind, Some(cast))
            }
            (Type::Numeric, Some(kind @ SqlType::Decimal { .. })) => (kind, None),
            _ => (argument.kind.to_sql(argument.modifier), None),
        };

        let name = column_name(index);
        (Field { name, kind }, cast)
    };
    arguments.iter().enumerate().map(column).unzip()
}

fn exact_type(parameter: &ParameterType) -> Option<SqlType> {
    match parameter {
        ParameterType::Exactly(kind) => Some(kind.clone()),
        ParameterType::Array(element) => Some(SqlType::Array(Arc::new(exact_type(element)?))),
        _ => None,
    }
}

struct CompiledCall {
    name: String,
    program: Program,
}

impl GuestProgram for CompiledCall {
    fn new_state(&self, now_micros: i64, seed: u64) -> GuestState {
        Box::new(Scratch::new(now_micros / 1000, seed))
    }

    /// A failure is an error here, and not NULL as in a persistent query.
    fn run(&self, arguments: &[Datum], state: &mut GuestState) -> Result<Value> {
        let scratch: &mut Scratch = state.downcast_mut().expect("`new_state` has made it");
        let value = self
            .program
            .evaluate(arguments, scratch, &"the call failed");
        if let Some(entry) = scratch.log.pop() {
            fail!(DATA_EXCEPTION, "{}: {}", self.name, entry.cause);
        }

        let kind = self.program.kind.as_ref();
        Ok(kind.map(|kind| Value::from_sql(value, kind)).into())
    }
}
