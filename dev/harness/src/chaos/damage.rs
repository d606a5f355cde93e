//! Damage to the files of a node that is down.

use super::{
    cluster::{Cluster, TOPIC},
    random::Random,
    rows::some_leader,
};
use anyhow::{Context, Result};
use std::{
    fs::{self, OpenOptions},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

/// Cuts the end of a log off, or puts rubbish there.
pub(super) fn tear(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note(format_args!(
        "node {victim} is killed, and ends of its logs are torn"
    ))?;

    let node = cluster.node(victim);
    node.kill()?;
    let logs = files(&node.disk.folder.join("data"), &["log"])?;

    // Only the last segment of a partition can be torn.
    let last = |log: &&PathBuf| {
        let later = logs
            .iter()
            .filter(|other| other.parent() == log.parent() && other > log);
        later.count() == 0
    };
    let last: Vec<&PathBuf> = logs.iter().filter(last).collect();

    for _ in 0..1 + random.below(3) {
        let path = last[random.below(last.len())];
        let file = OpenOptions::new().write(true).open(path)?;
        let length = file.metadata()?.len();
        let bytes = random.next() % 4096;
        if random.below(2) == 0 {
            file.set_len(length.saturating_sub(bytes))?;
        } else {
            let rubbish: Vec<u8> = (0..bytes).map(|_| random.next() as u8).collect();
            file.write_all_at(&rubbish, length)?;
        }
    }
    Ok(())
}

/// Maximum number of bits that change in one episode.
const MAX_FLIPPED_BITS: usize = 100;

/// Changes single bits in logs, indexes and snapshots.
pub(super) fn flip_bits(cluster: &mut Cluster, random: &mut Random) -> Result<()> {
    let victim = some_leader(cluster, random);
    cluster.note(format_args!(
        "node {victim} is killed, and bits of its files change"
    ))?;

    let node = cluster.node(victim);
    node.kill()?;
    let files = files(
        &node.disk.folder.join("data"),
        &["log", "index", "timeindex", "snapshot"],
    )?;

    for _ in 0..1 + random.below(MAX_FLIPPED_BITS) {
        let path = &files[random.below(files.len())];
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let length = file.metadata()?.len();
        if length == 0 {
            continue;
        }
        let at = random.next() % length;
        let mut byte = [0];
        file.read_exact_at(&mut byte, at)?;
        byte[0] ^= 1 << random.below(8);
        file.write_all_at(&byte, at)?;
    }
    Ok(())
}

/// The files of the load's partitions with these extensions, in order.
fn files(data: &Path, extensions: &[&str]) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for folder in fs::read_dir(data)? {
        let folder = folder?;
        if !folder
            .file_name()
            .to_string_lossy()
            .starts_with(&format!("{TOPIC}-"))
        {
            continue;
        }

        for file in fs::read_dir(folder.path())? {
            let path = file?.path();
            let extension = path
                .extension()
                .map(|extension| extension.to_string_lossy().into_owned());
            if extension.is_some_and(|extension| extensions.contains(&extension.as_str())) {
                files.push(path);
            }
        }
    }

    files.sort();
    files
        .first()
        .with_context(|| format!("no logs in {}", data.display()))?;
    Ok(files)
}
