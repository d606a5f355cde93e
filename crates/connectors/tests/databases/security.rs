//! Certificates as the manuals of the databases make them, and their ways to log in.

use super::{
    database::{Database, Which},
    runner::{check, settings, source_plugin},
    server::{ISSUER, Kind, STRANGER, Server},
    setup::mysqld,
};
use std::{os::unix::fs::PermissionsExt, process::Command};

/// Returns what is wrong with connecting to this host with these parameters.
async fn connect(
    database: &Database,
    host: &str,
    parameters: &str,
    more: &[(&str, &str)],
) -> Vec<String> {
    let Database::Server { server, name } = database else {
        unreachable!("it is on a server")
    };
    let parameters = parameters.replace("FOLDER/", server.file("").to_str().unwrap());
    let url = format!(
        "{}?{parameters}",
        server.direct_address(name).replace("127.0.0.1", host)
    );
    check(
        &source_plugin(),
        &settings(
            database,
            &[&[("mode", "bulk"), ("connection.url", &url)], more].concat(),
        ),
    )
    .await
}

fn openssl(server: &Server, line: &str) {
    let output = Command::new("openssl")
        .args(line.split(' '))
        .current_dir(server.file(""))
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

/// `mode` and `roots` are the names of the parameters.
async fn certificates(kind: Kind, mode: &str, roots: &str) {
    const SIGN: &str =
        "x509 -req -in request.pem -CA root.pem -CAkey root.key -out certificate.pem";
    let server: &'static Server = Box::leak(Box::new(Server::start(kind)));
    let database = Database::on(server).await;
    std::fs::write(server.file("extensions"), "basicConstraints=CA:FALSE").unwrap();
    openssl(
        server,
        "req -x509 -newkey rsa:2048 -nodes -keyout root.key -out root.pem -subj /CN=root",
    );
    openssl(
        server,
        "req -x509 -newkey rsa:2048 -nodes -keyout forged.key -out forged.pem -subj /CN=root",
    );
    openssl(
        server,
        "req -new -key key.pem -out request.pem -subj /CN=localhost",
    );

    for (line, trusted, is_valid) in [
        // Version 1, with OpenSSL before 3.2.
        (SIGN.to_owned(), "root.pem", true),
        (format!("{SIGN} -extfile extensions"), "root.pem", true),
        (
            "req -x509 -key key.pem -out certificate.pem -subj /CN=localhost".to_owned(),
            "certificate.pem",
            true,
        ),
        (format!("{SIGN} -days -1"), "root.pem", false),
    ] {
        openssl(server, &line);
        match kind {
            Kind::Postgres => database.run("SELECT pg_reload_conf()").await,
            // MySQL does not take an expired certificate, and reloads only those that it can
            // verify.
            Kind::Mariadb if mysqld().is_some() && !is_valid => continue,
            Kind::Mariadb if mysqld().is_some() => {
                server.kill();
                server.begin();
            }
            Kind::Mariadb => database.run("FLUSH SSL").await,
        }

        for (host, level, file, expected) in [
            ("localhost", "verify-full", trusted, is_valid),
            ("127.0.0.1", "verify-full", trusted, false),
            ("127.0.0.1", "verify-ca", trusted, is_valid),
            ("localhost", "verify-ca", "forged.pem", false),
            ("localhost", "verify-ca", STRANGER, false),
        ] {
            let parameters = format!("{mode}={level}&{roots}=FOLDER/{file}");
            eventually(&database, host, &parameters, expected).await;
        }

        assert_eq!(
            connect(&database, "127.0.0.1", "", &[]).await,
            [""; 0],
            "{line}"
        );
    }
}

/// PostgreSQL reads its files again a moment after it was asked to.
async fn eventually(database: &Database, host: &str, parameters: &str, connects: bool) {
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(20);
    loop {
        let found = connect(database, host, parameters, &[]).await;
        if found.is_empty() == connects
            && found.iter().all(|finding| finding.contains("certificate"))
        {
            return;
        }
        assert!(
            std::time::Instant::now() < deadline,
            "{host} {parameters}: {found:?}"
        );
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn certificates_of_openssl_on_postgres() {
    certificates(Kind::Postgres, "sslmode", "sslrootcert").await;
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn certificates_of_openssl_on_mariadb() {
    certificates(Kind::Mariadb, "sslMode", "serverSslCert").await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn each_method_of_pg_hba_conf_logs_in() {
    let server: &'static Server = Box::leak(Box::new(Server::start(Kind::Postgres)));
    let database = Database::on(server).await;
    openssl(
        server,
        "req -x509 -newkey rsa:2048 -nodes -keyout root.key -out root.pem -subj /CN=root",
    );
    openssl(
        server,
        "req -new -newkey rsa:2048 -nodes -keyout client.key -out request.pem -subj /CN=by_cert",
    );
    openssl(
        server,
        "x509 -req -in request.pem -CA root.pem -CAkey root.key -out client.pem",
    );
    openssl(
        server,
        "pkcs8 -topk8 -nocrypt -in client.key -outform DER -out client.pk8",
    );
    std::fs::set_permissions(
        server.file("root.pem"),
        std::fs::Permissions::from_mode(0o644),
    )
    .unwrap();

    let rules = [
        ("host", "md5"),
        ("host", "password"),
        ("hostnossl", "trust"),
        ("hostssl", "cert"),
    ];
    let mut file = "host all tester,by_scram all scram-sha-256\n".to_owned();
    database
        .run("SET password_encryption = 'scram-sha-256'; CREATE USER by_scram PASSWORD 'x'")
        .await;

    for (connection, method) in rules {
        database
            .run(&format!(
                "SET password_encryption = md5; CREATE USER by_{method} PASSWORD 'x'"
            ))
            .await;
        file += &format!("{connection} all by_{method} all {method}\n");
    }

    std::fs::write(server.file("data/pg_hba.conf"), file).unwrap();
    database
        .run(&format!(
            "ALTER SYSTEM SET ssl_ca_file = '{}'",
            server.file("root.pem").display()
        ))
        .await;
    server.kill();
    server.begin();

    for (user, password, parameters, expected) in [
        ("by_md5", "x", "", true),
        ("by_md5", "y", "", false),
        ("by_md5", "x", "channel_binding=require", false),
        ("by_scram", "x", "channel_binding=require", true),
        ("by_scram", "y", "channel_binding=require", false),
        ("by_password", "x", "", true),
        ("by_trust", "", "", true),
        ("by_trust", "", "sslmode=require", false),
        (
            "by_cert",
            "",
            "sslcert=FOLDER/client.pem&sslkey=FOLDER/client.key",
            true,
        ),
        (
            "by_cert",
            "",
            "sslcert=FOLDER/client.pem&sslkey=FOLDER/client.pk8",
            true,
        ),
        ("by_cert", "", "", false),
    ] {
        let found = connect(
            &database,
            "localhost",
            parameters,
            &[("connection.user", user), ("connection.password", password)],
        )
        .await;
        assert_eq!(found.is_empty(), expected, "{user} {parameters}: {found:?}");
    }
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_user_with_another_plugin_logs_in() {
    let database = Database::new(Which::Mariadb).await;
    if mysqld().is_some() {
        database
            .run("CREATE USER other IDENTIFIED WITH caching_sha2_password BY 'x'")
            .await;
    } else {
        database.run("INSTALL SONAME 'auth_ed25519'").await;
        database
            .run("CREATE USER other IDENTIFIED VIA ed25519 USING PASSWORD('x')")
            .await;
    }

    let Database::Server { name, .. } = &database else {
        unreachable!("it is on a server")
    };
    database
        .run(&format!("GRANT SELECT ON {name}.* TO other"))
        .await;

    let verified = format!("sslMode=VERIFY_CA&serverSslCert=FOLDER/{ISSUER}");
    // The first login fills the cache of `caching_sha2_password`.
    for (parameters, password) in [
        (&*verified, "x"),
        (&verified, "x"),
        ("sslMode=DISABLED", "x"),
        ("", "y"),
    ] {
        let found = connect(
            &database,
            "127.0.0.1",
            parameters,
            &[
                ("connection.user", "other"),
                ("connection.password", password),
            ],
        )
        .await;
        assert_eq!(
            found
                .iter()
                .any(|finding| finding.contains("Access denied")),
            password == "y",
            "{found:?}"
        );
        assert_eq!(found.is_empty(), password == "x", "{parameters}: {found:?}");
    }
}
