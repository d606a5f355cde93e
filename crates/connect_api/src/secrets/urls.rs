//! Finds the secrets in an address: in its login, its path and its parameters.

use super::names::is_secret_name;
use crate::config_def::Password;
use std::ops::Range;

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

/// The name of a range in the path.
pub(super) const PATH: &str = "/";

/// A text inside a URL that others may not see.
pub(super) struct HiddenRange<'a> {
    /// The index of its URL in a list.
    pub(super) url: usize,
    /// The parameter. It is empty for the password of `user:password@host`, or else [`PATH`].
    pub(super) name: &'a str,
    pub(super) place: Range<usize>,
    /// Whether it is a password, and not only unknown.
    pub(super) is_secret: bool,
}

/// Returns what must be hidden of a URL, or of a list of URLs with commas between them.
pub(super) fn in_url(value: &str) -> Vec<HiddenRange<'_>> {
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
        let is_database = ["jdbc:", "postgres", "mysql", "mariadb"]
            .iter()
            .any(|it| value.starts_with(it));
        authority(rest, is_oracle || is_address && is_database)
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

    let is_web = is_address && value.trim_start().starts_with("http");
    if is_web {
        hidden.extend(token_in_path(value, start + authority.len()));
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
            let is_known = HARMLESS.contains(&known.as_str());
            // A short `code` is that of a country, a product or a coupon.
            let is_token = is_web && (seems_token(text) || known == "code" && text.len() > 10);
            let is_secret = !is_known && (is_secret_name(&known) || is_token);
            let is_harmless = is_known || matches!(text, "true" | "false");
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

/// Returns the segments from the first token of a path to its last. Chats have their tokens there.
fn token_in_path(url: &str, path_start: usize) -> Option<HiddenRange<'_>> {
    let path = url[path_start..].split(['?', ';', '&', '#']).next()?;
    let segments = Vec::from_iter(path.split('/'));

    // The path of a login service has the id of a tenant, which is public.
    let is_login = |it: &&str| {
        matches!(
            *it,
            "oauth" | "oauth2" | "oidc" | "openid-connect" | "discovery" | ".well-known"
        )
    };
    if segments.iter().any(is_login) {
        return None;
    }

    let mut found: Option<Range<usize>> = None;
    let mut start = path_start;
    for (index, segment) in segments.iter().enumerate() {
        // Slack's and Zapier's tokens are known by their places, however short they are.
        let is_in_place = match segments[..index] {
            ["", "services", team, bot] => team.starts_with('T') && bot.starts_with('B'),
            ["", "hooks", "catch", _] => true,
            _ => false,
        };
        let is_token = is_in_place || seems_token(segment) || *segment == Password::HIDDEN;

        let end = start + segment.len();
        if is_token && !segment.is_empty() && !segment.contains(['{', '}']) {
            found.get_or_insert(start..end).end = end;
        }
        start = end + 1;
    }

    found.map(|place| HiddenRange {
        url: 0,
        name: PATH,
        place,
        is_secret: true,
    })
}

/// Whether a text has a part that looks random, unlike words, dates and versions.
fn seems_token(text: &str) -> bool {
    const MIN_LENGTH: usize = 16;

    text.as_bytes()
        .split(|it| !it.is_ascii_alphanumeric() && !b"-_".contains(it))
        .any(|part| part.len() >= MIN_LENGTH && seems_random(part))
}

fn seems_random(part: &[u8]) -> bool {
    const UNLIKELY_WORD_LENGTH: usize = 24;

    let count = |class: fn(&u8) -> bool| part.iter().filter(|it| class(it)).count();
    let is_hex = count(u8::is_ascii_alphabetic) > 0
        && part.iter().all(|it| it.is_ascii_hexdigit() || *it == b'-');
    let has_mixed_case =
        count(u8::is_ascii_uppercase).min(count(u8::is_ascii_lowercase)) * 4 >= part.len();

    // Names have digits at their end, as in `EventsV2`, or in a short word, as in `k8s`.
    let has_scattered_digits = part.split(|it| !it.is_ascii_alphanumeric()).any(|word| {
        let digits_before_letters = word
            .windows(2)
            .filter(|it| it[0].is_ascii_digit() && it[1].is_ascii_alphabetic())
            .count();
        digits_before_letters > 2 || digits_before_letters > 0 && word.len() >= UNLIKELY_WORD_LENGTH
    });

    is_hex || has_mixed_case || has_scattered_digits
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
pub(super) fn replace_in_url<'a>(
    value: &str,
    by: impl Fn(&HiddenRange<'_>) -> Option<&'a str>,
) -> String {
    let mut replaced = value.to_owned();
    // From the end, so that the other places stay right.
    for hidden in in_url(value).iter().rev() {
        if let Some(text) = by(hidden) {
            replaced.replace_range(hidden.place.clone(), text);
        }
    }
    replaced
}
