//! Resolves `mongodb+srv://`: the hosts are SRV records, and default options are a TXT record (RFC
//! 1035, RFC 2782).

use super::Uri;
use connect_api::{Error, Result};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UdpSocket},
    time::timeout,
};

const TXT: u8 = 16;
const SRV: u8 = 33;
const TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn name_servers() -> Vec<SocketAddr> {
    let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let address = |line: &str| {
        line.strip_prefix("nameserver")?
            .split_whitespace()
            .next()?
            .parse::<IpAddr>()
            .ok()
    };
    text.lines()
        .filter_map(address)
        .map(|ip| SocketAddr::new(ip, 53))
        .collect()
}

pub(super) async fn resolve(uri: &mut Uri, servers: &[SocketAddr]) -> Result<()> {
    let name = uri.hosts[0].to_ascii_lowercase();
    let service = format!(
        "_{}._tcp.{name}",
        uri.option("srvservicename").unwrap_or("mongodb")
    );
    uri.hosts = look_up(servers, &service, SRV).await?;
    if uri.hosts.is_empty() {
        return Err(Error::retriable(format!("`{service}` has no SRV record")));
    }

    // DNS is not authenticated, so it must not send the login to another domain.
    let domain = name
        .split_once('.')
        .map(|it| it.1)
        .filter(|it| it.contains('.'))
        .unwrap_or(&name);
    let suffix = format!(".{domain}");

    if let Some(host) = uri.hosts.iter().find(|it| {
        !it.rsplit_once(':')
            .is_some_and(|it| it.0.ends_with(&suffix))
    }) {
        return Err(Error::new(format!(
            "`{service}` names `{host}`, which is outside of `{domain}`"
        )));
    }

    for option in look_up(servers, &name, TXT).await?.join("&").split('&') {
        let (key, value) = option.split_once('=').unwrap_or_default();
        let key = key.to_ascii_lowercase();
        if matches!(key.as_str(), "authsource" | "replicaset" | "loadbalanced")
            && uri.option(&key).is_none()
        {
            uri.set(&key, value)?;
        }
    }
    Ok(())
}

async fn look_up(servers: &[SocketAddr], name: &str, kind: u8) -> Result<Vec<String>> {
    let mut query: Vec<u8> = vec![rand::random(), rand::random(), 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split_terminator('.') {
        query.push(label.len().try_into().unwrap_or(u8::MAX));
        query.extend_from_slice(label.as_bytes());
    }

    query.extend_from_slice(&[0, 0, kind, 0, 1]);
    for server in servers {
        if let Ok(Ok(response)) = timeout(TIMEOUT, exchange(*server, &query)).await
            && let Some(records) = records(&query, &response, kind)
        {
            return Ok(records);
        }
    }

    Err(Error::retriable(format!(
        "no name server of /etc/resolv.conf resolves `{name}`; list the hosts behind mongodb://"
    )))
}

async fn exchange(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let socket = UdpSocket::bind(if server.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    })
    .await?;
    socket.connect(server).await?;
    socket.send(query).await?;

    let mut response = vec![0_u8; 4096];
    let length = socket.recv(&mut response).await?;
    let is_truncated = response[2] & 2 != 0;
    response.truncate(length);
    if is_truncated {
        let mut stream = TcpStream::connect(server).await?;
        stream
            .write_all(&[&(query.len() as u16).to_be_bytes()[..], query].concat())
            .await?;
        response = vec![0; usize::from(stream.read_u16().await?)];
        stream.read_exact(&mut response).await?;
    }
    Ok(response)
}

/// Returns `HOST:PORT` of each SRV record, or the text of each TXT record.
fn records(query: &[u8], response: &[u8], kind: u8) -> Option<Vec<String>> {
    let number = |at: usize| {
        Some(usize::from(u16::from_be_bytes(
            *response.get(at..)?.first_chunk()?,
        )))
    };

    // The code 3 says that the name does not exist.
    if !response.starts_with(&query[..2]) || !matches!(number(2)? & 15, 0 | 3) {
        return None;
    }

    let mut at = query.len();
    let mut found = Vec::new();
    for _ in 0..number(6)? {
        let header = name(response, at)?.1;
        let data = header + 10;
        at = data + number(header + 8)?;
        if number(header)? == usize::from(kind) {
            found.push(if kind == SRV {
                format!("{}:{}", name(response, data + 6)?.0, number(data + 4)?)
            } else {
                text(response.get(data..at)?)?
            });
        }
    }
    Some(found)
}

fn text(mut data: &[u8]) -> Option<String> {
    let mut text = Vec::new();
    while let Some((length, rest)) = data.split_first() {
        text.extend_from_slice(rest.get(..usize::from(*length))?);
        data = &rest[usize::from(*length)..];
    }
    String::from_utf8(text).ok()
}

/// Returns a name, which may be compressed, and the position behind it.
fn name(response: &[u8], mut at: usize) -> Option<(String, usize)> {
    let mut labels = Vec::<&str>::new();
    let mut end = None;
    for _ in 0..255 {
        match usize::from(*response.get(at)?) {
            0 => return Some((labels.join(".").to_ascii_lowercase(), end.unwrap_or(at + 1))),
            high @ 192.. => {
                end = end.or(Some(at + 2));
                at = (high - 192) * 256 + usize::from(*response.get(at + 1)?);
            }
            length => {
                labels.push(std::str::from_utf8(response.get(at + 1..=at + length)?).ok()?);
                at += length + 1;
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compressed_names_are_read_and_loops_end() {
        let query = b"id\x01\0\0\x01\0\0\0\0\0\0\x02db\x04test\0\0\x21\0\x01";
        let mut response = [
            &query[..],
            &b"\xc0\x0c\0\x21\0\x01\0\0\0\0\0\x0a\0\0\0\0\x69\x89\x01a\xc0\x0c"[..],
        ]
        .concat();
        response[7] = 1;
        assert_eq!(records(query, &response, SRV).unwrap(), ["a.db.test:27017"]);
        assert!((0..response.len()).all(|end| records(query, &response[..end], SRV).is_none()));
        assert_eq!(name(b"\xc0\0", 0), None);
    }
}
