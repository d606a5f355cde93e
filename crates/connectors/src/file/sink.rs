//! Appends the values of records to a file, one a line.

use connect_api::{
    Error, Result,
    config_def::Config,
    connector::{Durable, SinkReply, SinkTask, Step},
    payload::Parts,
    record::SinkRecord,
    resources::FileCheck,
};
use std::{
    fmt::Write as _,
    fs::{File, OpenOptions},
    io::Write as _,
    path::PathBuf,
    sync::Arc,
};
use tokio::task::spawn_blocking;

pub(super) struct Task {
    name: Option<String>,
    file_check: FileCheck,
    /// `None` until it is started, and for the standard output.
    file: Option<Arc<File>>,
}

impl Task {
    pub(super) fn new(config: &Config) -> Self {
        let name = config
            .optional_string("file")
            .filter(|file| !file.is_empty())
            .map(str::to_owned);
        Self {
            name,
            file_check: FileCheck::current(),
            file: None,
        }
    }

    /// Opens the file that has the name now.
    async fn open(&mut self) -> Result<()> {
        let Some(name) = &self.name else {
            return Ok(());
        };
        let failed =
            |error: std::io::Error| Error::new(format!("cannot open {name}")).because(error);

        // A link may have taken the place of the file.
        let path = PathBuf::from(name);
        let file_check = self.file_check.clone();
        let checked = spawn_blocking(move || file_check.require(&path).map(|()| path));
        let path = checked.await.map_err(|error| failed(error.into()))??;

        let old = self.file.clone();
        let open = spawn_blocking(move || {
            old.as_deref().map_or(Ok(()), sync)?;
            OpenOptions::new()
                .append(true)
                .create(true)
                .open(path)
                .map(Arc::new)
        });

        self.file = Some(
            open.await
                .map_err(|error| failed(error.into()))?
                .map_err(failed)?,
        );
        Ok(())
    }

    /// Does something with the file where it may block.
    async fn with(
        &self,
        work: impl FnOnce(Option<&File>) -> std::io::Result<()> + Send + 'static,
    ) -> Result<()> {
        let file = self.file.clone();
        let done = spawn_blocking(move || work(file.as_deref())).await;
        let name = || self.name.as_deref().unwrap_or("the standard output");
        let done =
            done.map_err(|error| Error::new(format!("cannot write {}", name())).because(error))?;
        done.map_err(|error| Error::retriable(format!("cannot write {}", name())).because(error))
    }
}

impl SinkTask for Task {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn start(&mut self) -> Step<'_, Result<()>> {
        Box::pin(self.open())
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            // Nobody would read what is written to a file that was deleted or replaced.
            let is_open = |(file, name): (&Arc<File>, &String)| {
                host::fs::is_same_file(file, name.as_ref()).unwrap_or(false)
            };
            if !self
                .file
                .as_ref()
                .zip(self.name.as_ref())
                .is_some_and(is_open)
            {
                self.open().await?;
            }

            let mut text = String::new();
            for record in records {
                let _ = writeln!(text, "{}", record.record.value);
            }

            // One call writes everything, so tasks that share a file do not mix their lines.
            self.with(move |file| match file {
                Some(mut file) => file.write_all(text.as_bytes()),
                None => std::io::stdout().write_all(text.as_bytes()),
            })
            .await?;
            Ok(SinkReply::default())
        })
    }

    fn flush(&mut self) -> Step<'_, Result<Durable>> {
        Box::pin(async {
            self.with(|file| file.map_or_else(|| std::io::stdout().flush(), sync))
                .await?;
            Ok(Durable::Everything)
        })
    }
}

/// Makes a file durable. Devices and pipes, such as `/dev/stdout`, refuse a sync and need none.
fn sync(file: &File) -> std::io::Result<()> {
    if file.metadata()?.is_file() {
        file.sync_data()?;
    }
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_device_can_be_flushed() {
        let device = OpenOptions::new().append(true).open("/dev/null").unwrap();
        sync(&device).unwrap();
    }
}
