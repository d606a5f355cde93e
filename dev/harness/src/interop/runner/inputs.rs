//! What a verdict depends on: the build of the product, the environment, and the suite's files.

use crate::{
    interop::{provision, suites::Suite},
    steps, workspace,
};
use anyhow::{Context, Result};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::digest::{self, Digest, SHA256};
use rustix::process::geteuid;
use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

const EXECUTABLE: u32 = 0o111;
/// How the variables begin that change the build, or choose checks, their seeds or their sizes.
const STEERING_PREFIXES: [&str; 13] = [
    "CARGO_PROFILE_",
    "INDEX_QUERIES",
    "KAFKA",
    "MAINSTEM_",
    "PROPTEST_",
    "PYTEST_",
    "PYTHONOPTIMIZE",
    "QUERIES",
    "ROWS",
    "RUSTFLAGS",
    "TPCH_",
    "TRANSACTIONS",
    "VIEWS",
];

/// Where the program under test comes from.
#[derive(Clone, Debug)]
pub(super) enum Product {
    /// It is compiled from the checkout, whose files identify it. Its own bytes would not, because
    /// they contain the id of the commit.
    Compiled { profile: &'static str },
    /// Somebody has named a binary, whose sources are unknown.
    Named(PathBuf),
}

/// The inputs of all suites at one time.
#[derive(Debug)]
pub(super) struct Inputs {
    /// The product's build and the environment, which every suite depends on.
    common: Digest,
    files: BTreeMap<String, Digest>,
}

impl Inputs {
    pub(super) fn read(checkout: &Path, product: &Product) -> Result<Self> {
        Ok(Self {
            common: hash_common(product)?,
            files: hash_files(checkout)?,
        })
    }

    /// Returns a hash of the suite's inputs that can be the name of a file.
    pub(super) fn hash_for(&self, suite: &Suite) -> String {
        let mut hash = digest::Context::new(&SHA256);
        add(&mut hash, self.common.as_ref());
        for (name, content) in &self.files {
            if suite.depends_on(name) {
                add(&mut hash, name.as_bytes());
                add(&mut hash, content.as_ref());
            }
        }
        URL_SAFE_NO_PAD.encode(hash.finish())
    }
}

fn hash_common(product: &Product) -> Result<Digest> {
    let mut hash = digest::Context::new(&SHA256);
    match product {
        Product::Compiled { profile } => {
            let toolchain = steps::quiet(workspace::cargo().arg("--version"))?;
            add(&mut hash, toolchain.as_bytes());
            add(&mut hash, profile.as_bytes());
        }
        Product::Named(binary) => {
            let content =
                fs::read(binary).with_context(|| format!("cannot read {}", binary.display()))?;
            add(&mut hash, &content);
        }
    }

    // Checks are skipped without these.
    let abilities = [
        workspace::shared().is_dir(),
        provision::has_micromamba(),
        geteuid().is_root(),
    ];
    add(&mut hash, &abilities.map(u8::from));

    for (name, value) in BTreeSet::from_iter(env::vars_os()) {
        if steers_suites(&name.to_string_lossy()) {
            add(&mut hash, name.as_encoded_bytes());
            add(&mut hash, value.as_encoded_bytes());
        }
    }
    Ok(hash.finish())
}

fn hash_files(checkout: &Path) -> Result<BTreeMap<String, Digest>> {
    let mut files = BTreeMap::new();
    for name in workspace::files(checkout)? {
        let path = checkout.join(&name);
        // Git also lists a file whose deletion is not committed.
        let Ok(content) = fs::read(&path) else {
            continue;
        };
        let mode = fs::metadata(&path)?.permissions().mode();

        let mut hash = digest::Context::new(&SHA256);
        add(&mut hash, &content);
        add(&mut hash, &(mode & EXECUTABLE).to_le_bytes());
        files.insert(name, hash.finish());
    }
    Ok(files)
}

/// Adds the length too, so that no two lists of values give the same bytes.
fn add(hash: &mut digest::Context, value: &[u8]) {
    hash.update(&value.len().to_le_bytes());
    hash.update(value);
}

/// A named binary counts by its content, and not by its path.
fn steers_suites(variable: &str) -> bool {
    variable != "MAINSTEM_BINARY"
        && STEERING_PREFIXES
            .iter()
            .any(|prefix| variable.starts_with(prefix))
}
