//! A bucket of any cloud as a store of files.

use super::{Entry, Error, ErrorKind, RangeReader, Result, Store, if_found, next_part};
use crate::settings::refusal;
use bucket::{Bucket, ChecksumFallback, Object, Pending, Upload};
use bytes::Bytes;
use connect_api::config_def::Config;
use std::{io::Read, ops::Range, sync::Arc};
use tokio::runtime::Handle;

/// The smallest part that all clouds take.
const MIN_PART_SIZE: usize = 5 << 20;
pub(super) const DEFAULT_PART_SIZE: usize = 25 << 20;

#[derive(Clone)]
pub(super) struct Objects {
    bucket: Bucket,
    runtime: Handle,
    part_size: usize,
    pub(super) has_conditional_writes: bool,
    pub(super) checksums: Option<Arc<ChecksumFallback>>,
}

impl Objects {
    pub(super) fn new(bucket: Bucket, part_size: usize) -> Self {
        Self {
            bucket,
            runtime: Handle::current(),
            part_size: part_size.max(MIN_PART_SIZE),
            has_conditional_writes: true,
            checksums: None,
        }
    }

    fn call<T>(&self, request: Pending<'_, bucket::Result<T>>) -> Result<T> {
        Ok(self.runtime.block_on(request)?)
    }

    /// Sends a request with content, for which a bucket with Object Lock demands a checksum.
    fn send<'a, T>(
        &'a self,
        request: impl Fn(&'a Bucket) -> Pending<'a, bucket::Result<T>>,
    ) -> Result<T> {
        match &self.checksums {
            Some(fallback) => Ok(self
                .runtime
                .block_on(fallback.write(&self.bucket, request))?),
            None => self.call(request(&self.bucket)),
        }
    }

    /// `next` returns the parts of the content, and then an empty one.
    fn write_parts(&self, path: &str, next: &mut dyn FnMut() -> Result<Bytes>) -> Result<()> {
        let first = next()?;
        if first.len() < self.part_size {
            return self.send(|bucket| bucket.put(path, first.clone()));
        }

        let mut upload =
            self.send(move |bucket| Box::pin(begin_upload(bucket, path, first.clone())))?;
        let mut send = || {
            let mut part = next()?;
            while !part.is_empty() {
                self.call(upload.add(part))?;
                part = next()?;
            }
            self.call(upload.complete())
        };
        send().inspect_err(|_| self.runtime.block_on(upload.abort()))
    }

    /// S3 refuses to copy more than 5 GiB in one request, and other stores have their own limits.
    /// So an object of several parts then goes through this process.
    fn copy(&self, from: &str, to: &str) -> Result<()> {
        let refused = match self.runtime.block_on(self.bucket.copy(from, to)) {
            Err(error) if error.kind == bucket::ErrorKind::Refused => error,
            result => return Ok(result?),
        };
        let source = self.call(self.bucket.head(from))?;
        let part_size = self.part_size as u64;
        if source.size <= part_size {
            return Err(refused.into());
        }

        let mut position: u64 = 0;
        self.write_parts(to, &mut || {
            let range = position..source.size.min(position + part_size);
            position = range.end;
            if range.is_empty() {
                return Ok(Bytes::new());
            }
            self.call(self.bucket.read(&source, range))
        })
    }
}

/// An upload declares its checksums when it begins, but only its first part shows whether the
/// bucket demands them. So both are repeated together.
async fn begin_upload<'a>(
    bucket: &'a Bucket,
    path: &'a str,
    first_part: Bytes,
) -> bucket::Result<Upload<'a>> {
    let mut upload = bucket.upload(path).await?;
    if let Err(error) = upload.add(first_part).await {
        upload.abort().await;
        return Err(error);
    }
    Ok(upload)
}

impl Store for Objects {
    fn list(&self, path: &str, is_recursive: bool, found: &mut dyn FnMut(Entry)) -> Result<()> {
        let mut page_token = None;
        let mut is_empty = true;
        loop {
            let page = self.call(self.bucket.list(path, is_recursive, page_token))?;
            // Empty objects stand for folders.
            for object in page.objects.into_iter().filter(|object| object.size > 0) {
                is_empty = false;
                found(entry(object));
            }
            page_token = page.next;
            if page_token.is_none() {
                break;
            }
        }

        if is_empty && !path.is_empty() {
            if_found(self.stat(path))?
                .into_iter()
                .filter(|entry| entry.size > 0)
                .for_each(found);
        }
        Ok(())
    }

    fn stat(&self, path: &str) -> Result<Entry> {
        self.call(self.bucket.head(path)).map(entry)
    }

    fn open(&self, listed: &mut Entry) -> Result<Box<dyn RangeReader>> {
        let object = self.call(self.bucket.head(&listed.path))?;
        *listed = entry(object.clone());
        Ok(Box::new(OpenObject {
            store: self.clone(),
            object,
        }))
    }

    fn write(&self, path: &str, content: &mut dyn Read) -> Result<()> {
        self.write_parts(path, &mut || {
            next_part(content, self.part_size).map(Bytes::from)
        })
    }

    fn create(&self, path: &str, content: &[u8]) -> Result<()> {
        let content = Bytes::copy_from_slice(content);
        if self.has_conditional_writes {
            return self.send(|bucket| bucket.create(path, content.clone()));
        }
        if if_found(self.stat(path))?.is_some() {
            return Err(Error::new(
                ErrorKind::Exists,
                format!("{}{path} exists", self.bucket),
            ));
        }
        self.send(|bucket| bucket.put(path, content.clone()))
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.copy(from, to)?;
        self.delete(from)
    }

    fn delete(&self, path: &str) -> Result<()> {
        self.call(self.bucket.delete(path))
    }

    fn has_atomic_writes(&self) -> bool {
        true
    }
}

fn entry(
    Object {
        path,
        size,
        modified_ms,
        ..
    }: Object,
) -> Entry {
    Entry {
        path,
        size,
        modified_ms,
    }
}

struct OpenObject {
    store: Objects,
    object: Object,
}

impl RangeReader for OpenObject {
    fn read(&self, range: Range<u64>) -> Result<Bytes> {
        self.store.call(self.store.bucket.read(&self.object, range))
    }
}

impl From<bucket::Error> for Error {
    fn from(error: bucket::Error) -> Self {
        let kind = match error.kind {
            bucket::ErrorKind::NotFound => ErrorKind::NotFound,
            bucket::ErrorKind::Exists => ErrorKind::Exists,
            bucket::ErrorKind::Refused => ErrorKind::Refused,
            bucket::ErrorKind::Unavailable => ErrorKind::Unavailable,
        };
        Self::new(kind, error.to_string())
    }
}

/// Returns the URL in the first of these settings that is given. Its default scheme is `https`.
pub(super) fn endpoint(config: &Config, keys: &[&str]) -> connect_api::Result<Option<String>> {
    let mut given = keys
        .iter()
        .filter_map(|key| Some((key, config.settings().get(*key)?.trim())));
    let Some((key, url)) = given.find(|(_, url)| !url.is_empty()) else {
        return Ok(None);
    };

    let url = if url.contains("://") {
        url.to_owned()
    } else {
        format!("https://{url}")
    };
    if !["http://", "https://"].iter().any(|it| url.starts_with(it)) || url.contains([' ', '@']) {
        return Err(refusal(
            key,
            "must be a URL such as https://HOST:PORT, without a user",
        ));
    }
    Ok(Some(url))
}
