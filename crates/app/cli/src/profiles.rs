//! Profiles: client properties of clusters, each saved under a name.
//!
//! A profile is the file `PROFILES/NAME.properties`, which Kafka's own tools can read too.
//! `PROFILES/current` has the name of the default profile. Only their owner can read the files,
//! because they may contain passwords.
use crate::failure::{Exit, Failure};
use base::ColdSort;
use config::Properties;
use host::machine::UserFolder;
use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// The directory of the profiles.
#[derive(Clone, Debug)]
pub(crate) struct Profiles(PathBuf);

impl Profiles {
    /// Returns the profiles of this user, or `None` if there is neither a configuration directory
    /// nor a home.
    pub(crate) fn of_user() -> Option<Self> {
        UserFolder::Config
            .path()
            .map(|directory| Self(directory.join("mainstem").join("profiles")))
    }

    #[cfg(test)]
    pub(crate) fn at(directory: &Path) -> Self {
        Self(directory.to_owned())
    }

    fn path(&self, name: &str) -> Result<PathBuf, Failure> {
        check_name(name)?;
        Ok(self.0.join(format!("{name}.properties")))
    }

    pub(crate) fn names(&self) -> Result<Vec<String>, Failure> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(|error| unreadable(&self.0, &error))?,
        };
        let name = |entry: io::Result<fs::DirEntry>| {
            entry
                .ok()?
                .file_name()
                .to_str()?
                .strip_suffix(".properties")
                .map(str::to_owned)
        };

        // Skips other files.
        let mut names: Vec<String> = entries
            .filter_map(name)
            .filter(|name| check_name(name).is_ok())
            .collect();
        names.cold_sort();
        Ok(names)
    }

    pub(crate) fn get(&self, name: &str) -> Result<Properties, Failure> {
        let path = self.path(name)?;
        let bytes = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(unknown(name)),
            bytes => bytes.map_err(|error| unreadable(&path, &error))?,
        };
        config::read_properties(&bytes)
            .map_err(|error| Failure::new(Exit::Usage, format!("{}: {error}", path.display())))
    }

    /// Writes a new profile. Fails if one of this name exists.
    pub(crate) fn create(&self, name: &str, properties: &Properties) -> Result<(), Failure> {
        let path = self.path(name)?;
        if path.exists() {
            return Err(
                Failure::new(Exit::Exists, format!("profile `{name}` already exists"))
                    .next_step("remove it with `mainstem profile delete`, or choose another name"),
            );
        }
        self.write(&path, &to_text(properties))
    }

    /// Writes a profile anew.
    pub(crate) fn replace(&self, name: &str, properties: &Properties) -> Result<(), Failure> {
        self.write(&self.path(name)?, &to_text(properties))
    }

    pub(crate) fn delete(&self, name: &str) -> Result<(), Failure> {
        let path = self.path(name)?;
        match fs::remove_file(&path) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(unknown(name)),
            Err(error) => return Err(unwritable(&path, &error)),
        }
        if self.current()?.as_deref() == Some(name) {
            let current = self.0.join("current");
            fs::remove_file(&current).map_err(|error| unwritable(&current, &error))?;
        }
        Ok(())
    }

    /// Returns the default profile, which [`Profiles::choose`] sets.
    pub(crate) fn current(&self) -> Result<Option<String>, Failure> {
        let path = self.0.join("current");
        match fs::read_to_string(&path) {
            Ok(name) => Ok(Some(name.trim().to_owned()).filter(|name| !name.is_empty())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(unreadable(&path, &error)),
        }
    }

    /// Makes this the default profile.
    pub(crate) fn choose(&self, name: &str) -> Result<(), Failure> {
        if !self.path(name)?.exists() {
            return Err(unknown(name));
        }
        self.write(&self.0.join("current"), &format!("{name}\n"))
    }

    /// Writes a temporary file and renames it, so that no half-written file can be read.
    fn write(&self, path: &Path, text: &str) -> Result<(), Failure> {
        let temporary = path.with_extension("new");
        let written = || {
            host::fs::create_folder(&self.0, 0o700)?;
            match fs::remove_file(&temporary) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let mut file = host::fs::options_with_mode(0o600)
                .write(true)
                .create_new(true)
                .open(&temporary)?;
            file.write_all(text.as_bytes())?;
            fs::rename(&temporary, path)
        };
        written().map_err(|error| unwritable(path, &error))
    }
}

/// Fails if the name could not be part of a file's name.
fn check_name(name: &str) -> Result<(), Failure> {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if name.is_empty() || name.starts_with('.') || !name.chars().all(is_safe) {
        let what = format!("`{name}` is not allowed as the name of a profile");
        return Err(
            Failure::new(Exit::Usage, what).next_step("use letters, digits, `-`, `_` and `.`")
        );
    }
    Ok(())
}

fn unknown(name: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("profile `{name}` does not exist"))
        .next_step("`mainstem profile list` shows the existing profiles")
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(
        Exit::Other,
        format!("cannot read {}: {error}", path.display()),
    )
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(
        Exit::Other,
        format!("cannot write {}: {error}", path.display()),
    )
}

/// Returns the text of a properties file, which `config::parse_properties` and Java read back.
pub(crate) fn to_text(properties: &Properties) -> String {
    properties
        .iter()
        .map(|(key, value)| format!("{}={}\n", escaped(key, true), escaped(value, false)))
        .collect()
}

fn escaped(text: &str, is_key: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.chars().enumerate() {
        match c {
            '\\' => out += "\\\\",
            '\n' => out += "\\n",
            '\r' => out += "\\r",
            '\t' => out += "\\t",
            '\x0c' => out += "\\f",
            ' ' if is_key || at == 0 => out += "\\ ",
            '=' | ':' if is_key => out.extend(['\\', c]),
            '#' | '!' if at == 0 => out.extend(['\\', c]),
            c if c.is_ascii() => out.push(c),
            // Java reads the file as Latin-1.
            c => {
                let mut units = [0; 2];
                out.extend(
                    c.encode_utf16(&mut units)
                        .iter()
                        .map(|unit| format!("\\u{unit:04x}")),
                );
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn a_profile_from_beginning_to_end() {
        let directory = tempfile::tempdir().unwrap();
        let profiles = Profiles::at(&directory.path().join("deep/profiles"));
        assert!(profiles.names().unwrap().is_empty() && profiles.current().unwrap().is_none());
        let staging = properties(&[
            ("bootstrap.servers", "a:1,b:2"),
            ("sasl.password", "p=: #\\\n ü"),
        ]);
        profiles.create("staging", &staging).unwrap();
        profiles.create("dev", &properties(&[])).unwrap();
        assert_eq!(profiles.names().unwrap(), ["dev", "staging"]);
        assert_eq!(profiles.get("staging").unwrap(), staging);
        assert_eq!(
            profiles.create("dev", &staging).unwrap_err().exit(),
            Exit::Exists
        );
        profiles.choose("staging").unwrap();
        assert_eq!(profiles.current().unwrap().as_deref(), Some("staging"));
        for path in ["staging.properties", "current"] {
            let mode = host::fs::mode(&fs::metadata(profiles.0.join(path)).unwrap());
            assert_eq!(mode, cfg!(unix).then_some(0o600), "{path}");
        }

        profiles.delete("staging").unwrap();
        assert_eq!(profiles.current().unwrap(), None);
        for failed in [
            profiles.get("staging").map(drop),
            profiles.choose("staging"),
            profiles.delete("staging"),
        ] {
            assert_eq!(failed.unwrap_err().exit(), Exit::NotFound);
        }
    }

    #[test]
    fn a_file_has_only_ascii_so_that_java_reads_it() {
        let password = properties(&[("p", "ä€😀")]);
        assert_eq!(to_text(&password), "p=\\u00e4\\u20ac\\ud83d\\ude00\n");
        assert_eq!(
            config::parse_properties(&to_text(&password)).unwrap(),
            password
        );
    }

    #[test]
    fn a_name_is_no_path() {
        for name in ["", ".", "..", ".hidden", "a/b", "../a", "a b", "ü"] {
            assert!(check_name(name).is_err(), "{name}");
        }
        for name in ["dev", "eu-west-1.prod", "A_1"] {
            assert!(check_name(name).is_ok(), "{name}");
        }
    }

    #[test]
    fn what_is_written_is_read_back() {
        for (key, value) in [
            ("a", ""),
            ("a b", " x "),
            ("#a", "#b"),
            ("a=b", "c=d"),
            ("a:b", "\t\n"),
            ("!", "\\u0041"),
            ("é", "日本"),
        ] {
            let one = properties(&[(key, value)]);
            assert_eq!(
                config::parse_properties(&to_text(&one)).unwrap(),
                one,
                "{key} {value}"
            );
        }
    }
}
