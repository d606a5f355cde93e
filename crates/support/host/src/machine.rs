//! The name and the memory of this machine, and the folders of its user.
mod memory;

pub use memory::{mapping_limit, memory};

use std::{
    env,
    path::{Path, PathBuf},
};

/// The environment variable with the user's home folder.
pub const HOME_VARIABLE: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };

/// Returns the host name.
pub fn name() -> String {
    crate::system::process::machine_name()
}

/// Returns the domains that the resolver appends to short names, in lower case. Windows lists none.
pub fn search_domains() -> Vec<String> {
    let settings = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    settings
        .lines()
        .filter_map(|line| line.strip_prefix("search"))
        .flat_map(str::split_whitespace)
        .map(|domain| domain.trim_end_matches('.').to_ascii_lowercase())
        .collect()
}

/// Returns the paths at which file systems are mounted. Only Linux lists them.
pub fn mount_points() -> Vec<String> {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    mounts
        .lines()
        .filter_map(|line| line.split(' ').nth(1))
        .map(str::to_owned)
        .collect()
}

/// Returns the volumes of the container in which this process runs. Outside a container, file
/// systems are mounted for other reasons, so there are none.
pub fn volumes() -> Vec<PathBuf> {
    let has_mark = ["/.dockerenv", "/run/.containerenv"]
        .iter()
        .any(|mark| Path::new(mark).exists());
    if !has_mark && env::var_os("KUBERNETES_SERVICE_HOST").is_none() {
        return Vec::new();
    }

    mount_points()
        .into_iter()
        .map(|path| PathBuf::from(path.replace("\\040", " ")))
        .filter(|path| path.parent().is_some() && !is_of_system(path))
        .collect()
}

/// Whether a path without links shows processes, devices or the kernel's state.
pub fn is_of_kernel(path: &Path) -> bool {
    ["/dev", "/proc", "/sys"]
        .iter()
        .any(|folder| path.starts_with(folder))
}

/// Whether a path without links is the kernel's, or has the settings or sockets of the system.
pub fn is_of_system(path: &Path) -> bool {
    is_of_kernel(path)
        || ["/etc", "/run", "/var/run"]
            .iter()
            .any(|folder| path.starts_with(folder))
}

/// Whether a path is the device that discards what is written to it.
pub fn is_null_device(path: &Path) -> bool {
    path == Path::new(if cfg!(windows) { "NUL" } else { "/dev/null" })
}

/// Returns the folder that a shell means by `~`. Windows' `cmd` has none.
pub fn tilde_folder() -> Option<PathBuf> {
    if cfg!(windows) { None } else { env::home_dir() }
}

/// A folder in which a user's programs keep their files, as the XDG specification has them.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum UserFolder {
    /// For settings.
    Config,
    /// For data.
    Data,
    /// For what may be lost, such as a history of commands.
    State,
}

impl UserFolder {
    /// Returns its path, if the user has a home.
    pub fn path(self) -> Option<PathBuf> {
        self.find(|name| env::var_os(name).map(PathBuf::from), env::home_dir())
    }

    /// Ignores relative paths, as the specification asks.
    fn find(
        self,
        variable: impl Fn(&str) -> Option<PathBuf>,
        home: Option<PathBuf>,
    ) -> Option<PathBuf> {
        let (xdg, windows, in_home) = match self {
            Self::Config => ("XDG_CONFIG_HOME", "APPDATA", ".config"),
            Self::Data => ("XDG_DATA_HOME", "LOCALAPPDATA", ".local/share"),
            Self::State => ("XDG_STATE_HOME", "LOCALAPPDATA", ".local/state"),
        };
        let usual = if cfg!(windows) {
            variable(windows)
        } else {
            home.map(|home| home.join(in_home))
        };
        [variable(xdg), usual]
            .into_iter()
            .flatten()
            .find(|path| path.is_absolute())
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::{UserFolder::*, *};

    #[test]
    fn an_absolute_path_in_the_variable_wins_over_the_home() {
        for (folder, xdg, home, expected) in [
            (Data, Some("/x"), Some("/h"), Some("/x")),
            (Data, None, Some("/h"), Some("/h/.local/share")),
            (Config, Some("relative"), Some("/h"), Some("/h/.config")),
            (State, None, Some("/h"), Some("/h/.local/state")),
            (Data, Some(""), None, None),
            (Config, None, None, None),
        ] {
            let found = folder.find(|_| xdg.map(PathBuf::from), home.map(PathBuf::from));
            assert_eq!(found, expected.map(PathBuf::from), "{xdg:?} {home:?}");
        }
    }
}
