//! Lets a plain Rust function with typed parameters be the body of a SQL function.
//!
//! The binder has already cast each argument to the type in the signature, so the adapter only
//! unwraps values. It does not compare the signature with the Rust parameters.
//!
//! | In the signature         | Rust parameter                                       |
//! |--------------------------|------------------------------------------------------|
//! | `text`, `bytea`, `bool`  | `&str`, `&[u8]`, `bool`                              |
//! | integers, timestamps     | `i64`                                                |
//! | floats, `numeric`        | `f64`, [`Numeric`]                                   |
//! | `interval`, `jsonb`      | [`Interval`], `&Json`                                |
//! | an array                 | `&[Value]`                                           |
//! | one of several types     | `&Value`, or [`Typed`] if the SQL type matters       |
//! | `type?`, or may be NULL  | `Option<_>`, which is `None` if omitted or NULL      |
//! | `type...`                | [`Variadic`]                                         |
//! | nothing                  | `&Call`, for limits, the time zone, the result type  |
use super::Call;
use crate::{Interval, Json, Result, Type, Value, plan::Expr};
use schema::data::Decimal;
use std::borrow::Cow;

/// Registers a function whose result is NULL if any argument is. It is not called in that case.
macro_rules! strict {
    ($function:path) => {
        $crate::functions::Body::Strict(|call| $crate::functions::adapter::run($function, call))
    };
}

/// Registers a function that handles NULL arguments itself.
macro_rules! called_on_null {
    ($function:path) => {
        $crate::functions::Body::CalledOnNull(|call| {
            $crate::functions::adapter::run($function, call)
        })
    };
}

/// Registers a strict function that returns an iterator of rows.
macro_rules! generator {
    ($function:path) => {
        $crate::functions::Body::Generator(|call| {
            $crate::functions::adapter::TypedFunction::invoke($function, call)
        })
    };
}

pub(super) use {called_on_null, generator, strict};

/// A `numeric` argument.
pub(super) type Numeric<'a> = Cow<'a, Decimal>;

/// An argument together with its SQL type, which the value alone does not tell.
#[derive(Clone, Copy)]
pub(super) struct Typed<'a> {
    pub value: &'a Value,
    pub kind: Type,
}

/// All remaining arguments.
#[derive(Clone, Copy)]
pub(super) struct Variadic<'a> {
    pub values: &'a [Value],
    operands: &'a [Expr],
}

impl<'a> Variadic<'a> {
    /// Returns all arguments of a call.
    pub(super) fn of(call: &Call<'a>) -> Self {
        Self {
            values: call.arguments,
            operands: &call.expr.operands,
        }
    }

    pub(super) fn at(self, index: usize) -> Typed<'a> {
        // An aggregate passes the arguments of all its rows, so the types repeat.
        Typed {
            value: &self.values[index],
            kind: self.operands[index % self.operands.len()].kind,
        }
    }

    pub(super) fn iter(self) -> impl Iterator<Item = Typed<'a>> {
        (0..self.values.len()).map(move |index| self.at(index))
    }
}

/// Calls a function with the arguments of `call`, and converts its result.
#[inline]
pub(super) fn run<'a, Parameters, R: IntoValue>(
    function: impl TypedFunction<'a, Parameters, R>,
    call: &'a Call<'a>,
) -> Result<Value> {
    function.invoke(call).into_value()
}

/// A Rust function whose parameters all implement [`Parameter`]. `Parameters` is their tuple.
pub(super) trait TypedFunction<'a, Parameters, R> {
    fn invoke(self, call: &'a Call<'a>) -> R;
}

impl<'a, F: FnOnce() -> R, R> TypedFunction<'a, (), R> for F {
    fn invoke(self, _: &'a Call<'a>) -> R {
        self()
    }
}

macro_rules! impl_typed_function {
    ($($parameter:ident),+) => {
        impl<'a, F, R, $($parameter),+> TypedFunction<'a, ($($parameter,)+), R> for F
        where
            F: FnOnce($($parameter),+) -> R,
            $($parameter: Parameter<'a>),+
        {
            #[inline]
            fn invoke(self, call: &'a Call<'a>) -> R {
                let mut next_index = 0;
                self($(take::<$parameter>(call, &mut next_index)),+)
            }
        }
    };
}

impl_typed_function!(P1);
impl_typed_function!(P1, P2);
impl_typed_function!(P1, P2, P3);
impl_typed_function!(P1, P2, P3, P4);
impl_typed_function!(P1, P2, P3, P4, P5);
impl_typed_function!(P1, P2, P3, P4, P5, P6);
impl_typed_function!(P1, P2, P3, P4, P5, P6, P7);

#[inline]
fn take<'a, P: Parameter<'a>>(call: &'a Call<'a>, next_index: &mut usize) -> P {
    let parameter = P::read(call, *next_index);
    *next_index += P::ARGUMENT_COUNT;
    parameter
}

/// A Rust type that a SQL function can take.
pub(super) trait Parameter<'a> {
    /// How many SQL arguments it stands for.
    const ARGUMENT_COUNT: usize = 1;

    /// Reads it from the arguments that begin at `index`.
    fn read(call: &'a Call<'a>, index: usize) -> Self;
}

macro_rules! impl_parameter {
    ($rust_type:ty, $unwrap:path) => {
        impl<'a> Parameter<'a> for $rust_type {
            #[inline]
            fn read(call: &'a Call<'a>, index: usize) -> Self {
                $unwrap(&call.arguments[index])
            }
        }
    };
}

impl_parameter!(bool, Value::is_true);
impl_parameter!(i64, Value::as_int);
impl_parameter!(f64, Value::as_float);
impl_parameter!(Numeric<'a>, Value::as_decimal);
impl_parameter!(Interval, Value::as_interval);
impl_parameter!(&'a str, Value::as_str);
impl_parameter!(&'a [u8], Value::as_bytes);
impl_parameter!(&'a Json, Value::as_json);
impl_parameter!(&'a [Value], Value::items);
impl_parameter!(&'a Value, std::convert::identity);

impl<'a> Parameter<'a> for &'a Call<'a> {
    const ARGUMENT_COUNT: usize = 0;

    #[inline]
    fn read(call: &'a Call<'a>, _: usize) -> Self {
        call
    }
}

impl<'a> Parameter<'a> for Typed<'a> {
    #[inline]
    fn read(call: &'a Call<'a>, index: usize) -> Self {
        Self {
            value: &call.arguments[index],
            kind: call.kind(index),
        }
    }
}

impl<'a> Parameter<'a> for Variadic<'a> {
    #[inline]
    fn read(call: &'a Call<'a>, index: usize) -> Self {
        Self {
            values: &call.arguments[index..],
            operands: &call.expr.operands[index..],
        }
    }
}

impl<'a, P: Parameter<'a>> Parameter<'a> for Option<P> {
    #[inline]
    fn read(call: &'a Call<'a>, index: usize) -> Self {
        match call.arguments.get(index) {
            None | Some(Value::Null) => None,
            Some(_) => Some(P::read(call, index)),
        }
    }
}

/// A Rust type that a SQL function can return. `None` becomes NULL.
pub(super) trait IntoValue {
    fn into_value(self) -> Result<Value>;
}

macro_rules! impl_into_value {
    ($rust_type:ty, $wrap:expr) => {
        impl IntoValue for $rust_type {
            #[inline]
            fn into_value(self) -> Result<Value> {
                Ok($wrap(self))
            }
        }
    };
}

impl_into_value!(bool, Value::Bool);
impl_into_value!(i64, Value::Int);
impl_into_value!(usize, |count: Self| Value::Int(count as i64));
impl_into_value!(f64, Value::Float);
impl_into_value!(Decimal, Value::numeric);
impl_into_value!(Interval, Value::Interval);
impl_into_value!(&str, Value::text);
impl_into_value!(String, Value::from);
impl_into_value!(Vec<u8>, |bytes: Self| Value::Bytes(bytes.into()));
impl_into_value!(Json, Value::Jsonb);
impl_into_value!(Vec<Value>, Value::array);
impl_into_value!(&Value, Value::clone);
impl_into_value!(Value, std::convert::identity);

impl<T: IntoValue> IntoValue for Option<T> {
    #[inline]
    fn into_value(self) -> Result<Value> {
        self.map_or(Ok(Value::Null), T::into_value)
    }
}

impl<T: IntoValue> IntoValue for Result<T> {
    #[inline]
    fn into_value(self) -> Result<Value> {
        self?.into_value()
    }
}
