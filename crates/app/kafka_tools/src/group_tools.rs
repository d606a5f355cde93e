//! What the tools for consumer, share and streams groups have in common.
//!
//! Kafka's three tools differ in the order of their checks and in some messages. Those stay with
//! each tool.
pub(crate) mod table;

use crate::{
    Outcome, Stop, client, errors,
    options::{Arguments, BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, flag, maybe_value, split, value},
    render::{join, width},
};
use ::client::{
    Admin, Error,
    admin::{GroupListing, GroupState},
};
use std::io::{self, Write};
use terminal::ForPeople;

pub(crate) const COMMON_OPTIONS: &[Opt] = &[
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    value(
        "timeout",
        "Long: timeout (ms)",
        "Timeout of the requests, in milliseconds. (default: 30000)",
    ),
    flag("dry-run", "Only show the new offsets."),
    flag("export", "Show the new offsets as CSV."),
    value("to-offset", "Long: offset", "Reset to an offset."),
    value(
        "from-file",
        "String: path to CSV file",
        "Reset to the offsets of a CSV file.",
    ),
    value(
        "to-datetime",
        "String: datetime",
        "Reset to a time: YYYY-MM-DDTHH:mm:SS.sss.",
    ),
    flag("to-earliest", "Reset to the beginning."),
    flag("to-latest", "Reset to the end."),
    flag("verbose", "Describe in more detail."),
    flag("offsets", "Describe the offsets."),
    maybe_value(
        "state",
        "String",
        "Describe the state; list groups in some states, with commas.",
    ),
];

/// Further options for the groups that commit offsets.
pub(crate) const COMMIT_OPTIONS: &[Opt] = &[
    value("group", "String: group id", "The group; may be repeated."),
    flag("list", "List the groups."),
    flag("delete", "Delete groups."),
    flag("reset-offsets", "Reset committed offsets."),
    flag("delete-offsets", "Delete committed offsets."),
    flag("execute", "Commit the new offsets."),
    value(
        "by-duration",
        "String: duration",
        "Reset to this duration before now: PnDTnHnMnS.",
    ),
    flag(
        "to-current",
        "Reset to the committed offset, or to the end.",
    ),
    value(
        "shift-by",
        "Long: number-of-offsets",
        "Shift the offsets by this number of records.",
    ),
];

/// Returns the message for the first of these options that is given without its action.
pub(crate) fn misplaced(args: &Arguments, names: &[&str]) -> Option<String> {
    let has_action = |name: &str| match name {
        "state" => args.has("describe") || args.has("list"),
        "type" => args.has("list"),
        _ => args.has("describe"),
    };
    let name = names
        .iter()
        .find(|name| args.has(name) && !has_action(name))?;
    Some(format!(
        "Option(s) [{name}] are unavailable given other options on the command line"
    ))
}

/// Checks the options that choose what `--describe` shows.
pub(crate) fn check_view(args: &Arguments) -> Outcome {
    let kinds = ["members", "offsets", "state"];
    if args.count(&kinds) > 1 {
        let list = "[members], [offsets], [state]";
        return Err(args.usage_error(format!(
            "Option [describe] takes at most one of these options: {list}"
        )));
    }
    if args.all("state").next().is_some() {
        return Err(args.usage_error("Option [describe] does not take a value for [state]"));
    }
    Ok(())
}

/// Connects, with `--timeout` for all requests.
pub(crate) async fn admin(args: &Arguments) -> Result<Admin, Stop> {
    let mut pairs = client::read_properties(args.get("command-config")?)?;
    let timeout: u64 = args.number("timeout")?.unwrap_or(30_000);
    pairs.insert("default.api.timeout.ms".to_owned(), timeout.to_string());
    client::admin_at(args.require("bootstrap-server")?, pairs).await
}

/// Parses the value of `--state`.
pub(crate) fn states(args: &Arguments, valid: &[GroupState]) -> Result<Vec<GroupState>, Stop> {
    let Some(text) = args.get("state")?.filter(|text| !text.is_empty()) else {
        return Ok(Vec::new());
    };
    let parsed = split(text, ',').into_iter().map(|state| {
        state
            .trim()
            .parse()
            .ok()
            .filter(|state| valid.contains(state))
    });
    parsed.collect::<Option<Vec<_>>>().ok_or_else(|| {
        args.usage_error(format!(
            "Invalid state list '{text}'. Valid states are: {}",
            join(valid, ", ")
        ))
    })
}

/// Prints the ids of groups, and their states with `--state`.
pub(crate) fn print_list(args: &Arguments, groups: &[GroupListing]) -> Outcome {
    let out = &mut ForPeople::stdout();
    if !args.has("state") {
        return Ok(groups
            .iter()
            .try_for_each(|group| writeln!(out, "{}", group.group_id))?);
    }

    let width = width(15, groups.iter().map(|group| group.group_id.as_str()));
    writeln!(out, "{:width$} STATE", "GROUP")?;
    for group in groups {
        writeln!(
            out,
            "{:width$} {}",
            group.group_id,
            group.state.unwrap_or(GroupState::Unknown)
        )?;
    }
    Ok(())
}

/// Deletes groups. Returns those that are gone, and the others with Kafka's exception.
pub(crate) async fn delete(
    admin: &Admin,
    groups: &[String],
) -> (Vec<String>, Vec<(String, String)>) {
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for (group, result) in admin.delete_groups(groups).await {
        match result {
            Ok(()) => deleted.push(group),
            Err(error) => failed.push((group, errors::exception_of_code(&error))),
        }
    }
    (deleted, failed)
}

pub(crate) fn print_deletion(
    kind: &str,
    deleted: &[String],
    failed: &[(String, String)],
) -> io::Result<()> {
    let names = join(deleted.iter().map(|group| format!("'{group}'")), ", ");
    let out = &mut ForPeople::stdout();
    if failed.is_empty() {
        return writeln!(
            out,
            "Deletion of requested {kind} groups ({names}) was successful."
        );
    }

    writeln!(out, "\nError: Deletion of some {kind} groups failed:")?;
    for (group, reason) in failed {
        writeln!(
            out,
            "* Group '{group}' could not be deleted due to: {reason}"
        )?;
    }

    if !deleted.is_empty() {
        writeln!(
            out,
            "\nThese {kind} groups were deleted successfully: {names}"
        )?;
    }
    Ok(())
}

/// Prints the failure of a command on both outputs. The exit code stays 0, as in Kafka.
pub(crate) fn report(kind: &str, outcome: Outcome) -> Outcome {
    let Err(Stop::Failed(message)) = outcome else {
        return outcome;
    };
    print_error(&format!(
        "Executing {kind} group command failed due to {message}"
    ))?;
    complain!("{message}");
    Ok(())
}

/// Wraps an error as Kafka's tool does where it does not unwrap the cause.
pub(crate) fn execution(error: &Error) -> Stop {
    Stop::Failed(format!(
        "java.util.concurrent.ExecutionException: {}",
        errors::exception(error)
    ))
}

pub(crate) fn print_error(message: &str) -> io::Result<()> {
    writeln!(ForPeople::stdout(), "\nError: {message}")
}
