//! Ports that stay reserved for this process, also between two starts of their server.
//!
//! They lie below the range that the system gives out, and a UDP socket on the first port of each
//! block keeps other runs away from it. `testkit` does the same, but using it here would make
//! every `cargo xtask` compile the broker.

use anyhow::{Context, Result};
use rustix::net::{self, AddressFamily, SocketType};
use std::{
    net::{Ipv4Addr, SocketAddrV4, UdpSocket},
    ops::Range,
    sync::Mutex,
};

/// The ports above these are for `testkit`.
const PORTS: Range<u16> = 10_000..14_000;
const BLOCK_SIZE: u16 = 50;

/// Returns TCP ports on loopback that no other suite gets while this process runs.
pub(crate) fn free_ports<const N: usize>() -> Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        *port = free_port()?;
    }
    Ok(ports)
}

fn free_port() -> Result<u16> {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());

    let mut blocks = BLOCKS.lock().expect("nobody panics with it");
    loop {
        if let Some(port) = blocks.last_mut().and_then(Block::take_port) {
            return Ok(port);
        }

        let block = PORTS.step_by(BLOCK_SIZE.into()).find_map(Block::lock);
        blocks.push(block.context("no port is free")?);
    }
}

struct Block {
    unused: Range<u16>,
    _lock: UdpSocket,
}

impl Block {
    fn lock(first: u16) -> Option<Self> {
        Some(Self {
            unused: first..first + BLOCK_SIZE,
            _lock: UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?,
        })
    }

    fn take_port(&mut self) -> Option<u16> {
        self.unused.find(|&port| probe(port).is_ok())
    }
}

/// Binds without listening, so that a copy of the socket in a new child does not block the server.
fn probe(port: u16) -> rustix::io::Result<()> {
    let socket = net::socket(AddressFamily::INET, SocketType::STREAM, None)?;
    net::sockopt::set_socket_reuseaddr(&socket, true)?;
    net::bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, port))
}
