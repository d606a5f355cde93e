//! `mainstem module`: stores the WebAssembly modules that functions call, through a SQL server or a
//! Connect worker.
use super::rest;
use crate::{
    cluster::Service,
    failure::{Exit, Failure},
    output::{self, Column, OutputArguments, Row, or_dash},
};
use clap::{Args, Subcommand};
use serde_json::Value;
use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    time::Duration,
};
use wasm::Version;
use web::Method;

/// Manage WebAssembly modules for SQL and Connect.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem module add geo.wasm
  mainstem module list")]
pub(crate) enum Command {
    /// Check a module, store it, and print its SHA-256.
    ///
    /// Functions that exist keep the version that they were created with.
    #[command(before_help = "Examples:
  mainstem module add geo.wasm
  mainstem module add out.wasm --name geo --url localhost:8083")]
    Add {
        /// The module, in the binary format.
        file: PathBuf,
        /// Its name in statements. Default: the name of the file without its extension.
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        server: ServerArguments,
    },
    /// List the versions of all modules, oldest first.
    #[command(before_help = "Examples:
  mainstem module list
  mainstem module list -o json")]
    List {
        #[command(flatten)]
        output: OutputArguments,
        #[command(flatten)]
        server: ServerArguments,
    },
    /// Delete a module, unless this server knows of a use.
    #[command(before_help = "Examples:
  mainstem module delete geo")]
    Delete {
        /// The name for all versions, or NAME@HASH for one.
        module: String,
        #[command(flatten)]
        server: ServerArguments,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ServerArguments {
    /// URL of a SQL server or a Connect worker. Default: `$MAINSTEM_SQL_URL`, then
    /// the profile, then `http://localhost:8088`.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    #[command(flatten)]
    profile: crate::cluster::ProfileArgument,
    #[command(flatten)]
    login: rest::LoginArguments,
}

impl Row for Version {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("NAME", |it| it.name.clone()),
        Column::text("SHA-256", |it| it.hash.clone()),
        Column::number("SIZE", |it| terminal::byte_size(it.bytes as u64)),
        Column::text("OWNER", |it| or_dash(it.owner.as_ref())),
        Column::text("FUNCTIONS", |it| it.functions.join(",")),
    ];

    fn name(&self) -> String {
        self.reference()
    }
}

pub(crate) fn run(command: Command) -> Result<(), Failure> {
    let path = |name: &str| format!("/modules/{}", web::percent_encode(name));
    match command {
        Command::Add { file, name, server } => {
            let (stem, bytes) = read(&file)?;
            let added = server.send(Method::PUT, &path(&name.unwrap_or(stem)), bytes)?;
            added
                .iter()
                .try_for_each(|version| output::say(&version.hash))
        }
        Command::List { output, server } => output::list(
            output.format,
            &server.send(Method::GET, "/modules", Vec::new())?,
        ),
        Command::Delete { module, server } => {
            let deleted = server.send(Method::DELETE, &path(&module), Vec::new())?;
            deleted
                .iter()
                .try_for_each(|version| output::say(&format!("deleted {}", version.reference())))
        }
    }
}

/// Returns the default name and the bytes of a module.
pub(super) fn read(path: &Path) -> Result<(String, Vec<u8>), Failure> {
    let unreadable = |reason: &str| {
        Failure::new(
            Exit::Usage,
            format!("cannot read {}: {reason}", path.display()),
        )
    };
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| {
            file.take(wasm::MAX_MODULE_BYTES as u64 + 1)
                .read_to_end(&mut bytes)
        })
        .map_err(|error| unreadable(&terminal::without_numbers(&error.to_string())))?;
    if bytes.len() > wasm::MAX_MODULE_BYTES {
        return Err(
            unreadable("it is larger than 16 MiB").next_step("build it without debug information")
        );
    }

    Ok((
        path.file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned(),
        bytes,
    ))
}

impl ServerArguments {
    fn send(self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<Version>, Failure> {
        let lookup = rest::Lookup {
            service: Service::SQL,
            url: self.url,
            login: self.login,
            cluster: &self.profile.into(),
        };
        let mut server = lookup.find()?;
        server.client.timeout = Some(Duration::from_secs(90));
        let request = server
            .request(method, path)
            .header("Content-Type", "application/wasm")
            .body(body);
        let response = request.send_blocking().map_err(|error| {
            rest::failure(
                &error,
                "a SQL server or Connect worker",
                server.advice_or("start both with `mainstem dev`, or choose one with --url"),
            )
        })?;

        rest::check_scheme(&response.body, Exit::Usage)?;
        if let Ok(versions) = serde_json::from_slice(&response.body) {
            return Ok(versions);
        }
        let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let message = json["message"]
            .as_str()
            .filter(|it| !it.starts_with("HTTP 404"));
        let message = message.unwrap_or("this server keeps no modules; choose another with --url");
        Err(match response.status.as_u16() {
            status @ (401 | 403) => rest::refusal(status.into(), message),
            400 => Failure::new(Exit::Usage, message),
            404 => Failure::new(Exit::NotFound, message),
            _ => Failure::new(Exit::Other, message),
        })
    }
}
