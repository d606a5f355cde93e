//! Servers that the tests start: each on a free port of this machine, with a folder of its own, and
//! not as root.
//!
//! They end with the test program, however that ends, and their folders are removed.

use super::setup;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::{
    fs,
    net::TcpStream,
    os::unix::{
        fs::{MetadataExt, PermissionsExt, chown},
        process::CommandExt,
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{LazyLock, Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

pub(crate) const USER: &str = "tester";
/// It has what must not be read as an address or a statement.
pub(crate) const PASSWORD: &str = "s3cret @/?&'\"";
/// [`PASSWORD`] as PostgreSQL stores it, with 16 iterations. In a debug build, the usual 4,096 take
/// most of the tests' time.
const SCRAM_SECRET: &str = "SCRAM-SHA-256$16:Zm9yLXRlc3RzLW9ubHkhIQ==$XNwvypm4u1oqvCERTlEiZtnZzTtVA4o1K47p61Gubog=:aWyt7phdv0Zty1rud9EZLjoRw/UBLzYdD0fQUFlSihM=";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Postgres,
    Mariadb,
}

pub(crate) struct Server {
    pub(crate) kind: Kind,
    pub(crate) port: u16,
    folder: tempfile::TempDir,
    _cleaner: Child,
    process: Mutex<Option<Child>>,
    options: Vec<&'static str>,
    /// The port of the PgBouncer through which connectors reach it.
    pooler: Option<u16>,
}

/// Servers that several tests share. Each test has a database of its own on them.
pub(crate) static POSTGRES: LazyLock<Server> = LazyLock::new(|| Server::start(Kind::Postgres));
pub(crate) static MARIADB: LazyLock<Server> = LazyLock::new(|| Server::start(Kind::Mariadb));
/// A standby of [`POSTGRES`].
pub(crate) static STANDBY: LazyLock<Server> = LazyLock::new(|| Server::start_standby(&POSTGRES));

/// The issuer of the server's certificate, and one that has nothing to do with it.
pub(crate) const ISSUER: &str = "issuer.pem";
pub(crate) const STRANGER: &str = "stranger.pem";
const CERTIFICATE: &str = "certificate.pem";
const KEY: &str = "key.pem";

/// The kernel's asynchronous requests are few, and all servers of a machine share them.
const NO_NATIVE_AIO: &str = "--innodb-use-native-aio=0";

fn is_root() -> bool {
    fs::metadata("/proc/self").unwrap().uid() == 0
}

/// Where Debian has PostgreSQL's programs.
fn postgres_program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed");
    let newest = versions
        .map(|entry| entry.unwrap().path())
        .max()
        .expect("there is a version");
    newest.join("bin").join(name)
}

impl Server {
    pub(crate) fn start(kind: Kind) -> Self {
        Self::start_with(kind, setup::options(kind), setup::pool_mode())
    }

    pub(crate) fn start_with(
        kind: Kind,
        options: Vec<&'static str>,
        pool_mode: Option<String>,
    ) -> Self {
        let server = Self::start_as(kind, options, None);
        let pooler = pool_mode
            .filter(|_| kind == Kind::Postgres)
            .map(|mode| server.start_pooler(&mode));
        Self { pooler, ..server }
    }

    /// In transaction mode, the reset does at once what a busy pool does sooner or later.
    fn start_pooler(&self, mode: &str) -> u16 {
        let port = testkit::free_port();
        let folder = self.file("pooler");
        fs::create_dir(&folder).unwrap();
        fs::write(
            folder.join("users"),
            format!("\"{USER}\" \"{}\"\n", PASSWORD.replace('"', "\"\"")),
        )
        .unwrap();

        let settings = format!(
            "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
             auth_type = scram-sha-256\nauth_file = users\nauth_user = {USER}\npool_mode = {mode}\nserver_round_robin = 1\n\
             server_reset_query_always = 1\nserver_login_retry = 0.2\nserver_idle_timeout = 1\n",
            self.port
        );
        fs::write(folder.join("settings"), settings).unwrap();
        #[expect(clippy::zombie_processes, reason = "it ends with the test program")]
        let _ = start(
            self.command(Path::new("/usr/sbin/pgbouncer"))
                .arg("settings")
                .current_dir(&folder),
        );
        testkit::eventually("PgBouncer listens", || {
            TcpStream::connect(("127.0.0.1", port)).ok()
        });
        port
    }

    /// Starts a server of PostgreSQL that follows another one.
    pub(crate) fn start_standby(primary: &Self) -> Self {
        Self::start_as(Kind::Postgres, primary.options.clone(), Some(primary))
    }

    fn start_as(kind: Kind, options: Vec<&'static str>, primary: Option<&Self>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let server = Self {
            kind,
            port: testkit::free_port(),
            _cleaner: remove_at_exit(folder.path()),
            folder,
            process: Mutex::new(None),
            options,
            pooler: None,
        };
        server.write_certificates();

        if is_root() {
            let owner = number_of(server.user());
            for path in [server.folder.path(), &server.file(KEY)] {
                chown(path, Some(owner), None).unwrap();
            }
        }

        server.initialise(primary);
        server.begin();
        server
    }

    fn user(&self) -> &'static str {
        match self.kind {
            Kind::Postgres => "postgres",
            Kind::Mariadb => "mysql",
        }
    }

    fn data(&self) -> PathBuf {
        self.file("data")
    }

    /// A MariaDB that starts deletes the temporary tables of all others in the same folder.
    fn temporary_folder(&self) -> String {
        format!("--tmpdir={}", self.folder.path().display())
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The server's certificate is for `localhost`.
    fn write_certificates(&self) {
        let authority = |name: &str| {
            let mut params = CertificateParams::new(Vec::new()).unwrap();
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.distinguished_name.push(DnType::CommonName, name);
            CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
        };
        let issuer = authority("issuer");
        let stranger = authority("stranger");
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(vec!["localhost".to_owned()])
            .unwrap()
            .signed_by(&key, &issuer)
            .unwrap();
        fs::write(self.file(ISSUER), issuer.pem()).unwrap();
        fs::write(self.file(STRANGER), stranger.pem()).unwrap();
        fs::write(self.file(CERTIFICATE), certificate.pem()).unwrap();
        fs::write(self.file(KEY), key.serialize_pem()).unwrap();
        fs::set_permissions(self.file(KEY), fs::Permissions::from_mode(0o600)).unwrap();
    }

    /// A program that runs as the server's user if this one is root.
    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        if is_root() {
            let user = self.user();
            command.args([
                &format!("--reuid={user}"),
                &format!("--regid={user}"),
                "--clear-groups",
            ]);
        }

        command
            .arg("--")
            .arg(program)
            .current_dir(self.folder.path());
        command.env("HOME", self.folder.path()).stdin(Stdio::null());
        command
    }

    /// Makes the data folder. MariaDB's script was seen to fail once on a busy machine, so it gets
    /// three attempts.
    fn initialise(&self, primary: Option<&Self>) {
        let mut said = String::new();
        for _ in 0..3 {
            let command = primary.map(|primary| self.copying(primary));
            let output = command
                .unwrap_or_else(|| self.initialisation())
                .output()
                .unwrap();
            if output.status.success() {
                return;
            }
            said += &format!(
                "{}: {}{}\n",
                output.status,
                text(&output.stdout),
                text(&output.stderr)
            );
            let _ = fs::remove_dir_all(self.data());
        }
        panic!("the server's data folder cannot be made. The three attempts said:\n{said}");
    }

    /// Copies the data of another server, with what is needed to follow it.
    fn copying(&self, primary: &Self) -> Command {
        let mut command = self.command(&postgres_program("pg_basebackup"));
        command.env("PGPASSWORD", PASSWORD);
        command.args([
            "--host=127.0.0.1",
            "--username",
            USER,
            "--checkpoint=fast",
            "--no-sync",
        ]);
        command
            .arg("--write-recovery-conf")
            .arg(format!("--port={}", primary.port));
        command.arg("-D").arg(self.data());
        command
    }

    fn initialisation(&self) -> Command {
        let secret = self.file("secret");
        match self.kind {
            Kind::Postgres => {
                fs::write(&secret, SCRAM_SECRET).unwrap();
                let mut command = self.command(&postgres_program("initdb"));
                command.args([
                    "--username",
                    USER,
                    "--auth",
                    "scram-sha-256",
                    "--no-sync",
                    "--encoding",
                    "UTF8",
                    "--pwfile",
                ]);
                command.arg(&secret).arg("-D").arg(self.data());
                command
            }
            Kind::Mariadb => {
                let quoted = PASSWORD.replace('\'', "''");
                let user = format!(
                    "CREATE USER IF NOT EXISTS {USER}@'%' IDENTIFIED BY '{quoted}';\nGRANT ALL ON *.* TO {USER}@'%' WITH GRANT OPTION;\n"
                );
                fs::write(&secret, user).unwrap();
                let mut command =
                    self.command(&setup::mysqld().unwrap_or("mariadb-install-db".into()));
                command.arg("--no-defaults").args(match setup::mysqld() {
                    Some(_) => ["--initialize-insecure", "--innodb-flush-method=nosync"],
                    None => ["--skip-test-db", "--auth-root-authentication-method=normal"],
                });
                command.arg(NO_NATIVE_AIO).arg(self.temporary_folder());
                command.arg(format!("--datadir={}", self.data().display()));
                command
            }
        }
    }

    /// Starts the server, and returns when it answers.
    pub(crate) fn begin(&self) {
        let log = self.file("log");
        let mut command = match self.kind {
            Kind::Postgres => {
                let mut command = self.command(&postgres_program("postgres"));
                command
                    .arg("-D")
                    .arg(self.data())
                    .args(["-p", &self.port.to_string()]);

                // The machine itself does not fail in these tests, so nothing need reach the disk.
                for setting in [
                    "listen_addresses=127.0.0.1",
                    "unix_socket_directories=",
                    "fsync=off",
                    "ssl=on",
                ] {
                    command.args(["-c", setting]);
                }

                command.arg("-c").arg(format!(
                    "ssl_cert_file={}",
                    self.file(CERTIFICATE).display()
                ));
                command
                    .arg("-c")
                    .arg(format!("ssl_key_file={}", self.file(KEY).display()));
                command
            }
            Kind::Mariadb => {
                let mut command =
                    self.command(&setup::mysqld().unwrap_or("/usr/sbin/mariadbd".into()));
                command.args([
                    "--no-defaults",
                    "--bind-address=127.0.0.1",
                    "--loose-mysqlx=OFF",
                    "--innodb-flush-log-at-trx-commit=2",
                    NO_NATIVE_AIO,
                ]);
                command.arg(format!("--datadir={}", self.data().display()));
                command
                    .arg(format!("--port={}", self.port))
                    .arg(self.temporary_folder());

                let files = [
                    ("socket", "socket"),
                    ("init-file", "secret"),
                    ("ssl-cert", CERTIFICATE),
                    ("ssl-key", KEY),
                ];
                command.args(
                    files.map(|(option, name)| format!("--{option}={}", self.file(name).display())),
                );
                command
            }
        };
        command.args(&self.options);

        let deadline = Instant::now() + Duration::from_secs(60);
        let mut child = None;
        while !self.answers() {
            // PostgreSQL refuses to start until the processes of the one before are gone.
            let ended = |child: &mut Child| child.try_wait().unwrap().is_some();
            if child.as_mut().is_none_or(ended) {
                let output = fs::File::create(&log).unwrap();
                command.stdout(output.try_clone().unwrap()).stderr(output);
                child = Some(start(&mut command));
            }
            assert!(
                Instant::now() < deadline,
                "the server does not start: {}",
                fs::read_to_string(&log).unwrap()
            );
            thread::sleep(Duration::from_millis(20));
        }
        *self.process.lock().unwrap() = child;
    }

    fn answers(&self) -> bool {
        if TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            return false;
        }
        // PostgreSQL opens its port before it lets anybody in.
        let log = fs::read_to_string(self.file("log")).unwrap_or_default();
        log.contains("ready to accept ") || log.contains("ready for connections")
    }

    /// Ends the server as a power cut would.
    pub(crate) fn kill(&self) {
        let mut child = self.process.lock().unwrap().take().expect("it runs");
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Copies the server's files, as a snapshot of its disk would.
    pub(crate) fn back_up(&self) {
        self.copy_while_down("data", "backup");
    }

    pub(crate) fn restore(&self) {
        self.copy_while_down("backup", "data");
    }

    fn copy_while_down(&self, from: &str, to: &str) {
        self.kill();
        // The last processes of PostgreSQL can still remove files.
        testkit::eventually("the files are copied", || {
            let _ = fs::remove_dir_all(self.file(to));
            Command::new("cp")
                .arg("-aT")
                .args([from, to].map(|name| self.file(name)))
                .status()
                .unwrap()
                .success()
                .then_some(())
        });
        self.begin();
    }

    /// The address of a database, in the form of JDBC.
    pub(crate) fn address(&self, database: &str) -> String {
        match self.pooler {
            Some(port) => format!("jdbc:postgresql://127.0.0.1:{port}/{database}"),
            None => self.direct_address(database),
        }
    }

    pub(crate) fn direct_address(&self, database: &str) -> String {
        match self.kind {
            Kind::Postgres => format!("jdbc:postgresql://127.0.0.1:{}/{database}", self.port),
            Kind::Mariadb => format!("jdbc:mariadb://127.0.0.1:{}/{database}", self.port),
        }
    }
}

/// Starts a process that removes a folder when its input is closed. A static server is never
/// dropped, and nothing is after a kill.
fn remove_at_exit(folder: &Path) -> Child {
    let mut command = Command::new("sh");
    // The server can still write while it ends.
    command
        .args(["-c", r#"read _; rm -rf "$0"; sleep 2; rm -rf "$0""#])
        .arg(folder)
        .process_group(0);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

/// Starts a process from a thread that lives as long as the program: the kernel ends it together
/// with that thread.
fn start(command: &mut Command) -> Child {
    type Request = (Command, mpsc::Sender<std::io::Result<Child>>);
    static STARTER: LazyLock<Mutex<mpsc::Sender<Request>>> = LazyLock::new(|| {
        let (sender, requests) = mpsc::channel::<Request>();
        thread::spawn(move || {
            for (mut command, answer) in requests {
                let _ = answer.send(command.spawn());
            }
        });
        Mutex::new(sender)
    });

    let mut copy = Command::new(command.get_program());
    copy.args(command.get_args()).stdin(Stdio::null());
    if let Some(folder) = command.get_current_dir() {
        copy.current_dir(folder);
        let log = fs::File::create(folder.join("log")).unwrap();
        copy.stdout(log.try_clone().unwrap()).stderr(log);
    }

    let (answer, child) = mpsc::channel();
    STARTER.lock().unwrap().send((copy, answer)).unwrap();
    child.recv().unwrap().unwrap()
}

fn number_of(user: &str) -> u32 {
    let output = Command::new("id").args(["-u", user]).output().unwrap();
    text(&output.stdout)
        .trim()
        .parse()
        .unwrap_or_else(|_| panic!("there is no user `{user}`"))
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
