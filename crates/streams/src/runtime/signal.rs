//! The signals with which a program is asked to end.

/// Returns a future that waits for SIGTERM, as Docker, Kubernetes and systemd send it, or for
/// Ctrl+C. Pass it to [`Application::run_until`](super::Application::run_until).
///
/// From its first poll on, these signals no longer end the process by themselves. It needs a tokio
/// runtime with I/O.
pub async fn shutdown_signal() {
    client::shutdown_signal().await;
}
