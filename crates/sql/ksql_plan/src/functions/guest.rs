//! What expressions need from a WebAssembly runtime. The crate `mainstem-wasm` is one.
use crate::{
    eval::{RowError, Scratch},
    text::{Definition, Export},
};
use schema::data::Value;
use std::{
    fmt,
    sync::{Arc, OnceLock},
};

static RUNTIME: OnceLock<fn() -> Box<dyn Linker>> = OnceLock::new();

/// Calls a function of a module. No argument is NULL.
pub type GuestFunction =
    Box<dyn Fn(&[Value], &mut Scratch) -> Result<Value, RowError> + Send + Sync>;

/// Links the functions of one scope, which can share instances.
pub trait Linker: fmt::Debug + Send + Sync {
    /// Returns the function of a definition. Its module is loaded at the first call.
    fn link(&self, definition: &Arc<Definition>, export: &Export) -> GuestFunction;
}

/// Sets the runtime of this process, unless it has one.
pub fn set_runtime(new_linker: fn() -> Box<dyn Linker>) {
    RUNTIME.get_or_init(|| new_linker);
}

pub(crate) fn new_linker() -> Option<Box<dyn Linker>> {
    RUNTIME.get().map(|new_linker| new_linker())
}
