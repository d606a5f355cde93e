//! The page's files. They are in the program, so that the page works without a network beyond this server.
use axum::{
    extract::Path,
    http::{HeaderMap, HeaderName, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
};
use flate2::{Compression, write::GzEncoder};
use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    io::Write,
    sync::LazyLock,
};

macro_rules! files {
    ($($path:literal)*) => {
        [$(($path, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/page/", $path)))),*]
    };
}

/// All files in `page/`, by their path there.
static FILES: LazyLock<BTreeMap<&str, File>> = LazyLock::new(|| {
    let files = files! {
        "console.css" "console.js" "elements.js" "icon.svg" "index.html" "server.js" "watched.js"
        "sql/answers.js" "sql/catalogue-view.js" "sql/catalogue.js" "sql/completion.js" "sql/editor.js" "sql/entities.js"
        "sql/grid.js" "sql/history-dialog.js" "sql/history.js" "sql/page.js" "sql/row.js" "sql/rows.js" "sql/runner.js"
        "sql/session.js" "sql/sql.css" "sql/tokens.js"
    };
    files.into_iter().map(|(path, text)| (path, File::new(path, text))).collect()
});

/// Nothing from elsewhere is loaded, nothing is sent elsewhere, no other page can hold this one in a frame, and a browser that
/// knows trusted types reads no text as HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

struct File {
    kind: &'static str,
    text: &'static str,
    compressed: Vec<u8>,
    tag: String,
}

impl File {
    fn new(path: &str, text: &'static str) -> Self {
        let kind = match path.rsplit('.').next() {
            Some("js") => "text/javascript; charset=utf-8",
            Some("css") => "text/css; charset=utf-8",
            Some("svg") => "image/svg+xml",
            _ => "text/html; charset=utf-8",
        };
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        let compressed = encoder.write_all(text.as_bytes()).and_then(|()| encoder.finish());
        Self {
            kind,
            text,
            compressed: compressed.expect("memory takes all bytes"),
            // Weak, as it stands for both forms.
            tag: format!("W/\"{:016x}\"", hasher.finish()),
        }
    }

    fn response(&self, request: &HeaderMap) -> Response {
        let headers = [
            (header::CONTENT_TYPE, self.kind),
            (header::ETAG, &self.tag),
            // A browser asks each time whether its copy is still good, so the page fits the server after an update.
            (header::CACHE_CONTROL, "no-cache"),
            (header::VARY, "Accept, Accept-Encoding"),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
        ];
        if says(request, &header::IF_NONE_MATCH, &self.tag) {
            (StatusCode::NOT_MODIFIED, headers).into_response()
        } else if says(request, &header::ACCEPT_ENCODING, "gzip") {
            (headers, [(header::CONTENT_ENCODING, "gzip")], self.compressed.clone()).into_response()
        } else {
            (headers, self.text).into_response()
        }
    }
}

fn says(request: &HeaderMap, name: &HeaderName, part: &str) -> bool {
    let values = request.get_all(name).into_iter();
    values.filter_map(|value| value.to_str().ok()).any(|value| value.contains(part))
}

/// The page for browsers. Programs are sent to `/info`, as by ksqlDB.
pub(crate) async fn home(request: HeaderMap) -> Response {
    match FILES.get("index.html").filter(|_| says(&request, &header::ACCEPT, "text/html")) {
        Some(page) => page.response(&request),
        None => ([(header::VARY, "Accept")], Redirect::temporary("/info")).into_response(),
    }
}

pub(super) async fn file(Path(path): Path<String>, request: HeaderMap) -> Response {
    match FILES.get(path.as_str()) {
        Some(file) => file.response(&request),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, path::PathBuf};

    /// Paths of the files below a folder.
    fn below(folder: PathBuf) -> Vec<PathBuf> {
        let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        entries.flat_map(|path| if path.is_dir() { below(path) } else { vec![path] }).collect()
    }

    #[test]
    fn every_file_of_the_page_is_served() {
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("page");
        let files = below(root.clone());
        let mut files: Vec<&str> =
            files.iter().map(|path| path.strip_prefix(&root).unwrap().to_str().unwrap()).collect();
        // The type checker reads this one.
        files.retain(|file| *file != "tsconfig.json");
        files.sort_unstable();
        assert_eq!(FILES.keys().copied().collect::<Vec<_>>(), files);
    }

    #[test]
    fn a_browser_asks_nobody_else() {
        for (path, file) in FILES.iter() {
            // The name of SVG's elements is an address that nobody asks.
            let text = file.text.replace("http://www.w3.org/2000/svg", "");
            assert!(!text.contains("http://") && !text.contains("https://"), "{path}");
        }
    }
}
