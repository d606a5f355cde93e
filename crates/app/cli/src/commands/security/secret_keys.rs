//! `mainstem security secrets`: makes and rotates the key files of Connect and SQL.

use crate::{
    cluster::ClusterArguments,
    commands::platform::PlatformArguments,
    failure::{Exit, Failure},
    output, profiles,
    runtime::block_on,
    secrets::{unwritable, write_private},
};
use clap::{Args, Subcommand};
use inspect::health::{CheckError, Part};
use security::keyring::{KeyId, Keyring};
use std::{
    fs,
    io::{self, Write as _},
    path::{self, Path, PathBuf},
};
use web::SecretKeys;

/// The key file lies beside a server's settings.
pub(super) const FILE_NAME: &str = "secrets.keys";

#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem security secrets enable connect.properties sql.properties
  mainstem security secrets rotate connect/secrets.keys sql/secrets.keys")]
pub(crate) enum Command {
    /// Turn encryption on in the settings of Connect workers and SQL servers.
    ///
    /// It writes the key file secrets.keys beside each file, unless one is there. Restart the
    /// servers afterwards. All servers of a service need the same key file.
    #[command(before_help = "Examples:
  mainstem security secrets enable connect.properties sql.properties")]
    Enable(Enable),
    /// Encrypt with a new key, or with the staged one. Running servers follow their file.
    ///
    /// Old keys stay in the file, because earlier SQL statements and restore points need them.
    #[command(before_help = "Examples:
  mainstem security secrets rotate connect/secrets.keys sql/secrets.keys
  mainstem security secrets rotate secrets.keys --stage")]
    Rotate(Rotate),
    /// Encrypt all stored SQL statements with the active key, so that old keys can be removed.
    ///
    /// Name one server of each service, and upgrade all of them first. Connect does this by itself.
    #[command(before_help = "Examples:
  mainstem security secrets reencrypt --sql https://localhost:8088")]
    Reencrypt(Box<Reencrypt>),
}

#[derive(Debug, Args)]
pub(crate) struct Reencrypt {
    #[command(flatten)]
    cluster: ClusterArguments,
    #[command(flatten)]
    platform: PlatformArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Enable {
    /// Settings files of the servers.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Do not encrypt until `rotate`, so that the servers can restart one by one.
    #[arg(long)]
    stage: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Rotate {
    /// The key file, and its copies.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Add the key without using it, so that you can copy the file to other machines first.
    #[arg(long)]
    stage: bool,
}

pub(super) fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Enable(arguments) => enable(&arguments),
        Command::Rotate(arguments) => rotate(&arguments),
        Command::Reencrypt(arguments) => block_on(reencrypt(*arguments)),
    }
}

/// Returns the text of a key file with one active key.
pub(super) fn first_key_file() -> String {
    let mut keys = Keyring::default();
    let id = keys.stage(rand::random());
    keys.activate(id);
    keys.to_text()
}

fn enable(arguments: &Enable) -> Result<(), Failure> {
    let mut key_files = Vec::new();
    let mut edits = Vec::new();
    for file in &arguments.files {
        if let Some(key_file) = configured_key_file(file)? {
            // A new key must never take the place of a lost one.
            read(&key_file)?;
            key_files.push(key_file);
        } else {
            let key_file = path::absolute(file.with_file_name(FILE_NAME))
                .map_err(|error| unwritable(file, &error))?;
            key_files.push(key_file.clone());
            edits.push((file, key_file));
        }
    }

    let existing: Vec<_> = key_files
        .iter()
        .filter(|file| file.exists())
        .cloned()
        .collect();
    let mut keys = read_copies(&existing)?;
    let id = keys.active().unwrap_or_else(|| keys.stage(rand::random()));
    if existing.is_empty() && !arguments.stage {
        keys.activate(id);
    }

    for file in key_files.iter().filter(|file| !file.exists()) {
        write_private(file, &keys.to_text())?;
    }
    for (file, key_file) in edits {
        add_setting(file, &key_file).map_err(|error| unwritable(file, &error))?;
        output::say(&format!(
            "{} now names {}; restart its server",
            file.display(),
            key_file.display()
        ))?;
    }
    report(&keys, id)
}

fn rotate(arguments: &Rotate) -> Result<(), Failure> {
    let write = |keys: &Keyring| {
        arguments.files.iter().try_for_each(|file| {
            replace(file, &keys.to_text()).map_err(|error| unwritable(file, &error))
        })
    };

    // All copies have the key before any server uses it.
    let mut keys = read_copies(&arguments.files)?;
    let id = keys.stage(rand::random());
    write(&keys)?;
    if !arguments.stage {
        keys.activate(id);
        write(&keys)?;
    }
    report(&keys, id)
}

async fn reencrypt(arguments: Reencrypt) -> Result<(), Failure> {
    let cluster = arguments.cluster.connect().await?;
    let platform = arguments
        .platform
        .find(&cluster, &arguments.cluster, &[Part::Queries])
        .await?;

    let results = platform
        .encrypt_statements()
        .await
        .map_err(|error| match error {
            CheckError::Denied(reason) => Failure::new(Exit::Authorisation, reason),
            CheckError::Failed(reason) => Failure::new(Exit::Other, reason),
            other => Failure::new(Exit::Other, format!("the SQL server {other}")),
        })?;
    if results.is_empty() {
        return Err(Failure::new(Exit::Usage, "no SQL server is known").next_step("add --sql URL"));
    }

    for result in results {
        let count = terminal::counted(result.statements, "statement");
        output::say(&format!(
            "encrypted {count} with key {}; this service needs no other key now",
            result.key
        ))?;
    }
    note!("note: brokers keep the earlier records for a while; `mainstem undo purge` deletes them");
    Ok(())
}

fn report(keys: &Keyring, id: KeyId) -> Result<(), Failure> {
    output::say(&if keys.active() == Some(id) {
        format!("key {id} is active; copy the key file to the other servers and to a safe place")
    } else {
        format!(
            "key {id} is staged; when all servers have it, run `mainstem security secrets rotate`"
        )
    })
}

fn configured_key_file(file: &Path) -> Result<Option<PathBuf>, Failure> {
    let text = read(file)?;
    let settings = config::parse_properties(&text)
        .ok()
        .filter(|_| Keyring::parse(&text).is_err());
    let settings = settings.ok_or_else(|| {
        Failure::new(
            Exit::Usage,
            format!("{} is no settings file", file.display()),
        )
        .next_step("name the file with which the server starts")
    })?;

    let is_foreign = |key: &String| match key.as_str() {
        "offset.storage.file.filename" => !settings.contains_key("group.id"),
        "process.roles" | "log.dirs" => true,
        other => other.starts_with("kafkastore.") || other.starts_with("mainstem.console."),
    };
    if settings.keys().any(is_foreign) {
        let text = format!(
            "the server of {} stores no secrets in topics",
            file.display()
        );
        return Err(Failure::new(Exit::Usage, text)
            .next_step("name the files of SQL servers, and of Connect workers with `group.id`"));
    }

    let path = settings.get(SecretKeys::SETTING).map(|path| path.trim());
    Ok(path.filter(|path| !path.is_empty()).map(PathBuf::from))
}

fn add_setting(file: &Path, key_file: &Path) -> io::Result<()> {
    let setting = [(
        SecretKeys::SETTING.to_owned(),
        key_file.display().to_string(),
    )];
    let text = profiles::to_text(&config::Properties::from(setting));
    let mut file = fs::OpenOptions::new().append(true).open(file)?;
    write!(
        file,
        "\n\n# Encrypts what this server stores in its topics.\n{text}"
    )
}

/// Returns the newest among the copies of a key file. Without files, there are no keys.
pub(super) fn read_copies(files: &[PathBuf]) -> Result<Keyring, Failure> {
    let mut newest = Keyring::default();
    for file in files {
        let keys = Keyring::parse(&read(file)?).map_err(|error| {
            Failure::new(
                Exit::Usage,
                format!("{} is no valid key file: {error}", file.display()),
            )
        })?;

        if newest.includes(&keys) {
            continue;
        }
        if !keys.includes(&newest) {
            let text = format!(
                "{} and {} have different keys",
                files[0].display(),
                file.display()
            );
            return Err(Failure::new(Exit::Usage, text).next_step(
                "run the command once for each service, whose servers need the same file",
            ));
        }
        newest = keys;
    }
    Ok(newest)
}

pub(super) fn read(file: &Path) -> Result<String, Failure> {
    base::text::read_file(file).map_err(|error| {
        let exit = if error.kind() == io::ErrorKind::NotFound {
            Exit::NotFound
        } else {
            Exit::Other
        };
        Failure::new(exit, format!("cannot read {}: {error}", file.display()))
    })
}

/// Replaces a file in one step, because a server may read it at any time.
pub(super) fn replace(file: &Path, text: &str) -> io::Result<()> {
    let file = fs::canonicalize(file)?;
    let folder = file.parent().expect("a canonical file has a folder");

    let mut draft = tempfile::NamedTempFile::new_in(folder)?;
    draft.write_all(text.as_bytes())?;
    host::fs::copy_access(&fs::metadata(&file)?, draft.as_file())?;
    draft.as_file().sync_all()?;
    draft.persist(&file)?;
    host::fs::sync_folder(folder)
}
