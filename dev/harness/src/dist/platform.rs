//! The targets that can be packed, and their names in each kind of package.

use anyhow::{Context, Result};
use std::{env::consts::ARCH, fmt};

/// Rust's name of each target, and the platform tags of its wheel. A static binary fits every tag
/// for Linux.
const TARGETS: [(&str, &str); 8] = [
    (
        "x86_64-unknown-linux-musl",
        "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    ),
    (
        "aarch64-unknown-linux-musl",
        "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    ),
    ("x86_64-unknown-linux-gnu", "linux_x86_64"),
    ("aarch64-unknown-linux-gnu", "linux_aarch64"),
    ("aarch64-apple-darwin", "macosx_11_0_arm64"),
    ("x86_64-apple-darwin", "macosx_11_0_x86_64"),
    ("x86_64-pc-windows-gnu", "win_amd64"),
    ("x86_64-pc-windows-msvc", "win_amd64"),
];

/// A target. It prints as in the name of an archive: `x86_64-linux`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Platform {
    pub(super) triple: &'static str,
    pub(super) wheel_tags: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum System {
    Linux,
    MacOs,
    Windows,
}

impl Platform {
    pub(crate) fn named(name: &str) -> Result<Self> {
        let found = TARGETS.into_iter().find(|(triple, _)| *triple == name);
        let known = TARGETS.map(|(triple, _)| triple).join(", ");
        let (triple, wheel_tags) =
            found.with_context(|| format!("no target `{name}`; use one of {known}"))?;
        Ok(Self { triple, wheel_tags })
    }

    /// Returns what `cargo build` compiles for here.
    pub(crate) fn host() -> Result<Self> {
        Self::named(&format!("{ARCH}-unknown-linux-gnu"))
    }

    pub(super) fn system(self) -> System {
        match self.triple.split('-').nth(2) {
            Some("darwin") => System::MacOs,
            Some("windows") => System::Windows,
            _ => System::Linux,
        }
    }

    pub(super) fn is_static(self) -> bool {
        self.triple.ends_with("musl")
    }

    pub(super) fn runs_here(self) -> bool {
        self.system() == System::Linux && self.triple.starts_with(ARCH)
    }

    pub(super) fn binary_name(self) -> &'static str {
        if self.system() == System::Windows {
            "mainstem.exe"
        } else {
            "mainstem"
        }
    }

    /// Images have the same names for processors.
    pub(super) fn debian_architecture(self) -> &'static str {
        if self.is_arm() { "arm64" } else { "amd64" }
    }

    /// Whether a program begins with the header of this system: ELF and Mach-O with the processor's
    /// number, or PE.
    pub(super) fn is_format_of(self, program: &[u8]) -> bool {
        let (elf_machine, mach_cpu) = if self.is_arm() { (183, 12) } else { (62, 7) };
        match self.system() {
            System::Linux => {
                program.starts_with(b"\x7fELF") && program.get(18) == Some(&elf_machine)
            }
            System::MacOs => program.starts_with(&[0xcf, 0xfa, 0xed, 0xfe, mach_cpu]),
            System::Windows => program.starts_with(b"MZ"),
        }
    }

    fn is_arm(self) -> bool {
        self.triple.starts_with("aarch64")
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let system = match self.system() {
            System::Linux => "linux",
            System::MacOs => "macos",
            System::Windows => "windows",
        };
        write!(
            f,
            "{}-{system}",
            if self.is_arm() { "aarch64" } else { "x86_64" }
        )
    }
}
