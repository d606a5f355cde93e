//! `mainstem token`: delegation tokens (KIP-48).
use crate::{
    cluster::{ClusterArguments, ListArguments},
    failure::{Exit, Failure},
    output::{self, Column, Document, OutputArguments, Row, Section},
    secrets::{self, Login},
    text, times,
};
use clap::{Args, Subcommand};
use client::{
    Admin,
    admin::{DelegationToken, NewToken, Principal, ScramMechanism},
};
use serde::Serialize;
use std::{io, path::PathBuf, time::Duration};

/// Manage delegation tokens: passwords that expire, with the rights of their owner.
#[derive(Debug, Subcommand)]
#[command(before_help = "Examples:
  mainstem token create --file job.properties
  mainstem token list")]
pub(crate) enum Command {
    /// Create a token.
    ///
    /// A client logs in with SCRAM, with the id as its name, the secret as its password, and
    /// `tokenauth=true`. The token expires after the brokers' `delegation.token.expiry.time.ms`
    /// unless it is renewed.
    #[command(before_help = "Examples:
  mainstem token create
  mainstem token create --owner shop --renewer admin --file job.properties")]
    Create(Create),
    /// List the tokens that you may see, without their secrets.
    #[command(before_help = "Examples:
  mainstem token list")]
    List(ListArguments),
    /// Let a token expire later.
    #[command(before_help = "Examples:
  mainstem token renew 4L6g3nShT-eMCtK--X86sw --for 12h")]
    Renew(Renew),
    /// End a token now.
    #[command(before_help = "Examples:
  mainstem token expire 4L6g3nShT-eMCtK--X86sw")]
    Expire(Expire),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// User that the token logs in as. Default: you.
    #[arg(long, value_name = "USER", value_parser = principal)]
    owner: Option<Principal>,
    /// Another user that may renew and end it, such as you. Repeatable.
    #[arg(long = "renewer", value_name = "USER", value_parser = principal)]
    renewers: Vec<Principal>,
    /// Time after which no renewal helps, such as 2h. Default and limit: the brokers'
    /// `delegation.token.max.lifetime.ms`.
    #[arg(long, value_name = "SPAN", value_parser = period)]
    max_lifetime: Option<Duration>,
    /// Write client settings with the token to this new file, and do not print the secret.
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Renew {
    /// Id of the token.
    id: String,
    /// Time from now on. Default and limit: the brokers' `delegation.token.expiry.time.ms`.
    #[arg(long = "for", value_name = "SPAN", value_parser = period)]
    period: Option<Duration>,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Args)]
pub(crate) struct Expire {
    /// Id of the token.
    id: String,
    #[command(flatten)]
    cluster: ClusterArguments,
}

fn principal(text: &str) -> Result<Principal, String> {
    super::acl::principal(text)?
        .parse()
        .map_err(|error| format!("{error}"))
}

/// Brokers take zero for their default.
fn period(text: &str) -> Result<Duration, String> {
    let length = times::length(times::span(text)?)?;
    if length.as_millis() == 0 {
        Err("expected a time above 0".to_owned())
    } else {
        Ok(length)
    }
}

fn time_of(ms: i64) -> String {
    jiff::Timestamp::from_second(ms / 1000)
        .map_or_else(|_| "never".to_owned(), |time| time.to_string())
}

#[derive(Debug, Serialize)]
struct TokenRow {
    id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
    owner: String,
    renewers: Vec<String>,
    expires: String,
    renewable_until: String,
}

impl TokenRow {
    fn of(token: &DelegationToken) -> Self {
        Self {
            id: token.id.clone(),
            secret: None,
            owner: token.owner.to_string(),
            renewers: token.renewers.iter().map(ToString::to_string).collect(),
            expires: time_of(token.expires_ms),
            renewable_until: time_of(token.max_ms),
        }
    }
}

impl Row for TokenRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("ID", |t| t.id.clone()),
        Column::text("OWNER", |t| t.owner.clone()),
        Column::text("EXPIRES", |t| t.expires.clone()),
        Column::text("RENEWABLE-UNTIL", |t| t.renewable_until.clone()),
        Column::text("RENEWERS", |t| output::joined(&t.renewers)),
    ];

    fn name(&self) -> String {
        self.id.clone()
    }
}

impl Document for TokenRow {
    fn name(&self) -> String {
        self.id.clone()
    }

    fn sections(&self) -> Vec<Section> {
        let mut fields = vec![("id", self.id.clone())];
        fields.extend(self.secret.clone().map(|secret| ("secret", secret)));
        fields.extend([
            ("owner", self.owner.clone()),
            ("expires", self.expires.clone()),
        ]);
        vec![Section::Fields(fields)]
    }
}

pub(crate) async fn run(command: Command) -> Result<(), Failure> {
    match command {
        Command::Create(arguments) => create(arguments).await,
        Command::List(ListArguments { output, cluster }) => {
            let tokens = Admin::new(&cluster.connect().await?)
                .describe_tokens(None)
                .await?;
            output::list(
                output.format,
                &tokens.iter().map(TokenRow::of).collect::<Vec<_>>(),
            )
        }
        Command::Renew(Renew {
            id,
            period,
            cluster,
        }) => {
            let admin = cluster.connect_to_change().await?;
            let expires_ms = admin
                .renew_token(&find(&admin, &id).await?.hmac, period)
                .await?;
            output::say(&format!("token `{id}` expires at {}", time_of(expires_ms)))
        }
        Command::Expire(Expire { id, cluster }) => {
            let admin = cluster.connect_to_change().await?;
            admin
                .expire_token(&find(&admin, &id).await?.hmac, None)
                .await?;
            output::say(&format!("token `{id}` has expired"))
        }
    }
}

/// Requests name a token by its secret, which is not for command lines.
async fn find(admin: &Admin, id: &str) -> Result<DelegationToken, Failure> {
    admin
        .describe_tokens(None)
        .await?
        .into_iter()
        .find(|token| token.id == id)
        .ok_or_else(|| {
            Failure::new(
                Exit::NotFound,
                format!("token `{id}` does not exist, or you may not see it"),
            )
            .next_step("`mainstem token list` shows your tokens")
        })
}

async fn create(arguments: Create) -> Result<(), Failure> {
    let Create {
        owner,
        renewers,
        max_lifetime,
        file,
        output,
        cluster,
    } = arguments;

    if let Some(file) = file.as_ref().filter(|file| file.exists()) {
        return Err(secrets::unwritable(
            file,
            &io::ErrorKind::AlreadyExists.into(),
        ));
    }

    let admin = cluster.connect_to_change().await?;
    let token = admin
        .create_token(&NewToken {
            owner,
            renewers,
            max_lifetime,
        })
        .await?;

    let mut secret = Vec::new();
    text::base64(&mut secret, &token.hmac, true);
    let secret = String::from_utf8_lossy(&secret).into_owned();
    if let Some(file) = &file {
        let own = cluster
            .merged()?
            .get("sasl.mechanism")
            .and_then(|name| name.parse().ok());
        let mechanism = own.unwrap_or(ScramMechanism::ScramSha512);
        let saved = Login {
            mechanism,
            name: &token.id,
            password: &secret,
            is_token: true,
        }
        .save(file, &cluster);

        if saved.is_err() {
            // Nobody has its secret, and it expires by itself if this fails.
            let _ = admin.expire_token(&token.hmac, None).await;
            return saved;
        }
    }

    output::describe(
        output.format,
        &TokenRow {
            secret: file.is_none().then_some(secret),
            ..TokenRow::of(&token)
        },
    )
}
