//! Pure: the rule for what is a secret. It keeps secrets out of Connect's responses, errors and logs,
//! and out of SQL's exports.
//!
//! Responses show a password as `[hidden]`. Somebody who changes one setting sends back the whole
//! configuration, so `[hidden]` in a new configuration means the password that is known already. A
//! reference to a configuration provider, such as `${file:/run/secrets:password}`, is no secret and
//! stays as it is.

mod names;
mod urls;

use self::{
    names::{is_secret_key, is_secret_name, resembles_secret_key},
    urls::{PATH, in_url, replace_in_url},
};
use crate::{
    config_def::{ConfigDef, Password, Settings, Type},
    managed,
};
use base::{ColdSort, CollectOrdered};

/// Whether a value seems to have a secret in plain text. Unlike [`hide`], this passes what is only
/// unknown, because a value that an export leaves out cannot be applied.
pub fn has_plain_secret(key: &str, value: &str) -> bool {
    // Any header can have a token.
    let has_headers = key.to_ascii_lowercase().ends_with("headers") && value.contains([':', '=']);
    let is_secret = is_secret_key(key) || has_headers || value.contains("password=");

    let plain = without_references(value);
    is_secret && plain == value
        || in_url(&plain)
            .iter()
            .any(|it| it.is_secret && !it.place.is_empty())
}

fn without_references(value: &str) -> String {
    let mut pieces = value.split("${");
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    plain.extend(pieces.map(|it| it.split_once('}').map_or(it, |(_, rest)| rest)));
    plain
}

fn is_secret(definition: Option<&ConfigDef>, key: &str) -> bool {
    match definition.and_then(|definition| definition.get(key)) {
        Some(key) => key.kind == Type::Password,
        None => resembles_secret_key(key),
    }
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
pub fn hide(definition: Option<&ConfigDef>, settings: &Settings) -> Settings {
    // A token in a path is only a guess, and scripts copy the settings of plain connectors.
    let hides_paths = settings.contains_key(managed::NAME);
    let shown = |(key, value): (&String, &String)| {
        let value = if is_secret(definition, key) && !is_reference(value) {
            Password::HIDDEN.to_owned()
        } else {
            replace_in_url(value, |part| {
                (hides_paths || part.name != PATH).then_some(Password::HIDDEN)
            })
        };
        (key.clone(), value)
    };
    settings.iter().map(shown).collect_map()
}

/// Like [`hide`], but shows the settings that `exceptions` name. Those can end with `*`.
pub fn hide_except(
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
pub fn restore(settings: &mut Settings, known: &Settings) {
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
pub fn unknown<'a>(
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

/// The passwords of a connector, to be taken out of the texts of others, such as a database's
/// errors.
#[derive(Clone, Default)]
pub struct Secrets(Vec<String>);

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secrets({})", self.0.len())
    }
}

impl Secrets {
    /// Collects the secrets of a configuration after its references were resolved. `written` is the
    /// configuration as people wrote it: what a reference brought counts as a secret.
    pub fn new(definition: Option<&ConfigDef>, written: &Settings, resolved: &Settings) -> Self {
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
    pub fn hide(&self, text: &str) -> String {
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
    fn a_token_in_an_address_is_hidden_and_comes_back() {
        for (url, token) in [
            ("https://h/services/T0/B0/*", "short"),
            (
                "https://h/api/webhooks/12/*?wait=true",
                "aB-xQzL_mNoPqrsTUv",
            ),
            (
                "https://h/*/${topic}",
                "123e4567-e89b-12d3-a456-426614174000",
            ),
            ("https://h/hooks/*", "k3j9x0qpw7zmd1ab"),
            ("https://h/run?code=*", "open-sesame"),
            ("https://h/run?subscription-key=*", "a"),
            ("postgres://ada:*@h/shop", "a/b"),
        ] {
            let known = settings(&[("url", &url.replace('*', token)), (managed::NAME, "alert")]);
            assert!(has_plain_secret("url", &known["url"]), "{url}");

            let mut shown = hide(None, &known);
            assert_eq!(shown["url"], url.replace('*', "[hidden]"));
            restore(&mut shown, &known);
            assert_eq!(shown, known);
        }
    }

    #[test]
    fn a_plain_connector_shows_its_path() {
        let known = settings(&[("url", "https://h/projects/k3j9x0qpw7zmd1ab/events")]);
        assert_eq!(hide(None, &known), known);
    }

    #[test]
    fn plain_values_and_references_are_no_secrets() {
        for (key, value) in [
            ("url", "https://h/v2/order-events-2024-01-15?code=US&a=b"),
            (
                "url",
                "https://h/123e4567-e89b-12d3-a456-426614174000/oauth2/v2.0/token",
            ),
            ("url", "https://h/api/ProcessCustomerOrderEventsV2"),
            ("url", "https://h/batch/2026-01-01-000001?code=SUMMER"),
            ("url", "https://h/logs-k8s-b2b-e2e-orders/_doc"),
            ("url", "https://h/services/CustomerOrderServiceV2"),
            ("url", "https://h/services/T0/B0/${env:TOKEN}"),
            ("url", "postgres://a:${file:/b:c}@h/shop?sslkey=/key"),
            ("headers", "Authorization: ${env:TOKEN}"),
            ("s3.credentials.provider.class", "Default"),
        ] {
            assert!(!has_plain_secret(key, value), "{value}");
        }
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
