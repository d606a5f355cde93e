//! Resolves `mongodb+srv://`: the hosts are SRV records, and default options are a TXT record (RFC
//! 1035, RFC 2782).

use super::Uri;
use connect_api::{Error, Result};
use hickory_resolver::{
    TokioResolver,
    proto::rr::{Name, RData, RecordType},
};

/// Reads the name servers of the operating system.
pub(super) fn system_resolver() -> Result<TokioResolver> {
    TokioResolver::builder_tokio()
        .and_then(|builder| builder.build())
        .map_err(|error| {
            Error::retriable(format!(
                "cannot find a name server: {error}; list the hosts behind mongodb://"
            ))
        })
}

pub(super) async fn resolve(uri: &mut Uri, resolver: &TokioResolver) -> Result<()> {
    let name = uri.hosts[0].to_ascii_lowercase();
    let service = format!(
        "_{}._tcp.{name}",
        uri.option("srvservicename").unwrap_or("mongodb")
    );
    uri.hosts = look_up(resolver, &service, RecordType::SRV).await?;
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

    for option in look_up(resolver, &name, RecordType::TXT)
        .await?
        .join("&")
        .split('&')
    {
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

/// Returns `HOST:PORT` of each SRV record, or the text of each TXT record.
async fn look_up(resolver: &TokioResolver, name: &str, kind: RecordType) -> Result<Vec<String>> {
    let mut query = Name::from_ascii(name)
        .map_err(|error| Error::new(format!("`{name}` is no name in DNS: {error}")))?;
    // No search domain of this machine may be appended.
    query.set_fqdn(true);

    let found = match resolver.lookup(query, kind).await {
        Ok(found) => found,
        Err(error) if error.is_no_records_found() => return Ok(Vec::new()),
        Err(error) => {
            return Err(Error::retriable(format!(
                "no name server resolves `{name}`: {error}; list the hosts behind mongodb://"
            )));
        }
    };
    Ok(found
        .answers()
        .iter()
        .filter_map(|record| text_of(&record.data))
        .collect())
}

fn text_of(data: &RData) -> Option<String> {
    match data {
        RData::SRV(service) => {
            let host = service.target.to_ascii().to_ascii_lowercase();
            Some(format!("{}:{}", host.trim_end_matches('.'), service.port))
        }
        RData::TXT(text) => String::from_utf8(text.txt_data.concat()).ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hickory_resolver::config::{NameServerConfig, ResolverConfig};
    use tokio::net::UdpSocket;

    /// Answers with the host `a.db.test` for SRV, and with one option in two parts for TXT.
    async fn serve(socket: UdpSocket) {
        let mut query = [0; 512];
        while let Ok((_, peer)) = socket.recv_from(&mut query).await {
            let name_end = 12 + query[12..].iter().position(|byte| *byte == 0).unwrap();
            let kind = query[name_end + 2];
            let data: &[u8] = match kind {
                33 => b"\0\0\0\0\x69\x89\x01A\x02db\x04test\0",
                _ => b"\x07replica\x06Set=rs",
            };

            let mut response = query[..name_end + 5].to_vec();
            response[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 1, 0, 0, 0, 0]);
            response.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 60, 0, data.len() as u8]);
            response.extend(data);
            socket.send_to(&response, peer).await.unwrap();
        }
    }

    #[tokio::test]
    async fn hosts_and_options_come_only_from_the_own_domain() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        tokio::spawn(serve(socket));

        let mut server = NameServerConfig::udp(address.ip());
        server.connections[0].port = address.port();
        let config = ResolverConfig::from_name_servers(vec![server]);
        let resolver = TokioResolver::builder_with_config(config, <_>::default())
            .build()
            .unwrap();

        let mut uri = Uri::parse("mongodb+srv://shop.db.test").unwrap();
        Box::pin(resolve(&mut uri, &resolver)).await.unwrap();
        assert_eq!(uri.hosts, ["a.db.test:27017"]);
        assert_eq!(uri.option("replicaset"), Some("rs"));

        let mut uri = Uri::parse("mongodb+srv://shop.other.test").unwrap();
        let error = Box::pin(resolve(&mut uri, &resolver)).await.unwrap_err();
        assert!(error.to_string().contains("outside"), "{error}");
    }
}
