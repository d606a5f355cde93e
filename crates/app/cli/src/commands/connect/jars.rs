//! Finds the jars of a plug-in in a folder, a zip, a tar.gz or a single jar.

use crate::failure::{Exit, Failure};
use flate2::read::MultiGzDecoder;
use std::{
    fs::{self, File},
    io::{self, BufReader, Read},
    path::{Path, PathBuf},
};
use tempfile::TempDir;
use zip::ZipArchive;

const MAX_BYTES: u64 = 4 << 30;
const MAX_JARS: usize = 5000;
/// Links can make a folder endless.
const MAX_DEPTH: usize = 12;
const TAR_BLOCK: u64 = 512;
const ENDINGS: [&str; 4] = [".jar", ".zip", ".tar.gz", ".tgz"];

/// The jars of one plug-in. Nothing else in it matters to Java.
pub(super) struct Jars {
    /// Each with a distinct name that is safe on every system.
    pub(super) files: Vec<(String, PathBuf)>,
    pub(super) bytes: u64,
    unpacked: TempDir,
}

impl Jars {
    pub(super) fn collect(sources: &[PathBuf]) -> Result<Self, Failure> {
        let unpacked = tempfile::tempdir().map_err(|error| {
            Failure::new(
                Exit::Other,
                format!("cannot create a temporary folder: {error}"),
            )
        })?;
        let mut jars = Self {
            files: Vec::new(),
            bytes: 0,
            unpacked,
        };

        for source in sources {
            jars.add_source(source).map_err(|error| {
                Failure::new(
                    Exit::Usage,
                    format!("cannot install {}: {error}", source.display()),
                )
                .next_step("download the built plug-in, and name its zip, tar.gz, folder or jar")
            })?;
        }
        Ok(jars)
    }

    fn add_source(&mut self, source: &Path) -> io::Result<()> {
        let count = self.files.len();
        let name = file_name(source);
        let ending = ENDINGS
            .into_iter()
            .find(|it| name.to_lowercase().ends_with(it));
        match ending {
            _ if source.metadata()?.is_dir() => self.add_folder(source, 0)?,
            Some(".jar") => self.add_jar(&name, source.to_owned())?,
            Some(".zip") => self.add_zip(source)?,
            Some(_) => self.add_tar(source)?,
            None => return Err(io::Error::other("its name has none of the known endings")),
        }

        if self.files.len() == count {
            return Err(io::Error::other("it has no jars"));
        }
        Ok(())
    }

    fn add_folder(&mut self, folder: &Path, depth: usize) -> io::Result<()> {
        if depth > MAX_DEPTH {
            return Err(io::Error::other(format!(
                "it has more than {MAX_DEPTH} levels of folders"
            )));
        }
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                self.add_folder(&path, depth + 1)?;
            } else if let Some(name) = jar_name(&file_name(&path)) {
                self.add_jar(name, path)?;
            }
        }
        Ok(())
    }

    fn add_zip(&mut self, path: &Path) -> io::Result<()> {
        let mut archive = ZipArchive::new(BufReader::new(File::open(path)?))?;
        for index in 0..archive.len() {
            let mut entry = archive.by_index(index)?;
            let path = entry.name()?.into_owned();
            self.unpack(&path, &mut entry)?;
        }
        Ok(())
    }

    /// Reads the ustar format, with the long names of GNU and of POSIX.
    fn add_tar(&mut self, path: &Path) -> io::Result<()> {
        let mut archive = MultiGzDecoder::new(File::open(path)?).take(2 * MAX_BYTES);
        let mut long_name = None;
        loop {
            let mut header = [0; TAR_BLOCK as usize];
            archive.read_exact(&mut header)?;
            if header[0] == 0 {
                // The checksum of gzip is at its end.
                return io::copy(&mut archive, &mut io::sink()).map(drop);
            }

            let size = u64::from_str_radix(tar_text(&header[124..136]).trim(), 8)
                .map_err(|_| io::Error::other("it is no tar archive"))?;
            let name = long_name.take().unwrap_or_else(|| tar_text(&header[..100]));
            let mut padded = (&mut archive).take(size.next_multiple_of(TAR_BLOCK));
            let mut content = (&mut padded).take(size);

            match header[156] {
                b'0' | 0 => self.unpack(&name, &mut content)?,
                b'L' => long_name = Some(tar_metadata(content)?),
                b'x' => {
                    long_name = tar_metadata(content)?
                        .lines()
                        .find_map(|record| Some(record.split_once(" path=")?.1.to_owned()));
                }
                _ => {}
            }
            io::copy(&mut padded, &mut io::sink())?;
        }
    }

    /// The path in the archive decides only whether the entry is a jar, and never where it goes.
    fn unpack(&mut self, path: &str, content: &mut dyn Read) -> io::Result<()> {
        let Some(name) = jar_name(path) else {
            return Ok(());
        };
        let copy = self.unpacked.path().join(self.files.len().to_string());
        io::copy(
            &mut Read::take(content, MAX_BYTES - self.bytes + 1),
            &mut File::create(&copy)?,
        )?;
        self.add_jar(name, copy)
    }

    fn add_jar(&mut self, name: &str, path: PathBuf) -> io::Result<()> {
        if is_old_json_converter(name) {
            note!("{name} does not work with Kafka 4, so the worker's own version replaces it");
            return Ok(());
        }

        self.bytes += path.metadata()?.len();
        if self.bytes > MAX_BYTES || self.files.len() == MAX_JARS {
            return Err(io::Error::other(format!(
                "a plug-in can have {MAX_JARS} jars with 4 GiB together"
            )));
        }
        ZipArchive::new(BufReader::new(File::open(&path)?))
            .map_err(|error| io::Error::other(format!("{name} is damaged or no jar ({error})")))?;

        let mut name = safe_name(name);
        while self
            .files
            .iter()
            .any(|(other, _)| other.eq_ignore_ascii_case(&name))
        {
            name = format!("{}-{name}", self.files.len());
        }
        self.files.push((name, path));
        Ok(())
    }
}

/// Names a plug-in after its file, without the version, so that a newer one replaces it.
pub(super) fn plugin_name(source: &Path) -> String {
    let name = match source.file_name() {
        Some(_) => file_name(source),
        None => file_name(&source.canonicalize().unwrap_or_default()),
    };
    let stem = ENDINGS
        .iter()
        .find_map(|ending| name.strip_suffix(ending))
        .unwrap_or(&name);

    let is_version = |rest: &str| {
        let (major, _) = rest
            .trim_start_matches('v')
            .split_once('.')
            .unwrap_or_default();
        major.parse::<u32>().is_ok()
    };
    let version = stem
        .match_indices('-')
        .find(|(at, _)| is_version(&stem[at + 1..]));
    safe_name(version.map_or(stem, |(at, _)| &stem[..at]))
}

/// Many plug-ins include Kafka's `JsonConverter`. Java prefers such a copy to its own, but cannot
/// load one from before Kafka 4, which is version 8 of Confluent's builds.
fn is_old_json_converter(jar: &str) -> bool {
    let is_confluents = jar.contains("-ccs.") || jar.contains("-ce.");
    let first_usable = if is_confluents { 8 } else { 4 };
    jar.strip_prefix("connect-json-")
        .and_then(|version| version.split_once('.')?.0.parse::<u32>().ok())
        .is_some_and(|major| major < first_usable)
}

fn safe_name(name: &str) -> String {
    name.trim_start_matches(|it: char| !it.is_ascii_alphanumeric())
        .replace(
            |it: char| !it.is_ascii_alphanumeric() && !"-_.".contains(it),
            "_",
        )
}

fn file_name(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// Archives from macOS have a file `._NAME` with attributes beside each file.
fn jar_name(path: &str) -> Option<&str> {
    let name = path.rsplit(['/', '\\']).next()?;
    (name.to_lowercase().ends_with(".jar") && !name.starts_with('.')).then_some(name)
}

fn tar_text(field: &[u8]) -> String {
    let text = field.split(|byte| *byte == 0).next().unwrap_or_default();
    String::from_utf8_lossy(text).into_owned()
}

fn tar_metadata(content: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    content.take(64 << 10).read_to_end(&mut bytes)?;
    Ok(tar_text(&bytes))
}
