//! Shows how the clusters of `mainstem mirror` differ.
use crate::{
    failure::{Exit, Failure},
    output::{self, Column, Format, Row},
};
use node::mirror::{Area, Comparison, Finding, FlowError, Settings, Severity};
use serde::Serialize;
use terminal::with_causes;

#[derive(Serialize)]
struct FindingRow {
    flow: String,
    area: &'static str,
    state: &'static str,
    name: String,
    message: String,
}

impl Row for FindingRow {
    const COLUMNS: &'static [Column<Self>] = &[
        Column::text("FLOW", |row| row.flow.clone()),
        Column::text("AREA", |row| row.area.to_owned()),
        Column::text("STATE", |row| row.state.to_owned()),
        Column::text("NAME", |row| row.name.clone()),
        Column::text("FINDING", |row| row.message.clone()),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }
}

pub(super) async fn check_start(flows: &[Settings], is_strict: bool) -> Result<(), Failure> {
    for flow in flows {
        let findings = connect(flow, Exit::Usage).await?.before_start().await;
        judge_start(&findings, is_strict)?;
    }
    Ok(())
}

pub(super) fn judge_start(findings: &[Finding], is_strict: bool) -> Result<(), Failure> {
    for finding in findings {
        let level = if finding.severity == Severity::Conflict {
            "warning"
        } else {
            "note"
        };
        note!("{level}: {}", line(finding));
    }

    let is_fatal = |it: &&Finding| is_strict || it.is_fatal;
    if let Some(conflict) = findings
        .iter()
        .filter(|it| it.severity == Severity::Conflict)
        .find(is_fatal)
    {
        return Err(Failure::new(Exit::Other, line(conflict))
            .next_step("correct it, or leave it out of the mirror"));
    }
    Ok(())
}

pub(super) async fn show(flows: &[Settings], format: Format) -> Result<(), Failure> {
    let mut findings = Vec::new();
    for flow in flows {
        findings.push((flow, connect(flow, Exit::Connection).await?.status().await));
    }
    print(
        findings,
        format,
        "stop the mirror, and run `mainstem mirror finish` with its arguments",
    )
}

/// Prints the findings of each flow, and fails unless all are safe.
pub(super) fn print(
    flows: Vec<(&Settings, Vec<Finding>)>,
    format: Format,
    how_to_finish: &str,
) -> Result<(), Failure> {
    let mut rows = Vec::new();
    let mut open = Vec::new();
    for (flow, findings) in flows {
        for Finding {
            area,
            severity,
            name,
            message,
            ..
        } in findings
        {
            open.extend(Some(severity).filter(|severity| !severity.is_safe()));
            rows.push(FindingRow {
                flow: flow.name().to_owned(),
                area: area.name(),
                state: severity.name(),
                name,
                message,
            });
        }
    }

    output::list(format, &rows)?;
    let next_step = if open.contains(&Severity::Conflict) {
        "resolve the conflicts"
    } else if open.contains(&Severity::Waiting) {
        "stop the clients of the source, and let the mirror run"
    } else if !open.is_empty() {
        how_to_finish
    } else if matches!(format, Format::Table) {
        let has_state = rows.iter().any(|row| row.area == Area::State.name());
        let exception = if has_state {
            "That does not cover what the area `state` names.\n"
        } else {
            ""
        };
        return output::print(&format!("It is safe to cut over.\n{exception}"));
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::Other, "it is not safe to cut over").next_step(next_step))
}

pub(super) async fn finish(flows: &[Settings]) -> Result<(), Failure> {
    for flow in flows {
        let finished = connect(flow, Exit::Connection).await?.finish().await;
        for finding in finished.map_err(|error| Failure::new(Exit::Other, with_causes(&error)))? {
            note!("done: {}", line(&finding));
        }
    }
    show(flows, Format::Table).await
}

async fn connect(flow: &Settings, if_away: Exit) -> Result<Comparison, Failure> {
    flow.comparison()
        .await
        .map_err(|error| unconnected(flow, error, if_away))
}

pub(super) fn unconnected(flow: &Settings, error: FlowError, if_away: Exit) -> Failure {
    let exit = if error.is_retriable() {
        if_away
    } else {
        Exit::Usage
    };
    let finding = error.into_finding();
    Failure::new(
        exit,
        format!("{}: {} {}", flow.name(), finding.key, finding.message),
    )
}

pub(super) fn line(finding: &Finding) -> String {
    let sentence = format!("{} {}", finding.name, finding.message);
    format!("{}: {}", finding.area.name(), sentence.trim_start())
}
