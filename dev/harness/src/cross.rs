//! Compiles `mainstem` for other systems, on Linux for x86-64.
//!
//! Rust comes from conda-forge, with the source of its standard library for the targets that have
//! no compiled one there. MinGW compiles the C code and links for Windows, and Zig for all others.
//! The tools land in `target/tools`, their output in `target/cross`.

mod frameworks;

use crate::{
    interop::provision::{debian_packages, piece, python_packages},
    steps, workspace,
};
use anyhow::{Context, Result};
use std::{env, fs, path::PathBuf, process::Command};

const RUST_VERSION: &str = "1.100";
const RUST: [&str; 5] = [
    "rust",
    "rust-src",
    "rust-std-x86_64-unknown-linux-gnu",
    "rust-std-aarch64-apple-darwin",
    "rust-std-x86_64-pc-windows-msvc",
];
const BUILD_STD: &str = "-Zbuild-std=std,panic_unwind";
const ZIG: [&str; 2] = ["ziglang==0.15.2", "cargo-zigbuild==0.24.0"];

/// A system and a processor to compile for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Any Linux on x86-64. The binary is linked statically, with musl.
    Linux,
    /// The same for 64-bit Arm.
    LinuxArm,
    /// macOS on Apple's processors.
    MacOs,
    /// Windows on x86-64.
    Windows,
}

impl Target {
    pub const ALL: [Self; 4] = [Self::Linux, Self::LinuxArm, Self::MacOs, Self::Windows];

    /// Returns Rust's name for it.
    pub fn triple(self) -> &'static str {
        match self {
            Self::Linux => "x86_64-unknown-linux-musl",
            Self::LinuxArm => "aarch64-unknown-linux-musl",
            Self::MacOs => "aarch64-apple-darwin",
            Self::Windows => "x86_64-pc-windows-gnu",
        }
    }

    /// Returns the file name of the binary.
    pub fn binary_name(self) -> &'static str {
        if self == Self::Windows {
            "mainstem.exe"
        } else {
            "mainstem"
        }
    }
}

/// Installs the tools for a target, unless they are there. The error says what is missing.
pub fn provision(target: Target) -> Result<()> {
    provision_rust()?;
    match target {
        Target::Windows => debian_packages(&[(
            "/usr/bin/x86_64-w64-mingw32-gcc",
            "gcc-mingw-w64-x86-64-win32",
        )])
        .context("MinGW is missing; it comes from Debian, and needs root to install"),
        _ => python_packages(&tool("zig"), &ZIG)
            .context("Zig is missing; it comes from PyPI, through pip"),
    }
}

/// Compiles `mainstem` with a profile of `Cargo.toml`, and returns its path.
pub fn build(target: Target, profile: &str) -> Result<PathBuf> {
    provision(target)?;
    let mut cargo = cargo(
        if target == Target::Windows {
            "build"
        } else {
            "zigbuild"
        },
        &["--package", "mainstem"],
    )?;
    cargo.args(["--target", target.triple(), "--profile", profile]);

    if target == Target::MacOs {
        let stubs = tool("frameworks");
        frameworks::write_stubs(&stubs)?;
        cargo.env(
            "CARGO_ENCODED_RUSTFLAGS",
            format!("-Lframework={}", stubs.display()),
        );
        let headers = workspace::root().join("interop/systems");
        cargo.env(
            format!("CFLAGS_{}", target.triple()),
            format!("-I{}", headers.display()),
        );
    } else {
        cargo.arg(BUILD_STD);
    }

    if matches!(target, Target::Linux | Target::LinuxArm) {
        // A standard library from source has no start files of musl, so Zig must add its own.
        cargo.env("CARGO_ENCODED_RUSTFLAGS", "-Clink-self-contained=no");
    }

    steps::run(&mut cargo).with_context(|| format!("cannot build for {}", target.triple()))?;
    let folder = if profile == "dev" { "debug" } else { profile };
    Ok(output()
        .join(target.triple())
        .join(folder)
        .join(target.binary_name()))
}

/// Type-checks the product for macOS, and for Windows with Microsoft's tool chain, which most users
/// there have.
pub fn check() -> Result<()> {
    provision_rust()?;
    let mut cargo = cargo("check", &["--package", "mainstem"])?;
    let skip = workspace::root().join("interop/systems/skip-c.sh");
    for triple in [Target::MacOs.triple(), "x86_64-pc-windows-msvc"] {
        cargo
            .args(["--target", triple])
            .env(format!("CC_{triple}"), &skip)
            .env(format!("AR_{triple}"), &skip);
    }
    steps::run(&mut cargo)
}

/// Returns a command that runs the tests of these packages for Windows, under Wine.
pub(crate) fn windows_tests(selection: &[&str]) -> Result<Command> {
    let mut cargo = cargo("test", selection)?;
    cargo.args(["--target", Target::Windows.triple(), BUILD_STD]);
    cargo.env("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER", "wine");
    Ok(cargo)
}

/// Returns the text of `bin\windows\TOOL.bat`, which runs `bin\mainstem.exe` as one of Kafka's
/// tools.
pub fn batch_file(tool: &str) -> String {
    let template = include_str!("../../../crates/support/host/src/alias.bat").trim_end();
    template
        .replace("{program}", r"%~dp0..\mainstem.exe")
        .replace("{name}", tool)
        + "\r\n"
}

fn provision_rust() -> Result<()> {
    let folder = tool("rust");
    let packages = RUST.map(|name| format!("{name}={RUST_VERSION}"));
    let installed = piece(&folder, &packages.join(" "), || {
        fs::remove_dir_all(&folder)?;
        let mut create = Command::new("micromamba");
        // The dependencies are a C compiler, which this machine has.
        create.args([
            "create",
            "--yes",
            "--quiet",
            "--no-deps",
            "--channel",
            "conda-forge",
            "--prefix",
        ]);
        steps::quiet(create.arg(&folder).args(&packages)).map(drop)
    });
    installed
        .context("Rust for other systems is missing; it comes from conda-forge, through micromamba")
}

/// Returns a command of the installed cargo for a selection of packages.
fn cargo(subcommand: &str, selection: &[&str]) -> Result<Command> {
    let path = env::var_os("PATH").unwrap_or_default();
    let path = [tool("rust/bin"), tool("zig/bin")]
        .into_iter()
        .chain(env::split_paths(&path));
    let mut cargo = Command::new(tool("rust/bin/cargo"));
    cargo
        .args([subcommand, "--quiet", "--locked"])
        .args(selection)
        .current_dir(workspace::root());
    cargo
        .env("PATH", env::join_paths(path)?)
        .env("PYTHONPATH", tool("zig"))
        .env("CARGO_TARGET_DIR", output());

    // These lead to the tool chain that compiled this program.
    for name in ["CARGO", "RUSTC", "RUSTUP_TOOLCHAIN", "LD_LIBRARY_PATH"] {
        cargo.env_remove(name);
    }

    // For `-Zbuild-std`. All targets have it, so that they share the compiled macros.
    cargo.env("RUSTC_BOOTSTRAP", "1");
    Ok(cargo)
}

fn tool(path: &str) -> PathBuf {
    workspace::target().join("tools").join(path)
}

fn output() -> PathBuf {
    workspace::target().join("cross")
}
