//! Certificates, key stores and tokens, made by `openssl` and `keytool` as people make theirs.

use crate::interop::{process, session::CLIENT_TIMEOUT};
use anyhow::{Context, Result};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::json;
use std::{
    fs,
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

const PASSWORD: &str = "changeit";
/// The subject of `alice`, as Java writes it.
pub(super) const ALICE: &str = r"1.2.840.113549.1.9.1=#1603614062,CN=Alice,O=Shop\, Inc.,C=DE";

/// A folder with the issuer as `ca.pem` and `trust.jks`, and for each certificate `NAME.key`,
/// `NAME.pem` and `NAME.p12`.
#[derive(Debug)]
pub(crate) struct Credentials(PathBuf);

impl Credentials {
    /// Makes the issuer, and the certificate `broker`.
    pub(crate) fn new(folder: &Path) -> Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder)?;

        let made = Self(folder.to_owned());
        made.run(
            "openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -subj /CN=issuer",
            &[],
        )?;
        made.run(
            "keytool -importcert -file ca.pem -keystore trust.jks -storetype JKS -noprompt \
             -storepass",
            &[PASSWORD],
        )?;
        fs::write(
            folder.join("names"),
            "subjectAltName=DNS:localhost,IP:127.0.0.1",
        )?;
        made.issue("broker", "/CN=broker", &["-extfile", "names"])?;
        Ok(made)
    }

    /// Adds `alice`, `old-broker` with its host name in the CN, and `keys.json` for tokens. Before
    /// OpenSSL 3.2, both certificates are of X.509 version 1.
    pub(super) fn add_others(&self) -> Result<()> {
        self.issue("alice", "/C=DE/O=Shop, Inc./CN=Alice/emailAddress=a@b", &[])?;
        self.issue("old-broker", "/CN=localhost", &[])?;
        let convert = "keytool -importkeystore -srckeystore old-broker.p12 -destkeystore old-broker.jks \
             -deststoretype JKS";
        self.run(
            convert,
            &["-srcstorepass", PASSWORD, "-deststorepass", PASSWORD],
        )?;
        let modulus = self.run("openssl rsa -in ca.key -noout -modulus", &[])?;
        let hex = modulus.trim().trim_start_matches("Modulus=");
        let bytes = (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16));
        let modulus = URL_SAFE_NO_PAD.encode(bytes.collect::<Result<Vec<_>, _>>()?);
        let keys = json!({"keys": [{"kty": "RSA", "kid": "1", "use": "sig", "alg": "RS256", "n": modulus, "e": "AQAB"}]});
        Ok(fs::write(self.0.join("keys.json"), keys.to_string())?)
    }

    /// Returns a token for `alice`, signed with `SIGNER.key`. Only the key of `ca` is in
    /// `keys.json`.
    pub(super) fn token(&self, signer: &str) -> Result<String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let claims =
            json!({"iss": "issuer", "aud": "kafka", "sub": "alice", "iat": now, "exp": now + 3600});
        let parts = [json!({"alg": "RS256", "kid": "1"}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = parts.join(".");
        fs::write(self.0.join("claims"), &signed)?;
        self.run(
            &format!("openssl dgst -sha256 -sign {signer}.key -out signature claims"),
            &[],
        )?;
        Ok(format!(
            "{signed}.{}",
            URL_SAFE_NO_PAD.encode(fs::read(self.0.join("signature"))?)
        ))
    }

    pub(crate) fn path(&self, file: &str) -> String {
        self.0.join(file).display().to_string()
    }

    /// The settings of a node that shows `broker`, and trusts the issuer.
    pub(crate) fn stores(&self) -> String {
        format!(
            "ssl.keystore.location={}\nssl.keystore.type=PKCS12\nssl.keystore.password={PASSWORD}\n\
             ssl.truststore.location={}\nssl.truststore.password={PASSWORD}\n",
            self.path("broker.p12"),
            self.path("trust.jks")
        )
    }

    fn issue(&self, name: &str, subject: &str, options: &[&str]) -> Result<()> {
        self.run(
            &format!("openssl req -newkey rsa:2048 -nodes -keyout {name}.key -out request -subj"),
            &[subject],
        )?;
        self.run(
            &format!(
                "openssl x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -out \
                 {name}.pem"
            ),
            options,
        )?;
        let export = format!(
            "openssl pkcs12 -export -in {name}.pem -inkey {name}.key -certfile ca.pem -out \
             {name}.p12"
        );
        self.run(&export, &["-passout", &format!("pass:{PASSWORD}")])
            .map(drop)
    }

    fn run(&self, line: &str, more: &[&str]) -> Result<String> {
        let (program, arguments) = line
            .split_once(' ')
            .context("a command without arguments")?;
        let mut command = process::command(program);
        command
            .current_dir(&self.0)
            .args(arguments.split(' '))
            .args(more);
        process::capture(&mut command, b"", CLIENT_TIMEOUT)?
            .ok()
            .with_context(|| line.to_owned())
    }
}
