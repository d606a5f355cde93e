//! A Windows of our own under Wine, with Mainstem in `C:\kafka`.

use crate::{
    interop::{
        process::{self, Process},
        provision::debian_packages,
        session::CLIENT_TIMEOUT,
    },
    steps, workspace,
};
use anyhow::{Result, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

pub(super) struct Wine {
    prefix: PathBuf,
}

impl Wine {
    pub(super) fn install(prefix: PathBuf, binary: &Path) -> Result<Self> {
        debian_packages(&[
            ("/usr/bin/wine", "wine"),
            ("/usr/lib/wine/wine64", "wine64"),
        ])?;
        if prefix.exists() {
            fs::remove_dir_all(&prefix)?;
        }

        let wine = Self { prefix };
        fs::create_dir_all(wine.path("kafka/bin"))?;
        fs::create_dir_all(wine.prefix.join("dosdevices"))?;
        for (drive, folder) in [("c:", "../drive_c"), ("z:", "/")] {
            std::os::unix::fs::symlink(folder, wine.prefix.join("dosdevices").join(drive))?;
        }

        // Wine's services keep the output of the first program open, so that must not be a pipe.
        let log = wine.prefix.join("boot.log");
        process::between(
            wine.command("wineserver").arg("--persistent=600"),
            None,
            &log,
            CLIENT_TIMEOUT,
        )?;

        let mut boot = wine.command("wine");
        process::between(
            boot.args(["winecfg", "-v", "win10"]),
            None,
            &log,
            Duration::from_secs(300),
        )?;

        let mut compile = Command::new("x86_64-w64-mingw32-gcc");
        compile
            .arg("-shared")
            .arg(workspace::root().join("interop/systems/bcryptprimitives.c"));
        steps::quiet(
            compile
                .arg("-o")
                .arg(wine.path("windows/system32/bcryptprimitives.dll")),
        )?;
        fs::copy(binary, wine.path("kafka/bin/mainstem.exe"))?;
        Ok(wine)
    }

    /// Returns where Linux has a path of the drive `C:`.
    pub(super) fn path(&self, path: &str) -> PathBuf {
        self.prefix.join("drive_c").join(path)
    }

    pub(super) fn set_environment<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command
            .env("WINEPREFIX", &self.prefix)
            .env("WINEPATH", r"C:\kafka\bin")
            .env("WINEDEBUG", "-all");
        // Otherwise Wine offers to download .NET and a browser, and adds entries to the desktop's
        // menu.
        command.env("WINEDLLOVERRIDES", "mscoree,mshtml,winemenubuilder.exe=")
    }

    fn command(&self, program: &str) -> Command {
        let mut command = process::command(program);
        self.set_environment(&mut command)
            .current_dir(self.path("kafka"));
        command
    }

    /// Returns a command that has `cmd` run a line. It goes through a file, so that its quotes stay
    /// as they are.
    fn shell(&self, file: &str, line: &str) -> Result<Command> {
        fs::write(
            self.path("kafka").join(file),
            format!("@echo off\r\n{line}\r\n"),
        )?;
        let mut command = self.command("wine");
        command.args(["cmd", "/c", file]);
        Ok(command)
    }

    /// Runs a line that must succeed, and returns all that it has printed.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        let outcome = process::capture(&mut self.shell("line.bat", line)?, b"", CLIENT_TIMEOUT)?;
        ensure!(outcome.status.success(), "{line}: {outcome}");
        Ok(outcome.all().trim_end().to_owned())
    }

    /// Starts a line, and waits for a text in its output.
    pub(super) fn start(&self, name: &str, line: &str, ready: &str) -> Result<Process> {
        let log = self.prefix.join(format!("{name}.log"));
        let mut process =
            Process::start(name, &mut self.shell(&format!("{name}.bat"), line)?, &log)?;
        process.until("start", CLIENT_TIMEOUT, |output| output.contains(ready))?;
        Ok(process)
    }

    /// Kills the server that has locked a data folder.
    pub(super) fn kill(&self, data: &Path, mut server: Process) -> Result<()> {
        self.run(&format!(
            "taskkill /F /PID {}",
            fs::read_to_string(data.join(".lock"))?.trim()
        ))?;
        server.wait(CLIENT_TIMEOUT).map(drop)
    }
}

impl Drop for Wine {
    /// Ends the programs of this prefix, and no others.
    fn drop(&mut self) {
        let _ = self.command("wineserver").arg("--kill").status();
    }
}
