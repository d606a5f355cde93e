//! Writes completions for each shell, with the quotes that it needs.
//!
//! Bash and PowerShell put a completion on the command line as it is, so a name like `a;b` must be
//! quoted here. Zsh and fish quote names themselves.
use super::{
    bash::Bash,
    engine::{Completion, completions},
};
use clap::Command;
use clap_complete::env::{self, Elvish, EnvCompleter, Fish, Shells};
use std::{ffi::OsString, io, path::Path};
use terminal::completed;

pub(crate) fn shells() -> Shells<'static> {
    Shells(&[&Bash, &Elvish, &Fish, &Powershell, &Zsh])
}

struct Powershell;

impl EnvCompleter for Powershell {
    fn name(&self) -> &'static str {
        env::Powershell.name()
    }

    fn is(&self, name: &str) -> bool {
        env::Powershell.is(name)
    }

    fn write_registration(
        &self,
        variable: &str,
        name: &str,
        binary: &str,
        completer: &str,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        env::Powershell.write_registration(variable, name, binary, completer, out)
    }

    /// Writes one word per line. Its help text follows after a tab.
    fn write_complete(
        &self,
        command: &mut Command,
        words: Vec<OsString>,
        folder: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        let index = words.len().saturating_sub(1);
        for Completion { text, candidate } in completions(command, words, index, folder)? {
            write!(out, "{}", completed::for_powershell(&text))?;
            let help = candidate.get_help().map(ToString::to_string);
            if let Some(line) = help.as_deref().and_then(|help| help.lines().next()) {
                write!(out, "\t{line}")?;
            }
            writeln!(out)?;
        }
        Ok(())
    }
}

struct Zsh;

impl EnvCompleter for Zsh {
    fn name(&self) -> &'static str {
        env::Zsh.name()
    }

    fn is(&self, name: &str) -> bool {
        env::Zsh.is(name)
    }

    fn write_registration(
        &self,
        variable: &str,
        name: &str,
        binary: &str,
        completer: &str,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        env::Zsh.write_registration(variable, name, binary, completer, out)?;
        let function = format!("_clap_dynamic_completer_{}", name.replace('-', "_"));
        write!(
            out,
            "
# Zsh loads this file when the key for completion is pressed for the first time, and expects an answer.
if (( ${{+compstate}} )); then
    {function} \"$@\"
fi
"
        )
    }

    fn write_complete(
        &self,
        command: &mut Command,
        words: Vec<OsString>,
        folder: Option<&Path>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        env::Zsh.write_complete(command, words, folder, out)
    }
}
