//! The first messages of a connection: encryption, the protocol's version, settings, and the login.
use super::{Link, Next, Phase, session::Session};
use crate::{
    CancelKey, DATABASE,
    catalog::SessionState,
    command::Assignment,
    error::{codes, unsupported},
    message::Reader,
    settings::parse_bool,
};
use bytes::BufMut;
use query::{Error, Result};

const CANCEL_REQUEST: (u16, u16) = (1234, 5678);
const TLS_REQUEST: (u16, u16) = (1234, 5679);
const GSS_REQUEST: (u16, u16) = (1234, 5680);
const AUTHENTICATION_OK: i32 = 0;
/// The server logs in to the cluster with the password, so SCRAM cannot work.
const AUTHENTICATION_CLEARTEXT: i32 = 3;

#[derive(Default)]
pub(super) struct Startup {
    user: String,
    database: String,
    settings: Vec<Assignment>,
}

pub(super) fn handle(phase: &mut Phase, mut body: Reader<'_>, link: &mut Link<'_>) -> Result<Next> {
    match (body.u16()?, body.u16()?) {
        CANCEL_REQUEST => {
            link.backend.cancel(CancelKey {
                process_id: body.i32()?,
                secret: body.i32()?,
            });
            return Ok(Next::Close);
        }
        TLS_REQUEST if link.backend.offers_tls() => {
            link.output.0.push(b'S');
            return Ok(Next::StartTls);
        }
        TLS_REQUEST | GSS_REQUEST => link.output.0.push(b'N'),
        (3, minor) => {
            let (startup, extensions) = Startup::parse(body)?;
            if minor > 0 || !extensions.is_empty() {
                let start = link.output.start(b'v');
                link.output.0.put_u32(3 << 16);
                link.output.0.put_u32(extensions.len() as u32);
                extensions.iter().for_each(|name| link.output.string(name));
                link.output.finish(start);
            }
            *phase = startup.log_in(None, link)?;
        }
        (major, minor) => {
            return Err(
                unsupported(&format!("protocol {major}.{minor}")).with_hint("Use protocol 3.0.")
            );
        }
    }
    Ok(Next::Read)
}

impl Startup {
    /// Also returns the extensions of the protocol that the client asks for.
    fn parse(mut body: Reader<'_>) -> Result<(Self, Vec<&str>)> {
        let mut startup = Self::default();
        let mut extensions = Vec::new();
        while let name = body.string()?
            && !name.is_empty()
        {
            let value = body.string()?;
            match name {
                "user" => value.clone_into(&mut startup.user),
                "database" => value.clone_into(&mut startup.database),
                "options" => startup.add_options(value)?,
                "replication" if parse_bool(value) == Some(false) => {}
                "replication" => return Err(unsupported("replication")),
                _ if name.starts_with("_pq_.") => extensions.push(name),
                _ => startup.add(name, value),
            }
        }

        body.end()?;
        if startup.user.is_empty() {
            return Err(Error::new(
                codes::INVALID_AUTHORIZATION,
                "the startup message names no user",
            ));
        }
        Ok((startup, extensions))
    }

    fn add(&mut self, name: &str, value: &str) {
        self.settings.push(Assignment {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            is_local: false,
        });
    }

    /// Reads `-c NAME=VALUE` and `--NAME=VALUE`. A backslash keeps a space in a value.
    fn add_options(&mut self, options: &str) -> Result<()> {
        for word in options
            .replace("\\ ", "\0")
            .split_whitespace()
            .filter(|word| *word != "-c")
        {
            let setting = word
                .strip_prefix("--")
                .or_else(|| word.strip_prefix("-c"))
                .unwrap_or(word);
            let (name, value) = setting
                .split_once('=')
                .ok_or_else(|| unsupported(&format!("the option {word}")))?;
            self.add(&name.replace('-', "_"), &value.replace('\0', " "));
        }
        Ok(())
    }

    pub(super) fn log_in(self, password: Option<&str>, link: &mut Link<'_>) -> Result<Phase> {
        let Some(login) = link.backend.log_in(&self.user, password)? else {
            link.output
                .message(b'R', &AUTHENTICATION_CLEARTEXT.to_be_bytes());
            return Ok(Phase::AwaitingPassword(self));
        };

        link.output.message(b'R', &AUTHENTICATION_OK.to_be_bytes());
        let CancelKey { process_id, secret } = login.key;
        let database = if self.database.is_empty() {
            DATABASE
        } else {
            &self.database
        };
        let state = SessionState::new(&login.user, database, process_id, link.backend.now_micros());
        let mut session = Session::start(state, self.settings, link)?;
        link.backend.register(&session.state);
        link.output.message(
            b'K',
            [process_id, secret].map(i32::to_be_bytes).as_flattened(),
        );
        session.sync(link);
        Ok(Phase::Open(Box::new(session)))
    }
}
