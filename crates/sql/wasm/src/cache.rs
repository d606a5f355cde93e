//! Finds a module for the process: among the files of a test, the compiled ones, or in a library.
use crate::{Error, Library, library::check_new, module::Module};
use ksql_plan::text::{Definition, Export};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};

/// So many modules stay compiled although nothing uses them.
const MAX_IDLE_MODULES: usize = 4;

static LIBRARIES: Mutex<Vec<Weak<Library>>> = Mutex::new(Vec::new());
static LOCAL: Mutex<Vec<(String, Arc<Module>)>> = Mutex::new(Vec::new());
/// Newest first.
static COMPILED: Mutex<Vec<Arc<Module>>> = Mutex::new(Vec::new());

/// Returns the library of a cluster, without connecting. While it lives, functions find their
/// modules in it.
pub fn open(cluster: client::Config) -> Arc<Library> {
    let library = Arc::new(Library::new(cluster));
    let mut all = LIBRARIES.lock();
    all.retain(|known| known.strong_count() > 0);
    all.push(Arc::downgrade(&library));
    library
}

/// Gives this process a module without a cluster, as for a test.
pub fn add_local(name: &str, bytes: &[u8]) -> Result<(), Error> {
    let module = Arc::new(check_new(name, bytes)?);
    LOCAL.lock().insert(0, (name.to_owned(), module));
    Ok(())
}

/// Checks a function in WebAssembly against its module, and sets the module's hash. It blocks while
/// it reads a library.
///
/// Without a library, the definition needs a hash or a local module.
pub fn resolve(definition: &mut Definition, library: Option<&Library>) -> Result<(), Error> {
    let Some(mut export) = definition.export().cloned() else {
        return Ok(());
    };
    if let Some(library) = library {
        export.hash = Some(library.find(&export.module, export.hash.as_deref())?.hash);
    }
    let module = load(&export)?;
    module.check(&export.name, definition)?;
    definition.set_hash(module.hash.clone());
    Ok(())
}

pub(crate) fn load(
    Export {
        module: name, hash, ..
    }: &Export,
) -> Result<Arc<Module>, Error> {
    let is_wanted = |it: &&(String, Arc<Module>)| {
        hash.as_ref()
            .map_or(it.0 == *name, |hash| it.1.hash == *hash)
    };
    if let Some((_, module)) = LOCAL.lock().iter().find(is_wanted) {
        return Ok(Arc::clone(module));
    }

    let no_cluster = || {
        Error::Invalid(format!(
            "there is no module `{name}`; give its file to `mainstem sql test --module`"
        ))
    };
    let hash = hash.as_ref().ok_or_else(no_cluster)?;
    if let Some(module) = COMPILED.lock().iter().find(|module| module.hash == *hash) {
        return Ok(Arc::clone(module));
    }

    let libraries: Vec<_> = LIBRARIES.lock().iter().filter_map(Weak::upgrade).collect();
    let mut read = Err(no_cluster());
    for library in libraries {
        read = read.or_else(|_| library.read(name, hash));
    }
    read.map(remember)
}

fn remember(module: Module) -> Arc<Module> {
    let (mut compiled, mut idle) = (COMPILED.lock(), 0);
    // Another thread may have been faster.
    if let Some(known) = compiled.iter().find(|known| known.hash == module.hash) {
        return Arc::clone(known);
    }
    compiled.retain(|known| {
        idle += usize::from(Arc::strong_count(known) == 1);
        Arc::strong_count(known) > 1 || idle < MAX_IDLE_MODULES
    });
    compiled.insert(0, Arc::new(module));
    Arc::clone(&compiled[0])
}
