//! What readers have detected or left out, for the status of a task.

/// Further kinds push out the oldest.
const MAX_KINDS: usize = 10;

/// Each text, with the last file that it was about.
#[derive(Default)]
pub(super) struct Notes(Vec<(String, String)>);

impl Notes {
    pub(super) fn add(&mut self, file: &str, text: String) {
        if let Some((_, last)) = self.0.iter_mut().find(|(known, _)| *known == text) {
            return file.clone_into(last);
        }
        tracing::info!(file, "{text}");
        self.0.truncate(MAX_KINDS - 1);
        self.0.insert(0, (text, file.to_owned()));
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        self.0
            .iter()
            .map(|(text, file)| connect_api::status::file_note(text, file))
            .collect()
    }
}
