//! A Unix socket that serves only this process, for a library that takes nothing but the path of a
//! socket.
use std::{
    io,
    path::{Path, PathBuf},
};
#[cfg(windows)]
pub use tokio::io::DuplexStream as PrivateStream;
#[cfg(unix)]
pub use tokio::net::UnixStream as PrivateStream;

/// Accepts connections of this process.
#[derive(Debug)]
pub struct PrivateListener {
    #[cfg(unix)]
    socket: tokio::net::UnixListener,
    path: PathBuf,
}

impl PrivateListener {
    /// Listens under a name that nobody else uses. On Windows it fails with
    /// [`io::ErrorKind::Unsupported`].
    pub fn bind(name: &str) -> io::Result<Self> {
        // Linux has sockets without a file, so that no folder must be writable.
        let path = if cfg!(target_os = "linux") {
            format!("\0{name}").into()
        } else {
            std::env::temp_dir().join(name)
        };
        #[cfg(unix)]
        return Ok(Self {
            socket: tokio::net::UnixListener::bind(&path)?,
            path,
        });
        #[cfg(windows)]
        return Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("cannot listen at {}", path.display()),
        ));
    }

    /// Returns the path to connect to.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Waits for a connection, and closes those of other processes.
    pub async fn accept(&self) -> io::Result<PrivateStream> {
        #[cfg(unix)]
        loop {
            let (client, _) = self.socket.accept().await?;
            if client.peer_cred()?.pid() == Some(std::process::id().cast_signed()) {
                return Ok(client);
            }
        }
        #[cfg(windows)]
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Drop for PrivateListener {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}
