//! Lets a reader sleep until many bytes have arrived, in place of waking for each packet.
use super::{BorrowedSocket, Stream, borrow_socket};

/// While it lives, its connection is readable only with enough bytes, at its end, or when its
/// buffer is full.
#[derive(Debug)]
pub struct LowWaterMark<'a>(BorrowedSocket<'a>);

impl Stream {
    /// Has [`readable`](Self::readable) wait for so many bytes. Returns `None` where the system
    /// cannot do that.
    pub fn low_water_mark(&self, bytes: usize) -> Option<LowWaterMark<'_>> {
        let Self::Tcp(stream) = self else { return None };
        set(borrow_socket(stream), bytes).then(|| LowWaterMark(borrow_socket(stream)))
    }
}

impl Drop for LowWaterMark<'_> {
    fn drop(&mut self) {
        // The same call has worked before, and this value needs no memory.
        set(self.0, 1);
    }
}

#[cfg(target_os = "linux")]
fn set(socket: BorrowedSocket<'_>, bytes: usize) -> bool {
    /// Before Linux 4.18, lowering the mark wakes no reader for what has arrived meanwhile.
    static IS_RELIABLE: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
        let release = rustix::system::uname()
            .release()
            .to_string_lossy()
            .into_owned();
        let numbers = release
            .split(['.', '-'])
            .map_while(|number| number.parse::<u32>().ok());
        numbers.ge([4, 18])
    });
    *IS_RELIABLE
        && bytes
            .try_into()
            .is_ok_and(|bytes| crate::system::linux::set_low_water_mark(socket, bytes).is_ok())
}

#[cfg(not(target_os = "linux"))]
fn set(_socket: BorrowedSocket<'_>, _bytes: usize) -> bool {
    false
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use crate::network::Network;
    use std::{io::Write, net::TcpListener, time::Duration};
    use tokio::time::timeout;

    #[tokio::test]
    async fn fewer_bytes_wake_the_reader_only_when_the_mark_is_gone() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = Network::Real
            .connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (mut peer, _) = listener.accept().unwrap();
        let mark = stream.low_water_mark(100);
        peer.write_all(&[0; 99]).unwrap();
        assert_eq!(
            timeout(Duration::from_millis(50), stream.readable())
                .await
                .is_err(),
            mark.is_some()
        );
        drop(mark);
        timeout(Duration::from_secs(60), stream.readable())
            .await
            .unwrap()
            .unwrap();
    }
}
