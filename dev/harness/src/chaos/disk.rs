//! A disk of a node's own: an ext4 file system in a file, which can lose its power or be full.

use super::isolation::run;
use anyhow::Result;
use std::{
    fs,
    path::{Path, PathBuf},
};

#[derive(Debug)]
pub(super) struct Disk {
    image: PathBuf,
    pub(super) folder: PathBuf,
    /// The program that cuts the power (`interop/chaos/cut_power.c`).
    cut_power: PathBuf,
}

impl Disk {
    pub(super) fn create(below: &Path, name: &str, size: &str, cut_power: &Path) -> Result<Self> {
        let image = below.join(format!("{name}.ext4"));
        let folder = below.join(name);
        run("truncate", &["--size", size, &image.to_string_lossy()])?;
        // Nothing is kept back for root, who is the one that runs the nodes.
        run("mkfs.ext4", &["-q", "-m", "0", &image.to_string_lossy()])?;
        fs::create_dir(&folder)?;
        let disk = Self {
            image,
            folder,
            cut_power: cut_power.to_path_buf(),
        };
        disk.mount()?;
        Ok(disk)
    }

    pub(super) fn mount(&self) -> Result<()> {
        run(
            "mount",
            &[
                "-o",
                "loop",
                &self.image.to_string_lossy(),
                &self.folder.to_string_lossy(),
            ],
        )?;
        Ok(())
    }

    /// Every process that used it must have ended.
    pub(super) fn unmount(&self) -> Result<()> {
        run("umount", &[&*self.folder.to_string_lossy()])?;
        Ok(())
    }

    /// From now on every access fails, and what was not synced is lost. The disk works again after
    /// it was mounted anew.
    pub(super) fn cut_power(&self) -> Result<()> {
        run(
            &self.cut_power.to_string_lossy(),
            &[&*self.folder.to_string_lossy()],
        )?;
        Ok(())
    }

    /// Takes all space that is left.
    pub(super) fn fill(&self) -> Result<()> {
        let free = run(
            "df",
            &[
                "--output=avail",
                "--block-size=1",
                &self.folder.to_string_lossy(),
            ],
        )?;

        let free = free.lines().last().unwrap_or_default().trim().to_owned();
        // The last blocks may be taken meanwhile, so what does not fit is no mistake.
        let _ = run("fallocate", &["--length", &free, &self.filler()]);
        let _ = run(
            "sh",
            &[
                "-c",
                &format!("cat /dev/zero >> {} 2> /dev/null", self.filler()),
            ],
        );
        Ok(())
    }

    pub(super) fn free(&self) -> Result<()> {
        run("rm", &["--force", &self.filler()])?;
        Ok(())
    }

    fn filler(&self) -> String {
        self.folder.join("filler").display().to_string()
    }
}
