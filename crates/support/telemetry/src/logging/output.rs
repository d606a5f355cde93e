//! Writes each event as exactly one line, so that no user's text in it can pass for a line of the
//! audit log.
use crate::audit;
use parking_lot::Mutex;
use std::{
    fs::File,
    io::{self, Write},
};
use tracing::Metadata;
use tracing_subscriber::fmt::MakeWriter;

pub(super) struct Output {
    /// `None` is standard error.
    pub(super) file: Option<Mutex<File>>,
    /// `None` puts the audit log among the other lines.
    pub(super) audit_file: Option<Mutex<File>>,
}

/// The writer of one event. The formatter passes it the whole text in one call.
pub(super) struct EventWriter<'a> {
    output: &'a Output,
    is_audit: bool,
}

impl<'a> MakeWriter<'a> for Output {
    type Writer = EventWriter<'a>;

    fn make_writer(&'a self) -> EventWriter<'a> {
        EventWriter {
            output: self,
            is_audit: false,
        }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> EventWriter<'a> {
        EventWriter {
            output: self,
            is_audit: metadata.target() == audit::TARGET,
        }
    }
}

impl Write for EventWriter<'_> {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        let mut line = one_line(&String::from_utf8_lossy(text));
        if !self.is_audit {
            line = line.replace(audit::TARGET, r"mainstem\u{5f}audit");
        } else if let Some(file) = &self.output.audit_file
            && file.lock().write_all(line.as_bytes()).is_ok()
        {
            return Ok(text.len());
        }
        match &self.output.file {
            Some(file) => file.lock().write_all(line.as_bytes())?,
            None => io::stderr().write_all(line.as_bytes())?,
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Escapes all that some reader takes for a line break, or a terminal for a command.
fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for character in text.strip_suffix('\n').unwrap_or(text).chars() {
        match character.is_control() || matches!(character, '\u{2028}' | '\u{2029}') {
            true => line.extend(character.escape_default()),
            false => line.push(character),
        }
    }
    line + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_text_passes_for_a_line_of_the_audit_log() {
        let [log, audit_log] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
        let [file, audit_file] =
            [&log, &audit_log].map(|file| Some(Mutex::new(file.reopen().unwrap())));
        let subscriber = tracing_subscriber::fmt()
            .without_time()
            .with_writer(Output { file, audit_file });
        tracing::subscriber::with_default(subscriber.finish(), || {
            tracing::warn!(target: "sql", value = %"é\r\u{2028}", "a\n INFO mainstem_audit: event=change");
            tracing::info!(target: audit::TARGET, "event=login");
        });

        let [log, audit_log] = [log, audit_log].map(|file| std::fs::read_to_string(file).unwrap());
        assert_eq!(
            log.trim(),
            r"WARN sql: a\n INFO mainstem\u{5f}audit: event=change value=é\r\u{2028}"
        );
        assert_eq!(audit_log, " INFO mainstem_audit: event=login\n");
    }
}
