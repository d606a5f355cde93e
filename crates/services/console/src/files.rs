//! The files of the pages. They are in the program, so a browser needs no other server.
//!
//! Their paths below `/files/` are those below `crates/services/`, so a module imports one of the
//! SQL page by the same path on disk and in a browser.
use crate::{Shared, error::Error};
use axum::{
    extract::Path,
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse, Redirect, Response},
};
use web::{Need, Routes, page_file};

macro_rules! files {
    ($($folder:literal: [$($path:literal)*])*) => {
        &[$($((concat!($folder, $path), include_str!(concat!("../../", $folder, $path))),)*)*]
    };
}

const FILES: &[(&str, &str)] = files! {
    "console/page/": [
        "api.js" "app.js" "brokers/memory.js" "brokers/view.js"
        "connectors/connect.js" "connectors/connector.js"
        "connectors/dead-letters.js" "connectors/form.js" "connectors/pasted.js" "connectors/view.js" "flow/graph.js"
        "flow/layout.js" "flow/load.js" "flow/view.js" "groups/columns.js" "groups/group.js" "groups/reset.js"
        "groups/view.js" "health.js" "login.js" "overview/demo.js" "overview/demo-parts.js" "overview/demo-statements.js" "overview/view.js" "records/browser.js" "records/controls.js"
        "records/export.js" "records/lines.js" "records/produce.js" "records/row.js" "records/search.js"
        "clusters.js" "connectors/format.js" "connectors/plugins.js" "records/bytes.js" "records/columns.js"
        "records/fields.js" "records/form.js" "records/import.js" "records/placement.js" "records/replay.js" "records/template.js"
        "router.js" "schemas/diff.js" "schemas/register.js" "schemas/subject.js" "schemas/view.js"
        "security/acls.js" "security/audit.js" "security/quotas.js" "security/users.js" "security/view.js" "sql.js"
        "styles/frame.css" "styles/parts.css" "styles/views.css" "topics/actions.js" "topics/configs.js"
        "topics/deleted.js" "topics/iceberg.js" "topics/load.js" "topics/load-destination.js" "connectors/database.js"
        "connectors/managed.js" "flow/bundles.js" "relations/actions.js" "relations/directory.js"
        "relations/links.js" "relations/load.js" "relations/relation.js" "relations/rows.js"
        "relations/tabs.js" "relations/view.js"
        "topics/topic.js" "topics/view.js" "ui/chart.js" "ui/dialog.js" "ui/dom.js" "ui/form.js"
        "ui/format.js" "ui/icons.js" "ui/json.js" "ui/layout.js" "ui/live.js" "ui/running.js" "ui/table.js" "ui/tree.js"
    ]
    "sql/page/": [
        "busy.js" "console.css" "elements.js" "icon.svg" "server.js" "sql/answers.js" "sql/catalogue-view.js"
        "sql/catalogue.js" "sql/completion.js" "sql/editor.js" "sql/entities.js" "sql/grid.js"
        "sql/history-dialog.js" "sql/history.js" "sql/page.js" "sql/row.js" "sql/rows.js" "sql/runner.js"
        "sql/secrets.js" "sql/result-file.js" "sql/session.js" "sql/sql.css" "sql/tokens.js" "watched.js"
        "sql/chart-axes.js" "sql/chart-plot.js" "sql/live-rows.js" "sql/query.js"
        "sql/chart-data.js" "sql/chart.js" "sql/files.js" "sql/keep-dialog.js" "sql/link.js" "sql/result-tools.js"
    ]
};

const INDEX: &str = include_str!("../page/index.html");

/// The addresses of all views. Each gets the same document, which has no data, and the router in
/// the page draws the view.
const VIEWS: [&str; 17] = [
    "/",
    "/relations",
    "/relations/{kind}/{name}",
    "/topics",
    "/topics/{topic}",
    "/groups",
    "/groups/{group}",
    "/brokers",
    "/brokers/{broker}",
    "/connectors",
    "/connectors/{cluster}",
    "/connectors/{cluster}/{connector}",
    "/schemas",
    "/schemas/{subject}",
    "/flow",
    "/security",
    "/sql",
];

pub(crate) fn add_routes(routes: Routes<Shared>) -> Routes<Shared> {
    let routes = VIEWS
        .into_iter()
        .fold(routes, |routes, path| routes.get(path, Need::Nothing, view));
    let routes = routes.get("/clusters/{name}", Need::Nothing, with_slash);
    routes
        .get("/files/{*path}", Need::Nothing, file)
        .map(|router| router.fallback(unknown))
}

async fn with_slash(Path(name): Path<String>) -> Redirect {
    Redirect::temporary(&format!("./{}/", web::percent_encode(&name)))
}

/// A browser gets the page, which drops a slash at the end of an address, or says that there is no
/// such view.
async fn unknown(uri: Uri, request: HeaderMap) -> Response {
    match web::wants_document(&request) {
        true => (StatusCode::NOT_FOUND, view(uri, request).await).into_response(),
        false => Error::new(StatusCode::NOT_FOUND, "the console has no such route").into_response(),
    }
}

/// The base of the document is relative, so the console works below any path of a proxy without a
/// setting.
async fn view(uri: Uri, request: HeaderMap) -> Response {
    let depth = uri.path().matches('/').count().saturating_sub(1);
    let base = format!("<base href=\"./{}\">", "../".repeat(depth));
    page_file(
        "index.html",
        INDEX.replacen("<base href=\"./\">", &base, 1).as_str(),
        &request,
    )
}

/// Returns the document for an address with one segment. It shows the login, and why the last one
/// has failed.
pub(crate) fn login_page(problem: &str) -> Response {
    let attribute = format!(
        "<body data-login-problem=\"{}\">",
        web::percent_encode(problem)
    );
    page_file(
        "index.html",
        &INDEX.replacen("<body>", &attribute, 1),
        &HeaderMap::new(),
    )
}

async fn file(Path(path): Path<String>, request: HeaderMap) -> Response {
    match FILES.iter().find(|(known, _)| *known == path) {
        Some((_, text)) => page_file(&path, text, &request),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, path::PathBuf};

    fn below(folder: PathBuf) -> Vec<PathBuf> {
        let entries = fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        entries
            .flat_map(|path| {
                if path.is_dir() {
                    below(path)
                } else {
                    vec![path]
                }
            })
            .collect()
    }

    #[test]
    fn every_module_and_style_is_served() {
        let crates = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
            .parent()
            .unwrap()
            .to_owned();
        for path in ["console/page", "sql/page/sql"]
            .into_iter()
            .flat_map(|folder| below(crates.join(folder)))
        {
            let path = path.strip_prefix(&crates).unwrap().to_str().unwrap();
            let is_served = FILES.iter().any(|(known, _)| *known == path);
            assert_eq!(
                is_served,
                path.ends_with(".js") || path.ends_with(".css"),
                "{path}"
            );
        }
    }
}
