//! What the body of a function can use.
use crate::{
    Environment, Options, Result, Type, Value, Zone, data::cast, execute::Memory, plan::Expr,
};
use sql_plan::eval::Scratch;
use std::{
    cell::{Cell, RefCell},
    ops::Deref,
    sync::Arc,
};

const STEPS_BETWEEN_CHECKS: usize = 1024;

/// The settings, the limits and the caches of one execution.
pub(crate) struct Session {
    pub environment: Arc<dyn Environment>,
    pub memory: Arc<Memory>,
    pub(super) options: Options,
    pub(super) scratch: RefCell<Scratch>,
    pub(super) regexes: RefCell<super::pattern::Cache>,
    steps: Cell<usize>,
}

impl Session {
    pub(crate) fn new(environment: Arc<dyn Environment>, options: &Options) -> Self {
        Self {
            memory: Arc::new(Memory::new(Arc::clone(&environment), options)),
            environment,
            options: options.clone(),
            scratch: RefCell::new(Scratch::new(options.now_micros / 1000, options.seed)),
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
        let total = self.steps.get() + count;
        self.steps.set(total % STEPS_BETWEEN_CHECKS);
        if total < STEPS_BETWEEN_CHECKS {
            Ok(())
        } else {
            self.environment.check_interrupt()
        }
    }

    pub(crate) fn cast(&self, value: &Value, from: Type, to: Type, modifier: i32) -> Result<Value> {
        let zone = &self.options.zone;
        self.steps(1 + value.as_bytes().len() / 256)?;
        match (value, to) {
            (Value::Null, _) => Ok(Value::Null),
            (Value::Text(text), Type::Array(_)) => {
                self.cast(&Value::parse(text, to, zone)?, to, to, modifier)
            }
            (Value::Array(items), Type::Array(element)) => {
                self.collect(&mut items.iter().map(|item| {
                    self.cast(item, from.element().unwrap_or(from), *element, modifier)
                }))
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
            items.push(value);
        }
        Ok(Value::array(items))
    }
}

/// A call of a function. It dereferences to the arguments.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub arguments: &'a [Value],
    pub expr: &'a Expr,
    pub session: &'a Session,
}

impl Deref for Call<'_> {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        self.arguments
    }
}

impl<'a> Call<'a> {
    pub(super) fn has_null(&self) -> bool {
        self.iter().any(Value::is_null)
    }

    pub(super) fn int(&self, index: usize) -> i64 {
        self[index].as_int()
    }

    pub(super) fn int_or(&self, index: usize, default: i64) -> i64 {
        self.get(index).map_or(default, Value::as_int)
    }

    pub(super) fn float(&self, index: usize) -> f64 {
        self[index].as_float()
    }

    pub(super) fn text(&self, index: usize) -> &'a str {
        self.text_or(index, "")
    }

    pub(super) fn text_or(&self, index: usize, default: &'a str) -> &'a str {
        self.arguments.get(index).map_or(default, Value::as_str)
    }

    /// The text form of an argument of any type.
    pub(super) fn output(&self, index: usize) -> String {
        self[index].to_text(self.kind(index), self.zone())
    }

    pub(super) fn kind(&self, index: usize) -> Type {
        self.expr.operands[index].kind
    }

    pub(super) fn element_kind(&self, index: usize) -> Type {
        self.kind(index).element().unwrap_or(Type::Text)
    }

    pub(super) fn zone(&self) -> &'a Zone {
        &self.session.options.zone
    }

    /// The zone in which a timestamp argument has its fields.
    pub(super) fn zone_of(&self, index: usize) -> Zone {
        if self.kind(index) == Type::TimestampTz {
            self.zone().clone()
        } else {
            Zone::utc()
        }
    }

    /// Returns a result after checking the range of its type.
    pub(super) fn integer(&self, number: Option<i64>) -> Result<Value> {
        cast::integer(number, self.expr.kind)
    }

    pub(super) fn random(&self) -> u64 {
        self.session.scratch.borrow_mut().random()
    }

    /// Fails unless there is room for a result of this size.
    pub(super) fn check_size(&self, bytes: usize) -> Result<()> {
        self.session.steps(1 + bytes.min(1 << 20) / 4096)?;
        self.session.memory.check(bytes)
    }

    /// Appends to a result within the limits.
    pub(super) fn append(&self, out: &mut String, text: &str) -> Result<()> {
        self.session.step()?;
        self.session
            .memory
            .check(out.len() + text.len())
            .map(|()| out.push_str(text))
    }

    pub(super) fn join(
        &self,
        parts: &mut dyn Iterator<Item = String>,
        separator: &str,
    ) -> Result<String> {
        let mut out = parts.next().unwrap_or_default();
        for part in parts {
            self.append(&mut out, separator)?;
            self.append(&mut out, &part)?;
        }
        Ok(out)
    }
}

pub(super) fn count(count: usize) -> Result<Value> {
    Ok(Value::Int(count as i64))
}
