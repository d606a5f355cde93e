//! Kerberos, LDAP, and credentials that change under load. The checks are in `interop/security`.

use super::source;
use crate::interop::{
    broker, files, postgres_clients, process,
    provision::{self, Tools},
    pytest,
    session::Session,
};
use anyhow::Result;
use std::fs;

const FOLDER: &str = "login-servers";
/// They are only unpacked. Installing them would start services, and look for a realm in DNS.
const SERVERS: [&str; 4] = ["krb5-kdc", "krb5-admin-server", "krb5-user", "slapd"];
/// What these servers and their clients need.
pub(in crate::interop) const PACKAGES: &[(&str, &str)] = &[
    ("/usr/share/doc/libkadm5srv-mit12", "libkadm5srv-mit12"),
    ("/usr/share/doc/libkadm5clnt-mit12", "libkadm5clnt-mit12"),
    ("/usr/share/doc/libverto-libev1", "libverto-libev1"),
    ("/usr/share/doc/libverto1", "libverto1"),
    ("/usr/share/doc/libltdl7", "libltdl7"),
    ("/usr/share/doc/libwrap0", "libwrap0"),
    (
        "/usr/share/doc/libsasl2-modules-gssapi-mit",
        "libsasl2-modules-gssapi-mit",
    ),
    ("/usr/bin/ldapmodify", "ldap-utils"),
    ("/usr/bin/psql", "postgresql-client"),
];

pub(in crate::interop) fn install(tools: &Tools) -> Result<()> {
    provision::unpack_debian(tools, FOLDER, &SERVERS)
}

pub(in crate::interop) fn kerberos(session: &mut Session<'_>) -> Result<()> {
    run(session, "kerberos.py")
}

pub(in crate::interop) fn directory(session: &mut Session<'_>) -> Result<()> {
    run(session, "directory.py")
}

pub(in crate::interop) fn rotation(session: &mut Session<'_>) -> Result<()> {
    run(session, "rotation.py")
}

pub(in crate::interop) fn access(session: &mut Session<'_>) -> Result<()> {
    let folder = session.folder("checks");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    let mut python = postgres_clients::python(session.tools);
    python
        .current_dir(source(""))
        .env("WORK_FOLDER", folder)
        .env("LOGIN_SERVERS", session.tools.root.join(FOLDER));
    pytest::check(session, &mut python, "access");
    Ok(())
}

fn run(session: &mut Session<'_>, script: &str) -> Result<()> {
    let tools = session.tools;
    let folder = session.folder("checks");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }

    let mut python = process::command("python3");
    python
        .arg(source(script))
        .arg(folder)
        .args(session.only)
        .env(
            "PYTHONPATH",
            process::python_path([tools.python_packages()]),
        )
        .env("MAINSTEM_BINARY", broker::binary())
        .env("LOGIN_SERVERS", tools.root.join(FOLDER))
        .env("KAFKA_CLASSES", tools.kafka_home().join("libs/*"));
    files::run_checks(session, &mut python)
}
