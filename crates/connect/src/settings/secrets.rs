//! Pure: keeps passwords out of responses, errors and logs.
//!
//! Responses show a password as `[hidden]`. Somebody who changes one setting sends back the whole
//! configuration, so `[hidden]` in a new configuration means the password that is known already. A
//! reference to a configuration provider, such as `${file:/run/secrets:password}`, is no secret and
//! stays as it is.

use crate::config_def::{ConfigDef, Password, Settings, Type};
use base::{ColdSort, CollectOrdered};
use std::ops::Range;

/// Endings of keys that hold secrets although no definition says so, for example those of clients.
const SECRET_ENDINGS: &[&str] = &[
    "password",
    "passphrase",
    "secret",
    "token",
    "credentials",
    "sasl.jaas.config",
    "ssl.keystore.key",
    "private.key",
    "access.key",
    "account.key",
    "api.key",
    "api-key",
    "api_key",
    "apikey",
    "ssl.key.pem",
    "header.authorization",
    "basic.auth.user.info",
];

/// Parts of keys that hold secrets, and that end in a name which the user chooses.
const SECRET_FAMILIES: &[&str] = &[
    ".sas-token.",
    ".connection-string.",
    ".account.key.",
    ".catalog.header.",
];

/// Words in keys that hold secrets. Misspelled ones count, too.
const SECRET_WORDS: &[&str] = &["password", "passphrase", "secret", "credentials"];

/// Whether a part of a key is nearly one of [`SECRET_WORDS`].
fn resembles_secret(key: &str) -> bool {
    let is_near = |part: &str| {
        SECRET_WORDS
            .iter()
            .any(|word| strsim::normalized_damerau_levenshtein(word, part) >= 0.75)
    };
    key.split(['.', '-', '_']).any(is_near)
}

fn is_secret(definition: Option<&ConfigDef>, key: &str) -> bool {
    match definition.and_then(|definition| definition.get(key)) {
        Some(key) => key.kind == Type::Password,
        None => {
            let key = key.to_ascii_lowercase();
            SECRET_ENDINGS.iter().any(|ending| key.ends_with(ending))
                || SECRET_FAMILIES.iter().any(|part| key.contains(*part))
                || resembles_secret(&key)
        }
    }
}

/// Whether a parameter, a header or a member of a body holds a secret. Its name is in lower case.
fn is_secret_name(name: &str) -> bool {
    is_secret(None, name)
        || matches!(
            name,
            "key" | "sig" | "signature" | "authorization" | "cookie"
        )
        || ["passw", "pasw", "pwd"]
            .iter()
            .any(|part| name.contains(*part))
}

/// Returns the secrets among parameters, headers or JSON, since an error can quote one of them.
fn named_secrets(text: &str) -> impl Iterator<Item = &str> {
    const PADDING: [char; 3] = [' ', '"', '\''];
    text.split(['&', '|', ',', ';', '{', '}', '\n'])
        .filter_map(|pair| {
            let (name, value) = pair.split_once(['=', ':'])?;
            let value = value.trim_matches(PADDING);
            let value = value.strip_prefix("Bearer ").unwrap_or(value);
            is_secret_name(&name.trim_matches(PADDING).to_ascii_lowercase()).then_some(value)
        })
}

fn is_reference(value: &str) -> bool {
    let value = value.trim();
    value.starts_with("${") && value.ends_with('}') && value.contains(':')
}

/// Returns the settings as they can be shown.
pub(crate) fn hide(definition: Option<&ConfigDef>, settings: &Settings) -> Settings {
    let shown = |(key, value): (&String, &String)| {
        let value = if is_secret(definition, key) && !is_reference(value) {
            Password::HIDDEN.to_owned()
        } else {
            replace_in_url(value, |_| Some(Password::HIDDEN))
        };
        (key.clone(), value)
    };
    settings.iter().map(shown).collect_map()
}

/// Like [`hide`], but shows the settings that `exceptions` name. Those can end with `*`.
pub(crate) fn hide_except(
    definition: Option<&ConfigDef>,
    settings: &Settings,
    exceptions: &[String],
) -> Settings {
    let is_excepted = |key: &str| {
        exceptions.iter().any(|name| match name.strip_suffix('*') {
            Some(prefix) => key.starts_with(prefix),
            None => key == name,
        })
    };

    let mut shown = hide(definition, settings);
    for (key, value) in settings.iter().filter(|(key, _)| is_excepted(key)) {
        shown.insert(key.clone(), value.clone());
    }
    shown
}

/// Puts the passwords of `known` where `settings` have `[hidden]`.
pub(crate) fn restore(settings: &mut Settings, known: &Settings) {
    for (key, value) in settings
        .iter_mut()
        .filter(|(_, value)| value.contains(Password::HIDDEN))
    {
        let Some(known) = known.get(key) else {
            continue;
        };
        if value == Password::HIDDEN {
            value.clone_from(known);
        } else {
            let known_parts = in_url(known);
            *value = replace_in_url(value, |hidden| {
                let same = known_parts
                    .iter()
                    .find(|part| (part.url, part.name) == (hidden.url, hidden.name))?;
                (value[hidden.place.clone()] == *Password::HIDDEN)
                    .then(|| &known[same.place.clone()])
            });
        }
    }
}

/// Returns the settings that have `[hidden]` where a password belongs.
pub(crate) fn unknown<'a>(
    definition: Option<&'a ConfigDef>,
    settings: &'a Settings,
) -> impl Iterator<Item = &'a String> {
    let is_unknown = move |(key, value): &(&String, &String)| {
        value.as_str() == Password::HIDDEN && is_secret(definition, key)
            || in_url(value)
                .iter()
                .any(|hidden| value[hidden.place.clone()] == *Password::HIDDEN)
    };
    settings.iter().filter(is_unknown).map(|(key, _)| key)
}

/// Parameters of addresses that people may see, in lower case. Those with `true` or `false` need
/// not be here.
const HARMLESS: &[&str] = &[
    "applicationname",
    "autosave",
    "characterencoding",
    "charset",
    "connectionattributes",
    "connectioncollation",
    "connecttimeout",
    "currentschema",
    "database",
    "databasename",
    "date_class",
    "date_string_format",
    "defaultfetchsize",
    "defaultrowfetchsize",
    "encrypt",
    "failover",
    "foreign_keys",
    "hostnameincertificate",
    "hostrecheckseconds",
    "initialtimeout",
    "journal_mode",
    "logintimeout",
    "maxrows",
    "options",
    "preferquerymode",
    "preparedstatementcachequeries",
    "preparethreshold",
    "schema",
    "servername",
    "serversslcert",
    "servertimezone",
    "sessionvariables",
    "sockettimeout",
    "sslca",
    "sslcert",
    "sslfactory",
    "sslkey",
    "sslmode",
    "sslrootcert",
    "stringtype",
    "synchronous",
    "targetservertype",
    "timezone",
    "tlsversion",
    "trustservercertificate",
    "user",
    "username",
    "verify",
    "zerodatetimebehavior",
];

/// A text inside a URL that others may not see.
struct HiddenRange<'a> {
    /// The index of its URL in a list.
    url: usize,
    /// The parameter. It is empty for the password of `user:password@host`.
    name: &'a str,
    place: Range<usize>,
    /// Whether it is a password, and not only unknown.
    is_secret: bool,
}

/// Returns what must be hidden of a URL, or of a list of URLs with commas between them.
fn in_url(value: &str) -> Vec<HiddenRange<'_>> {
    // A password among the parameters can have such a comma, too. So after those, a further URL
    // must have the scheme of the first, or a login of its own.
    let scheme = |url: &str| {
        let (name, _) = url.trim_start().split_once("://")?;
        let is_scheme = name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "+-.:".contains(it));
        is_scheme.then(|| name.to_ascii_lowercase().trim_end_matches('s').to_owned())
    };
    let first_scheme = scheme(value);
    let parameters = value.find(['?', ';', '&']).unwrap_or(value.len());
    let is_before_url = |comma: &usize| {
        let next = value[comma + 1..].split(',').next().unwrap_or_default();
        let has_login = next
            .split_once("://")
            .and_then(|(_, rest)| rest.rsplit_once('@'))
            .is_some_and(|(login, _)| login.contains(':'));
        let next_scheme = scheme(next);
        next_scheme.is_some() && (*comma < parameters || next_scheme == first_scheme || has_login)
    };
    let ends = value
        .match_indices(',')
        .map(|(comma, _)| comma)
        .filter(is_before_url);

    let mut all = Vec::new();
    let mut start = 0;
    for (url, end) in ends.chain([value.len()]).enumerate() {
        for hidden in in_single_url(&value[start..end]) {
            let place = start + hidden.place.start..start + hidden.place.end;
            all.push(HiddenRange {
                url,
                place,
                ..hidden
            });
        }
        start = end + 1;
    }
    all
}

/// Returns what must be hidden of a URL, as in `postgresql://user:password@host` or
/// `jdbc:...?user=u&password=p`. An address can have a password under any name, so only the values
/// of known parameters are shown.
fn in_single_url(value: &str) -> Vec<HiddenRange<'_>> {
    // Oracle's login is `user/password@`, before any scheme.
    let is_oracle = value.starts_with("jdbc:oracle:");
    let start = value
        .find("://")
        .map(|place| place + 3)
        .filter(|_| !is_oracle);
    let Some(start) = start.or_else(|| value.starts_with("jdbc:").then_some(5)) else {
        return Vec::new();
    };

    // Text that only contains an address, such as a query, has other things behind `?`.
    let is_address = !value.trim().contains(char::is_whitespace);
    let rest = &value[start..];
    let mut hidden = Vec::new();

    // These have a colon before their parameters. As with SQL Server, an `@` in a parameter ends no
    // login.
    let has_colon = ["jdbc:db2:", "jdbc:informix"]
        .iter()
        .any(|start| value.starts_with(start));
    let authority = if has_colon || value.starts_with("jdbc:sqlserver:") {
        authority(rest.split([';', '=']).next().unwrap_or(rest), false)
    } else {
        authority(rest, is_oracle || is_address && value.starts_with("jdbc:"))
    };

    if let Some((login, _)) = authority.rsplit_once('@')
        && let Some((user, _)) = login.split_once(if is_oracle { '/' } else { ':' })
    {
        hidden.push(HiddenRange {
            url: 0,
            name: "",
            place: start + user.len() + 1..start + login.len(),
            is_secret: true,
        });
    }

    let host = authority.rfind('@').unwrap_or(0);
    // Some forget the `?` before the parameters.
    let question = rest[host..].find(['?', ';', '&']).map(|found| host + found);
    let colon = rest
        .split_once('=')
        .filter(|_| has_colon && host == 0)
        .and_then(|(before, _)| before.rfind(':'));
    let Some(question) = colon.or(question) else {
        return hidden;
    };

    let separator = if rest[question..].starts_with([';', ':']) {
        ';'
    } else {
        '&'
    };
    let mut place = start + question + 1;

    for pair in value[place..].split(separator) {
        if let Some((name, text)) = pair.split_once('=') {
            let known = name.to_ascii_lowercase();
            let is_secret = is_secret_name(&known);
            let is_harmless =
                HARMLESS.contains(&known.as_str()) || matches!(text, "true" | "false");
            if is_secret || is_address && !is_harmless {
                hidden.push(HiddenRange {
                    url: 0,
                    name,
                    place: place + name.len() + 1..place + pair.len(),
                    is_secret,
                });
            }
        } else if let Some(last) = hidden
            .last_mut()
            .filter(|last| last.is_secret && last.place.end + 1 == place)
        {
            // The rest of a password that has the separator.
            last.place.end = place + pair.len();
        }
        place += pair.len() + 1;
    }

    hidden.retain(|hidden| !hidden.place.is_empty());
    hidden
}

/// Returns the login and the host at the beginning of a text. In JDBC URLs, people write passwords
/// with `/` or `?` as they are.
fn authority(text: &str, is_jdbc: bool) -> &str {
    let regular = text.split(['/', '?']).next().unwrap_or(text);
    if !is_jdbc || regular.contains('@') || !regular.contains(':') {
        return regular;
    }

    let has_port = regular.rsplit(':').next().is_some_and(|port| {
        port.split([';', '&'])
            .next()
            .is_some_and(|port| port.parse::<u16>().is_ok())
    });

    // Behind a port, an `@` can belong to a parameter.
    let searched = if has_port {
        text.split(['?', ';', '&']).next().unwrap_or(text)
    } else {
        text
    };
    searched.rfind('@').map_or(regular, |at| &text[..=at])
}

/// Replaces what must be hidden of a URL. `None` leaves a text as it is.
fn replace_in_url<'a>(value: &str, by: impl Fn(&HiddenRange<'_>) -> Option<&'a str>) -> String {
    let mut replaced = value.to_owned();
    // From the end, so that the other places stay right.
    for hidden in in_url(value).iter().rev() {
        if let Some(text) = by(hidden) {
            replaced.replace_range(hidden.place.clone(), text);
        }
    }
    replaced
}

/// The passwords of a connector, to be taken out of the texts of others, such as a database's
/// errors.
#[derive(Clone, Default)]
pub(crate) struct Secrets(Vec<String>);

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secrets({})", self.0.len())
    }
}

impl Secrets {
    /// Collects the secrets of a configuration after its references were resolved. `written` is the
    /// configuration as people wrote it: what a reference brought counts as a secret.
    pub(crate) fn new(
        definition: Option<&ConfigDef>,
        written: &Settings,
        resolved: &Settings,
    ) -> Self {
        let secret = |(key, value): (&String, &String)| {
            let was_brought = written.get(key).is_some_and(|before| before != value);
            if was_brought || is_secret(definition, key) {
                // These are `USER:PASSWORD`.
                let is_login = key.ends_with(".credential") || key.ends_with(".user.info");
                let password = value
                    .split_once(':')
                    .filter(|_| is_login)
                    .map(|login| login.1);
                let parts = named_secrets(value).chain(password).chain([value.as_str()]);
                return parts.map(str::to_owned).collect::<Vec<_>>();
            }
            let secrets = in_url(value).into_iter().filter(|hidden| hidden.is_secret);
            secrets
                .map(|hidden| value[hidden.place].to_owned())
                .collect()
        };

        // Taking out very short texts would make others unreadable.
        let mut secrets: Vec<_> = resolved
            .iter()
            .flat_map(secret)
            .filter(|secret| secret.len() >= 4)
            .collect();
        secrets.cold_sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Self(secrets)
    }

    /// Returns the text without the secrets.
    pub(crate) fn hide(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, secret| {
            text.replace(secret, Password::HIDDEN)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_def::Key;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn the_urls_of_other_drivers_lose_only_their_passwords() {
        for url in [
            "jdbc:oracle:thin:@db:1521/shop",
            "jdbc:oracle:thin:ada/tiger@tcps://db:2484/shop",
            "jdbc:oracle:thin:ada/tiger@(DESCRIPTION = (ADDRESS = (HOST = db)))",
            "jdbc:db2://db:50000/shop:password=tiger;user=ada;",
            "jdbc:sqlserver://db:1433;user=ada;password=tiger",
            "jdbc:sqlserver://ada:tiger@db:1433",
        ] {
            let known = settings(&[("connection.url", &url.replace("tiger", "ti@ger"))]);
            let mut shown = hide(None, &known);
            assert_eq!(shown["connection.url"], url.replace("tiger", "[hidden]"));
            restore(&mut shown, &known);
            assert_eq!(shown, known);
        }
    }

    #[test]
    fn each_login_in_a_list_is_hidden() {
        for list in [
            "tcp://u:secret@h1?user=x,ssl://u:secret@h2",
            "mongodb+srv://u:secret@h1/d,mongodb+srv://u:secret@h2/d",
            "jdbc:mysql://u:secret@h1/d,jdbc:mysql://u:secret@h2/d",
        ] {
            let shown = hide(None, &settings(&[("url", list)]));
            assert!(!shown["url"].contains("secret"), "{}", shown["url"]);
        }
    }

    #[test]
    fn a_comma_begins_a_url_unless_it_is_in_a_parameter() {
        let list = settings(&[("url", "tcp://u:a@h1,ssl://u:b@h2")]);
        assert_eq!(
            hide(None, &list)["url"],
            "tcp://u:[hidden]@h1,ssl://u:[hidden]@h2"
        );

        let known = settings(&[("url", "jdbc:postgresql://db/shop?password=a,x://b")]);
        assert_eq!(
            hide(None, &known)["url"],
            "jdbc:postgresql://db/shop?password=[hidden]"
        );
    }

    #[test]
    fn passwords_are_hidden_and_come_back() {
        let definition = ConfigDef::new().define(Key::new("pin", Type::Password));
        let known = settings(&[
            ("pin", "secret-1"),
            ("producer.override.sasl.jaas.config", "secret-2"),
            ("connection.url", "jdbc:postgresql://u:secret-3@host/db"),
            (
                "other.url",
                "jdbc:postgresql://host/db?user=u&password=secret-4&ssl=true",
            ),
            ("connection.password", "${file:/etc/p:password}"),
            ("short.url", "jdbc:postgresql:db?password=secret-5"),
            ("wrong.url", "jdbc:mysql://host/db?pasword=secret-6"),
            (
                "two.url",
                "jdbc:postgresql://u:secret-9@host/db?pin=secret-10&sslmode=require&key=secret;11&ssl=true",
            ),
            ("sql", "SELECT * FROM a WHERE url = 'http://b/?id=1'"),
            ("connection.pasword", "secret-7"),
            ("connection.psswrd", "secret-8"),
            ("security.protocol", "SSL"),
            ("topic", "t"),
        ]);

        let mut shown = hide(Some(&definition), &known);
        assert!(
            shown.values().all(|value| !value.contains("secret-")),
            "{shown:?}"
        );
        assert_eq!(
            shown["other.url"],
            "jdbc:postgresql://host/db?user=u&password=[hidden]&ssl=true"
        );

        let expected = "jdbc:postgresql://u:[hidden]@host/db?pin=[hidden]&sslmode=require&key=[hidden]&ssl=true";
        assert_eq!(
            (&shown["two.url"], &shown["sql"]),
            (&expected.to_owned(), &known["sql"])
        );
        assert_eq!(shown["connection.password"], "${file:/etc/p:password}");
        assert_eq!(shown["security.protocol"], "SSL");

        let without_password = [
            "connection.pasword",
            "connection.psswrd",
            "connection.url",
            "other.url",
            "pin",
            "producer.override.sasl.jaas.config",
            "short.url",
            "two.url",
            "wrong.url",
        ];
        assert_eq!(
            unknown(Some(&definition), &shown).collect::<Vec<_>>(),
            without_password
        );
        restore(&mut shown, &known);
        assert_eq!(shown, known);

        let masked = settings(&[("transforms.mask.replacement", "[hidden]")]);
        assert_eq!(
            unknown(Some(&definition), &masked).count(),
            0,
            "it is no password"
        );
    }

    #[test]
    fn urls_with_mistakes_show_no_password() {
        for (url, expected) in [
            ("//shop:Hunter22/x9@host:1/db", "//shop:[hidden]@host:1/db"),
            (
                "//shop:22/Hunter@host/db?ssl=true",
                "//shop:[hidden]@host/db?ssl=true",
            ),
            (
                "//shop:Hun?ter&2;2@host/db?pin=1",
                "//shop:[hidden]@host/db?pin=[hidden]",
            ),
            (
                "//host/db&user=shop&password=Hunter22",
                "//host/db&user=shop&password=[hidden]",
            ),
            (
                "//host/db?password=a&Hunter&22&ssl=true",
                "//host/db?password=[hidden]&ssl=true",
            ),
            ("//host:1/db?user=me@example", "//host:1/db?user=me@example"),
        ] {
            let known = settings(&[("url", &format!("jdbc:mysql:{url}"))]);
            let mut shown = hide(None, &known);
            assert_eq!(shown["url"], format!("jdbc:mysql:{expected}"));
            restore(&mut shown, &known);
            assert_eq!(shown, known);
        }
    }

    #[test]
    fn texts_of_others_lose_the_passwords() {
        let written = settings(&[
            ("user", "${env:DB_USER}"),
            ("password", "pass-word"),
            ("topic", "orders"),
        ]);
        let mut resolved = written.clone();
        resolved.insert("user".to_owned(), "alice".to_owned());
        let secrets = Secrets::new(None, &written, &resolved);
        let text = secrets.hide("alice with pass-word cannot read orders");
        assert_eq!(text, "[hidden] with [hidden] cannot read orders");
    }
}
