//! Makes a release for Linux smaller, with those options of the linker that work on this machine.

use std::{env, fs, io, path::PathBuf, process::Command};

/// Generic code has many identical functions. LLD, which rustup's Rust uses on x86-64, merges them. GNU's linker refuses the option.
const FOLD_IDENTICAL_CODE: &str = "-Wl,--icf=all";
/// Lets LLD merge identical read-only data too, mostly exception tables and constants. Immutable statics with the same content then
/// have one address. mimalloc tells two of its own apart by address, so one is kept. After updating dependencies, look for further
/// such pairs: `nm --numeric-sort` shows them in a build with symbols.
const FOLD_IDENTICAL_DATA: &str = "-Wl,--ignore-data-address-equality,--keep-unique=_mi_theap_empty_wrong";
/// A relocation takes a few bits instead of 24 bytes. The program then starts only with glibc 2.36 or later.
const PACK_RELOCATIONS: &str = "-Wl,-z,pack-relative-relocs";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let target = variable("TARGET");
    if variable("PROFILE") != "release" || target != variable("HOST") || !target.ends_with("linux-gnu") {
        return;
    }
    for option in [FOLD_IDENTICAL_CODE, FOLD_IDENTICAL_DATA, PACK_RELOCATIONS] {
        if is_supported(option).unwrap_or(false) {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
}

/// Links an empty program with the option and the user's own flags, and runs it.
fn is_supported(option: &str) -> io::Result<bool> {
    let program = PathBuf::from(variable("OUT_DIR")).join("probe");
    let source = program.with_extension("rs");
    fs::write(&source, "fn main() {}")?;
    let mut rustc = Command::new(variable("RUSTC"));
    rustc.arg(source).arg("-o").arg(&program).arg(format!("-Clink-arg={option}"));
    rustc.args(variable("CARGO_ENCODED_RUSTFLAGS").split_terminator('\x1f'));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    Ok(rustc.output()?.status.success() && Command::new(program).output()?.status.success())
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}
