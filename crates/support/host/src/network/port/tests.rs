use super::*;
use std::net;

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

#[test]
fn only_an_ipv6_name_opens_the_port_to_other_machines() {
    for (main, advertised, expected) in [
        ("127.0.0.1", "127.0.0.1", Some("::1")),
        ("127.0.0.1", "[2001:db8::1]", Some("::1")),
        ("::1", "[::1]", Some("127.0.0.1")),
        ("0.0.0.0", "192.0.2.1", Some("::1")),
        ("0.0.0.0", "localhost", Some("::1")),
        ("0.0.0.0", "[::1]", Some("::1")),
        ("0.0.0.0", "::ffff:192.0.2.1", Some("::1")),
        ("0.0.0.0", "[2001:db8::1]", Some("::")),
        ("0.0.0.0", "2001:db8::1", Some("::")),
        ("::", "[2001:db8::1]", None),
        ("127.0.0.2", "localhost", None),
        ("192.0.2.1", "[2001:db8::1]", None),
    ] {
        let second = second_ip(ip(main), || is_remote_ipv6_host(advertised));
        assert_eq!(second, expected.map(ip), "{main} as {advertised}");
    }
}

#[tokio::test]
async fn local_clients_count_as_the_loopback_address_of_the_main_socket() {
    // A machine without IPv6 must open its ports too. The suite `localhost` needs both families.
    let has_ipv6 = net::TcpListener::bind((IPV6_LOOPBACK, 0)).is_ok();
    let cases = [
        ("127.0.0.1", "127.0.0.1", "127.0.0.1"),
        ("127.0.0.1", "::1", "127.0.0.1"),
        ("0.0.0.0", "127.0.0.1", "127.0.0.1"),
        ("0.0.0.0", "::1", "127.0.0.1"),
        ("::1", "127.0.0.1", "::1"),
        ("::1", "::1", "::1"),
        ("::", "127.0.0.1", "127.0.0.1"),
        ("::", "::1", "::1"),
    ];

    for (host, client, expected) in cases {
        if !has_ipv6 && (ip(host).is_ipv6() || ip(client).is_ipv6()) {
            continue;
        }
        let port = Port::open((host, 0), PortOptions::default()).unwrap();
        assert_eq!(port.address().ip(), ip(host));

        let _stream = net::TcpStream::connect((client, port.address().port())).unwrap();
        port.wait_for_client().await.unwrap();
        let (_, peer) = port.into_acceptor().unwrap().accept().await.unwrap();
        assert_eq!(peer.ip(), ip(expected), "{client} at {host}");
    }
}
