"""MIT's KDC and OpenLDAP, as processes of the test on loopback. No realm is looked up in DNS."""

import base64
import os
from pathlib import Path

from secured import BINARY, FOLDER, Server

from suitekit.ports import free_port, free_ports
from suitekit.processes import run

PACKAGES = Path(os.environ["LOGIN_SERVERS"])
PROGRAMS = PACKAGES / "usr/sbin"
LIBRARIES = next(PACKAGES.glob("usr/lib/*-linux-*"))
REALM = "EXAMPLE.TEST"
BASE = "dc=example,dc=test"


class Kdc(Server):
    def __init__(self) -> None:
        self.port = free_port()
        address = f"127.0.0.1:{self.port}"
        self.config = FOLDER / "krb5.conf"
        self.config.write_text(f"""[libdefaults]
            default_realm = {REALM}
            dns_lookup_realm = false
            dns_lookup_kdc = false
            dns_uri_lookup = false
            dns_canonicalize_hostname = false
            rdns = false
            qualify_shortname = ""
            udp_preference_limit = 1
            [realms]
            {REALM} = {{
                kdc = {address}
                kdc_listen = {address}
                kdc_tcp_listen = {address}
                database_name = {FOLDER}/principals
                key_stash_file = {FOLDER}/stash
            }}
            [dbmodules]
            db_module_dir = {LIBRARIES}/krb5/plugins/kdb
            [logging]
            default = STDERR
        """)
        os.environ["KRB5_CONFIG"] = os.environ["KRB5_KDC_PROFILE"] = str(self.config)
        os.environ["KRB5CCNAME"] = f"FILE:{FOLDER}/tickets"
        os.environ["KRB5RCACHEDIR"] = str(FOLDER)

        run(PROGRAMS / "kdb5_util", "create", "-s", "-P", "master-secret")
        super().__init__("kdc", self.port, PROGRAMS / "krb5kdc", "-n")
        self.start()

    def add(self, principal: str, lifetime: str = "1h") -> None:
        run(PROGRAMS / "kadmin.local", "addprinc", "-randkey", "-maxlife", lifetime, principal)
        self.change_key(principal)

    def change_key(self, principal: str) -> None:
        run(PROGRAMS / "kadmin.local", "ktadd", "-k", keytab(principal), principal)


def keytab(principal: str) -> Path:
    return FOLDER / f"{principal.split('/')[0]}.keytab"


def kinit(principal: str) -> None:
    run(PACKAGES / "usr/bin/kinit", "-kt", keytab(principal), principal)


class Ldap(Server):
    """It refuses connections without TLS. As Active Directory does, it accepts empty passwords."""

    def __init__(self) -> None:
        self.port, self.tls_port = free_ports(2)
        run(BINARY, "security", "issue", "secure", "localhost", "127.0.0.1", "--http", "-fldap.pem")
        Path("entries").mkdir()
        schemas = ("core", "cosine", "inetorgperson", "nis")
        lines = [
            *(f"include {PACKAGES}/etc/ldap/schema/{name}.schema" for name in schemas),
            f"modulepath {PACKAGES}/usr/lib/ldap",
            "moduleload back_mdb",
            "moduleload memberof",
            "TLSCertificateFile ldap.pem",
            "TLSCertificateKeyFile ldap.pem",
            "security tls=1",
            "allow bind_anon_dn",
            "database mdb",
            "directory entries",
            "dbnosync",
            f"suffix {BASE}",
            f"rootdn cn=manager,{BASE}",
            "rootpw manager-secret",
            "access to * by anonymous auth",
            "overlay memberof",
        ]
        Path("slapd.conf").write_text("\n".join(lines) + "\n")
        os.environ["LDAPTLS_CACERT"] = str(FOLDER / "secure/ca.pem")

        urls = f"ldap://127.0.0.1:{self.port} ldaps://127.0.0.1:{self.tls_port}"
        slapd = ["env", f"LD_LIBRARY_PATH={LIBRARIES}", PROGRAMS / "slapd", "-d", "stats"]
        super().__init__("slapd", self.tls_port, *slapd, "-f", "slapd.conf", "-h", urls)
        self.start()

        self.write(BASE, objectClass="domain")
        for unit in ("users", "groups"):
            self.write(f"ou={unit},{BASE}", objectClass="organizationalUnit")

    def write(self, dn: str, changetype: str = "add", **attributes: str | list[str]) -> None:
        lines = [f"dn: {dn}", f"changetype: {changetype}"]
        for name, values in attributes.items():
            lines += [f"replace: {name}"] if changetype == "modify" else []
            for value in [values] if isinstance(values, str) else values:
                lines.append(f"{name}:: {base64.b64encode(value.encode()).decode()}")

        login = f"-x -H ldaps://127.0.0.1:{self.tls_port} -D cn=manager,{BASE} -w manager-secret"
        run("ldapmodify", *login.split(), stdin="\n".join(lines) + "\n")

    def add_user(self, name: str, password: str) -> None:
        self.write(
            user_dn(name), objectClass="inetOrgPerson", sn="-", uid=name, userPassword=password
        )

    def add_group(self, name: str, members: list[str]) -> None:
        entries = [user_dn(member) for member in members]
        self.write(f"cn={name},ou=groups,{BASE}", objectClass="groupOfNames", member=entries)

    def broker_settings(self) -> dict[str, object]:
        return {
            "ldap.java.naming.provider.url": f"ldaps://localhost:{self.tls_port}",
            "ldap.java.naming.security.principal": f"cn=manager,{BASE}",
            "ldap.java.naming.security.credentials": "manager-secret",
            "ldap.ssl.truststore.location": FOLDER / "secure/ca.pem",
            "ldap.user.search.base": f"ou=users,{BASE}",
            "ldap.group.search.base": f"ou=groups,{BASE}",
            "mainstem.ldap.timeout.ms": 8000,
        }


def user_dn(name: str) -> str:
    escaped = "".join(f"\\{byte:02x}" for byte in name.encode())
    return f"cn={escaped},ou=users,{BASE}"
