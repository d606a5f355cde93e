//! Starts an instance of a module, and makes one call in it.
use crate::{
    imports::{self, Reply, State},
    limits::{FUEL, MEMORY, USED_BYTES},
    module::{BUFFER, Module},
    values::{self, Arguments},
};
use ksql_plan::{eval::Scratch, text::SqlType};
use parking_lot::Mutex;
use schema::data::Value;
use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};
use wasmi::{Error, Func, Store, TrapCode, Val};

/// The start of an instance has the fuel of so many calls.
const START_CALLS: u64 = 20;
/// An instance that has grown by less is always kept.
const SMALL_GROWTH_BYTES: u64 = 4 << 20;
/// So many outputs are logged in an interval.
const MAX_OUTPUTS: u32 = 100;
const INTERVAL: Duration = Duration::from_secs(10);

/// Why a call has no result.
pub(crate) enum Failure {
    /// The guest has refused the row, or returned something wrong. The instance is intact.
    Row(String),
    Trap(String),
    Limit(String),
    OutOfFuel(String),
}

pub(crate) struct Instance {
    store: Store<State>,
    exports: wasmi::Instance,
    buffer: Option<Func>,
    bytes_at_start: u64,
}

impl Instance {
    pub(crate) fn start(module: &Module, scratch: &mut Scratch) -> Result<Box<Self>, String> {
        let mut store = Store::new(module.compiled.engine(), State::default());
        store.limiter(|state| &mut state.account);
        let imports: Vec<_> = module
            .compiled
            .imports()
            .map(|it| imports::link(&mut store, &it))
            .collect::<Result<_, _>>()?;
        let mut start = || {
            prepare(&mut store, FUEL.get().saturating_mul(START_CALLS), scratch)?;
            let exports = wasmi::Instance::new(&mut store, &module.compiled, &imports)?;
            if let Some(initialize) = exports.get_func(&store, "_initialize") {
                initialize.call(&mut store, &[], &mut [])?;
            }
            Ok::<_, Error>(exports)
        };

        let exports = start().map_err(|error| {
            let (Failure::Row(reason)
            | Failure::Trap(reason)
            | Failure::Limit(reason)
            | Failure::OutOfFuel(reason)) = failure(&error, store.data());
            format!("the module does not start: {reason}")
        })?;
        store.data_mut().memory = exports.get_memory(&store, "memory");
        Ok(Box::new(Self {
            buffer: exports.get_func(&store, BUFFER),
            bytes_at_start: store.data().account.bytes,
            store,
            exports,
        }))
    }

    pub(crate) fn call(
        &mut self,
        export: &str,
        arguments: &mut Arguments,
        returns: &SqlType,
        scratch: &mut Scratch,
    ) -> Result<Value, Failure> {
        let mut number = values::number_type(returns).map(Val::default_for_ty);
        prepare(&mut self.store, FUEL.get(), scratch)
            .and_then(|()| self.run(export, arguments, number.as_mut_slice()))
            .map_err(|error| failure(&error, self.store.data()))?;

        let state = self.store.data_mut();
        if !state.output.is_empty() {
            log(export, &std::mem::take(&mut state.output));
        }

        let value = match (state.reply.take(), number) {
            (Some(Reply::Failure(message)), _) => return Err(Failure::Row(message)),
            (Some(Reply::Null), _) => Ok(Value::Null),
            (Some(Reply::Bytes(bytes)), None) => values::from_bytes(&bytes, returns),
            (None, Some(number)) => values::from_number(&number, returns),
            (Some(Reply::Bytes(_)), Some(_)) => {
                Err("a number must be returned, and not passed to `result`".into())
            }
            (None, None) => Err("none of `result`, `null` and `fail` was called".into()),
        };
        value.map_err(|error| Failure::Row(format!("its result is invalid: {error}")))
    }

    /// Whether to discard it, so that leaking modules leave half of the budget to other queries.
    pub(crate) fn is_too_large(&self) -> bool {
        self.store.data().account.bytes > self.bytes_at_start + SMALL_GROWTH_BYTES
            && USED_BYTES.load(Ordering::Relaxed) > MEMORY.get() / 2
    }

    /// Returns what the last call has used.
    pub(crate) fn used_fuel(&self) -> u64 {
        FUEL.get()
            .saturating_sub(self.store.get_fuel().unwrap_or(0))
    }

    fn run(
        &mut self,
        export: &str,
        arguments: &mut Arguments,
        results: &mut [Val],
    ) -> Result<(), Error> {
        let missing = || Error::new("an export is missing");
        if !arguments.pointers.is_empty() {
            let (buffer, memory) = self
                .buffer
                .zip(self.store.data().memory)
                .ok_or_else(missing)?;
            let mut start = [Val::I32(0)];
            buffer.call(
                &mut self.store,
                &[Val::I32(arguments.buffer.len() as i32)],
                &mut start,
            )?;

            let start = start[0].i32().unwrap_or_default();
            memory
                .write(
                    &mut self.store,
                    start.cast_unsigned() as usize,
                    &arguments.buffer,
                )
                .map_err(|_| {
                    Error::new(format!("`{BUFFER}` has returned room outside its memory"))
                })?;

            for (index, offset) in &arguments.pointers {
                arguments.numbers[*index] = Val::I32(start.wrapping_add(*offset));
            }
        }

        let function = self
            .exports
            .get_func(&self.store, export)
            .ok_or_else(missing)?;
        function.call(&mut self.store, &arguments.numbers, results)
    }
}

fn prepare(store: &mut Store<State>, fuel: u64, scratch: &mut Scratch) -> Result<(), Error> {
    let state = store.data_mut();
    (state.now_ms, state.seed, state.reply) = (scratch.now_ms, scratch.random(), None);
    store.set_fuel(fuel)
}

fn failure(error: &Error, state: &State) -> Failure {
    match (&state.account.refusal, error.as_trap_code(), &state.reply) {
        (Some(reason), ..) => Failure::Limit(reason.clone()),
        (_, Some(TrapCode::OutOfFuel), _) => Failure::OutOfFuel(FUEL.exceeded()),
        (_, Some(TrapCode::StackOverflow | TrapCode::OutOfSystemMemory), _) => {
            Failure::Limit(error.to_string())
        }
        (.., Some(Reply::Failure(message))) => Failure::Trap(format!("trap: {message}")),
        // A runtime prints its panic before it traps.
        _ => Failure::Trap(
            format!("trap: {error} {}", String::from_utf8_lossy(&state.output))
                .trim_end()
                .to_owned(),
        ),
    }
}

fn log(export: &str, output: &[u8]) {
    static RECENT: Mutex<Option<(Instant, u32)>> = Mutex::new(None);
    let mut recent = RECENT.lock();
    recent.take_if(|(began, _)| began.elapsed() >= INTERVAL);
    let (_, count) = recent.get_or_insert_with(|| (Instant::now(), 0));
    *count = count.saturating_add(1);
    match *count {
        ..MAX_OUTPUTS => {
            tracing::info!(export, output = ?String::from_utf8_lossy(output), "a module has printed");
        }
        MAX_OUTPUTS => {
            tracing::info!("modules print too often; their output is dropped for some seconds");
        }
        _ => {}
    }
}
