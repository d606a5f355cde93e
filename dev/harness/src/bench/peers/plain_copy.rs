//! The least that a broker must do: copy bytes from a socket to a file, and from there to a socket.

use super::Cost;
use anyhow::{Context, Result, anyhow, ensure};
use std::{
    fs::{self, File},
    io::{Read, Write},
    net::{Ipv4Addr, TcpListener, TcpStream},
    path::Path,
    thread,
    time::Instant,
};

const MIB: usize = 1 << 20;

/// What it costs the side of the file to receive so many MiB, and to send them with `sendfile`.
pub(super) fn there_and_back(path: &Path, mib: u64) -> Result<[Cost; 2]> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut client = TcpStream::connect(listener.local_addr()?)?;
    let client = thread::spawn(move || {
        let mut chunk = vec![b'x'; MIB];
        (0..mib).try_for_each(|_| client.write_all(&chunk))?;
        (0..mib).try_for_each(|_| client.read_exact(&mut chunk))
    });
    let mut socket = listener.accept()?.0;
    let mut chunk = vec![0; MIB];
    let mut file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)?;
    fs::remove_file(path)?;

    let received = measure(|| {
        Ok((0..mib).try_for_each(|_| {
            socket
                .read_exact(&mut chunk)
                .and_then(|()| file.write_all(&chunk))
        })?)
    })?;

    let sent = measure(|| {
        let mut position = 0;
        while position < mib << 20 {
            ensure!(
                rustix::fs::sendfile(&socket, &file, Some(&mut position), MIB)? > 0,
                "the file is too short"
            );
        }
        Ok(client
            .join()
            .map_err(|_| anyhow!("the client has panicked"))??)
    })?;
    Ok([received, sent])
}

/// With the processor time of this thread.
fn measure(work: impl FnOnce() -> Result<()>) -> Result<Cost> {
    let used = || -> Result<f64> {
        let statistics = fs::read_to_string("/proc/thread-self/schedstat")?;
        Ok(statistics
            .split(' ')
            .next()
            .context("an odd schedstat")?
            .parse::<f64>()?
            / 1e9)
    };

    let before = used()?;
    let begun = Instant::now();
    work()?;
    Ok(Cost {
        seconds: begun.elapsed().as_secs_f64(),
        processor_seconds: used()? - before,
    })
}
