//! Writes the page `docs/reference/configuration.md` from the declarations.

use crate::{Effect, Scope, Setting, Type, Update, Value, broker::SECTIONS, settings, unsupported};
use base::ColdSort;
use std::fmt::Write;

/// Returns the whole page. `cargo xtask docs` writes it to its file.
pub fn reference_markdown() -> String {
    let mut page = introduction();
    page.push_str("\n## Broker settings\n\n");
    page.push_str(BROKER);
    for (title, settings) in SECTIONS.iter() {
        let _ = write!(page, "\n### {title}\n\n");
        let mut sorted: Vec<&Setting> = settings.iter().collect();
        sorted.cold_sort_by_key(|setting| setting.key);
        table(&mut page, sorted);
    }

    for (title, text, scope) in [
        ("Topic settings", TOPIC, Scope::Topic),
        ("Group settings", GROUP, Scope::Group),
        ("Client metrics", CLIENT_METRICS, Scope::ClientMetrics),
    ] {
        let _ = write!(page, "\n## {title}\n\n{text}\n");
        table(&mut page, settings(scope));
    }
    page
}

fn introduction() -> String {
    let link = |title: &str| {
        format!(
            "[{title}](#{})",
            title.to_lowercase().replace(' ', "-").replace(',', "")
        )
    };
    let areas: Vec<String> = SECTIONS.iter().map(|(title, _)| link(title)).collect();
    let kinds = ["Topic settings", "Group settings", "Client metrics"].map(link);
    let kinds = kinds.map(|link| format!("- {link}\n")).concat();
    format!(
        "{INTRODUCTION}\n- {}: {}\n{kinds}\n{HOW_TO_READ}",
        link("Broker settings"),
        areas.join(", ")
    )
}

const INTRODUCTION: &str = "\
<!-- Made by `cargo xtask docs` from the declarations in `crates/support/config`. Change those. -->
# Settings

This page has all settings of Apache Kafka 4.4, and those that only Mainstem has: their keys begin with `mainstem.`. To find a setting, search the
page for its key.
";

const HOW_TO_READ: &str = "\
How to read the tables:

- *type* also has the unit of a number. Lists are separated by commas.
- *default* is `-` if there is no value.
- *allowed* is empty if every value of the type is allowed.
- *Not acted on yet* means that Mainstem checks and stores the value, but this release ignores it.
- *Without effect here* means that Mainstem will always ignore the value. The description says why.
- *Refused unless it has its default* means that Mainstem cannot obey the setting, and that ignoring it would leave data unprotected or change results.
  The server does not start with it, and a change at run time fails. A value that is stored already is ignored, and can be deleted.
- *Listed only if set* means that `kafka-configs --describe` leaves the setting out until somebody sets it.

The server warns about settings that it ignores, unless they have Kafka's default: when it starts, and in the controller's log when they are set at run time.
";

const BROKER: &str = "\
Set these in the file `server.properties`, in the environment, or with `--override KEY=VALUE`. If a setting is in several places, the last of these
counts.

- The name of an environment variable begins with `KAFKA_`: `KAFKA_NUM_PARTITIONS` sets `num.partitions`. Write `__` for `_`, and `___` for `-`.
- `CLUSTER_ID` is the id of the new cluster if the log directory is empty.
- An unknown key is a warning in the file, and an error after `--override`. It is also an error in the file if its name says that it protects data.

The column *change* says how to change a setting later:

| change | how |
|---|---|
| restart | Change the file and restart the broker. |
| broker | As above, or while the broker runs: `mainstem config set broker 1 KEY=VALUE`. The 1 is its `node.id`. |
| cluster | As above, or for all brokers at once: `mainstem config set broker KEY=VALUE` |
";

const TOPIC: &str = "\
Set these when you create a topic, or later: `mainstem config set topic NAME KEY=VALUE`. A topic without a value of its own uses the *broker setting*.
If there are several, the first one that is set counts.
";

const GROUP: &str = "\
Set these for one group: `mainstem config set group NAME KEY=VALUE`. A group without a value of its own uses the *broker setting*.
";

const CLIENT_METRICS: &str = "\
Clients can send their own metrics to the cluster (KIP-714). A subscription says which clients send what:
`mainstem config set client-metrics NAME KEY=VALUE`.
";

fn table<'a>(page: &mut String, settings: impl IntoIterator<Item = &'a Setting>) {
    let mut settings = settings.into_iter().peekable();
    let heading = match settings.peek().map(|setting| setting.scope) {
        Some(Scope::Broker) => " change |",
        Some(Scope::Topic | Scope::Group) => " broker setting |",
        Some(Scope::ClientMetrics) | None => "",
    };
    let _ = writeln!(
        page,
        "| key | type | default | allowed |{heading} what it does |"
    );
    page.push_str(if heading.is_empty() {
        "|---|---|---|---|---|\n"
    } else {
        "|---|---|---|---|---|---|\n"
    });

    for setting in settings {
        let also = setting
            .also
            .map(|value| format!(", or {value}"))
            .unwrap_or_default();
        let column = match setting.scope {
            Scope::Broker => format!(" {} |", change(setting.update)),
            Scope::Topic | Scope::Group => {
                let keys: Vec<String> = setting.falls_back_to.iter().map(|key| code(key)).collect();
                format!(" {} |", keys.join(", "))
            }
            Scope::ClientMetrics => String::new(),
        };

        let _ = writeln!(
            page,
            "| {} | {} | {} | {}{also} |{column} {}{} |",
            code(setting.key),
            kind_and_unit(setting),
            default(setting),
            cell(&setting.bound.to_string()),
            cell(&setting.documentation),
            remarks(setting),
        );
    }
}

fn remarks(setting: &Setting) -> String {
    let mut remarks = String::new();
    if setting.internal {
        remarks.push_str(" *Listed only if set.*");
    }
    match setting.effect {
        _ if unsupported::why_refused(setting).is_some() => {
            remarks.push_str(" *Refused unless it has its default.*");
        }
        Effect::ActedOn => {}
        Effect::NotYet => remarks.push_str(" *Not acted on yet.*"),
        Effect::Meaningless => remarks.push_str(" *Without effect here.*"),
    }
    remarks
}

/// Returns the default, and for a long number also what it means: `604800000` (7 days).
fn default(setting: &Setting) -> String {
    let Some(default) = &setting.default else {
        return "-".to_owned();
    };
    match in_words(setting, default) {
        Some(words) => format!("{} ({words})", code(default)),
        None => code(default),
    }
}

fn in_words(setting: &Setting, default: &str) -> Option<String> {
    const MS: [(i64, &str); 4] = [
        (86_400_000, "day"),
        (3_600_000, "hour"),
        (60_000, "minute"),
        (1000, "second"),
    ];
    let is_largest = match setting.kind {
        Type::Int => i64::parse(default)? == i64::from(i32::MAX),
        Type::Long => i64::parse(default)? == i64::MAX,
        Type::Double => f64::parse(default)? == f64::MAX,
        _ => return None,
    };
    if is_largest {
        return Some("no limit".to_owned());
    }

    let number = i64::parse(default).filter(|number| *number > 0)?;
    let ms_in_unit = match setting.unit()? {
        "bytes" => {
            let sizes = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
            let (size, name) = sizes.into_iter().find(|(size, _)| number % size == 0)?;
            return Some(format!("{} {name}", number / size));
        }
        "milliseconds" => 1,
        "seconds" => 1000,
        "minutes" => 60_000,
        "hours" => 3_600_000,
        _ => return None,
    };

    let ms = number * ms_in_unit;
    let (size, name) = MS
        .into_iter()
        .find(|(size, _)| ms % size == 0)
        .filter(|(size, _)| *size != ms_in_unit)?;
    let count = ms / size;
    Some(format!(
        "{count} {name}{}",
        if count == 1 { "" } else { "s" }
    ))
}

fn code(text: &str) -> String {
    if text.is_empty() {
        "empty".to_owned()
    } else {
        format!("`{}`", cell(text))
    }
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

fn change(update: Update) -> &'static str {
    match update {
        Update::ReadOnly => "restart",
        Update::PerBroker => "broker",
        Update::ClusterWide => "cluster",
    }
}

fn kind_and_unit(setting: &Setting) -> String {
    let kind = match setting.kind {
        Type::Boolean => "boolean",
        Type::String => "string",
        Type::Int => "int",
        Type::Short => "short",
        Type::Long => "long",
        Type::Double => "double",
        Type::List => "list",
        Type::Class => "class",
        Type::Password => "password",
    };

    match setting.unit() {
        Some("milliseconds") => format!("{kind}, ms"),
        Some(unit) => format!("{kind}, {unit}"),
        None => kind.to_owned(),
    }
}
