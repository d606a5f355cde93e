//! `kafka-delegation-tokens`: creates, renews, expires and describes delegation tokens.
use super::{
    Outcome, Stop, client,
    errors::refused,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Options, flag, maybe_value},
    render::join,
};
use ::client::{
    Admin,
    admin::{DelegationToken, NewToken, Principal},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use std::{io::Write, time::Duration};
use terminal::ForPeople;

pub(super) static OPTIONS: Options = Options {
    about: "This tool helps to create, renew, expire, or describe delegation tokens.",
    options: &[&[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        flag("create", "Create a token."),
        flag("renew", "Renew a token."),
        flag("expire", "Let a token expire."),
        flag(
            "describe",
            "Show the tokens of the owners, or all that the user may see.",
        ),
        maybe_value("owner-principal", "String", "An owner, as User:NAME."),
        maybe_value(
            "renewer-principal",
            "String",
            "Who may renew the new token, as User:NAME; may be repeated.",
        ),
        maybe_value(
            "max-life-time-period",
            "Long",
            "Milliseconds that renewals can reach. -1: the broker's limit.",
        ),
        maybe_value(
            "renew-time-period",
            "Long",
            "Milliseconds until it expires. -1: the broker's default.",
        ),
        maybe_value(
            "expiry-time-period",
            "Long",
            "Milliseconds until it expires. -1: at once.",
        ),
        maybe_value("hmac", "String", "The secret of the token."),
    ]],
};

pub(super) fn run(words: &[String]) -> Outcome {
    let args = OPTIONS.parse(words)?;
    check(&args)?;
    super::block_on(async {
        let admin = client::admin(&args).await?;
        let out = &mut ForPeople::stdout();
        if args.has("create") {
            create(out, &args, &admin).await
        } else if args.has("describe") {
            describe(out, &args, &admin).await
        } else {
            change_expiry(out, &args, &admin).await
        }
    })
}

fn check(args: &Arguments) -> Outcome {
    if args.count(&["create", "renew", "expire", "describe"]) != 1 {
        return Err(args.usage_error(
            "Command must include exactly one action: --create, --renew, --expire or --describe",
        ));
    }

    args.require_all(&["bootstrap-server", "command-config"])?;
    let lifetime = "max-life-time-period";
    let renewal = "renew-time-period";
    let expiry = "expiry-time-period";
    let actions: [(&str, &[&str], &[&str]); 4] = [
        ("create", &[lifetime], &["hmac", renewal, expiry]),
        (
            "renew",
            &["hmac", renewal],
            &["renewer-principal", lifetime, expiry, "owner-principal"],
        ),
        (
            "expire",
            &["hmac", expiry],
            &[lifetime, renewal, "owner-principal"],
        ),
        ("describe", &[], &["hmac", lifetime, renewal, expiry]),
    ];

    for (action, required, forbidden) in actions.into_iter().filter(|(action, ..)| args.has(action))
    {
        args.require_all(required)?;
        args.forbid(action, forbidden)?;
    }
    Ok(())
}

fn principals(args: &Arguments, option: &str) -> Result<Vec<Principal>, Stop> {
    args.all(option)
        .map(|text| {
            text.trim()
                .parse()
                .map_err(|error| Stop::Failed(format!("{error}")))
        })
        .collect()
}

/// Returns the number as it was given, and as the client takes it.
fn period(args: &Arguments, option: &str) -> Result<(i64, Option<Duration>), Stop> {
    let ms: i64 = args
        .number(option)?
        .ok_or_else(|| Stop::Failed(format!("Option {option} requires an argument")))?;
    Ok((ms, u64::try_from(ms).ok().map(Duration::from_millis)))
}

async fn create(out: &mut impl Write, args: &Arguments, admin: &Admin) -> Outcome {
    let renewers = principals(args, "renewer-principal")?;
    let (ms, max_lifetime) = period(args, "max-life-time-period")?;
    let names = join(&renewers, ", ");
    writeln!(
        out,
        "Calling create token operation with renewers :[{names}] , max-life-time-period :{ms}"
    )?;

    let owner = principals(args, "owner-principal")?.into_iter().next();
    let token = admin
        .create_token(&NewToken {
            owner,
            renewers,
            max_lifetime,
        })
        .await
        .map_err(|error| refused(&error))?;
    writeln!(out, "Created delegation token with tokenId : {}", token.id)?;
    print(out, &[token])
}

async fn change_expiry(out: &mut impl Write, args: &Arguments, admin: &Admin) -> Outcome {
    let (verb, option) = if args.has("renew") {
        ("renew", "renew-time-period")
    } else {
        ("expire", "expiry-time-period")
    };
    let text = args.require("hmac")?;
    let (ms, period) = period(args, option)?;
    writeln!(
        out,
        "Calling {verb} token operation with hmac :{text} , {verb}-time-period :{ms}"
    )?;

    let hmac = BASE64_STANDARD
        .decode(text)
        .map_err(|_| Stop::failed("the value of --hmac is not base64"))?
        .into();
    let expires_ms = match args.has("renew") {
        true => admin.renew_token(&hmac, period).await,
        false => admin.expire_token(&hmac, period).await,
    };
    write!(
        out,
        "Completed {verb} operation. New expiry date : {}",
        date(expires_ms.map_err(|error| refused(&error))?)
    )?;
    Ok(out.flush()?)
}

async fn describe(out: &mut impl Write, args: &Arguments, admin: &Admin) -> Outcome {
    let owners = principals(args, "owner-principal")?;
    if owners.is_empty() {
        writeln!(out, "Calling describe token operation for current user.")?;
    } else {
        writeln!(
            out,
            "Calling describe token operation for owners: [{}]",
            join(&owners, ", ")
        )?;
    }

    // Without owners, the tool of Kafka 4.4 sends an empty list, and so finds no token.
    let owners = Some(&owners[..]).filter(|owners| !owners.is_empty());
    let tokens = admin
        .describe_tokens(owners)
        .await
        .map_err(|error| refused(&error))?;
    write!(out, "Total number of tokens : {}", tokens.len())?;
    print(out, &tokens)
}

fn print(out: &mut impl Write, tokens: &[DelegationToken]) -> Outcome {
    let head = [
        "TOKENID",
        "HMAC",
        "OWNER",
        "REQUESTER",
        "RENEWERS",
        "ISSUEDATE",
        "EXPIRYDATE",
        "MAXDATE",
    ];

    let rows = tokens.iter().map(|token| {
        [
            token.id.clone(),
            BASE64_STANDARD.encode(&token.hmac),
            token.owner.to_string(),
            token.requester.as_ref().unwrap_or(&token.owner).to_string(),
            format!("[{}]", join(&token.renewers, ", ")),
            date(token.issued_ms),
            date(token.expires_ms),
            date(token.max_ms),
        ]
    });

    for row in std::iter::once(head.map(str::to_owned)).chain(rows) {
        let cells = row
            .iter()
            .zip([15, 30, 15, 15, 25, 15, 15, 15])
            .map(|(cell, width)| format!("{cell:width$}"));
        writeln!(out, "\n{}", join(cells, " "))?;
    }
    Ok(())
}

/// In the local time zone, to the minute.
fn date(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms).unwrap_or(jiff::Timestamp::MAX);
    time.to_zoned_datetime(jiff::tz::TimeZone::system())
        .strftime("%Y-%m-%dT%H:%M")
        .to_string()
}
