//! `mainstem sql plan`, `apply` and `export`: a file of statements as the deployment.
use super::api::Api;
use crate::{
    failure::{Exit, Failure},
    output,
    runtime::block_on,
};
use clap::Args;
use serde_json::{Value, json};
use std::path::PathBuf;

/// Show what `apply` would change, and what that would lose.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem sql plan shop.sql
  mainstem sql plan shop.sql --prune
  mainstem sql plan shop.sql --check   # fails if the server differs")]
pub(crate) struct PlanArguments {
    #[command(flatten)]
    file: FileArguments,
    /// Fail if there are changes.
    #[arg(long)]
    check: bool,
}

/// Create and change objects until the server has what a file declares.
///
/// Applying a file twice changes nothing. After an interruption, apply it again.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem sql apply shop.sql
  mainstem sql apply shop.sql --history keep
  mainstem sql apply shop.sql --prune --accept-loss")]
pub(crate) struct ApplyArguments {
    #[command(flatten)]
    file: FileArguments,
    /// Go on although rows or the history of a view are lost.
    #[arg(long)]
    accept_loss: bool,
}

/// Print the statements that create all objects of the server, without rows and secrets.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem sql export
  mainstem sql export --profile staging")]
pub(crate) struct ExportArguments {
    #[command(flatten)]
    server: ServerArguments,
}

#[derive(Debug, Args)]
struct FileArguments {
    /// File with the statements.
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Name under which the server remembers the file's objects. Default: the file's name without
    /// its extension.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Give the deployment to a user or a team, such as Group:shop, whose members can then apply it.
    #[arg(long, value_name = "ROLE")]
    owner: Option<String>,
    /// Drop the objects and columns that have left the file.
    #[arg(long)]
    prune: bool,
    /// What the edit of a view does if its past cannot be computed again: apply from now on, or
    /// start from the records that are left.
    #[arg(long, value_name = "CHOICE", value_parser = ["keep", "discard"])]
    history: Option<String>,
    /// It was removed, and is refused with its successor.
    #[arg(long, hide = true)]
    keep_history: bool,
    /// Variable for the statements, which write it as `${NAME}`. Repeatable.
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = crate::text::key_value)]
    define: Vec<(String, String)>,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", value_parser = ["table", "json"], default_value = "table")]
    output: String,
    #[command(flatten)]
    server: ServerArguments,
}

#[derive(Debug, Args)]
struct ServerArguments {
    /// URL of the server, with http:// or https://. Default: `$MAINSTEM_SQL_URL`, then
    /// the profile, then `http://localhost:8088`.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    #[command(flatten)]
    profile: crate::cluster::ProfileArgument,
    #[command(flatten)]
    login: crate::commands::rest::LoginArguments,
}

pub(super) fn plan(arguments: PlanArguments) -> Result<(), Failure> {
    let request = arguments.file.request()?;
    if arguments.file.send("/deployments/plan", &request)? > 0 && arguments.check {
        return Err(
            Failure::new(Exit::Other, "the server differs from the file")
                .next_step("run `mainstem sql apply`"),
        );
    }
    Ok(())
}

pub(super) fn apply(arguments: ApplyArguments) -> Result<(), Failure> {
    let mut request = arguments.file.request()?;
    request["acceptLoss"] = arguments.accept_loss.into();
    arguments
        .file
        .send("/deployments/apply", &request)
        .map(drop)
}

pub(super) fn export(arguments: ExportArguments) -> Result<(), Failure> {
    let response = arguments.server.post("/deployments/export", &json!({}))?;
    output::print(text(&response["script"]))
}

impl FileArguments {
    fn request(&self) -> Result<Value, Failure> {
        if self.keep_history {
            let failure = Failure::new(Exit::Usage, "--keep-history was removed");
            return Err(failure.next_step("write --history keep"));
        }

        let stem = self.path.file_stem().unwrap_or_default().to_string_lossy();
        let mut request = json!({
            "name": self.name.as_deref().unwrap_or(&stem),
            "script": super::read_statements(&self.path)?,
            "variables": Value::from_iter(self.define.iter().cloned()),
            "prune": self.prune,
        });

        // Earlier servers refuse a field that they do not know.
        if let Some(owner) = &self.owner {
            request["owner"] = owner.as_str().into();
        }
        if self.history.as_deref() == Some("keep") {
            request["keepHistory"] = true.into();
        }
        if self.history.as_deref() == Some("discard") {
            request["discardHistory"] = true.into();
        }
        Ok(request)
    }

    /// Prints the changes, and returns their number.
    fn send(self, route: &str, request: &Value) -> Result<usize, Failure> {
        let response = self.server.post(route, request)?;
        let changes = items(&response["changes"]);
        if self.output == "json" {
            output::print(&format!("{response:#}\n"))?;
            return Ok(changes.len());
        }

        for change in changes {
            output::say(&format!(
                "{:<8} {}",
                text(&change["action"]),
                text(&change["object"])
            ))?;
            if let Some(loss) = change["loss"].as_str() {
                output::say(&format!("         LOSS: {loss}"))?;
            }
        }
        if changes.is_empty() {
            output::say("No changes.")?;
        }
        Ok(changes.len())
    }
}

impl ServerArguments {
    /// Returns a successful response, whose warnings it has printed.
    fn post(self, route: &str, request: &Value) -> Result<Value, Failure> {
        let api = Api::new(self.url, self.profile, self.login)?;
        let mut body = Value::Null;
        block_on(async {
            let response = api.post(route, request).await?;
            let is_success = response.is_success();
            body = response.json().await?;
            if is_success {
                Ok(())
            } else {
                Err(super::prompt::server_error(&body))
            }
        })?;

        for warning in items(&body["warnings"]) {
            note!("warning: {}", terminal::visible_lines(text(warning)));
        }
        Ok(body)
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
