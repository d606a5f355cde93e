"""Scripts of messages get the same responses from Mainstem as from PostgreSQL."""

import socket
import struct

from servers import TIMEOUT, Case, pair

from suitekit.servers import Server


def message(tag: str, *fields: str | bytes) -> bytes:
    body = b"".join(it.encode() + b"\0" if isinstance(it, str) else it for it in fields)
    return tag.encode() + struct.pack("!i", len(body) + 4) + body


def parse(text: str, name: str = "", *oids: int) -> bytes:
    return message("P", name, text, struct.pack(f"!h{len(oids)}i", len(oids), *oids))


def bind(*values: bytes, portal: str = "", name: str = "", form: int = 0) -> bytes:
    sized = (struct.pack("!i", len(it)) + it for it in values)
    return message(
        "B",
        portal,
        name,
        struct.pack("!hhh", 1, form, len(values)),
        *sized,
        struct.pack("!hh", 1, form),
    )


def execute(rows: int = 0, portal: str = "") -> bytes:
    return message("E", portal, struct.pack("!i", rows))


def startup(minor: int = 0, *settings: str) -> bytes:
    return message(
        "", struct.pack("!hh", 3, minor), "user", "ada", "database", "postgres", *settings, ""
    )


def comparable(tag: str, body: bytes) -> object:
    """Leaves out the words of errors, and the OIDs of tables."""
    if tag in "EN":
        return [field for field in body.split(b"\0") if field[:1] in (b"V", b"C", b"P")]
    if tag != "T":
        return body
    columns, rest = [], body[2:]
    while rest:
        name, rest = rest.split(b"\0", 1)
        columns.append((name, *struct.unpack("!hihih", rest[4:18])))
        rest = rest[18:]
    return columns


def exchange(server: Server, data: bytes, refusals: int = 0) -> list[tuple[str, object]]:
    with (
        socket.create_connection(("127.0.0.1", server.port), TIMEOUT) as client,
        client.makefile("rb") as responses,
    ):
        client.sendall(data)
        assert responses.read(refusals) == b"N" * refusals
        seen = []
        while tag := responses.read(1).decode():
            seen.append(
                (tag, comparable(tag, responses.read(int.from_bytes(responses.read(4)) - 4)))
            )
        return seen


def play(server: Server, *script: str | bytes) -> list[tuple[str, object]]:
    seen = exchange(
        server,
        startup()
        + b"".join(message("Q", it) if isinstance(it, str) else it for it in script)
        + SYNC
        + END,
    )
    return seen[seen.index(("Z", b"I")) + 1 :]


SYNC, END, STATEMENT, PORTAL = message("S"), message("X"), message("D", "S"), message("D", "P")
ALL, IDS = "SELECT * FROM kinds ORDER BY id", "SELECT id FROM kinds ORDER BY id"
OTHER_TYPES = """SELECT 1::int2, 1.5::float4, 'a'::name, 'b'::"char", 'c'::varchar(3), 4000000000::oid, 'int4'::regtype, '{}'::json,
    'infinity'::date, '-infinity'::timestamp, '1 mon -2 days 3 s'::interval, ROW(1, 'a'::text), '1 2'::int2vector"""

SCRIPTS = [
    [
        "",
        " ; -- nothing",
        "SELECT 1; ; SELECT ';'",
        "SELECT 'é'; SELECT nothing; SELECT 3",
        "SELEC 1",
        ALL,
        OTHER_TYPES,
    ],
    [message("Q", b"SELECT '\xff'\0"), message("d", b"x"), message("H"), "SELECT 'open"],
    *(
        [parse(text), STATEMENT, bind(form=form), PORTAL, execute()]
        for text in [ALL, OTHER_TYPES, "", "SHOW timezone"]
        for form in [0, 1]
    ),
    [parse(IDS), bind(), execute(2), execute(2), execute(2), execute(2)],
    [parse(IDS), bind(), execute(3), SYNC, execute(3)],
    [
        "BEGIN",
        parse(IDS),
        bind(portal="p"),
        execute(1, "p"),
        SYNC,
        "FETCH 1 p",
        execute(0, "p"),
        SYNC,
        "COMMIT",
        execute(0, "p"),
    ],
    [parse("SELECT $3, id FROM kinds WHERE moment > $1 AND amount = $2 LIMIT $4"), STATEMENT],
    [
        parse("SELECT nothing"),
        bind(),
        execute(),
        "SELECT 1",
        SYNC,
        "SELECT 2",
        parse("SELECT 1; SELECT 2"),
    ],
    [
        parse(IDS, "s"),
        parse(IDS, "s"),
        SYNC,
        message("C", "Ss"),
        message("C", "Pnone"),
        bind(name="s"),
        SYNC,
        "DEALLOCATE s",
    ],
    [
        parse("SELECT $1", "", 23),
        bind(),
        SYNC,
        bind(b"x"),
        SYNC,
        bind(b"12345", form=1),
        SYNC,
        bind(b"1", form=1),
        SYNC,
        bind(b"1", form=2),
    ],
    [
        "BEGIN",
        "BEGIN",
        "SELECT nothing",
        "SELECT 1",
        parse(IDS),
        SYNC,
        "COMMIT",
        "COMMIT",
        "SAVEPOINT a",
    ],
    [
        "BEGIN",
        "SAVEPOINT a",
        "SET statement_timeout = 60000",
        "RELEASE b",
        "ROLLBACK TO a",
        "SHOW statement_timeout",
        "RELEASE a",
        "END",
    ],
    [
        "START TRANSACTION READ ONLY",
        "COMMIT AND CHAIN",
        "SHOW transaction_read_only",
        "INSERT INTO kinds (id) VALUES (9)",
        "ABORT",
    ],
    [
        "BEGIN",
        "SET LOCAL TIME ZONE 'Asia/Kolkata'",
        ALL,
        "COMMIT",
        "SET application_name TO Shop",
        "DISCARD ALL",
        "SET LOCAL jit = on",
    ],
    [
        "SET nothing = 1",
        "SHOW nothing",
        "SET server_version = 1",
        "SET timezone = 'Mars'",
        "SET search_path = ''",
        IDS,
        "RESET ALL",
        IDS,
    ],
    [
        "SET statement_timeout = '1.5min'",
        "SHOW statement_timeout",
        "SELECT set_config('application_name', 'a', false)",
    ],
    ["SET statement_timeout = '2s'", "SELECT pg_sleep(100)", "SELECT 1"],
    [
        f"SELECT has_column_privilege('kinds', {it})"
        for it in ["'id', 'Select'", "'none', 'select'", "99::int2, 'select'", "'id', 'selec'"]
    ],
    [
        f"DECLARE c CURSOR FOR {IDS}",
        f"DECLARE c CURSOR WITH HOLD FOR {IDS}",
        "FETCH c",
        "MOVE 1 IN c",
        "FETCH ALL c",
        "CLOSE c",
        "FETCH c",
    ],
    [
        "BEGIN",
        f"DECLARE c BINARY NO SCROLL CURSOR FOR {IDS}",
        "FETCH c",
        parse("FETCH 3 c"),
        bind(),
        PORTAL,
        execute(2),
        execute(2),
    ],
    *(
        [f"COPY ({ALL}) TO STDOUT {options}"]
        for options in [
            "",
            "BINARY",
            "(FORMAT csv, HEADER)",
            "WITH DELIMITER AS ',' NULL 'nil'",
            "(FORMAT csv, QUOTE '''', ESCAPE '\\', FORCE_QUOTE *)",
            "CSV FORCE QUOTE id, big",
            "(QUOTE 'a')",
            "(nothing 1)",
        ]
    ),
    [
        parse(f"COPY ({IDS} LIMIT 0) TO STDOUT (FORMAT binary)"),
        bind(),
        PORTAL,
        execute(1),
        SYNC,
        "COPY (SELECT nothing) TO STDOUT",
    ],
    [message("D", "X"), SYNC, message("B", ""), SYNC, message("?")],
]


class Protocol(Case):
    def test_scripts(self) -> None:
        for script in SCRIPTS:
            self.same(play, *script)

    def test_a_newer_protocol_is_negotiated_down(self) -> None:
        self.same(lambda server: exchange(server, startup(2, "_pq_.new", "1") + END)[:2])

    def test_a_wrong_setting_ends_the_startup(self) -> None:
        self.same(exchange, startup(0, "options", "-c nothing=1"))

    def test_an_idle_transaction_ends_at_its_timeout(self) -> None:
        self.same(
            lambda server: exchange(
                server,
                startup(0, "idle_in_transaction_session_timeout", "50") + message("Q", "BEGIN"),
            )[-2:]
        )

    def test_encryption_is_refused_in_one_byte(self) -> None:
        requests = b"".join(message("", struct.pack("!hh", 1234, code)) for code in [5680, 5679])
        self.assertEqual(
            exchange(pair()[0], requests + startup() + END, refusals=2)[-1], ("Z", b"I")
        )

    def test_a_long_message_is_refused_before_its_body(self) -> None:
        for start, length in [(b"", 10_001), (startup() + b"Q", 2**24 + 1), (startup() + b"Q", 3)]:
            self.assertEqual(
                exchange(pair()[0], start + struct.pack("!i", length))[-1],
                ("E", [b"VFATAL", b"C08P01"]),
            )

    def test_a_session_keeps_a_limited_number_of_things(self) -> None:
        for script in [
            [parse("", f"s{n}") for n in range(2001)],
            [parse(""), *(bind(portal=f"p{n}") for n in range(101))],
            ["BEGIN;" + "SAVEPOINT a;" * 1001],
        ]:
            self.assertEqual(play(pair()[0], *script).count(("E", [b"VERROR", b"C54000"])), 1)
