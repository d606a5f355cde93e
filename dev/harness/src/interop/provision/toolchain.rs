//! The languages' own tools, which come from the `PATH` and are never installed by us.

use crate::{steps, workspace};
use anyhow::{Context, Result, ensure};
use std::{fmt, process::Command};

/// A compiler, an interpreter or a build tool that the suites run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Toolchain {
    Python,
    Java,
    Maven,
    Node,
    Go,
}

impl Toolchain {
    /// Returns the version on the `PATH`. Fails if there is none, or if it is too old.
    pub fn require(self) -> Result<Version> {
        let (program, argument) = self.version_command();
        let mut command = Command::new(program);
        // A manager of versions, such as pyenv, chooses by the files of the current folder.
        command.arg(argument).current_dir(workspace::root());

        let printed = steps::quiet(&mut command).with_context(|| self.advice())?;
        self.check(&printed)
    }

    pub(super) fn minimum(self) -> Version {
        let (major, minor) = match self {
            // As in `.python-version`. RocksDict, which Quix Streams needs, and PyIceberg have no
            // builds for 3.15 yet.
            Self::Python => (3, 14),
            Self::Java => (25, 0),
            Self::Maven => (3, 10),
            Self::Node => (26, 0),
            Self::Go => (1, 27),
        };
        Version { major, minor }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Python => "Python",
            Self::Java => "JDK",
            Self::Maven => "Maven",
            Self::Node => "Node.js",
            Self::Go => "Go",
        }
    }

    fn version_command(self) -> (&'static str, &'static str) {
        match self {
            Self::Python => ("python3", "--version"),
            Self::Java => ("javac", "--version"),
            Self::Maven => ("mvn", "--version"),
            Self::Node => ("node", "--version"),
            Self::Go => ("go", "version"),
        }
    }

    fn check(self, printed: &str) -> Result<Version> {
        let found = Version::first_in(printed)
            .with_context(|| format!("`{}` names no version", printed.trim()))
            .with_context(|| self.advice())?;

        ensure!(
            found >= self.minimum(),
            "{} {found} is too old; {}",
            self.name(),
            self.advice()
        );
        Ok(found)
    }

    fn advice(self) -> String {
        let (program, _) = self.version_command();
        format!(
            "put `{program}` of {} {} or later on the PATH",
            self.name(),
            self.minimum()
        )
    }
}

/// A version without its patch number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    major: u32,
    minor: u32,
}

impl Version {
    /// Reads the first word that is a version, such as `25`, `v26.1.0` or `go1.27.5`.
    fn first_in(text: &str) -> Option<Self> {
        text.split_whitespace().find_map(|word| {
            let word = word.trim_start_matches(char::is_alphabetic);
            let mut numbers = word.split(|it: char| !it.is_ascii_digit());

            let major = numbers.next()?.parse().ok()?;
            let minor = numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0);
            Some(Self { major, minor })
        })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.minor {
            0 => write!(formatter, "{}", self.major),
            minor => write!(formatter, "{}.{minor}", self.major),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Toolchain::{self, Go, Java, Maven, Node, Python};
    use std::fs;

    fn verdict(toolchain: Toolchain, printed: &str) -> String {
        match toolchain.check(printed) {
            Ok(version) => version.to_string(),
            Err(error) => format!("{error:#}"),
        }
    }

    #[test]
    fn recent_versions_are_accepted() {
        for (toolchain, printed, expected) in [
            (Python, "Python 3.15.0rc1\n", "3.15"),
            (Java, "javac 25\n", "25"),
            (Java, "javac 26-ea\n", "26"),
            (Maven, "Apache Maven 3.10.3 (4234abd)\nJava: 25", "3.10"),
            (Node, "v26.15.1\n", "26.15"),
            (Go, "go version go1.27.5 linux/amd64\n", "1.27"),
        ] {
            assert_eq!(verdict(toolchain, printed), expected);
        }
    }

    #[test]
    fn an_old_or_unknown_version_gets_advice() {
        assert_eq!(
            verdict(Maven, "Apache Maven 3.9.11\n"),
            "Maven 3.9 is too old; put `mvn` of Maven 3.10 or later on the PATH"
        );
        assert_eq!(
            verdict(Java, "no JDK here\n"),
            "put `javac` of JDK 25 or later on the PATH: `no JDK here` names no version"
        );
    }

    #[test]
    fn the_oldest_python_is_the_one_that_the_checkout_selects() {
        let file = crate::workspace::root().join(".python-version");
        let selected = fs::read_to_string(file).unwrap();
        assert_eq!(selected.trim(), Python.minimum().to_string());
    }
}
