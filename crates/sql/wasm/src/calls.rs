//! Gives each call an instance, and decides what its failure means.
//!
//! The expressions of one step share their instances. Each thread takes one for the time of a call,
//! and all go with the query.
use crate::{
    Error, cache,
    instance::{Failure, Instance},
    metrics::Counters,
    module::Module,
    values::Arguments,
};
use ksql_plan::{
    eval::{LogEntry, RowError, Scratch},
    functions::{GuestFunction, Linker},
    text::{Definition, Export},
};
use parking_lot::Mutex;
use schema::data::Value;
use std::{
    cell::Cell,
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
};

thread_local! {
    static REUSES_INSTANCES: Cell<bool> = const { Cell::new(true) };
}

/// Runs a test with a new instance for each call on this thread. Its results differ if a module
/// keeps state between rows.
pub fn with_new_instances<R>(test: impl FnOnce() -> R) -> R {
    let before = REUSES_INSTANCES.replace(false);
    let result = test();
    REUSES_INSTANCES.set(before);
    result
}

/// A store is large, and moves twice in each call.
type BoxedInstance = Box<Instance>;
type Pool = Arc<Mutex<Vec<BoxedInstance>>>;

/// The idle instances of each module, by its hash.
#[derive(Default)]
pub(crate) struct Pools(Mutex<BTreeMap<String, Pool>>);

impl fmt::Debug for Pools {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Pools")
    }
}

impl Linker for Pools {
    fn link(&self, definition: &Arc<Definition>, export: &Export) -> GuestFunction {
        let function = Function {
            definition: Arc::clone(definition),
            export: export.clone(),
            module: OnceLock::new(),
            pool: Arc::clone(
                self.0
                    .lock()
                    .entry(export.hash.clone().unwrap_or_default())
                    .or_default(),
            ),
        };

        let counters = Counters::of(&definition.name);
        Box::new(move |values, scratch| {
            // The query is about to fail, and each further call could use up its fuel.
            if let Some(error) = scratch.log.last().and_then(LogEntry::fatal_error) {
                return Err(error);
            }
            let mut fuel = 0;
            let result = function.call(values, scratch, &mut fuel);
            counters.count(fuel, result.is_err());
            // A lambda can call the function for each element of an array.
            match scratch.count_work(usize::try_from(fuel).unwrap_or(usize::MAX)) {
                Ok(()) => result,
                Err(error) => {
                    scratch.note_out_of_fuel();
                    Err(function
                        .fatal(&format!("the calls for one row use too much fuel: {error}")))
                }
            }
        })
    }
}

struct Function {
    definition: Arc<Definition>,
    export: Export,
    module: OnceLock<Arc<Module>>,
    pool: Pool,
}

impl Function {
    fn fatal(&self, reason: &str) -> RowError {
        RowError::fatal(&self.definition.name, reason)
    }

    fn module(&self) -> Result<&Module, Error> {
        if let Some(module) = self.module.get() {
            return Ok(module);
        }
        let module = cache::load(&self.export)?;
        module.check(&self.export.name, &self.definition)?;
        Ok(self.module.get_or_init(|| module))
    }

    fn call(
        &self,
        values: &[Value],
        scratch: &mut Scratch,
        fuel: &mut u64,
    ) -> Result<Value, RowError> {
        let module = self
            .module()
            .map_err(|error| self.fatal(&error.to_string()))?;
        let mut arguments = Arguments::default();
        for (value, parameter) in values.iter().zip(&self.definition.parameters) {
            arguments.push(value, &parameter.kind)?;
        }

        let mut used = self.pool.lock().pop().filter(|_| REUSES_INSTANCES.get());
        loop {
            let is_new = used.is_none();
            let mut instance = match used.take() {
                Some(instance) => instance,
                None => Instance::start(module, scratch).map_err(|reason| self.fatal(&reason))?,
            };
            let result = instance.call(
                &self.export.name,
                &mut arguments,
                &self.definition.returns,
                scratch,
            );
            *fuel += instance.used_fuel();

            match result {
                Ok(_) | Err(Failure::Row(_)) if instance.is_too_large() => {}
                Ok(_) | Err(Failure::Row(_)) => self.pool.lock().push(instance),
                // The garbage of earlier rows may be the cause.
                Err(_) if !is_new => continue,
                Err(_) => {}
            }

            return result.map_err(|failure| match failure {
                Failure::Limit(reason) => self.fatal(&reason),
                Failure::OutOfFuel(reason) => {
                    scratch.note_out_of_fuel();
                    self.fatal(&reason)
                }
                Failure::Row(reason) | Failure::Trap(reason) => {
                    format!("{} has failed: {reason}", self.definition.name).into()
                }
            });
        }
    }
}
