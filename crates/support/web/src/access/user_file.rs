//! Users in a `.properties` file, as the class `PropertyFileLoginModule` of Kafka Connect or of
//! Jetty has them.
//!
//! Kafka's has lines `USER=PASSWORD`. Jetty's, which ksqlDB uses, has `USER: PASSWORD,ROLE,...`,
//! and the password may be `MD5:` and its digest, or `OBF:` and Jetty's obfuscation. As in both
//! originals, a user who may log in has every right.

use super::{Account, Authenticator, Credentials, LoginError, LoginFuture, Operations, Resource};
use base::CollectOrdered;
use md5::{Digest, Md5};
use ring::digest::{SHA256, digest};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use subtle::ConstantTimeEq;
use transport::sasl::Jaas;

/// A file of users. It is read for each login, so changes need no restart.
#[derive(Clone, Debug)]
pub struct UserFile {
    path: PathBuf,
    is_jetty: bool,
    /// A user needs one of these. `None` lets every user in.
    roles: Option<Vec<String>>,
}

/// Why a JAAS file or a file of users cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use {}: {reason}", path.display())]
pub struct UserFileError {
    path: PathBuf,
    reason: String,
}

struct User {
    /// The SHA-256 of the password, or its MD5.
    digest: Vec<u8>,
    is_md5: bool,
    roles: Vec<String>,
}

struct AllRights;

impl UserFile {
    /// Opens the file of users that an entry of a JAAS file names. With `roles`, only users with
    /// one of them may log in.
    pub fn from_jaas(
        jaas_file: &Path,
        entry: &str,
        roles: Option<Vec<String>>,
    ) -> Result<Self, UserFileError> {
        let error = |reason: String| UserFileError {
            path: jaas_file.to_owned(),
            reason,
        };
        let text = base::text::read_file(jaas_file).map_err(|cause| error(cause.to_string()))?;
        let entries = Jaas::parse_file(&text);
        let entries = entries.map_err(|expected| error(format!("expected {expected}")))?;
        let [module] = entries.get(entry).map_or(&[][..], Vec::as_slice) else {
            return Err(error(format!(
                "it must have an entry `{entry}` with exactly one login module"
            )));
        };

        if module.module != "PropertyFileLoginModule" {
            return Err(error(format!(
                "Java classes such as `{}` cannot be loaded; use `PropertyFileLoginModule`, or \
                 `mainstem.http.authentication=cluster`",
                module.module
            )));
        }

        let path = module.options.get("file");
        let path =
            path.ok_or_else(|| error(format!("the entry `{entry}` has no option `file`")))?;
        let file = Self {
            path: path.into(),
            is_jetty: !module.class.starts_with("org.apache.kafka."),
            roles,
        };

        // Kafka Connect lets everybody in if the file is empty.
        if file.read()?.is_empty() {
            return Err(UserFileError {
                path: file.path,
                reason: "it has no user".to_owned(),
            });
        }
        Ok(file)
    }

    fn read(&self) -> Result<BTreeMap<String, User>, UserFileError> {
        let error = |reason: String| UserFileError {
            path: self.path.clone(),
            reason,
        };
        let bytes = fs::read(&self.path).map_err(|cause| error(cause.to_string()))?;
        let lines = config::read_properties(&bytes).map_err(|cause| error(cause.to_string()))?;
        let user = |(name, line): (String, String)| {
            let user = if self.is_jetty {
                User::of_jetty(&line)
            } else {
                Ok(User::new(line.as_bytes()))
            };
            let user =
                user.map_err(|reason| error(format!("the password of `{name}` {reason}")))?;
            Ok((name, user))
        };
        lines.into_iter().map(user).try_collect_map()
    }

    fn check(&self, name: &str, password: &str) -> Result<(), LoginError> {
        let users = self
            .read()
            .map_err(|error| LoginError::Unavailable(error.to_string()))?;
        let nobody = User {
            digest: vec![0; SHA256.output_len()],
            is_md5: false,
            roles: Vec::new(),
        };
        let user = users.get(name).unwrap_or(&nobody);
        if !user.has_password(password.as_bytes()) {
            return Err(LoginError::Refused);
        }

        // In ksqlDB, the name of a user is one of their roles.
        let has = |role: &String| role == name || user.roles.contains(role);
        if self
            .roles
            .as_ref()
            .is_some_and(|roles| !roles.iter().any(has))
        {
            return Err(LoginError::Forbidden(format!(
                "user `{name}` has none of the roles that may use this server"
            )));
        }
        Ok(())
    }
}

impl User {
    fn new(password: &[u8]) -> Self {
        Self {
            digest: digest(&SHA256, password).as_ref().to_vec(),
            is_md5: false,
            roles: Vec::new(),
        }
    }

    fn of_jetty(line: &str) -> Result<Self, &'static str> {
        let mut parts = line.split(',').map(str::trim);
        let password = parts.next().unwrap_or_default();
        let user = match password.split_once(':') {
            Some(("MD5", digits)) => {
                let digest = u128::from_str_radix(digits, 16)
                    .ok()
                    .filter(|_| digits.len() == 32);
                let digest = digest.ok_or("must have 32 hexadecimal digits after `MD5:`")?;
                Self {
                    digest: digest.to_be_bytes().to_vec(),
                    is_md5: true,
                    roles: Vec::new(),
                }
            }
            Some(("OBF", text)) => {
                Self::new(&deobfuscate(text).ok_or("is not valid after `OBF:`")?)
            }
            Some(("CRYPT" | "MD", _)) => {
                return Err("has a form that is not supported; use `MD5:`, `OBF:` or plain text");
            }
            _ => Self::new(password.as_bytes()),
        };
        Ok(Self {
            roles: parts.map(str::to_owned).collect(),
            ..user
        })
    }

    fn has_password(&self, password: &[u8]) -> bool {
        let sent = if self.is_md5 {
            Md5::digest(password).to_vec()
        } else {
            Self::new(password).digest
        };
        sent.ct_eq(&self.digest).into()
    }
}

/// Each byte is four digits in base 36, which hold its sum with and its difference from another
/// byte. `U` marks a byte that is stored as it is.
fn deobfuscate(mut text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while !text.is_empty() {
        let is_plain = text.starts_with('U');
        let (digits, rest) = text[usize::from(is_plain)..].split_at_checked(4)?;
        let number = u32::from_str_radix(digits, 36).ok()?;
        let byte = if is_plain {
            number >> 8
        } else {
            (number / 256 + number % 256).checked_sub(254)? / 2
        };
        bytes.push(byte.to_le_bytes()[0]);
        text = rest;
    }
    Some(bytes)
}

impl Authenticator for UserFile {
    fn log_in<'a>(&'a self, credentials: &'a Credentials) -> LoginFuture<'a, Arc<dyn Account>> {
        Box::pin(async move {
            let Credentials::Password { user, password } = credentials.clone() else {
                return Err(LoginError::Refused);
            };
            let file = self.clone();
            let checked = tokio::task::spawn_blocking(move || file.check(&user, &password)).await;
            checked.map_err(|error| LoginError::Unavailable(error.to_string()))??;
            Ok(Arc::new(AllRights) as Arc<dyn Account>)
        })
    }
}

impl Account for AllRights {
    fn operations<'a>(&'a self, resources: &'a [Resource]) -> LoginFuture<'a, Vec<Operations>> {
        Box::pin(async { Ok(vec![Operations::ALL; resources.len()]) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KAFKA: &str =
        "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    const JETTY: &str = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";

    fn check(class: &str, users: &str, roles: Option<&str>, login: (&str, &str)) -> String {
        let folder = tempfile::tempdir().unwrap();
        let jaas = folder.path().join("jaas");
        let file = folder.path().join("users");
        fs::write(&jaas, format!("A {{ {class} required file={file:?}; }};")).unwrap();
        fs::write(&file, users).unwrap();
        match UserFile::from_jaas(&jaas, "A", roles.map(|role| vec![role.to_owned()])) {
            Ok(file) => file
                .check(login.0, login.1)
                .map_or_else(|error| format!("{error:?}"), |()| "in".to_owned()),
            Err(error) => error.reason,
        }
    }

    #[test]
    fn passwords_are_read_as_each_module_has_them() {
        for (class, users, roles, login, expected) in [
            (KAFKA, "\u{feff}a=b,c\r\n", None, ("a", "b,c"), "in"),
            (KAFKA, "a=b,c", None, ("a", "b"), "Refused"),
            (KAFKA, "a=b", None, ("c", "b"), "Refused"),
            (KAFKA, "# nobody", None, ("a", "b"), "it has no user"),
            (JETTY, "a: b, dev ,ops", Some("dev"), ("a", "b"), "in"),
            (JETTY, "a: b,ops", Some("dev"), ("a", "b"), "Forbidden"),
            (JETTY, "a: b,ops", Some("dev"), ("a", "c"), "Refused"),
            (
                JETTY,
                "a: MD5:5F4DCC3B5AA765D61D8327DEB882CF99,ops",
                None,
                ("a", "password"),
                "in",
            ),
            (
                JETTY,
                "a: MD5:5f4dcc3b5aa765d61d8327deb882cf99",
                None,
                ("a", "MD5:5f4dcc3b5aa765d61d8327deb882cf99"),
                "Refused",
            ),
            (
                JETTY,
                "a: OBF:1v2j1uum1xtv1zej1zer1xtn1uvk1v1v",
                None,
                ("a", "password"),
                "in",
            ),
            (
                JETTY,
                "a: OBF:1v2",
                None,
                ("a", "b"),
                "the password of `a` is not valid",
            ),
            (
                JETTY,
                "a: CRYPT:xyz",
                None,
                ("a", "CRYPT:xyz"),
                "the password of `a` has a form",
            ),
            (
                "a.LdapLoginModule",
                "a=b",
                None,
                ("a", "b"),
                "Java classes such as `LdapLoginModule`",
            ),
        ] {
            let result = check(class, users, roles, login);
            assert!(result.starts_with(expected), "{users}: {result}");
        }
    }
}
