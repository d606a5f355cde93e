//! The page's files. They are in the program, so that the page works without a network beyond this
//! server.
use axum::{
    extract::Path,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
};
use std::env;

macro_rules! files {
    ($($path:literal)*) => {
        &[$(($path, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/page/", $path)))),*]
    };
}

/// All files in `page/`, by their path there.
const FILES: &[(&str, &str)] = files! {
    "busy.js" "console.css" "console.js" "elements.js" "icon.svg" "index.html" "server.js" "watched.js"
    "sql/answers.js" "sql/catalogue-view.js" "sql/catalogue.js" "sql/completion.js" "sql/editor.js" "sql/entities.js"
    "sql/grid.js" "sql/history-dialog.js" "sql/history.js" "sql/page.js" "sql/row.js" "sql/rows.js" "sql/runner.js"
    "sql/secrets.js" "sql/result-file.js" "sql/session.js" "sql/sql.css" "sql/tokens.js"
    "sql/chart-axes.js" "sql/chart-plot.js" "sql/live-rows.js" "sql/query.js"
    "sql/chart-data.js" "sql/chart.js" "sql/files.js" "sql/keep-dialog.js" "sql/link.js" "sql/result-tools.js"
};

/// The page for browsers. Programs are sent to `/info`, as by ksqlDB.
pub(crate) async fn home(request: HeaderMap) -> Response {
    match web::wants_document(&request) {
        true => file(Path("index.html".to_owned()), request).await,
        false => ([(header::VARY, "Accept")], Redirect::temporary("/info")).into_response(),
    }
}

pub(super) async fn file(Path(path): Path<String>, request: HeaderMap) -> Response {
    match FILES.iter().find(|(known, _)| *known == path) {
        Some((_, text)) => web::page_file(&path, text, &request),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, path::PathBuf};

    /// Paths of the files below a folder.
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
    fn every_file_of_the_page_is_served() {
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("page");
        let files = below(root.clone());
        let mut files: Vec<&str> = files
            .iter()
            .map(|path| path.strip_prefix(&root).unwrap().to_str().unwrap())
            .collect();
        // The type checker reads this one.
        files.retain(|file| *file != "tsconfig.json");
        files.sort_unstable();
        let mut served: Vec<&str> = FILES.iter().map(|(path, _)| *path).collect();
        served.sort_unstable();
        assert_eq!(served, files);
    }

    #[test]
    fn a_browser_asks_nobody_else() {
        for (path, text) in FILES {
            // The name of SVG's elements is an address that nobody asks.
            let text = text.replace("http://www.w3.org/2000/svg", "");
            assert!(
                !text.contains("http://") && !text.contains("https://"),
                "{path}"
            );
        }
    }
}
