"""Shakes hands between Mainstem and OpenSSL, in both roles, with chains that OpenSSL makes and judges.

Arguments: the binary, and a free port.
"""

import contextlib
import os
import socket
import ssl
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

BINARY, PORT = Path(sys.argv[1]).absolute(), int(sys.argv[2])
API_VERSIONS = bytes.fromhex("0000000a 0012 0000 00000001 ffff")
TIMEOUT = 30
TLS_1_2, TLS_1_3 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
LEAF, ISSUER, VERSION_1 = "basicConstraints=CA:FALSE", "basicConstraints=critical,CA:TRUE", ""
POLICY = " certificatePolicies=critical,1.2.3.4"
PSS = "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest"
# Keys that need TLS 1.3 with rustls, as docs/security/tls.md says.
CLIENTS_WITHOUT_TLS_1_2, SERVERS_WITHOUT_TLS_1_2 = ("pss-key",), ("p521-key", "pss-key")
# Java accepts these, and OpenSSL does not.
ONLY_FOR_JAVA = ("any-usage",)
# The good chains that rustls accepts by itself.
STRICT = ("rsa-sha512", "pss-signature")


def openssl(line: str, check: bool = True) -> bool:
    return (
        subprocess.run(["openssl", *line.split()], capture_output=True, check=check).returncode == 0
    )


def issue(
    name: str,
    issuer: str,
    extensions: str,
    key: str = "P-256",
    options: str = "",
    subject: str = "",
) -> str:
    """Writes NAME.key, and NAME.pem with the chain. Without an issuer, it signs itself."""
    kind = f"ec -pkeyopt ec_paramgen_curve:{key}" if key.startswith("P-") else key
    openssl(
        f"req -new -newkey {kind} -nodes -keyout {name}.key -subj /O={subject or name}/CN=localhost -out request"
    )
    Path("extensions").write_text(extensions.replace(" ", "\n"))
    options += " -extfile extensions" if extensions else ""
    signer = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else f"-key {name}.key"
    openssl(f"x509 -req -in request -days 2 {signer} {options} -out {name}.pem")
    with open(f"{name}.pem", "a") as chain:
        chain.write(Path(f"{issuer}.pem").read_text() if issuer else "")
    return name


def replace_issuers(name: str, *issuers: str) -> None:
    openssl(f"x509 -in {name}.pem -out alone.pem")
    Path(f"{name}.pem").write_text(
        "".join(Path(f"{part}.pem").read_text() for part in ("alone", *issuers))
    )


def chains() -> tuple[list[str], list[str]]:
    """Returns the good chains and the bad ones."""
    roots = [issue(key, "", ISSUER, key) for key in ("P-256", "P-384", "P-521", "rsa")]
    restricted = ISSUER + " nameConstraints=critical,permitted;dirName:names [names] O=other"
    trusted = [*roots, issue("restricted-root", "", restricted)]
    Path("trusted.pem").write_text("".join(Path(f"{name}.pem").read_text() for name in trusted))
    root = roots[0]
    middle = issue("middle", root, ISSUER + ",pathlen:0")
    good = [issue(f"{name}-sha512", name, LEAF, options="-sha512") for name in roots]
    good += [
        issue(f"P-521-{digest}", "P-521", LEAF, options=f"-{digest}")
        for digest in ("sha256", "sha384")
    ]
    good += [
        issue("p521-key", root, LEAF, "P-521"),
        issue("pss-key", root, LEAF, "rsa-pss"),
        issue("pss-signature", "rsa", LEAF, options=PSS),
        issue("ca-true", middle, ISSUER),
        issue("version-1", middle, VERSION_1),
        issue("any-usage", middle, LEAF + " extendedKeyUsage=anyExtendedKeyUsage"),
        issue("policy", middle, LEAF + POLICY + " subjectAltName=DNS:localhost"),
        issue("below-policy", issue("policy-issuer", root, ISSUER + POLICY), LEAF),
    ]
    # The expired certificate of an issuer comes before its present one.
    openssl("x509 -x509toreq -in middle.pem -key middle.key -copy_extensions copy -out request")
    openssl(
        f"x509 -req -in request -copy_extensions copy -CA {root}.pem -CAkey {root}.key -days -1 -out former.pem"
    )
    good.append(issue("renewed-issuer", middle, ISSUER))
    replace_issuers("renewed-issuer", "former", middle)
    bad_issuers = [
        "restricted-root",
        issue("restricted", root, restricted),
        issue("no-issuer", root, LEAF),
        issue("old-issuer", root, VERSION_1),
        issue("too-deep", middle, ISSUER),
        issue("expired", root, ISSUER, options="-days -1"),
        issue("no-cert-sign", root, ISSUER + " keyUsage=digitalSignature"),
        issue("for-mail", root, ISSUER + " extendedKeyUsage=emailProtection"),
        issue("unknown-extension", root, ISSUER + " 1.2.3.4=critical,DER:0500"),
        issue("false-middle", "", ISSUER, subject=middle),
    ]
    bad = [issue(f"ca-true-below-{name}", name, ISSUER) for name in bad_issuers]
    bad += [issue(f"policy-below-{name}", name, LEAF + POLICY) for name in bad_issuers[:3]]
    # The real intermediate follows a certificate that only has its name as the issuer.
    replace_issuers(issue("forged", "false-middle", VERSION_1), middle)
    for name in roots[:3]:
        false_root = issue(f"false-{name}", "", ISSUER, name, subject=name)
        bad.append(issue(f"forged-{name}", false_root, LEAF, options="-sha512"))
    return good, [*bad, "forged", "expired", "for-mail", "unknown-extension", "false-middle"]


def context(role: int, name: str, version: ssl.TLSVersion) -> ssl.SSLContext:
    own = ssl.SSLContext(role)
    own.maximum_version = version
    own.load_verify_locations("trusted.pem")
    own.load_cert_chain(f"{name}.pem", f"{name}.key")
    return own


def accepts_client(name: str, version: ssl.TLSVersion) -> bool:
    client = context(ssl.PROTOCOL_TLS_CLIENT, name, version)
    with socket.create_connection(("127.0.0.1", PORT), TIMEOUT) as plain:
        try:
            with client.wrap_socket(plain, server_hostname="localhost") as stream:
                stream.sendall(API_VERSIONS)
                return bool(stream.recv(1))
        except ssl.SSLError, ConnectionError:
            return False


def accepts_server(name: str, version: ssl.TLSVersion) -> bool:
    server = context(ssl.PROTOCOL_TLS_SERVER, name, version)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        line = f"topic list -b localhost:{listener.getsockname()[1]} -X security.protocol=SSL"
        line += " -X ssl.truststore.location=trusted.pem"
        with subprocess.Popen([BINARY, *line.split()], stderr=subprocess.DEVNULL) as client:
            try:
                with server.wrap_socket(listener.accept()[0], server_side=True) as stream:
                    return bool(stream.recv(1))
            except ssl.SSLError, ConnectionError:
                return False
            finally:
                client.kill()


def differences(name: str, expected: bool, asks_openssl: bool) -> list[str]:
    verify = f"verify -purpose sslclient -CAfile trusted.pem -untrusted {name}.pem {name}.pem"
    verdicts = {"openssl verify": openssl(verify, check=False)} if asks_openssl else {}
    for version in (TLS_1_2, TLS_1_3):
        if version == TLS_1_3 or name not in CLIENTS_WITHOUT_TLS_1_2:
            verdicts[f"the broker, {version.name}"] = accepts_client(name, version)
        if version == TLS_1_3 or name not in SERVERS_WITHOUT_TLS_1_2:
            verdicts[f"the client, {version.name}"] = accepts_server(name, version)
    return [
        f"{name}: {judge} says {verdict}"
        for judge, verdict in verdicts.items()
        if verdict != expected
    ]


@contextlib.contextmanager
def running_broker(is_strict: bool) -> Iterator[None]:
    issue("broker", "P-256", LEAF)
    Path("store.pem").write_text(Path("broker.key").read_text() + Path("broker.pem").read_text())
    settings = f"""listeners=SSL://127.0.0.1:{PORT} security.inter.broker.protocol=SSL log.dirs=data
        mainstem.admin.listener=127.0.0.1:0 connection.failed.authentication.delay.ms=0
        mainstem.certificate.strict={str(is_strict).lower()}
        ssl.keystore.location=store.pem ssl.truststore.location=trusted.pem ssl.client.auth=required"""
    Path("server.properties").write_text("\n".join(settings.split()))
    with subprocess.Popen(
        [BINARY, "server", "server.properties"], stdout=subprocess.PIPE, text=True
    ) as broker:
        try:
            assert broker.stdout and any("RUNNING" in line for line in broker.stdout), (
                "the broker has ended"
            )
            yield
        finally:
            broker.kill()


def main() -> None:
    good, bad = chains()
    wrong = []
    with running_broker(is_strict=False):
        for name in good + bad:
            wrong += differences(name, name in good, asks_openssl=name not in ONLY_FOR_JAVA)

    with running_broker(is_strict=True):
        wrong += [
            f"{name}: the strict broker errs"
            for name in good
            if accepts_client(name, TLS_1_3) != (name in STRICT)
        ]

    # These certificates have their host name only in the `CN`.
    os.environ["MAINSTEM_TLS_STRICT"] = "true"
    wrong += [f"{name}: the strict client errs" for name in STRICT if accepts_server(name, TLS_1_3)]
    if not accepts_server(issue("named", "P-256", LEAF + " subjectAltName=DNS:localhost"), TLS_1_3):
        wrong.append("the strict client refuses a plain certificate")

    print(f"{len(good)} good chains and {len(bad)} bad ones")
    sys.exit("\n".join(wrong) or None)


if __name__ == "__main__":
    socket.setdefaulttimeout(TIMEOUT)
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ["XDG_CONFIG_HOME"] = folder
        main()
