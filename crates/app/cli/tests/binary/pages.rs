//! The pages about commands are made from the code, and say what it says.
use std::{collections::BTreeMap, env, fs, path::Path};

#[test]
fn pages_are_as_the_code_would_write_them() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference");
    let pages: BTreeMap<String, String> = cli::pages().into_iter().collect();
    if env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        replace_folder(&docs.join("commands"), &pages);
    }

    for (name, text) in &pages {
        let found = fs::read_to_string(docs.join("commands").join(name)).unwrap_or_default();
        assert!(
            found == *text,
            "docs/reference/commands/{name} is not up to date; run `cargo xtask docs`"
        );
    }

    for file in fs::read_dir(docs.join("commands")).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        assert!(
            pages.contains_key(&name),
            "docs/reference/commands/{name} is about no command; run `cargo xtask docs`"
        );
    }
}

fn replace_folder(folder: &Path, pages: &BTreeMap<String, String>) {
    fs::remove_dir_all(folder).unwrap();
    fs::create_dir(folder).unwrap();
    for (name, text) in pages {
        fs::write(folder.join(name), text).unwrap();
    }
}
