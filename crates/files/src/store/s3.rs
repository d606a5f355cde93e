//! A bucket of S3, or of a server with the same API.

mod listing;

use super::{
    Entry, Error, ErrorKind, REQUEST_TIMEOUT, RangeReader, Result, Store,
    credentials::{self, Keys, Provider},
    if_found, next_part,
};
use crate::settings::{flag, refusal};
use bytes::Bytes;
use connect_api::{
    config_def::{
        Config, Key,
        keys::{optional, secret, text},
    },
    connector::Step,
};
use object_store::{
    ClientOptions, GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder},
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use std::{io::Read, ops::Range, time::Duration};
use tokio::runtime::Handle;

/// The names that a connector gives to the settings of [`Settings`].
pub(crate) struct Names {
    pub(crate) endpoint: &'static str,
    pub(crate) region: &'static str,
    pub(crate) default_region: &'static str,
    pub(crate) keys: [&'static str; 3],
    pub(crate) provider: &'static str,
    pub(crate) path_style: &'static str,
}

pub(crate) const CONFLUENT: Names = Names {
    endpoint: "store.url",
    region: "s3.region",
    default_region: "us-west-2",
    keys: ["aws.access.key.id", "aws.secret.access.key", "aws.session.token"],
    provider: "s3.credentials.provider.class",
    path_style: "s3.path.style.access.enabled",
};

#[derive(Clone, Default)]
pub(crate) struct Settings {
    pub(crate) endpoint: Option<String>,
    region: String,
    keys: Keys,
    provider: Provider,
    has_bucket_in_host: bool,
    pub(crate) part_size: usize,
    pub(crate) has_conditional_writes: bool,
    /// Options of the client, by the names that it gives them.
    pub(crate) encryption: Vec<(&'static str, String)>,
}

impl Settings {
    pub(crate) fn keys(names: &Names) -> Vec<Key> {
        vec![
            optional(names.endpoint, "URL of a server with the API of S3. Default: AWS."),
            text(names.region, names.default_region, "The region of the bucket."),
            secret(
                names.keys[0],
                "The access key id. Default: `$AWS_ACCESS_KEY_ID`, then the profile in `~/.aws/credentials`.",
            ),
            secret(names.keys[1], "The secret key."),
            secret(names.keys[2], "The session token of temporary keys."),
            optional(
                names.provider,
                "A credentials provider by its Java name. The role of the machine is used only with `InstanceProfileCredentialsProvider`, `ContainerCredentialsProvider` or `WebIdentityTokenCredentialsProvider`.",
            ),
            flag(names.path_style, true, "Whether the bucket is part of the path, and not of the host name."),
        ]
    }

    pub(crate) fn new(config: &Config, names: &Names) -> connect_api::Result<Self> {
        let secret = |key| Some(config.password(key)?.reveal().to_owned()).filter(|it| !it.is_empty());
        let keys = names.keys.map(secret);
        if keys[0].is_some() != keys[1].is_some() {
            return Err(refusal(names.keys[0], format!("and {} must be given together", names.keys[1])));
        }
        let provider = match config.non_empty_string(names.provider) {
            None => Provider::Keys,
            Some(class) => Provider::parse(class).ok_or_else(|| {
                refusal(
                    names.provider,
                    format!(
                        "is {class}, which is not available; give keys, or name one provider of AWS's SDK"
                    ),
                )
            })?,
        };
        if keys[0].is_some() && provider != Provider::Keys {
            return Err(refusal(
                names.provider,
                format!("would not use {}; remove one of them", names.keys[0]),
            ));
        }
        let endpoint = config
            .non_empty_string(names.endpoint)
            .map(|url| if url.contains("://") { url.to_owned() } else { format!("https://{url}") });
        let is_http = |url: &str| ["http://", "https://"].iter().any(|it| url.starts_with(it));
        if endpoint.as_ref().is_some_and(|url| !is_http(url) || url.contains([' ', '@'])) {
            return Err(refusal(names.endpoint, "must be a URL such as https://HOST:PORT, without a user"));
        }
        Ok(Self {
            endpoint,
            region: config.non_empty_string(names.region).unwrap_or(names.default_region).to_owned(),
            keys,
            provider,
            has_bucket_in_host: !config.boolean(names.path_style),
            part_size: 25 << 20,
            has_conditional_writes: true,
            encryption: Vec::new(),
        })
    }
}

#[derive(Clone)]
pub(super) struct Bucket {
    client: AmazonS3,
    runtime: Handle,
    name: String,
    part_size: usize,
    has_conditional_writes: bool,
}

impl Bucket {
    pub(super) fn new(name: &str, settings: &Settings) -> Result<Self> {
        let refused =
            |reason: &str| Error::new(ErrorKind::Refused, format!("cannot use s3://{name}: {reason}"));
        if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        {
            return Err(refused("the name of a bucket has only letters, digits, dots and hyphens"));
        }
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let options = credentials::resolve(settings.provider, &settings.keys, &variable).map_err(refused)?;
        // The library's HTTP client takes the provider of the process. An error means that there is one.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let is_plain = settings.endpoint.as_ref().is_some_and(|url| url.starts_with("http://"));
        // The worker retries, and shows meanwhile what is wrong.
        let retry =
            RetryConfig { max_retries: 2, retry_timeout: Duration::from_secs(10), ..RetryConfig::default() };
        let mut builder = AmazonS3Builder::new()
            .with_client_options(ClientOptions::new().with_timeout(REQUEST_TIMEOUT).with_allow_http(is_plain))
            .with_http_connector(listing::Connector)
            .with_bucket_name(name)
            .with_region(&settings.region)
            .with_virtual_hosted_style_request(settings.has_bucket_in_host)
            .with_disable_bulk_delete(true)
            .with_retry(retry);
        if let Some(url) = &settings.endpoint {
            let host = if settings.has_bucket_in_host { format!("://{name}.") } else { "://".to_owned() };
            builder = builder.with_endpoint(url.replacen("://", &host, 1));
        }
        for (key, value) in options {
            builder = builder.with_config(key, value);
        }
        for (key, value) in &settings.encryption {
            builder = builder.with_config(key.parse().expect("the library has this option"), value);
        }
        Ok(Self {
            client: builder.build().map_err(|error| refused(&error.to_string()))?,
            runtime: Handle::current(),
            name: name.to_owned(),
            part_size: settings.part_size,
            has_conditional_writes: settings.has_conditional_writes,
        })
    }

    fn call<T>(&self, action: &str, path: &str, request: Step<'_, object_store::Result<T>>) -> Result<T> {
        self.runtime.block_on(request).map_err(|error| self.failed(action, path, &error))
    }

    fn failed(&self, action: &str, path: &str, error: &object_store::Error) -> Error {
        let (kind, reason) = classify(error);
        Error::new(kind, format!("cannot {action} s3://{}{path}: {reason}", self.name))
    }

    fn key(&self, path: &str) -> Result<Path> {
        Path::parse(path).ok().filter(|key| path.strip_prefix('/') == Some(key.as_ref())).ok_or_else(|| {
            let reason = "it has a control character, or a part that is empty, `.` or `..`; copy the object to another key";
            Error::new(ErrorKind::Refused, format!("cannot use the key {:?}: {reason}", path.get(1..).unwrap_or_default()))
        })
    }

    fn head(&self, path: &str) -> Result<ObjectMeta> {
        self.call("find", path, Box::pin(self.client.head(&self.key(path)?)))
    }
}

impl Store for Bucket {
    fn list(&self, path: &str, is_recursive: bool, found: &mut dyn FnMut(Entry)) -> Result<()> {
        let prefix = path.strip_prefix('/').map(|folder| format!("{folder}/"));
        let (mut page_token, mut is_empty) = (None, true);
        loop {
            let delimiter = (!is_recursive).then_some("/".into());
            let options = PaginatedListOptions { page_token, delimiter, ..PaginatedListOptions::default() };
            let page = self.call("list", path, self.client.list_paginated(prefix.as_deref(), options))?;
            // Empty objects stand for folders.
            for object in page.result.objects.iter().filter(|object| object.size > 0) {
                is_empty = false;
                found(entry(&format!("/{}", listing::decode(object.location.as_ref())), object));
            }
            page_token = page.page_token;
            if page_token.is_none() {
                break;
            }
        }
        if is_empty && prefix.is_some() {
            if_found(self.stat(path))?.into_iter().filter(|entry| entry.size > 0).for_each(found);
        }
        Ok(())
    }

    fn stat(&self, path: &str) -> Result<Entry> {
        Ok(entry(path, &self.head(path)?))
    }

    fn open(&self, listed: &mut Entry) -> Result<Box<dyn RangeReader>> {
        let object = self.head(&listed.path)?;
        *listed = entry(&listed.path, &object);
        Ok(Box::new(OpenObject { bucket: self.clone(), path: listed.path.clone(), object }))
    }

    fn write(&self, path: &str, content: &mut dyn Read) -> Result<()> {
        let key = self.key(path)?;
        let mut part = next_part(content, self.part_size)?;
        if part.len() < self.part_size {
            return self.call("write", path, Box::pin(self.client.put(&key, part.into()))).map(drop);
        }
        let mut upload = self.call("write", path, Box::pin(self.client.put_multipart(&key)))?;
        let send = || {
            while !part.is_empty() {
                self.call("write", path, upload.put_part(part.into()))?;
                part = next_part(content, self.part_size)?;
            }
            self.call("write", path, upload.complete()).map(drop)
        };
        send().inspect_err(|_| drop(self.runtime.block_on(upload.abort())))
    }

    fn create(&self, path: &str, content: &[u8]) -> Result<()> {
        if !self.has_conditional_writes && if_found(self.head(path))?.is_some() {
            return Err(Error::new(ErrorKind::Exists, format!("s3://{}{path} exists", self.name)));
        }
        let mode = if self.has_conditional_writes { PutMode::Create } else { PutMode::Overwrite };
        self.call(
            "create",
            path,
            self.client.put_opts(&self.key(path)?, content.to_vec().into(), mode.into()),
        )
        .map(drop)
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        if let Err(error) =
            self.call("write", to, Box::pin(self.client.copy(&self.key(from)?, &self.key(to)?)))
        {
            // Servers differ in their response to a missing source.
            self.head(from)?;
            return Err(if error.kind == ErrorKind::NotFound {
                Error { kind: ErrorKind::Unavailable, ..error }
            } else {
                error
            });
        }
        self.delete(from)
    }

    fn delete(&self, path: &str) -> Result<()> {
        if_found(self.call("delete", path, Box::pin(self.client.delete(&self.key(path)?)))).map(drop)
    }

    fn has_atomic_writes(&self) -> bool {
        true
    }
}

/// Returns the kind and the reason of an error. The library gives most responses only as text, which has the key before them.
fn classify(error: &object_store::Error) -> (ErrorKind, String) {
    use object_store::Error::{AlreadyExists, NotFound, PermissionDenied, Unauthenticated};
    let text = error.to_string();
    let response = text.rsplit_once(" - Server returned ").map_or("", |(_, response)| response);
    let status = response.strip_prefix("non-2xx status code: ").and_then(|rest| rest.get(..3));
    let element = |name: &str| Some(response.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let kind = match (error, status, element("Code")) {
        (_, _, Some("RequestTimeout")) => ErrorKind::Unavailable,
        (_, _, Some("NoSuchBucket")) | (_, Some("400" | "401" | "403" | "501"), _) => ErrorKind::Refused,
        (NotFound { .. }, ..) => ErrorKind::NotFound,
        (AlreadyExists { .. }, ..) => ErrorKind::Exists,
        (PermissionDenied { .. } | Unauthenticated { .. }, ..) => ErrorKind::Refused,
        _ if text.contains(" - Received redirect") => ErrorKind::Refused,
        _ => ErrorKind::Unavailable,
    };
    match (element("Code"), element("Message")) {
        (Some(code), message) => (kind, format!("{code}: {}", message.unwrap_or_default())),
        _ => (kind, text.chars().take(500).collect()),
    }
}

/// A listing can have milliseconds that the response to `HEAD` lacks, so they are dropped.
fn entry(path: &str, object: &ObjectMeta) -> Entry {
    let modified_ms = object.last_modified.timestamp() * 1000;
    Entry { path: path.to_owned(), size: object.size, modified_ms }
}

struct OpenObject {
    bucket: Bucket,
    path: String,
    object: ObjectMeta,
}

impl RangeReader for OpenObject {
    fn read(&self, range: Range<u64>) -> Result<Bytes> {
        let options = GetOptions {
            range: Some(range.into()),
            if_match: self.object.e_tag.clone(),
            ..GetOptions::default()
        };
        let read = async { self.bucket.client.get_opts(&self.object.location, options).await?.bytes().await };
        self.bucket.call("read", &self.path, Box::pin(read))
    }
}
