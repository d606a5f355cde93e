//! The signals with which a program is asked to end.

use std::future::pending;

/// Returns a future that waits for SIGTERM, as Docker, Kubernetes and systemd send it, or for
/// Ctrl+C.
///
/// From its first poll on, these signals no longer end the process by themselves. It needs a tokio
/// runtime with I/O.
pub async fn shutdown_signal() {
    let received = tokio::select! {
        Ok(()) = tokio::signal::ctrl_c() => "Ctrl+C",
        Ok(()) = terminate() => "SIGTERM",
        else => {
            tracing::warn!("cannot listen for signals; they end the process without a commit");
            pending().await
        }
    };
    tracing::info!("received {received}");
}

async fn terminate() -> std::io::Result<()> {
    host::signals::Signal::Terminate.listen()?.recv().await;
    Ok(())
}
