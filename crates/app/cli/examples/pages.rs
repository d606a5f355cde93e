//! Prints the pages about the commands and the connectors as one JSON object, for `cargo xtask docs`. Their paths are relative to
//! `docs/reference/commands`.
fn main() -> serde_json::Result<()> {
    let mut pages: std::collections::BTreeMap<String, String> =
        mainstem_cli::pages().into_iter().collect();
    let connectors = node::connect::pages().into_iter();
    pages.extend(connectors.map(|(file, text)| (format!("../connectors/{file}"), text)));
    serde_json::to_writer(std::io::stdout(), &pages)
}
