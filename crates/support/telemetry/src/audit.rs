//! The audit log: who has logged in, was denied something or has changed something, and from where.
//!
//! Each entry gets the next number of this process, and goes to the log with the target [`TARGET`],
//! which no level filters, and to each [`Outbox`]. Values are quoted, escaped and cut, so that no
//! client can forge a line or a field. The number of entries is bounded (`budget`), and what is
//! left out is counted.
//!
//! A caller must never pass a secret: no password, no token, no value of a sensitive setting.
mod budget;
mod outbox;

pub use outbox::{Entry, HEARTBEAT_INTERVAL, Marker, Outbox, run_id, topic_delay};

use crate::{Encoder, Kind};
use budget::{Admission, Budget};
use parking_lot::Mutex;
use std::{
    fmt::{self, Write},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
    net::IpAddr,
    time::Instant,
};

/// The target of the lines. No other line of the log has this word.
pub const TARGET: &str = "mainstem_audit";

/// The topic to which servers can write their entries.
pub const TOPIC: &str = "__mainstem-audit";

/// The client id with which a server asks a broker for the rights of its caller. The server itself
/// records what it then refuses, so a broker does not take these questions for denials.
pub const RIGHTS_CLIENT_ID: &str = "mainstem-http-login";

/// The most characters of one value.
const MAX_VALUE_LENGTH: usize = 1000;

/// Who acts, and from where.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Actor<'a> {
    /// Such as `User:alice`. For a failed login it is the name that the client has claimed, which
    /// may be empty.
    pub principal: &'a str,
    /// The address of the client.
    pub address: IpAddr,
    /// The name of the listener or the HTTP port.
    pub listener: &'a str,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Login,
    FailedLogin,
    Denial,
    Change,
    Logout,
    Read,
}

impl Event {
    const ALL: [Self; 6] = [
        Self::Login,
        Self::FailedLogin,
        Self::Denial,
        Self::Change,
        Self::Logout,
        Self::Read,
    ];

    fn name(self) -> &'static str {
        [
            "login",
            "failed_login",
            "denial",
            "change",
            "logout",
            "read",
        ][self as usize]
    }
}

/// One for each [`Event`], so that a flood of one kind hides no other. Only permitted clients can
/// cause changes.
static BUDGETS: [Mutex<Budget>; 6] = [
    Mutex::new(Budget::without_repeats(1_000, 10_000)),
    Mutex::new(Budget::without_repeats(100, 1_000)),
    Mutex::new(Budget::without_repeats(100, 1_000)),
    Mutex::new(Budget::with_repeats(20_000, 100_000)),
    Mutex::new(Budget::with_repeats(1_000, 10_000)),
    Mutex::new(Budget::without_repeats(10_000, 100_000)),
];

/// Records that a client has authenticated.
pub fn login(actor: Actor<'_>, mechanism: &str) {
    record(Event::Login, actor, &[("mechanism", mechanism)]);
}

/// Like [`login`], with the groups that the token or the certificate names. No other entry tells
/// who was in them.
pub fn login_in_groups(actor: Actor<'_>, mechanism: &str, groups: &[&str]) {
    match groups {
        [] => login(actor, mechanism),
        _ => record(
            Event::Login,
            actor,
            &[("mechanism", mechanism), ("groups", &groups.join(";"))],
        ),
    }
}

/// Records that a user has ended a session.
pub fn logout(actor: Actor<'_>) {
    record(Event::Logout, actor, &[]);
}

/// Records that a client has failed to authenticate.
pub fn failed_login(actor: Actor<'_>, mechanism: &str, reason: &str) {
    record(
        Event::FailedLogin,
        actor,
        &[("mechanism", mechanism), ("reason", reason)],
    );
}

/// Records that a client was refused for lack of a permission. `action` is an API or a route.
pub fn denial(actor: Actor<'_>, action: &str, resource: &str) {
    record(
        Event::Denial,
        actor,
        &[("action", action), ("resource", resource)],
    );
}

/// Like [`denial`], with the operation that the client lacks and the reason.
pub fn explained_denial(
    actor: Actor<'_>,
    action: &str,
    resource: &str,
    operation: &str,
    reason: &str,
) {
    let fields = [
        ("action", action),
        ("resource", resource),
        ("operation", operation),
        ("reason", reason),
    ];
    record(Event::Denial, actor, &fields);
}

/// Records that a client has changed something.
pub fn change(actor: Actor<'_>, action: &str, resource: &str) {
    detailed_change(actor, action, resource, "", true);
}

/// Like [`change`], with what the change was. It is not certain if the request has timed out, or
/// the client has left before the response.
pub fn detailed_change(
    actor: Actor<'_>,
    action: &str,
    resource: &str,
    detail: &str,
    is_certain: bool,
) {
    let outcome = if is_certain { "done" } else { "unknown" };
    record(
        Event::Change,
        actor,
        &[
            ("action", action),
            ("resource", resource),
            ("detail", detail),
            ("outcome", outcome),
        ],
    );
}

/// Like [`detailed_change`], for what some clients do all the time. Of an actor's changes with the
/// same `series`, only the first in each minute gets an entry.
pub fn recurring_change(
    actor: Actor<'_>,
    [action, resource, detail]: [&str; 3],
    is_certain: bool,
    series: &str,
) {
    let key = hash((actor, action, resource, is_certain, series));
    let (left_out, is_first) = {
        let mut budget = BUDGETS[Event::Change as usize].lock();
        (budget.advance(Instant::now()), budget.begin_series(key))
    };

    report_left_out(Event::Change, left_out);
    if is_first {
        detailed_change(actor, action, resource, detail, is_certain);
    }
}

/// Records that a server reads a topic for a client. `action` is the route or the kind of call.
pub fn read(actor: Actor<'_>, action: &str, topic: &str) {
    let resource = format!("TOPIC:{topic}");
    record(
        Event::Read,
        actor,
        &[("action", action), ("resource", &resource)],
    );
}

/// Reports what was left out in a minute that has ended. Without a call, that waits for the next
/// event of the same kind.
pub fn flush() {
    for event in Event::ALL {
        let left_out = BUDGETS[event as usize].lock().advance(Instant::now());
        report_left_out(event, left_out);
    }
}

/// Reports what was left out in the present minute, for a server that stops.
pub fn flush_all() {
    for event in Event::ALL {
        let left_out = BUDGETS[event as usize].lock().take_left_out();
        report_left_out(event, left_out);
    }
}

/// Writes the number of events of each kind, whether they got a line or not.
pub fn collect(encoder: &mut Encoder) {
    let mut family = encoder.family(
        "mainstem_audit_events_total",
        Kind::Counter,
        "Events of the audit log.",
    );
    for event in Event::ALL {
        family.sample(
            &[("event", event.name())],
            BUDGETS[event as usize].lock().events(),
        );
    }
}

fn record(event: Event, actor: Actor<'_>, fields: &[(&'static str, &str)]) {
    let actor = Actor {
        address: actor.address.to_canonical(),
        ..actor
    };

    // Whoever fails to log in chooses the name.
    let source = match event {
        Event::FailedLogin => hash(actor.address),
        _ => hash((actor.principal, actor.address)),
    };
    let content = hash((actor, fields));
    let (left_out, admission) = {
        let mut budget = BUDGETS[event as usize].lock();
        (
            budget.advance(Instant::now()),
            budget.admit(source, content),
        )
    };
    report_left_out(event, left_out);
    if admission == Admission::Skip {
        return;
    }

    let address = actor.address.to_string();
    let of_actor = [
        ("principal", actor.principal),
        ("address", &address),
        ("listener", actor.listener),
    ];
    let sequence = outbox::publish(event.name(), &[&of_actor[..], fields].concat());
    let is_warning = matches!(event, Event::FailedLogin | Event::Denial);
    log(
        &Line {
            event,
            actor,
            fields,
            admission,
        },
        sequence,
        is_warning,
    );
}

fn report_left_out(event: Event, left_out: Option<budget::LeftOut>) {
    let Some(budget::LeftOut {
        repeated,
        over_limit,
    }) = left_out
    else {
        return;
    };

    let kind = event.name();
    let counts = [repeated, over_limit].map(|count| count.to_string());
    let sequence = outbox::publish(
        "left_out",
        &[
            ("kind", kind),
            ("repeated", &counts[0]),
            ("over_limit", &counts[1]),
        ],
    );
    log(
        &format_args!("event=left_out kind={kind} repeated={repeated} over_limit={over_limit}"),
        sequence,
        over_limit > 0,
    );
}

fn log(line: &dyn fmt::Display, sequence: u64, is_warning: bool) {
    let run = run_id();
    match is_warning {
        true => tracing::warn!(target: TARGET, "{line} run={run} sequence={sequence}"),
        false => tracing::info!(target: TARGET, "{line} run={run} sequence={sequence}"),
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

struct Line<'a> {
    event: Event,
    actor: Actor<'a>,
    fields: &'a [(&'a str, &'a str)],
    admission: Admission,
}

impl fmt::Display for Line<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Actor {
            principal,
            address,
            listener,
        } = self.actor;
        let event = self.event.name();
        let principal = Quoted(principal);
        let listener = Quoted(listener);
        write!(
            f,
            "event={event} principal={principal} address={address} listener={listener}"
        )?;
        for (key, value) in self.fields {
            write!(f, " {key}={}", Quoted(value))?;
        }
        if self.admission == Admission::WriteLast {
            f.write_str(" limit_reached=true")?;
        }
        Ok(())
    }
}

/// A value between quotes, in which all that is not printable is escaped.
struct Quoted<'a>(&'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        let mut characters = self.0.chars();
        for character in characters.by_ref().take(MAX_VALUE_LENGTH) {
            match character {
                '\'' => f.write_char(character)?,
                _ => write!(f, "{}", character.escape_debug())?,
            }
        }
        f.write_str(if characters.next().is_some() {
            "…\""
        } else {
            "\""
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_forge_a_field_or_a_line() {
        let principal = "User:o'é\" event=login\n\u{1b}[2J\u{202e}\\";
        let actor = Actor {
            principal,
            address: [10, 0, 0, 1].into(),
            listener: "TLS",
        };
        let line = Line {
            event: Event::Denial,
            actor,
            fields: &[("action", "Fetch")],
            admission: Admission::Write,
        };
        assert_eq!(
            line.to_string(),
            r#"event=denial principal="User:o'é\" event=login\n\u{1b}[2J\u{202e}\\" address=10.0.0.1 listener="TLS" action="Fetch""#
        );
    }

    #[test]
    fn a_long_value_is_cut() {
        let shown = Quoted(&"é".repeat(50_000)).to_string();
        assert_eq!(shown, format!("\"{}…\"", "é".repeat(MAX_VALUE_LENGTH)));
    }
}
