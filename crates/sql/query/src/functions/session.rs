//! The state that all calls of one execution share: settings, limits and caches.
use crate::{Environment, Options, Result, Type, Value, data::cast, execute::Memory};
use sql_values::{guest::GuestState, shared::random::Random};
use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};

/// A step is about the work for one row or one expression.
const STEPS_BETWEEN_CHECKS: u64 = 1024;
/// The length of a string whose processing counts as one step.
pub(super) const BYTES_PER_STEP: usize = 256;

/// The settings, the limits and the caches of one execution.
pub(crate) struct Session {
    pub environment: Arc<dyn Environment>,
    pub memory: Arc<Memory>,
    pub options: Options,
    pub(super) random: RefCell<Random>,
    /// It is made at the first call of a function of ksqlDB's dialect.
    pub(super) guest_state: RefCell<Option<GuestState>>,
    pub(super) regexes: RefCell<super::regex::Cache>,
    steps: Cell<u64>,
}

impl Session {
    pub(crate) fn new(environment: Arc<dyn Environment>, options: &Options) -> Self {
        Self {
            memory: Arc::new(Memory::new(Arc::clone(&environment), options)),
            environment,
            options: options.clone(),
            random: RefCell::new(Random::new(options.seed)),
            guest_state: RefCell::default(),
            regexes: RefCell::default(),
            steps: Cell::new(0),
        }
    }

    #[inline]
    pub(crate) fn step(&self) -> Result<()> {
        self.steps(1)
    }

    /// Counts work, and looks for an interrupt from time to time.
    #[inline]
    pub(crate) fn steps(&self, count: usize) -> Result<()> {
        let before = self.steps.get();
        let after = before.wrapping_add(count as u64);
        self.steps.set(after);
        if before / STEPS_BETWEEN_CHECKS == after / STEPS_BETWEEN_CHECKS {
            Ok(())
        } else {
            self.environment.check_interrupt()
        }
    }

    /// Sets the value of `now()`, and starts another sequence of random values.
    pub(crate) fn set_moment(&mut self, now_micros: i64, seed: u64) {
        self.options.now_micros = now_micros;
        self.random.replace(Random::new(seed));
        self.guest_state.take();
    }

    /// Returns the work so far.
    pub(crate) fn step_count(&self) -> u64 {
        self.steps.get()
    }

    /// Casts a value. Unlike [`cast::convert`], it also handles NULL, arrays and types such as
    /// `regclass`.
    pub(crate) fn cast(&self, value: &Value, from: Type, to: Type, modifier: i32) -> Result<Value> {
        let zone = &self.options.zone;
        self.steps(1 + value.as_bytes().len() / BYTES_PER_STEP)?;

        match (value, to) {
            (Value::Null, _) => Ok(Value::Null),
            (Value::Text(text), Type::Array(_)) => {
                self.cast(&Value::parse(text, to, zone)?, to, to, modifier)
            }
            (Value::Array(items), Type::Array(element)) => {
                let from_element = from.element().unwrap_or(from);
                let cast_item = |item| self.cast(item, from_element, *element, modifier);
                self.collect(&mut items.iter().map(cast_item))
            }
            (Value::Text(text), _) if to.is_object() => self
                .environment
                .resolve_object(to, &Value::parse(text, to, zone)?),
            _ if to.is_object() => self
                .environment
                .resolve_object(to, &cast::integer(Some(value.as_int()), Type::Oid)?),
            _ => cast::apply_modifier(cast::convert(value, from, to, zone)?, to, modifier),
        }
    }

    /// Makes an array within the limits.
    pub(super) fn collect(&self, values: &mut dyn Iterator<Item = Result<Value>>) -> Result<Value> {
        let mut items = Vec::new();
        let mut bytes = 0;
        for value in values {
            let value = value?;
            bytes += 2 * size_of::<Value>() + value.heap_bytes();
            self.memory.check(bytes)?;
            self.step()?;
            items.push(value.into_compact());
        }
        Ok(Value::array(items))
    }
}
