//! HDFS, through its own protocol. The library loads `libgssapi_krb5` only if Kerberos is
//! configured.

use super::{
    Entry, Error, ErrorKind, REQUEST_TIMEOUT, RangeReader, Result, Store, next_part, temporary,
    warn_skipped,
};
use crate::settings::{flag, refusal};
use bytes::Bytes;
use connect_api::{
    config_def::{Config, Key, keys::optional},
    connector::Step,
};
use hdfs_native::{
    Client, ClientBuilder, HdfsError, WriteOptions, client::FileStatus, file::FileReader,
};
use std::{collections::BTreeMap, io::Read, net::ToSocketAddrs, ops::Range, path::Path};
use tokio::runtime::Handle;

const PART_SIZE: usize = 4 << 20;
const KEY_PROVIDER: &str = "hadoop.security.key.provider.path";
/// In the messages about a move across the border of such a zone, and about a key provider that is
/// missing.
const ZONE: &str = "encryption zone";

#[derive(Clone, Default)]
pub struct Settings {
    /// Properties of Hadoop, which win over those in its files.
    pub properties: BTreeMap<String, String>,
    config_folder: Option<String>,
    user: Option<String>,
    principal: Option<String>,
    keytab: Option<String>,
}

impl Settings {
    pub fn keys() -> Vec<Key> {
        vec![
            optional(
                "hadoop.conf.dir",
                "Folder with `core-site.xml` and `hdfs-site.xml`. Default: `$HADOOP_CONF_DIR`.",
            ),
            optional(
                "hadoop.home",
                "Hadoop's folder, whose `etc/hadoop` is read without `hadoop.conf.dir`.",
            ),
            optional(
                "hadoop.user.name",
                "The user in HDFS. Default: `$HADOOP_USER_NAME`, then the worker's user.",
            ),
            flag(
                "hdfs.authentication.kerberos",
                false,
                "Whether to log in with Kerberos. It needs the library `libgssapi_krb5`.",
            ),
            optional(
                "connect.hdfs.principal",
                "The Kerberos principal, with `_HOST` for the name of the worker's machine. \
                 Default: that of the ticket cache.",
            ),
            optional("connect.hdfs.keytab", "The keytab file of that principal."),
        ]
    }

    pub fn new(config: &Config) -> connect_api::Result<Self> {
        let text = |key| config.non_empty_string(key).map(str::to_owned);
        let mut settings = Self {
            properties: BTreeMap::new(),
            config_folder: text("hadoop.conf.dir"),
            user: text("hadoop.user.name"),
            principal: text("connect.hdfs.principal"),
            keytab: text("connect.hdfs.keytab"),
        };
        settings
            .config_folder
            .as_deref()
            .map(connect_api::resources::require_path)
            .transpose()?;

        if let Some(folder) = settings
            .config_folder
            .as_ref()
            .filter(|folder| !Path::new(folder).is_dir())
        {
            return Err(refusal(
                "hadoop.conf.dir",
                format!("is {folder}, which is no folder on this worker"),
            ));
        }

        settings.config_folder = settings
            .config_folder
            .or(text("hadoop.home").map(|home| home + "/etc/hadoop"));
        if config.boolean("hdfs.authentication.kerberos") {
            settings.properties.insert(
                "hadoop.security.authentication".to_owned(),
                "kerberos".to_owned(),
            );
        } else if settings.principal.is_some() || settings.keytab.is_some() {
            return Err(refusal(
                "hdfs.authentication.kerberos",
                "must be true beside a principal or a keytab",
            ));
        }
        Ok(settings)
    }
}

pub(super) struct Hdfs {
    client: Client,
    caller: Caller,
}

impl Hdfs {
    pub(super) fn new(url: &str, settings: &Settings) -> Result<Self> {
        let caller = Caller {
            runtime: Handle::current(),
            url: url.to_owned(),
        };
        let mut properties = settings.properties.clone();

        // The worker retries, and shows meanwhile what is wrong.
        properties
            .entry("dfs.client.failover.max.attempts".to_owned())
            .or_insert_with(|| "3".to_owned());

        // The client of the key management server takes the provider of the process. An error means
        // that there is one.
        let _ = transport::tls::crypto_provider().install_default();
        let mut builder = ClientBuilder::new()
            .with_url(format!("{url}/"))
            .with_config(properties)
            .with_io_runtime(caller.runtime.clone());
        if let Some(folder) = &settings.config_folder {
            builder = builder.with_config_dir(folder);
        }
        if let Some(user) = &settings.user {
            builder = builder.with_user(user);
        }
        if let Some(principal) = &settings.principal {
            builder = builder.with_kerberos_principal(with_host(principal));
        }
        if let Some(keytab) = &settings.keytab {
            builder = builder.with_kerberos_keytab(keytab);
        }

        let client = match builder.build() {
            Ok(client) => client,
            // Files outside of encryption zones need no keys.
            Err(HdfsError::OperationFailed(reason))
                if reason.contains("KMS") && !settings.properties.contains_key(KEY_PROVIDER) =>
            {
                tracing::warn!(
                    reason,
                    "cannot use {KEY_PROVIDER}, so encryption zones cannot be read or written"
                );
                let mut settings = settings.clone();
                settings
                    .properties
                    .insert(KEY_PROVIDER.to_owned(), String::new());
                return Self::new(url, &settings);
            }
            Err(error) => {
                let advice =
                    "give the name node's port, or the name service's files in hadoop.conf.dir";
                return Err(Error::new(
                    ErrorKind::Refused,
                    format!("cannot use {url}: {error}; {advice}"),
                ));
            }
        };
        Ok(Self { client, caller })
    }
}

impl Store for Hdfs {
    fn list(&self, path: &str, is_recursive: bool, found: &mut dyn FnMut(Entry)) -> Result<()> {
        let mut folders = vec![if path.is_empty() { "/" } else { path }.to_owned()];
        while let Some(folder) = folders.pop() {
            let listing = self.client.list_status_iter(&folder, false);
            let is_below = folder.len() > path.len().max(1);
            loop {
                match self.caller.call(
                    "list",
                    &folder,
                    Box::pin(async { listing.next().await.transpose() }),
                ) {
                    Ok(None) => break,
                    Ok(Some(status)) if !status.isdir => found(entry(status)),
                    Ok(Some(status)) => folders.extend(is_recursive.then_some(status.path)),
                    Err(error) if is_below && error.kind == ErrorKind::NotFound => break,
                    Err(error) if is_below && error.kind == ErrorKind::Refused => {
                        warn_skipped(&error.to_string());
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    fn stat(&self, path: &str) -> Result<Entry> {
        let status = self
            .caller
            .call("find", path, Box::pin(self.client.get_file_info(path)))?;
        Ok(entry(status))
    }

    fn open(&self, listed: &mut Entry) -> Result<Box<dyn RangeReader>> {
        let path = listed.path.clone();
        let reader = self
            .caller
            .call("open", &path, Box::pin(self.client.read(&path)))?;
        *listed = self.stat(&path)?;
        Ok(Box::new(OpenFile {
            reader,
            path,
            caller: self.caller.clone(),
        }))
    }

    fn write(&self, path: &str, content: &mut dyn Read) -> Result<()> {
        let create = self
            .client
            .create(path, WriteOptions::default().overwrite(true));
        let mut writer = self.caller.call("create", path, Box::pin(create))?;
        loop {
            let part = next_part(content, PART_SIZE)?;
            if part.is_empty() {
                return self.caller.call("close", path, Box::pin(writer.close()));
            }
            self.caller
                .call("write", path, Box::pin(writer.write_bytes(part.into())))?;
        }
    }

    fn create(&self, path: &str, mut content: &[u8]) -> Result<()> {
        let draft = temporary(path);
        self.write(&draft, &mut content)?;
        self.caller.call(
            "create",
            path,
            Box::pin(self.client.rename(&draft, path, false)),
        )
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        if let Some((folder, _)) = to.rsplit_once('/').filter(|(folder, _)| !folder.is_empty()) {
            self.caller.call(
                "create",
                folder,
                Box::pin(self.client.mkdirs(folder, 0o755, true)),
            )?;
        }

        let moved = self
            .caller
            .call("move", from, Box::pin(self.client.rename(from, to, true)));
        moved.map_err(|mut error| {
            if error.message.contains(ZONE) {
                error.message +=
                    " Put logs.dir, or policy.cleanup.move, into the same zone as the files";
            }
            error
        })
    }

    /// An open file keeps its time, and mostly its size. But the name node names the lease when it
    /// refuses to create the file again.
    fn is_being_written(&self, path: &str) -> Result<bool> {
        let create = async {
            match self.client.create(path, WriteOptions::default()).await {
                Err(HdfsError::AlreadyExists(reason)) => {
                    Ok(reason.starts_with("Failed to CREATE_FILE"))
                }
                // It was gone, and is an empty file now, which is cleaned up in its turn.
                created => Box::pin(created?.close()).await.map(|()| true),
            }
        };
        self.caller.call("remove", path, Box::pin(create))
    }

    /// An open file shows its full blocks, whose sizes are whole MiB.
    fn may_be_partial(&self, entry: &Entry) -> bool {
        entry.size > 0 && entry.size.is_multiple_of(1 << 20)
    }

    fn delete(&self, path: &str) -> Result<()> {
        self.caller
            .call("delete", path, Box::pin(self.client.delete(path, false)))
            .map(drop)
    }
}

/// Puts the full name of the machine in place of `_HOST`, as Hadoop does.
fn with_host(principal: &str) -> String {
    let Some((service, realm)) = principal.split_once("/_HOST") else {
        return principal.to_owned();
    };
    let name = host::machine::name();
    let canonical = || {
        let address = (name.as_str(), 0).to_socket_addrs().ok()?.next()?;
        dns_lookup::lookup_addr(&address.ip())
            .ok()
            .filter(|found| !found.starts_with("localhost"))
    };
    format!(
        "{service}/{}{realm}",
        canonical().unwrap_or(name).to_lowercase()
    )
}

fn entry(status: FileStatus) -> Entry {
    Entry {
        path: status.path,
        size: status.length as u64,
        modified_ms: status.modification_time.cast_signed(),
    }
}

#[derive(Clone)]
struct Caller {
    runtime: Handle,
    url: String,
}

impl Caller {
    fn call<T>(
        &self,
        action: &str,
        path: &str,
        request: Step<'_, hdfs_native::Result<T>>,
    ) -> Result<T> {
        let (kind, reason) = match self
            .runtime
            .block_on(async { tokio::time::timeout(REQUEST_TIMEOUT, request).await })
        {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => (kind_of(&error), error.to_string()),
            Err(_) => (
                ErrorKind::Unavailable,
                format!("no response within {REQUEST_TIMEOUT:?}"),
            ),
        };

        // The other lines are a stack trace of Java.
        let reason = reason.lines().next().unwrap_or_default();
        Err(Error::new(
            kind,
            format!("cannot {action} {}{path}: {reason}", self.url),
        ))
    }
}

fn kind_of(error: &HdfsError) -> ErrorKind {
    match error {
        HdfsError::FileNotFound(_) => ErrorKind::NotFound,
        HdfsError::AlreadyExists(_) => ErrorKind::Exists,
        HdfsError::RPCError(_, reason) | HdfsError::OperationFailed(reason)
            if reason.contains(ZONE) || reason.starts_with("KMS request failed (40") =>
        {
            ErrorKind::Refused
        }
        HdfsError::RPCError(class, _) | HdfsError::FatalRPCError(class, _) => {
            match crate::settings::simple_name(class) {
                "FileNotFoundException" => ErrorKind::NotFound,
                "AccessControlException"
                | "AuthorizationException"
                | "InvalidPathException"
                | "ParentNotDirectoryException" => ErrorKind::Refused,
                _ => ErrorKind::Unavailable,
            }
        }
        HdfsError::PermissionDenied(_)
        | HdfsError::InvalidPath(_)
        | HdfsError::InvalidArgument(_)
        | HdfsError::UnsupportedFeature(_)
        | HdfsError::SASLError(_)
        | HdfsError::GSSAPIError(..)
        | HdfsError::NoSASLMechanism => ErrorKind::Refused,
        _ => ErrorKind::Unavailable,
    }
}

struct OpenFile {
    reader: FileReader,
    path: String,
    caller: Caller,
}

impl RangeReader for OpenFile {
    fn read(&self, range: Range<u64>) -> Result<Bytes> {
        let changed = || {
            Error::new(
                ErrorKind::Unavailable,
                format!("{} has changed while it was read", self.path),
            )
        };
        if range.end > self.reader.file_length() as u64 {
            return Err(changed());
        }
        let length = (range.end - range.start) as usize;
        let read = self.reader.read_range(range.start as usize, length);
        Some(self.caller.call("read", &self.path, Box::pin(read))?)
            .filter(|it| it.len() == length)
            .ok_or_else(changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_permission_is_no_outage() {
        let denied = HdfsError::PermissionDenied("Permission denied: user=nobody".to_owned());
        assert_eq!(kind_of(&denied), ErrorKind::Refused);
    }
}
