//! The scalar functions of another dialect, which a query calls where PostgreSQL has none of that
//! name.
//!
//! A stored plan names such a function, and finds it again while the plan is deserialized. No
//! catalog is at hand then, so a process [`install`]s the other dialect's built-in functions once.
use crate::{Result, Type, Value};
use schema::data::Value as Datum;
use std::{any::Any, sync::OnceLock};

/// A table of functions.
pub trait GuestFunctions: Sync {
    /// Whether a function of any kind has this name.
    fn has(&self, name: &str) -> bool;

    /// Returns the overload of a scalar function that accepts these arguments.
    fn overload_for(&self, name: &str, arguments: &[Argument]) -> Option<GuestFunction>;

    /// Returns the same for a [`UserFunction::pinned_name`], or `None` for any other name.
    fn pinned_overload_for(&self, name: &str, arguments: &[Argument]) -> Option<GuestFunction>;
}

/// The type of an argument. A literal or a parameter can have [`Type::Unknown`].
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    /// Its type.
    pub kind: Type,
    /// Its type modifier.
    pub modifier: i32,
}

/// One overload, compiled for the arguments of one call.
#[expect(missing_debug_implementations, reason = "functions cannot be printed")]
pub struct GuestFunction {
    /// Its name in lower case.
    pub name: String,
    /// For each argument, the type to which it must be cast first, if any.
    pub casts: Vec<Option<Type>>,
    /// The type of its result.
    pub returns: Type,
    /// It is `None` for a built-in function.
    pub user: Option<UserFunction>,
    /// Computes it.
    pub program: Box<dyn GuestProgram>,
}

/// What a plan must know about a function that a user has created.
#[derive(Clone, Debug)]
pub struct UserFunction {
    /// Its name with all definitions that it needs. A stored plan has this name.
    pub pinned_name: String,
    /// The names of these definitions.
    pub definitions: Vec<String>,
    /// Whether it reads the clock or a random value.
    pub reads_clock: bool,
    /// Whether it calls a WebAssembly module that can give another result for the same row.
    pub is_volatile: bool,
}

/// The code of a [`GuestFunction`].
pub trait GuestProgram: Send + Sync {
    /// Returns the state that all calls of one execution share, such as caches.
    fn new_state(&self, now_micros: i64, seed: u64) -> GuestState;

    /// Computes one call. The arguments have passed through [`Value::to_sql`].
    fn run(&self, arguments: &[Datum], state: &mut GuestState) -> Result<Value>;
}

/// What [`GuestProgram::new_state`] returns.
pub type GuestState = Box<dyn Any + Send>;

static BUILT_IN: OnceLock<&'static dyn GuestFunctions> = OnceLock::new();

/// Sets what [`built_in`] returns. Only the first call has an effect.
pub fn install(functions: &'static dyn GuestFunctions) {
    BUILT_IN.get_or_init(|| functions);
}

/// Returns the installed functions. Before [`install`], there are none.
pub fn built_in() -> &'static dyn GuestFunctions {
    BUILT_IN.get().copied().unwrap_or(&NoFunctions)
}

struct NoFunctions;

impl GuestFunctions for NoFunctions {
    fn has(&self, _name: &str) -> bool {
        false
    }

    fn overload_for(&self, _name: &str, _arguments: &[Argument]) -> Option<GuestFunction> {
        None
    }

    fn pinned_overload_for(&self, _name: &str, _arguments: &[Argument]) -> Option<GuestFunction> {
        None
    }
}
