//! Authentication by SCRAM (RFC 5802), by a client certificate, or by PLAIN.
//!
//! Kafka's SCRAM in `security` does not fit: MongoDB also uses SHA-1, and prepares the password.

use super::{Request, Uri, check, connection::Connection};
use crate::bson::{Bson, Document};
use base::hex::to_hex;
use base64::{Engine, prelude::BASE64_STANDARD};
use connect_api::{Error, Result};
use md5::{Digest, Md5};
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;

const SHA_1: &str = "SCRAM-SHA-1";
const SHA_256: &str = "SCRAM-SHA-256";

/// Returns the database that has the user.
pub(super) fn source(uri: &Uri) -> &str {
    let fallback = if uri.option("authmechanism") == Some("PLAIN") {
        "$external"
    } else {
        "admin"
    };
    uri.option("authsource")
        .unwrap_or(if uri.database.is_empty() {
            fallback
        } else {
            &uri.database
        })
}

pub(super) async fn log_in(connection: &mut Connection, uri: &Uri) -> Result<()> {
    let has_sha_256 = connection
        .hello
        .items("saslSupportedMechs")
        .contains(&SHA_256.into());
    let request = match uri.option("authmechanism") {
        Some(name @ "MONGODB-X509") => Request::new(
            "$external",
            Document::of("authenticate", 1).with("mechanism", name),
        ),
        _ if uri.user.is_empty() => return Ok(()),
        Some(name @ "PLAIN") => start(uri, name, &format!("\0{}\0{}", uri.user, uri.password)),
        chosen => {
            let mechanism = chosen
                .filter(|name| *name != "DEFAULT")
                .unwrap_or(if has_sha_256 { SHA_256 } else { SHA_1 });
            return scram(connection, uri, mechanism).await;
        }
    };
    check(connection.send(&request).await?).map(drop)
}

async fn scram(connection: &mut Connection, uri: &Uri, mechanism: &str) -> Result<()> {
    let nonce = to_hex(&rand::random::<u128>().to_le_bytes());
    let first = format!(
        "n={},r={nonce}",
        uri.user.replace('=', "=3D").replace(',', "=2C")
    );
    let challenge = check(
        connection
            .send(&start(uri, mechanism, &format!("n,,{first}")))
            .await?,
    )?;
    let password = if mechanism == SHA_1 {
        to_hex(&Md5::digest(format!("{}:mongo:{}", uri.user, uri.password)))
    } else {
        stringprep::saslprep(&uri.password)
            .map_err(|_| Error::new("the password has a character that SCRAM forbids"))?
            .into_owned()
    };

    let (proof, signature) = prove(mechanism, &password, &first, payload(&challenge))
        .ok_or_else(|| Error::new("MongoDB's SCRAM challenge is invalid"))?;
    let next = |text: &str| {
        let id = challenge
            .get("conversationId")
            .cloned()
            .unwrap_or(Bson::Null);
        sasl(
            uri,
            Document::of("saslContinue", 1).with("conversationId", id),
            text,
        )
    };

    let last = check(connection.send(&next(&proof)).await?)?;
    if payload(&last) != signature {
        return Err(Error::new(
            "the server cannot prove that it knows the password",
        ));
    }

    if !last.is_true("done") {
        check(connection.send(&next("")).await?)?;
    }
    Ok(())
}

fn start(uri: &Uri, mechanism: &str, text: &str) -> Request<'static> {
    sasl(
        uri,
        Document::of("saslStart", 1).with("mechanism", mechanism),
        text,
    )
}

fn sasl(uri: &Uri, command: Document, text: &str) -> Request<'static> {
    Request::new(
        source(uri),
        command.with("payload", Bson::Binary(0, text.as_bytes().into())),
    )
}

fn payload(response: &Document) -> &str {
    let Some(Bson::Binary(_, bytes)) = response.get("payload") else {
        return "";
    };
    std::str::from_utf8(bytes).unwrap_or_default()
}

fn attribute<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(name))
}

/// Returns the client's last message, and the one that the server must send.
fn prove(
    mechanism: &str,
    password: &str,
    first: &str,
    challenge: &str,
) -> Option<(String, String)> {
    let (derivation, mac) = match mechanism {
        SHA_1 => (
            pbkdf2::PBKDF2_HMAC_SHA1,
            hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        ),
        _ => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
    };

    let nonce = attribute(challenge, "r=")?;
    let iterations = attribute(challenge, "i=")?.parse::<NonZeroU32>().ok()?;
    if !nonce.starts_with(attribute(first, "r=")?)
        || !(4096..=1_000_000).contains(&iterations.get())
    {
        return None;
    }

    let salt = BASE64_STANDARD.decode(attribute(challenge, "s=")?).ok()?;
    let mut salted = vec![0; mac.digest_algorithm().output_len()];
    pbkdf2::derive(
        derivation,
        iterations,
        &salt,
        password.as_bytes(),
        &mut salted,
    );

    let sign = |key: &[u8], text: &str| {
        hmac::sign(&hmac::Key::new(mac, key), text.as_bytes())
            .as_ref()
            .to_vec()
    };
    let client_key = sign(&salted, "Client Key");
    let transcript = format!("{first},{challenge},c=biws,r={nonce}");
    let signature = sign(
        digest::digest(mac.digest_algorithm(), &client_key).as_ref(),
        &transcript,
    );
    let proof: Vec<u8> = client_key
        .iter()
        .zip(signature)
        .map(|(key, mask)| key ^ mask)
        .collect();
    let [proof, expected] = [proof, sign(&sign(&salted, "Server Key"), &transcript)]
        .map(|it| BASE64_STANDARD.encode(it));
    Some((
        format!("c=biws,r={nonce},p={proof}"),
        format!("v={expected}"),
    ))
}
