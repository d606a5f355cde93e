//! Finds the files that have something to be done, and forgets those that are gone.

use super::{FileState, POLL_TIME, QueuedFile, Scanner};
use crate::source::{
    plan::{expand, expand_previous},
    progress::Progress,
};
use connect_api::{Result, record::offset_tombstone};
use file_io::{
    settings::now_ms,
    store::{self, if_found},
};
use std::{cmp::Ordering, collections::HashSet, time::Instant};

/// What the listings of one scan have found.
#[derive(Default)]
struct ScanResult {
    queue: Vec<QueuedFile>,
    /// The files with a problem that are still there.
    problems: HashSet<String>,
    has_files: bool,
    /// A file that shows a table with versions.
    table_log: Option<String>,
}

impl Scanner {
    /// Lists the roots, and queues the files that have something to be done. Fails only if no root
    /// can be listed.
    pub(super) fn scan(&mut self) -> Result<()> {
        let started = Instant::now();
        self.locate_roots()?;
        let mut found = ScanResult::default();
        let mut problems = Vec::new();
        let mut errors = Vec::new();
        let count = self.plan.roots.len();

        for (index, root) in self.roots.iter().enumerate() {
            let is_current = index >= count;
            if !is_current && *root == self.roots[index + count] {
                continue;
            }
            match if_found(self.list(index, started, &mut found)) {
                Ok(None) if is_current && *root == self.plan.roots[index - count] => {
                    problems.push((root.to_string(), "there is no such folder".to_owned()));
                }
                Ok(_) => {}
                Err(error) => {
                    found.queue.retain(|queued| queued.root != index);
                    problems.push((root.to_string(), error.to_string()));
                    errors.extend(is_current.then_some(error));
                }
            }
        }

        if errors.len() == count && count > 0 {
            return Err(errors.swap_remove(0).into());
        }
        for (folder, reason) in problems
            .iter()
            .filter(|(folder, _)| !self.problems.contains_key(folder))
        {
            tracing::warn!(folder, reason, "cannot list a folder");
        }

        if errors.is_empty() {
            self.problems
                .retain(|name, _| found.problems.contains(name));
            self.halt_at.take_if(|name| !found.problems.contains(name));
            self.scans += 1;
        }

        // An empty folder may be a file system that is not mounted.
        if problems.is_empty() && found.has_files {
            self.forget_deleted_files();
        }

        if let Some(path) = &found.table_log {
            self.notes.add(
                path,
                "the log of a transactional table is not applied, so replaced and deleted rows \
                 are read too"
                    .to_owned(),
            );
        }

        self.problems.extend(problems);
        self.set_aside
            .retain(|(root, path, _)| !matches!(if_found(self.stores[*root].stat(path)), Ok(None)));
        if self.plan.max_scans.is_some() {
            for queued in &found.queue {
                let name = self.plan.name(&self.roots[queued.root], &queued.entry);
                self.files
                    .entry(name)
                    .or_insert_with(|| FileState::new(Progress::default()));
            }
        }

        found.queue.sort_unstable_by(|a, b| self.compare(a, b));
        self.queued_bytes = found.queue.iter().map(|queued| queued.unread_bytes).sum();
        self.last_contact = Some(Instant::now());
        self.queue = found.queue.into();

        // Listing a large store must not take most of the time.
        self.scan_at = Instant::now() + self.plan.scan_interval.max(started.elapsed() * 10);
        Ok(())
    }

    /// Puts the current time into the roots. The folder of the period before stays, if it was being
    /// read, because files come late.
    fn locate_roots(&mut self) -> Result<()> {
        let now_ms = now_ms();
        let mut previous = Vec::new();
        let mut current = Vec::new();
        for root in &self.plan.roots {
            let root_now = expand(root, now_ms)?;
            let earlier = expand_previous(root, now_ms).filter(|earlier| {
                let start = format!("{earlier}/");
                self.roots.contains(earlier)
                    || self.scans == 0 && self.files.keys().any(|name| name.starts_with(&start))
            });
            previous.push(earlier.unwrap_or_else(|| root_now.clone()));
            current.push(root_now);
        }

        if self.stores.is_empty() {
            let plan = &self.plan;
            let stores = current
                .iter()
                .map(|root| plan.access.connect(root, &plan.file_check));
            self.stores = stores.collect::<store::Result<_>>()?;
            self.stores.extend_from_within(..);
        }

        self.roots = [previous, current].concat();
        Ok(())
    }

    fn list(&self, index: usize, now: Instant, found: &mut ScanResult) -> store::Result<()> {
        let root = &self.roots[index];
        let takes_new = self.plan.max_scans.is_none_or(|max| self.scans < max);
        let mut failure = None;
        self.stores[index].list(&root.path, self.plan.is_recursive, &mut |entry| {
            found.has_files = true;
            if found.table_log.is_none()
                && root
                    .relative(&entry.path)
                    .is_some_and(is_of_versioned_table)
            {
                found.table_log = Some(entry.path.clone());
            }

            let route = match self.plan.route(root, &entry) {
                Ok(Some(route)) => route,
                Ok(None) => return,
                Err(error) => {
                    failure = Some(format!(
                        "the pattern for files cannot be tried on `{}`: {error}; write a simpler \
                         one",
                        entry.path
                    ));
                    return;
                }
            };
            let name = self.plan.name(root, &entry);
            let tracked = self
                .files
                .get(&name)
                .inspect(|tracked| tracked.found_at.set(now));
            let hash = route.origin.map_or_else(
                || java::hash_code(&name),
                |(partition, _)| java::hash_code(&route.topic).wrapping_add(partition),
            );
            if !self.owns(hash) {
                return;
            }

            if tracked.map_or(takes_new, |tracked| self.has_work(tracked, index, &entry)) {
                let unread_bytes =
                    tracked.map_or(entry.size, |it| it.progress.unread_bytes(&entry));
                found.queue.push(QueuedFile {
                    root: index,
                    entry,
                    route,
                    unread_bytes,
                });
            }

            found
                .problems
                .extend(self.problems.contains_key(&name).then_some(name));
        })?;

        match failure {
            Some(message) => Err(store::Error::new(store::ErrorKind::Refused, message)),
            None => Ok(()),
        }
    }

    /// Deletes the offsets of files that have been gone for long. A listing lacks files that the
    /// settings leave out, so the store is asked.
    fn forget_deleted_files(&mut self) {
        let Some(delay) = self.plan.forget_time else {
            return;
        };
        let now = Instant::now();
        let mut deleted = Vec::new();
        let missing = self
            .files
            .iter()
            .filter(|(_, tracked)| now - tracked.found_at.get() >= delay);

        for (name, tracked) in missing
            .take(self.plan.batch_size)
            .take_while(|_| now.elapsed() < POLL_TIME)
        {
            let mut stores = self.roots.iter().zip(&self.stores);
            match stores
                .find_map(|(root, store)| Some(if_found(store.stat(&self.plan.path(root, name)?))))
            {
                Some(Ok(None)) => deleted.push(name.clone()),
                _ => tracked.found_at.set(now),
            }
        }

        for name in deleted {
            self.files.remove(&name);
            self.positions
                .insert(self.partition(&name), offset_tombstone());
        }
    }

    fn compare(&self, a: &QueuedFile, b: &QueuedFile) -> Ordering {
        let origin = |queued: &QueuedFile| queued.route.origin.map(|(_, offset)| offset);
        let configured = self
            .plan
            .order
            .iter()
            .map(|compare| compare(&a.entry, &b.entry))
            .find(|order| order.is_ne());
        configured.unwrap_or_else(|| {
            (origin(a), a.root, &a.entry.path).cmp(&(origin(b), b.root, &b.entry.path))
        })
    }
}

/// Whether a path belongs to a table of Delta Lake, Hudi or Iceberg, or to a transactional one of
/// Hive.
fn is_of_versioned_table(path: &str) -> bool {
    path.ends_with(".metadata.json")
        || path
            .split('/')
            .any(|part| matches!(part, "_delta_log" | ".hoodie") || part.starts_with("delta_000"))
}
