//! `mainstem user`: the users that log in with SCRAM.
use super::platform::PlatformArguments;
use crate::{
    cluster::{ClusterArguments, ListArguments},
    failure::{Exit, Failure},
    output::{self, Column, Row},
    secrets::{self, Login},
};
use clap::{Args, Subcommand};
use client::{
    Admin, ErrorCode,
    admin::{AclFilter, SaltedPassword, ScramChange, ScramCredential, ScramMechanism},
};
use inspect::health::{Part, Platform};
use serde::Serialize;
use std::{
    fs,
    io::{self, BufRead as _, Read as _},
    path::PathBuf,
};
use terminal::{counted, word};

/// The lowest number that brokers accept, and Kafka's default.
const ITERATIONS: u32 = 4096;
const MAX_PASSWORD_BYTES: u64 = 4096;

/// Manage the users that log in with a password (SCRAM).
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem user create shop --file shop.properties
  mainstem user list
  mainstem user delete shop")]
pub(crate) enum Command {
    /// Create a user with a random password.
    ///
    /// The password is printed, or written to a settings file. The cluster keeps only a hash of it.
    /// `mainstem acl allow` gives the user rights.
    #[command(before_help = "Examples:
  mainstem user create shop --file shop.properties
  mainstem user create alice --password-stdin < password.txt")]
    Create(SetPassword),
    /// Give a user a new password.
    ///
    /// The old password ends for all mechanisms. Connections that are open stay until they must log
    /// in again.
    #[command(before_help = "Examples:
  mainstem user alter shop --file shop-2.properties")]
    Alter(SetPassword),
    /// List users.
    #[command(before_help = "Examples:
  mainstem user list -o name")]
    List(ListArguments),
    /// Delete a user's passwords.
    ///
    /// Connections that are open stay until they must log in again. `mainstem acl delete USER`
    /// takes their rights at once.
    ///
    /// It lists the user's connectors, queries and materialized views, which stop until they have
    /// another owner.
    #[command(before_help = "Examples:
  mainstem user delete shop --dry-run
  mainstem user delete shop")]
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct SetPassword {
    /// Name of the user.
    #[arg(value_parser = user_name)]
    name: String,
    /// Write the user's client settings to this new file, and do not print the password.
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Read the password from the first line of standard input.
    #[arg(long)]
    password_stdin: bool,
    /// SCRAM-SHA-256 or SCRAM-SHA-512. Default: those that the user has, or SCRAM-SHA-512.
    #[arg(long)]
    mechanism: Option<ScramMechanism>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Name of the user.
    name: String,
    /// Only list the work that would stop.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: ClusterArguments,
    #[command(flatten)]
    platform: PlatformArguments,
}

fn user_name(text: &str) -> Result<String, String> {
    match text.strip_prefix("User:") {
        Some(name) => Err(format!("write the name without the type, as `{name}`")),
        None if text.is_empty() || text == "*" || text.contains(char::is_control) => {
            Err("a name is not empty or `*`, and has no control characters".to_owned())
        }
        None => Ok(text.to_owned()),
    }
}

#[derive(Debug, Serialize)]
struct UserRow {
    user: String,
    mechanisms: Vec<&'static str>,
}

impl Row for UserRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("USER", |u| u.user.clone()),
        Column::text("MECHANISMS", |u| output::joined(&u.mechanisms)),
    ];

    fn name(&self) -> String {
        self.user.clone()
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Create(arguments) => set_password(arguments, true).await,
        Command::Alter(arguments) => set_password(arguments, false).await,
        Command::List(arguments) => list(arguments).await,
        Command::Delete(arguments) => delete(arguments).await,
    }
}

async fn mechanisms_of(admin: &Admin, user: &str) -> Result<Vec<ScramMechanism>, Failure> {
    match admin
        .describe_scram_credentials(&[user.to_owned()])
        .await
        .only()
    {
        Err(error) if error.code() == Some(ErrorCode::RESOURCE_NOT_FOUND) => Ok(Vec::new()),
        found => Ok(found?
            .iter()
            .map(|credential| credential.mechanism)
            .collect()),
    }
}

fn unknown(user: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("user `{user}` does not exist"))
        .next_step("`mainstem user list` shows the existing users")
}

/// A request takes only one change for a user.
async fn change(
    admin: &Admin,
    user: &str,
    mechanism: ScramMechanism,
    password: Option<&str>,
) -> Result<(), Failure> {
    let password =
        password.and_then(|password| SaltedPassword::of(mechanism, password, ITERATIONS));
    Ok(admin
        .alter_scram_credentials(&[ScramChange {
            user: user.to_owned(),
            mechanism,
            password,
        }])
        .await
        .only()?)
}

fn read_password() -> Result<String, Failure> {
    let mut line = Vec::new();
    let text = io::stdin()
        .lock()
        .take(MAX_PASSWORD_BYTES + 1)
        .read_until(b'\n', &mut line)
        .and_then(|_| base::text::read(&line[..]))
        .map_err(|error| Failure::new(Exit::Usage, format!("cannot read the password: {error}")))?;

    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty() || line.len() as u64 > MAX_PASSWORD_BYTES {
        let what = format!(
            "the password on standard input is empty, or longer than {MAX_PASSWORD_BYTES} bytes"
        );
        return Err(Failure::new(Exit::Usage, what)
            .next_step("leave --password-stdin out to get a random one"));
    }
    Ok(password.to_owned())
}

async fn set_password(arguments: SetPassword, is_new: bool) -> Result<(), Failure> {
    let SetPassword {
        name,
        file,
        password_stdin,
        mechanism,
        cluster,
    } = arguments;

    let password = if password_stdin {
        read_password()?
    } else {
        secrets::new_password()
    };
    let admin = cluster.connect_to_change().await?;
    let mut mechanisms = mechanisms_of(&admin, &name).await?;

    match (is_new, mechanisms.is_empty()) {
        (true, false) => {
            return Err(
                Failure::new(Exit::Exists, format!("user `{name}` already exists"))
                    .next_step("`mainstem user alter` gives it a new password"),
            );
        }
        (false, true) => return Err(unknown(&name)),
        _ => {}
    }

    let mechanism = mechanism
        .or(mechanisms.last().copied())
        .unwrap_or(ScramMechanism::ScramSha512);

    // First the file: a password that nobody has would lock the user out.
    if let Some(file) = &file {
        Login {
            mechanism,
            name: &name,
            password: &password,
            is_token: false,
        }
        .save(file, &cluster)?;
    }

    if let Err(failure) = change(&admin, &name, mechanism, Some(&password)).await {
        // After a timeout, the password may be set.
        if let Some(file) =
            file.filter(|_| ![Exit::Timeout, Exit::Connection].contains(&failure.exit()))
        {
            let _ = fs::remove_file(file);
        }
        return Err(failure);
    }

    let done = if is_new {
        "created user"
    } else {
        "changed the password of user"
    };
    output::say(&match &file {
        Some(file) => format!("{done} `{name}`; its settings are in {}", file.display()),
        None if password_stdin => format!("{done} `{name}`"),
        None => format!("{done} `{name}`; its password is {password}"),
    })?;
    mechanisms.retain(|other| *other != mechanism);

    for other in mechanisms {
        let changed = change(&admin, &name, other, Some(&password)).await;
        changed.map_err(|failure| {
            failure.after(&format!("the old password still works with {other}"))
        })?;
    }
    Ok(())
}

async fn list(arguments: ListArguments) -> Result<(), Failure> {
    let users = Admin::new(&arguments.cluster.connect().await?)
        .list_scram_credentials()
        .await?;
    let row = |(user, found): (String, Vec<ScramCredential>)| UserRow {
        user,
        mechanisms: found
            .iter()
            .map(|credential| credential.mechanism.word())
            .collect(),
    };
    output::list(
        arguments.output.format,
        &users.into_iter().map(row).collect::<Vec<_>>(),
    )
}

async fn find_servers(arguments: &Delete) -> Result<Platform, Failure> {
    let cluster = arguments.cluster.connect().await?;
    let parts = [Part::Connectors, Part::Queries];
    arguments
        .platform
        .find(&cluster, &arguments.cluster, &parts)
        .await
}

/// Ends the grants of a deleted user at once, and warns of those that stay.
async fn end_grants(platform: &Platform, name: &str) {
    match platform.expire_grants(&format!("User:{name}")).await {
        Ok(left) => {
            for object in left {
                note!(
                    "warning: the name still has a grant; run `REVOKE ALL ON {object} FROM \"{name}\";`"
                );
            }
        }
        Err(error) => note!("warning: the name may still have grants: a SQL server {error}"),
    }
}

/// Returns a line for each piece of work that the user owns, with the way to hand it over.
async fn owned_work(platform: &Platform, name: &str) -> Vec<String> {
    let work = Box::pin(platform.work_of(&format!("User:{name}"))).await;
    if !work.unchecked.is_empty() {
        let reasons = work.unchecked.join("; ");
        note!(
            "note: the user may own work that is not listed: {reasons}; --connect and --sql name the servers"
        );
    }

    let connectors = work.connectors.iter().map(|name| {
        let argument = word(name);
        format!("connector `{name}`; run `mainstem connect hand-over {argument} --to Group:NAME`")
    });
    let queries = work
        .queries
        .iter()
        .map(|id| format!("query `{id}`; run `ALTER QUERY {id} OWNER TO 'Group:NAME';`"));
    let views = work.views.iter().map(|name| {
        format!("view `{name}`; run `ALTER MATERIALIZED VIEW {name} OWNER TO \"Group:NAME\";`")
    });
    let sinks = work
        .sinks
        .iter()
        .map(|name| format!("sink `{name}`; run `ALTER SINK {name} OWNER TO \"Group:NAME\";`"));
    let grants = work.granted.iter().map(|name| {
        format!("grants on `{name}`; run `ALTER TABLE {name} OWNER TO \"Group:NAME\";`")
    });
    connectors
        .chain(queries)
        .chain(views)
        .chain(sinks)
        .chain(grants)
        .collect()
}

async fn delete(arguments: Delete) -> Result<(), Failure> {
    let admin = arguments.cluster.connect_to_change().await?;
    let name = &arguments.name;
    let mechanisms = mechanisms_of(&admin, name).await?;
    if mechanisms.is_empty() {
        return Err(unknown(name));
    }

    // Users who delete themselves could not ask afterwards.
    let platform = Box::pin(find_servers(&arguments)).await;
    let work = match &platform {
        Ok(platform) => owned_work(platform, name).await,
        Err(_) => Vec::new(),
    };
    if arguments.dry_run {
        platform?;
        for line in work {
            output::say(&format!("would stop: {line}"))?;
        }
        return output::say(&format!("would delete user `{name}`"));
    }

    for mechanism in mechanisms {
        change(&admin, name, mechanism, None).await?;
    }

    output::say(&format!("deleted user `{name}`"))?;
    match platform {
        Ok(platform) => {
            for line in work {
                note!("warning: this stops the {line}");
            }
            Box::pin(end_grants(&platform, name)).await;
        }
        Err(failure) => {
            let reason = failure.line();
            note!("warning: the user's work is not known: {reason}");
        }
    }

    // A cluster without ACLs or tokens refuses these requests.
    let principal = client::admin::Principal {
        kind: "User".to_owned(),
        name: name.clone(),
    };
    let filter = AclFilter {
        principal: Some(principal.to_string()),
        ..AclFilter::any()
    };
    if let Ok(acls @ [_, ..]) = admin.describe_acls(&filter).await.as_deref() {
        let count = counted(acls.len() as u64, "ACL");
        let name = word(name);
        note!("warning: the name still has {count}; run `mainstem acl delete {name}`");
    }

    let tokens = admin
        .describe_tokens(Some(std::slice::from_ref(&principal)))
        .await
        .unwrap_or_default();
    for token in tokens.iter().filter(|token| token.owner == principal) {
        note!(
            "warning: token `{}` still logs in as this user, until it expires or a renewer ends it",
            token.id
        );
    }
    Ok(())
}
