//! Ports that stay reserved for this process, also while no server listens on them.
//!
//! A port can be lost in two ways. The system can give it to an outgoing connection or to a server
//! that asks for any port, so these ports lie below the range that it uses. And another test
//! process can choose it, so a process locks a block of ports before it uses them. The lock is a
//! UDP socket on the block's first port: it hinders no TCP server, and ends with the process.

use std::{
    net::{Ipv4Addr, UdpSocket},
    ops::Range,
    sync::Mutex,
};
use tokio::net::TcpSocket;

/// The ports below these are for the interop suites.
const PORTS: Range<u16> = 14_000..32_000;
const BLOCK_SIZE: u16 = 50;

/// Returns a TCP port on loopback that no other test gets while this process runs.
pub fn free_port() -> u16 {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());

    let mut blocks = BLOCKS.lock().unwrap();
    loop {
        if let Some(port) = blocks.last_mut().and_then(Block::take_port) {
            return port;
        }

        let block = PORTS.step_by(BLOCK_SIZE.into()).find_map(Block::lock);
        blocks.push(block.expect("a block of ports is free"));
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
        self.unused.find(|&port| can_bind(port))
    }
}

/// The probe does not listen. A child that another thread is starting holds a copy of it for a
/// moment, and a listening copy would block the server.
fn can_bind(port: u16) -> bool {
    let probe = TcpSocket::new_v4().unwrap();
    probe.set_reuseaddr(cfg!(unix)).unwrap();
    probe.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    #[test]
    fn a_port_takes_a_server_and_cannot_be_reserved_again() {
        for _ in 0..=BLOCK_SIZE {
            let port = free_port();
            assert!(Block::lock(port - port % BLOCK_SIZE).is_none());

            let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
            assert!(!can_bind(port));
        }
    }
}
