//! A password in a file, which can change while a program runs.
//!
//! A server knows one password for a user, and its clients cannot all switch at the same moment. So
//! during a change the file has both passwords, one on each line, and a client tries both.
use parking_lot::Mutex;
use std::{
    fmt, fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    sync::Arc,
};

const MAX_BYTES: u64 = 16 << 10;

/// A file with one password, or with two during a change. Clones know which one has worked last.
#[derive(Clone)]
pub struct PasswordFile {
    path: Arc<Path>,
    accepted: Arc<Mutex<String>>,
}

impl PasswordFile {
    /// Fails if the file cannot be read, or does not have one or two passwords.
    pub fn open(path: impl Into<PathBuf>) -> io::Result<Self> {
        let path: PathBuf = path.into();
        let first = read(&path)?.swap_remove(0);
        Ok(Self {
            path: path.into(),
            accepted: Arc::new(Mutex::new(first)),
        })
    }

    /// Reads the file again, and returns the passwords to try in turn. There is at least one.
    pub fn attempts(&self) -> Vec<String> {
        let accepted = self.accepted.lock().clone();
        match read(&self.path) {
            Ok(passwords) => in_order(passwords, &accepted),
            Err(error) => {
                let path = self.path.display();
                tracing::warn!(%path, %error, "cannot read a password file; its last password stays");
                vec![accepted]
            }
        }
    }

    /// Notes the password that a server has accepted, so that it is tried first.
    pub fn note_accepted(&self, password: String) {
        *self.accepted.lock() = password;
    }
}

impl fmt::Debug for PasswordFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

impl PartialEq for PasswordFile {
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path
    }
}

impl Eq for PasswordFile {}

fn read(path: &Path) -> io::Result<Vec<String>> {
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() > MAX_BYTES {
        return Err(io::Error::other("it is not a file of at most 16 KiB"));
    }
    let text = base::text::read(fs::File::open(path)?.take(MAX_BYTES))?;

    let passwords: Vec<_> = text
        .lines()
        .filter(|line| !line.is_empty())
        .map(str::to_owned)
        .collect();
    match passwords.len() {
        1 | 2 => Ok(passwords),
        count => Err(io::Error::other(format!(
            "it has {count} lines, not one or two"
        ))),
    }
}

/// The first of two comes once more, because the server can switch to it between the attempts.
fn in_order(mut passwords: Vec<String>, accepted: &str) -> Vec<String> {
    if let [_, second] = &passwords[..] {
        if second == accepted {
            passwords.reverse();
        }
        passwords.push(passwords[0].clone());
    }
    passwords
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_that_worked_comes_first() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("password");
        fs::write(&path, "old\n").unwrap();
        let file = PasswordFile::open(&path).unwrap();

        for (text, expected) in [
            ("old\nnew", "old new old"),
            ("\u{feff}new\r\n\r\nold\r\n", "old new old"),
            ("new\n", "new"),
            ("", "old"),
            ("a\nb\nc", "old"),
        ] {
            fs::write(&path, text).unwrap();
            assert_eq!(file.attempts().join(" "), expected, "{text}");
        }
        assert!(PasswordFile::open(folder.path()).is_err());
    }
}
