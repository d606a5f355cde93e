//! The limits on fuel and memory, and the account of an instance's memory.
use host::memory::{Budget, Part, Pool};
use std::sync::{
    LazyLock,
    atomic::{AtomicU64, Ordering::Relaxed},
};
use wasmi::{
    ResourceLimiter,
    errors::{LimiterError, MemoryError},
};

/// The fuel of one call. An instruction takes about one unit.
pub static FUEL: Limit = Limit::new("mainstem.wasm.fuel", 100_000_000);
/// The bytes of one instance's memory and tables.
pub static INSTANCE_MEMORY: Limit = Limit::new(
    "mainstem.wasm.instance.memory.bytes",
    DEFAULT_INSTANCE_BYTES,
);
/// The bytes of all instances.
pub static MEMORY: LazyLock<Limit> = LazyLock::new(|| {
    let pool = Pool::process();
    pool.observe(
        Part::WebAssembly,
        || Some(USED_BYTES.load(Relaxed) as usize),
    );
    Limit::new("mainstem.wasm.memory.bytes", default_bytes(pool.budget()))
});

pub(crate) static USED_BYTES: AtomicU64 = AtomicU64::new(0);

const DEFAULT_INSTANCE_BYTES: u64 = 64 << 20;
const TABLE_ELEMENT_BYTES: usize = 8;
const MAX_TABLES: usize = 100;

/// An instance cannot wait or spill, so even a small process has room for one of the largest size.
fn default_bytes(budget: Budget) -> u64 {
    (budget.of(Part::WebAssembly) as u64).max(DEFAULT_INSTANCE_BYTES)
}

/// A setting of the process.
#[derive(Debug)]
pub struct Limit {
    setting: &'static str,
    value: AtomicU64,
}

impl Limit {
    const fn new(setting: &'static str, default: u64) -> Self {
        Self {
            setting,
            value: AtomicU64::new(default),
        }
    }

    /// Changes the limit, if a value is given.
    pub fn set(&self, value: Option<u64>) {
        if let Some(value) = value {
            self.value.store(value, Relaxed);
        }
    }

    pub(crate) fn get(&self) -> u64 {
        self.value.load(Relaxed)
    }

    pub(crate) fn exceeded(&self) -> String {
        format!(
            "it needs more than {}={}; repair the module, or raise this setting",
            self.setting,
            self.get()
        )
    }
}

/// What one instance has of [`USED_BYTES`]. A refusal traps, so that no guest can turn it into a
/// result.
#[derive(Default)]
pub(crate) struct Account {
    pub bytes: u64,
    pub refusal: Option<String>,
}

impl Account {
    fn take(&mut self, bytes: usize) -> Result<bool, LimiterError> {
        let bytes = bytes as u64;
        if self.bytes.saturating_add(bytes) > INSTANCE_MEMORY.get() {
            return Err(self.refuse(INSTANCE_MEMORY.exceeded()));
        }
        self.bytes += bytes;
        if USED_BYTES.fetch_add(bytes, Relaxed) + bytes > MEMORY.get() {
            return Err(self.refuse(format!("beside the other instances, {}", MEMORY.exceeded())));
        }
        Ok(true)
    }

    fn refuse(&mut self, reason: String) -> LimiterError {
        self.refusal = Some(reason);
        LimiterError::ResourceLimiterDeniedAllocation
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        USED_BYTES.fetch_sub(self.bytes, Relaxed);
    }
}

impl ResourceLimiter for Account {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        _: Option<usize>,
    ) -> Result<bool, LimiterError> {
        self.take(desired.saturating_sub(current))
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _: Option<usize>,
    ) -> Result<bool, LimiterError> {
        self.take(
            desired
                .saturating_sub(current)
                .saturating_mul(TABLE_ELEMENT_BYTES),
        )
    }

    fn memory_grow_failed(&mut self, error: &MemoryError) -> Result<(), LimiterError> {
        match error {
            MemoryError::OutOfFuel { .. } => Ok(()),
            _ => Err(self.refuse(format!("its memory cannot grow: {error}"))),
        }
    }

    fn instances(&self) -> usize {
        1
    }

    fn tables(&self) -> usize {
        MAX_TABLES
    }

    fn memories(&self) -> usize {
        1
    }
}
