//! Compiles a module, and checks its imports and exports.
use crate::{Error, imports, values};
use ksql_plan::text::Definition;
use wasmi::{CompilationMode, Config, Engine, ExternType, ValType};

/// The maximum size of a module.
pub const MAX_MODULE_BYTES: usize = 16 << 20;

/// The export that returns room for the arguments.
pub(crate) const BUFFER: &str = "mainstem_buffer";

pub(crate) struct Module {
    pub hash: String,
    pub compiled: wasmi::Module,
}

pub(crate) fn hash_of(bytes: &[u8]) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
    base::hex::to_hex(digest.as_ref())
}

impl Module {
    pub(crate) fn compile(bytes: &[u8]) -> Result<Self, Error> {
        check_header(bytes).map_err(|reason| Error::Invalid(reason.to_owned()))?;
        let mut config = Config::default();

        // Lazy compilation would charge its fuel to the first row.
        config.compilation_mode(CompilationMode::Eager);
        config
            .consume_fuel(true)
            .ignore_custom_sections(true)
            .wasm_multi_memory(false);

        // An engine never frees code, so each module has its own.
        let compiled = wasmi::Module::new(&Engine::new(&config), bytes).map_err(|error| {
            Error::Invalid(format!(
                "the module is invalid, or uses shared memory, SIMD or another unsupported \
                 feature: {error}"
            ))
        })?;
        compiled
            .imports()
            .try_for_each(|import| imports::find(&import).map(drop))
            .map_err(Error::Invalid)?;
        Ok(Self {
            hash: hash_of(bytes),
            compiled,
        })
    }

    /// Returns the names of the functions that statements can use.
    pub(crate) fn functions(&self) -> Vec<String> {
        let functions = self
            .compiled
            .exports()
            .filter(|export| export.ty().func().is_some());
        let names = functions.map(|export| export.name().to_owned());
        names
            .filter(|name| name != BUFFER && !name.starts_with('_') && name.len() <= 200)
            .take(200)
            .collect()
    }

    /// Checks that an export takes and returns what a definition says.
    pub(crate) fn check(&self, export: &str, definition: &Definition) -> Result<(), Error> {
        let mut parameters = Vec::new();
        for parameter in &definition.parameters {
            match values::number_type(&parameter.kind) {
                Some(number) => parameters.push(number),
                None => parameters.extend([ValType::I32; 2]),
            }
        }

        let result = values::number_type(&definition.returns);
        self.check_function(export, &parameters, result.as_slice())?;
        let has_buffer = parameters.len() > definition.parameters.len();
        if has_buffer {
            self.check_function(BUFFER, &[ValType::I32], &[ValType::I32])?;
        }

        if (has_buffer || result.is_none())
            && !matches!(
                self.compiled.get_export("memory"),
                Some(ExternType::Memory(_))
            )
        {
            return Err(Error::Invalid(
                "the module must export its memory as `memory`".to_owned(),
            ));
        }
        Ok(())
    }

    fn check_function(
        &self,
        name: &str,
        parameters: &[ValType],
        results: &[ValType],
    ) -> Result<(), Error> {
        let Some(ExternType::Func(found)) = self.compiled.get_export(name) else {
            let known = self.functions().join(", ");
            return Err(Error::Invalid(format!(
                "the module does not export the function `{name}`; it has: {known}"
            )));
        };
        values::check_signature(&found, parameters, results)
            .map_err(|reason| Error::Invalid(format!("the export `{name}` {reason}")))
    }
}

fn check_header(bytes: &[u8]) -> Result<(), &'static str> {
    match bytes.strip_prefix(b"\0asm") {
        _ if bytes.len() > MAX_MODULE_BYTES => {
            Err("the module is larger than 16 MiB; build it without debug information")
        }
        Some([_, _, 1, 0, ..]) => {
            Err("this is a component; build a core module, for wasip1 or wasm32-unknown-unknown")
        }
        Some(_) => Ok(()),
        None => Err("this is no WebAssembly module in the binary format"),
    }
}
