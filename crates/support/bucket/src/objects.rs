//! The requests to a bucket, which are the same in all clouds.

use crate::{Error, ErrorKind, Pending, Result, connection::REQUEST_TIMEOUT, listing};
use bytes::Bytes;
use object_store::{
    GetOptions, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode,
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use std::{fmt, ops::Range, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const COPY_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) trait Backend: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Backend for T {}

/// A bucket, or a container of Azure. Clones share their connections and credentials.
#[derive(Clone, Debug)]
pub struct Bucket {
    backend: Arc<dyn Backend>,
    /// `SCHEME://NAME`
    url: String,
    /// Whether a copy can still be under way when its request has succeeded.
    pub(crate) copies_in_background: bool,
}

/// One version of an object.
#[derive(Clone, Debug)]
pub struct Object {
    /// Its key, with `/` before it.
    pub path: String,
    /// Its length in bytes.
    pub size: u64,
    /// Milliseconds since 1970, in whole seconds, because only listings have more digits.
    pub modified_ms: i64,
    pub(crate) e_tag: Option<String>,
}

/// A part of a listing.
#[derive(Debug)]
pub struct Page {
    /// The objects, without folders.
    pub objects: Vec<Object>,
    /// The token for the next page, if there is one.
    pub next: Option<String>,
}

impl Object {
    fn new(path: String, meta: ObjectMeta) -> Self {
        Self {
            path,
            size: meta.size,
            modified_ms: meta.last_modified.timestamp() * 1000,
            e_tag: meta.e_tag,
        }
    }
}

impl Bucket {
    pub(crate) fn new(url: String, backend: Result<Arc<dyn Backend>>) -> Result<Self> {
        let backend = backend.map_err(|error| error.within(&format!("cannot use {url}")))?;
        Ok(Self {
            backend,
            url,
            copies_in_background: false,
        })
    }

    /// Lists the objects in a folder. The root is the empty path.
    pub fn list<'a>(
        &'a self,
        folder: &'a str,
        is_recursive: bool,
        page_token: Option<String>,
    ) -> Pending<'a, Result<Page>> {
        Box::pin(async move {
            let prefix = folder.strip_prefix('/').map(|folder| format!("{folder}/"));
            let delimiter = (!is_recursive).then_some("/".into());
            let options = PaginatedListOptions {
                page_token,
                delimiter,
                ..PaginatedListOptions::default()
            };
            let page = self
                .backend
                .list_paginated(prefix.as_deref(), options)
                .await
                .map_err(self.failed("list", folder))?;
            let object = |meta: ObjectMeta| {
                Object::new(
                    format!("/{}", listing::decode(meta.location.as_ref())),
                    meta,
                )
            };
            let next = page.page_token.filter(|token| !token.is_empty());
            Ok(Page {
                objects: page.result.objects.into_iter().map(object).collect(),
                next,
            })
        })
    }

    /// Returns the present version of an object.
    pub fn head<'a>(&'a self, path: &'a str) -> Pending<'a, Result<Object>> {
        Box::pin(async move {
            let meta = self
                .backend
                .head(&key(path)?)
                .await
                .map_err(self.failed("find", path))?;
            Ok(Object::new(path.to_owned(), meta))
        })
    }

    /// Reads a range that is not empty. Fails if the object has been replaced.
    pub fn read<'a>(&'a self, object: &'a Object, range: Range<u64>) -> Pending<'a, Result<Bytes>> {
        Box::pin(async move {
            let options = GetOptions {
                range: Some(range.into()),
                if_match: object.e_tag.clone(),
                ..GetOptions::default()
            };
            let failed = self.failed("read", &object.path);
            self.backend
                .get_opts(&key(&object.path)?, options)
                .await
                .map_err(&failed)?
                .bytes()
                .await
                .map_err(&failed)
        })
    }

    /// Reads whichever version is there. The result is shorter than the range if the object is.
    pub(crate) async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let options = GetOptions {
            range: range.map(Into::into),
            ..GetOptions::default()
        };
        let failed = self.failed("read", path);
        match self.backend.get_opts(&key(path)?, options).await {
            Ok(found) => found.bytes().await.map_err(failed),
            Err(error) if error.to_string().contains("status code: 416") => Ok(Bytes::new()),
            Err(error) => Err(failed(error)),
        }
    }

    /// Writes an object, and replaces what is there.
    pub fn put<'a>(&'a self, path: &'a str, content: Bytes) -> Pending<'a, Result<()>> {
        self.put_in_mode(path, content, PutMode::Overwrite)
    }

    /// Writes an object, or fails with [`ErrorKind::Exists`].
    pub fn create<'a>(&'a self, path: &'a str, content: Bytes) -> Pending<'a, Result<()>> {
        self.put_in_mode(path, content, PutMode::Create)
    }

    fn put_in_mode<'a>(
        &'a self,
        path: &'a str,
        content: Bytes,
        mode: PutMode,
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            let failed = self.failed(
                if mode == PutMode::Create {
                    "create"
                } else {
                    "write"
                },
                path,
            );
            self.backend
                .put_opts(&key(path)?, content.into(), mode.into())
                .await
                .map(drop)
                .map_err(failed)
        })
    }

    /// Begins to write an object in parts.
    pub fn upload<'a>(&'a self, path: &'a str) -> Pending<'a, Result<Upload<'a>>> {
        Box::pin(async move {
            let parts = self
                .backend
                .put_multipart(&key(path)?)
                .await
                .map_err(self.failed("write", path))?;
            Ok(Upload {
                bucket: self,
                path,
                parts,
            })
        })
    }

    /// Copies an object, and returns when the copy is whole. [`ErrorKind::NotFound`] means that
    /// `from` is missing.
    pub fn copy<'a>(&'a self, from: &'a str, to: &'a str) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            if let Err(mut error) = self
                .backend
                .copy(&key(from)?, &key(to)?)
                .await
                .map_err(self.failed("write", to))
            {
                // Servers differ in their response to a missing source.
                self.head(from).await?;
                if error.kind == ErrorKind::NotFound {
                    error.kind = ErrorKind::Unavailable;
                }
                return Err(error);
            }

            let deadline = Instant::now() + REQUEST_TIMEOUT;
            // Such a copy is empty until it is done.
            while self.copies_in_background
                && self.head(to).await?.size == 0
                && self.head(from).await?.size > 0
            {
                if Instant::now() >= deadline {
                    return Err(Error::new(
                        ErrorKind::Unavailable,
                        format!("the copy to {self}{to} is still under way"),
                    ));
                }
                sleep(COPY_POLL_INTERVAL).await;
            }
            Ok(())
        })
    }

    /// Deletes an object, if it is there.
    pub fn delete<'a>(&'a self, path: &'a str) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            match self
                .backend
                .delete(&key(path)?)
                .await
                .map_err(self.failed("delete", path))
            {
                Err(error) if error.kind == ErrorKind::NotFound => Ok(()),
                result => result,
            }
        })
    }

    fn failed(&self, action: &str, path: &str) -> impl Fn(object_store::Error) -> Error {
        move |error| Error::of_library(&error).within(&format!("cannot {action} {self}{path}"))
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

/// An object that is being written. All parts but the last have at least 5 MiB.
#[derive(Debug)]
pub struct Upload<'a> {
    bucket: &'a Bucket,
    path: &'a str,
    parts: Box<dyn MultipartUpload>,
}

impl Upload<'_> {
    /// Sends the next part.
    pub fn add(&mut self, part: Bytes) -> Pending<'_, Result<()>> {
        Box::pin(async {
            self.parts
                .put_part(part.into())
                .await
                .map_err(self.bucket.failed("write", self.path))
        })
    }

    /// Makes the object appear.
    pub fn complete(&mut self) -> Pending<'_, Result<()>> {
        Box::pin(async {
            self.parts
                .complete()
                .await
                .map(drop)
                .map_err(self.bucket.failed("write", self.path))
        })
    }

    /// Tries to delete the parts.
    pub fn abort(&mut self) -> Pending<'_, ()> {
        Box::pin(async { drop(self.parts.abort().await) })
    }
}

fn key(path: &str) -> Result<Path> {
    Path::parse(path).ok().filter(|key| path.strip_prefix('/') == Some(key.as_ref())).ok_or_else(|| {
        let reason = "it has a control character, or a part that is empty, `.` or `..`; copy the object \
             to another key";
        Error::refused(format!("cannot use the key {:?}: {reason}", path.get(1..).unwrap_or_default()))
    })
}
