//! The objects below one URL, in a cloud or in a folder, with counts of the requests.
use crate::{
    Bucket, Error, ErrorKind, Object, Page, Pending, Result, WriteGuard,
    checksums::ChecksumFallback, folder::Folder, retries::with_retries,
};
use base::ColdSort;
use bytes::Bytes;
use host::{Host, threads::Threads};
use std::{
    fmt, io,
    ops::Range,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

/// A part of a bucket, or a folder. Keys are relative to it, and have no `/` at their ends. Clones
/// share their counts.
#[derive(Clone, Debug)]
pub struct Store {
    backend: Backend,
    counts: Arc<RequestCounts>,
    guard: Option<Arc<dyn WriteGuard>>,
    checksums: Option<Arc<ChecksumFallback>>,
    retry_timeout: Duration,
}

#[derive(Clone, Debug)]
enum Backend {
    /// The prefix begins and ends with `/`.
    Cloud(Bucket, String),
    Folder(Arc<Folder>, Threads),
}

/// The requests that a [`Store`] has made, in the classes by which clouds charge.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct RequestCounts {
    /// Reads of objects and of ranges.
    pub get: AtomicU64,
    /// Writes.
    pub put: AtomicU64,
    /// Pages of listings.
    pub list: AtomicU64,
    /// Deletions.
    pub delete: AtomicU64,
}

impl Store {
    /// Returns the part of a bucket below a prefix.
    pub fn in_bucket(bucket: Bucket, prefix: &str) -> Self {
        let prefix = match prefix.trim_matches('/') {
            "" => "/".to_owned(),
            prefix => format!("/{prefix}/"),
        };
        Self::new(Backend::Cloud(bucket, prefix))
    }

    /// Returns a store whose objects are files. It is unavailable while the folder is missing.
    pub fn in_folder(host: &Host, root: PathBuf) -> Self {
        let folder = Arc::new(Folder {
            files: host.files.clone(),
            root,
        });
        Self::new(Backend::Folder(folder, host.threads.for_bucket()))
    }

    fn new(backend: Backend) -> Self {
        Self {
            backend,
            counts: Arc::default(),
            guard: None,
            checksums: None,
            retry_timeout: Duration::ZERO,
        }
    }

    /// Asks `guard` before each write and deletion.
    #[must_use]
    pub fn with_guard(mut self, guard: Arc<dyn WriteGuard>) -> Self {
        self.guard = Some(guard);
        self
    }

    /// Writes through this client, which sends checksums, if the bucket refuses other writes.
    #[must_use]
    pub fn with_checksum_fallback(mut self, bucket: Bucket) -> Self {
        self.checksums = Some(Arc::new(ChecksumFallback::new(bucket)));
        self
    }

    /// Repeats each request for up to `timeout` while a cloud is unavailable.
    #[must_use]
    pub fn with_retries(mut self, timeout: Duration) -> Self {
        if let Backend::Cloud(..) = self.backend {
            self.retry_timeout = timeout;
        }
        self
    }

    /// Returns the part of this store below a folder. [Prepare](Self::prepare) it before a write.
    #[must_use]
    pub fn below(&self, folder: &str) -> Self {
        let backend = match &self.backend {
            Backend::Cloud(bucket, prefix) => {
                Backend::Cloud(bucket.clone(), format!("{prefix}{folder}/"))
            }
            Backend::Folder(outer, threads) => {
                let inner = Folder {
                    files: outer.files.clone(),
                    root: outer.root.join(folder),
                };
                Backend::Folder(Arc::new(inner), threads.clone())
            }
        };
        Self {
            backend,
            ..self.clone()
        }
    }

    /// Fails if the store's [guard](Self::with_guard) forbids changes.
    pub async fn check_guard(&self) -> Result<()> {
        match &self.guard {
            Some(guard) => guard.check().await,
            None => Ok(()),
        }
    }

    /// Returns the numbers of requests so far.
    pub fn counts(&self) -> &RequestCounts {
        &self.counts
    }

    /// Creates the folder of a store in a folder. A bucket must exist.
    pub fn prepare(&self) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            match &self.backend {
                Backend::Cloud(..) => Ok(()),
                Backend::Folder(..) => {
                    self.on_files(
                        "create",
                        "",
                        Box::new(|folder, _| folder.make(&folder.root)),
                    )
                    .await
                }
            }
        })
    }

    /// Whether this is a store in a folder that certainly does not exist.
    pub fn is_missing_folder(&self) -> Pending<'_, bool> {
        Box::pin(async move {
            let find = |folder: &Folder, _: &str| folder.files.find(&folder.root);
            matches!(self.backend, Backend::Folder(..))
                && matches!(self.on_files("find", "", Box::new(find)).await, Ok(None))
        })
    }

    /// Refuses a store in which [`Self::create`] replaces an object.
    pub fn check_conditional_writes(&self) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            let key = format!("probes/{}", uuid::Uuid::new_v4().simple());
            let content = Bytes::from_static(b"probe");
            self.put(&key, content.clone()).await?;
            let second = self.create(&key, content).await;
            self.delete(&key).await?;
            match second {
                Err(error) if error.kind == ErrorKind::Exists => Ok(()),
                Err(error) => Err(error),
                Ok(()) => Err(Error::refused(format!(
                    "{self} ignores conditional writes, so two writers could overwrite each \
                     other; use a server that obeys `If-None-Match`"
                ))),
            }
        })
    }

    /// Writes an object, or fails with [`ErrorKind::Exists`]. After any error, the object may be
    /// there with this content.
    pub fn create<'a>(&'a self, key: &'a str, content: Bytes) -> Pending<'a, Result<()>> {
        with_retries(self.retry_timeout, move || {
            self.write(key, content.clone(), false)
        })
    }

    /// As [`create`](Self::create), but succeeds if the object has this content. A store may
    /// respond with an error to a write that it has finished. The inner error says that the object
    /// has another content.
    pub fn create_or_confirm<'a>(
        &'a self,
        key: &'a str,
        content: Bytes,
    ) -> Pending<'a, Result<Result<()>>> {
        Box::pin(async move {
            let Err(error) = self.create(key, content.clone()).await else {
                return Ok(Ok(()));
            };
            match self.get(key).await {
                Ok(found) if found == content => Ok(Ok(())),
                Ok(_) => Ok(Err(error)),
                Err(_) => Err(error),
            }
        })
    }

    /// Writes an object, and replaces what is there.
    pub fn put<'a>(&'a self, key: &'a str, content: Bytes) -> Pending<'a, Result<()>> {
        with_retries(self.retry_timeout, move || {
            self.write(key, content.clone(), true)
        })
    }

    fn write<'a>(
        &'a self,
        key: &'a str,
        content: Bytes,
        may_replace: bool,
    ) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            self.check_guard().await?;
            self.counts.put.fetch_add(1, Relaxed);

            match &self.backend {
                Backend::Cloud(bucket, prefix) => {
                    let path = format!("{prefix}{key}");
                    let write = |client| write_object(client, &path, content.clone(), may_replace);
                    match &self.checksums {
                        Some(fallback) => fallback.write(bucket, write).await,
                        None => write(bucket).await,
                    }
                }
                Backend::Folder(..) => {
                    self.on_files(
                        "write",
                        key,
                        Box::new(move |folder, key| folder.write(key, &content, may_replace)),
                    )
                    .await
                }
            }
        })
    }

    /// Reads a whole object.
    pub fn get<'a>(&'a self, key: &'a str) -> Pending<'a, Result<Bytes>> {
        with_retries(self.retry_timeout, move || self.fetch(key, None))
    }

    /// Reads a range that is not empty. The result is shorter if the object is.
    pub fn read<'a>(&'a self, key: &'a str, range: Range<u64>) -> Pending<'a, Result<Bytes>> {
        with_retries(self.retry_timeout, move || {
            self.fetch(key, Some(range.clone()))
        })
    }

    fn fetch<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> Pending<'a, Result<Bytes>> {
        self.counts.get.fetch_add(1, Relaxed);
        Box::pin(async move {
            match &self.backend {
                Backend::Cloud(bucket, prefix) => {
                    bucket.get(&format!("{prefix}{key}"), range).await
                }
                Backend::Folder(..) => {
                    self.on_files(
                        "read",
                        key,
                        Box::new(move |folder, key| {
                            folder.read(key, range.as_ref()).map(Bytes::from)
                        }),
                    )
                    .await
                }
            }
        })
    }

    /// Lists a part of the objects in a folder and below it, sorted by key. The path of an object
    /// is its key.
    pub fn list_page<'a>(
        &'a self,
        folder: &'a str,
        token: Option<String>,
    ) -> Pending<'a, Result<Page>> {
        with_retries(self.retry_timeout, move || {
            self.list_once(folder, token.clone())
        })
    }

    fn list_once<'a>(
        &'a self,
        folder: &'a str,
        token: Option<String>,
    ) -> Pending<'a, Result<Page>> {
        self.counts.list.fetch_add(1, Relaxed);
        Box::pin(async move {
            let mut page = match &self.backend {
                Backend::Cloud(bucket, prefix) => {
                    let mut page = bucket
                        .list(
                            format!("{prefix}{folder}").trim_end_matches('/'),
                            true,
                            token,
                        )
                        .await?;
                    page.objects
                        .retain(|object| object.path.starts_with(prefix.as_str()));
                    page.objects
                        .iter_mut()
                        .for_each(|object| object.path.replace_range(..prefix.len(), ""));
                    page
                }
                Backend::Folder(..) => {
                    let list = |folder: &Folder, key: &str| {
                        let mut objects = Vec::new();
                        folder.list(key, &mut objects).map(|()| Page {
                            objects,
                            next: None,
                        })
                    };
                    self.on_files("list", folder, Box::new(list)).await?
                }
            };
            page.objects.cold_sort_by(|a, b| a.path.cmp(&b.path));
            Ok(page)
        })
    }

    /// Returns the objects of all [pages](Self::list_page).
    pub fn list<'a>(&'a self, folder: &'a str) -> Pending<'a, Result<Vec<Object>>> {
        Box::pin(async move {
            let Page {
                mut objects,
                mut next,
            } = self.list_page(folder, None).await?;
            while next.is_some() {
                let page = self.list_page(folder, next).await?;
                objects.extend(page.objects);
                next = page.next;
            }
            Ok(objects)
        })
    }

    /// Deletes an object, if it is there.
    pub fn delete<'a>(&'a self, key: &'a str) -> Pending<'a, Result<()>> {
        with_retries(self.retry_timeout, move || self.delete_once(key))
    }

    fn delete_once<'a>(&'a self, key: &'a str) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            self.check_guard().await?;
            self.counts.delete.fetch_add(1, Relaxed);
            match &self.backend {
                Backend::Cloud(bucket, prefix) => bucket.delete(&format!("{prefix}{key}")).await,
                Backend::Folder(..) => {
                    let remove = |folder: &Folder, key: &str| {
                        folder.files.remove_file(&folder.root.join(key))
                    };
                    unless_missing(self.on_files("delete", key, Box::new(remove)).await)
                }
            }
        })
    }

    /// Deletes all objects in a folder and below it.
    pub fn delete_all<'a>(&'a self, folder: &'a str) -> Pending<'a, Result<()>> {
        Box::pin(async move {
            if let Backend::Folder(..) = self.backend {
                self.check_guard().await?;
                let remove =
                    |folder: &Folder, key: &str| folder.files.remove_folder(&folder.root.join(key));
                return unless_missing(self.on_files("delete", folder, Box::new(remove)).await);
            }

            let mut token = None;
            loop {
                let page = self.list_page(folder, token).await?;
                for object in &page.objects {
                    self.delete(&object.path).await?;
                }
                token = page.next;
                if token.is_none() {
                    return Ok(());
                }
            }
        })
    }

    async fn on_files<T: Send + 'static>(
        &self,
        action: &str,
        key: &str,
        work: FileWork<T>,
    ) -> Result<T> {
        let Backend::Folder(folder, threads) = &self.backend else {
            unreachable!("callers have matched the backend")
        };
        if key.starts_with('/') || key.split('/').any(|part| part == "..") {
            return Err(Error::refused(format!(
                "the key {key:?} lies outside of {self}"
            )));
        }

        let folder = folder.clone();
        let owned = key.to_owned();
        let done = threads.blocking(move || match work(&folder, &owned) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                folder.check_root().and(Err(error))
            }
            done => done,
        });
        done.await
            .unwrap_or_else(|error| Err(io::Error::other(error)))
            .map_err(|error| {
                let kind = match error.kind() {
                    io::ErrorKind::NotFound => ErrorKind::NotFound,
                    io::ErrorKind::AlreadyExists => ErrorKind::Exists,
                    io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported => {
                        ErrorKind::Refused
                    }
                    _ => ErrorKind::Unavailable,
                };
                Error::new(kind, format!("cannot {action} {self}/{key}: {error}"))
            })
    }
}

fn write_object<'a>(
    bucket: &'a Bucket,
    path: &'a str,
    content: Bytes,
    may_replace: bool,
) -> Pending<'a, Result<()>> {
    Box::pin(async move {
        if may_replace {
            bucket.put(path, content).await
        } else {
            bucket.create(path, content).await
        }
    })
}

type FileWork<T> = Box<dyn FnOnce(&Folder, &str) -> io::Result<T> + Send>;

fn unless_missing(deleted: Result<()>) -> Result<()> {
    match deleted {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(()),
        deleted => deleted,
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.backend {
            Backend::Cloud(bucket, prefix) => write!(f, "{bucket}{}", prefix.trim_end_matches('/')),
            Backend::Folder(folder, _) => write!(f, "file://{}", folder.root.display()),
        }
    }
}
