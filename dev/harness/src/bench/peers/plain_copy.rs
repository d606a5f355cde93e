//! The least that a broker must do: copy bytes from a socket to a file, and from there to a socket.

use super::Cost;
use anyhow::{Context, Result, anyhow, ensure};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use std::{
    fs::{self, File},
    io::{Read, Write},
    net::{Ipv4Addr, TcpListener, TcpStream},
    os::unix::fs::FileExt,
    path::Path,
    thread,
    time::Instant,
};

const MIB: usize = 1 << 20;
/// The most that a record of TLS holds.
const TLS_RECORD_BYTES: usize = 16 << 10;

/// What it costs the side of the file to receive so many MiB, and to send them with `sendfile`.
pub(super) fn there_and_back(path: &Path, mib: u64) -> Result<[Cost; 2]> {
    copy(path, mib, None)
}

/// The same with AES-GCM in both directions, for which the bytes must leave the kernel.
pub(super) fn encrypted_there_and_back(path: &Path, mib: u64) -> Result<[Cost; 2]> {
    let key = UnboundKey::new(&AES_256_GCM, &[0; 32]).map_err(|_| anyhow!("the key is refused"))?;
    copy(path, mib, Some(&LessSafeKey::new(key)))
}

fn copy(path: &Path, mib: u64, key: Option<&LessSafeKey>) -> Result<[Cost; 2]> {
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
        for _ in 0..mib {
            socket.read_exact(&mut chunk)?;
            // To decrypt costs as much as to encrypt.
            key.map_or(Ok(()), |key| encrypt(key, &mut chunk))?;
            file.write_all(&chunk)?;
        }
        Ok(())
    })?;

    let sent = measure(|| {
        let mut position = 0;
        while position < mib << 20 {
            if let Some(key) = key {
                file.read_exact_at(&mut chunk, position)?;
                encrypt(key, &mut chunk)?;
                socket.write_all(&chunk)?;
                position += MIB as u64;
            } else {
                let count = rustix::fs::sendfile(&socket, &file, Some(&mut position), MIB)?;
                ensure!(count > 0, "the file is too short");
            }
        }
        Ok(client
            .join()
            .map_err(|_| anyhow!("the client has panicked"))??)
    })?;
    Ok([received, sent])
}

/// Nobody decrypts these bytes, so the nonce may repeat.
fn encrypt(key: &LessSafeKey, chunk: &mut [u8]) -> Result<()> {
    for record in chunk.chunks_mut(TLS_RECORD_BYTES) {
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let _tag = key
            .seal_in_place_separate_tag(nonce, Aad::empty(), record)
            .map_err(|_| anyhow!("the record is too long"))?;
    }
    Ok(())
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
