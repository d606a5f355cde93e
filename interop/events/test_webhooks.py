"""A webhook fits real senders. Their own libraries judge the checks that the guide prints."""

import base64
import gzip
import hmac
import json
import re
import time
from contextlib import closing
from datetime import UTC, datetime
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest
import standardwebhooks
import stripe
from health_view import doctor
from slack_sdk.signature import SignatureVerifier

from suitekit.processes import run
from suitekit.servers import MAINSTEM
from suitekit.web import fetch

GUIDE = Path(__file__).resolve().parents[2] / "docs/sql/webhook-signatures.md"
SECRET = "whsec_" + base64.b64encode(bytes(range(200, 232))).decode()
OTHER_SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()
HMAC = "hmac = SECRET 'env:SQL_SECRET_SHOP'"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
GZIP = {"Content-Encoding": "gzip"}


@pytest.fixture(scope="module")
def dev(start_dev):
    with pytest.MonkeyPatch.context() as patch:
        for name in ["STRIPE", "SLACK", "STANDARD", "SHOP"]:
            patch.setenv(f"SQL_SECRET_{name}", SECRET)
        started = start_dev()

    for statement in re.findall(
        r"^(?:> )?(CREATE SOURCE .*?;)$", GUIDE.read_text(), re.MULTILINE | re.DOTALL
    ):
        started.query(statement)
    return started


def post(dev, source, body, headers=None):
    content = body.encode() if isinstance(body, str) else body
    with closing(HTTPConnection(urlsplit(dev.addresses["sql"]).netloc, timeout=60)) as connection:
        connection.request("POST", f"/sources/{source}", content, headers or {})
        return connection.getresponse().status


class Stripe:
    body = '{"id": "evt_1",\n "name": "Zoë \\\\ 1"}'
    header = "Stripe-Signature"

    def sign(self, secrets, seconds):
        signed = [
            stripe.WebhookSignature.generate_signature_header(self.body, it, seconds)
            for it in secrets
        ]
        return {
            self.header: ",".join([f"t={seconds}", *(it.split(",")[1] for it in signed), "v0=00"])
        }

    def accepts(self, body, headers):
        try:
            stripe.WebhookSignature.verify_header(
                body, headers.get(self.header), SECRET, stripe.Webhook.DEFAULT_TOLERANCE
            )
        except stripe.SignatureVerificationError:
            return False
        return True


class Slack:
    body = "command=%2Fweather&text=Z%C3%BCrich+1"
    header = "X-Slack-Signature"

    def sign(self, secrets, seconds):
        signature = SignatureVerifier(secrets[0]).generate_signature(
            timestamp=str(seconds), body=self.body
        )
        return {self.header: signature, "X-Slack-Request-Timestamp": str(seconds)}

    def accepts(self, body, headers):
        return SignatureVerifier(SECRET).is_valid_request(body, headers)


class Standard:
    body = Stripe.body
    header = "webhook-signature"

    def sign(self, secrets, seconds):
        moment = datetime.fromtimestamp(seconds, UTC)
        signed = [standardwebhooks.Webhook(it).sign("msg_1", moment, self.body) for it in secrets]
        return {
            self.header: " ".join(signed),
            "webhook-id": "msg_1",
            "webhook-timestamp": str(seconds),
        }

    def accepts(self, body, headers):
        try:
            standardwebhooks.Webhook(SECRET).verify(body, headers)
        except standardwebhooks.WebhookVerificationError:
            return False
        return True


SENDERS = {"stripe": Stripe(), "slack": Slack(), "standard": Standard()}


def requests_of(sender):
    now = int(time.time())
    for secrets in [[SECRET], [OTHER_SECRET], [SECRET, OTHER_SECRET], [OTHER_SECRET, SECRET]]:
        for age in [0, 120, 310, -120, -600]:
            yield sender.body, sender.sign(secrets, now - age)

    good = sender.sign([SECRET], now)
    yield sender.body.replace("1", "2"), good
    yield sender.body + " ", good
    for old, new in [
        (str(now), str(now + 1)),
        (str(now), "soon"),
        ("msg_1", "msg_2"),
        ("v1", "v9"),
        ("v0", "v9"),
    ]:
        yield sender.body, {name: value.replace(old, new) for name, value in good.items()}
    for name, value in good.items():
        yield sender.body, {**good, name: value[:-8]}
        yield sender.body, {other: good[other] for other in good if other != name}


@pytest.mark.parametrize("name", SENDERS)
def test_a_check_agrees_with_the_senders_library(dev, name):
    sender = SENDERS[name]
    statuses = []
    for body, headers in requests_of(sender):
        statuses.append(post(dev, name, body, {**FORM, **headers}))
        assert statuses[-1] == (200 if sender.accepts(body, headers) else 401), (body, headers)

    assert set(statuses) == {200, 401}
    stored = dev.query(f"SELECT rowheaders::text FROM {name}")
    assert len(stored) == statuses.count(200)
    assert "signature" not in str(stored)


def test_an_export_keeps_the_checks(dev, tmp_path):
    url = ["--url", dev.addresses["sql"]]
    path = tmp_path / "hooks.sql"
    path.write_text(run(MAINSTEM, "sql", "export", *url))
    assert path.read_text().count("verify_hmac") >= len(SENDERS)
    assert SECRET not in path.read_text()
    run(MAINSTEM, "sql", "plan", path, "--check", *url)


@pytest.mark.parametrize(
    "check",
    [
        "true",
        "signature = encode(secret, 'hex')",
        "verify_hmac(body, secret, 'sha256', ARRAY[signature]) OR length(secret) > 5",
        "verify_hmac(body, sha256(secret), 'sha256', ARRAY[signature])",
        "verify_hmac(secret, secret, 'sha256', ARRAY[signature])",
    ],
)
def test_a_check_cannot_look_at_the_secret(dev, check):
    with pytest.raises(psycopg.Error, match="key of verify_hmac"):
        dev.query(f"CREATE SOURCE wrong FROM WEBHOOK ({HMAC}) CHECK ({check})")


@pytest.mark.parametrize("algorithm", ["sha1", "sha256", "sha384", "sha512"])
def test_verify_hmac_takes_both_encodings(dev, algorithm):
    digest = hmac.digest(b"key", b"data", algorithm)
    query = "SELECT verify_hmac('data', 'key', %s, ARRAY[NULL, %s])"
    for text, verdict in [
        (digest.hex(), True),
        (base64.b64encode(digest).decode(), True),
        (digest.hex()[:-2], False),
        ("", False),
    ]:
        assert dev.query(query, [algorithm, text]) == [(verdict,)]


def test_records_keep_headers_but_no_credentials(dev):
    dev.query(
        "CREATE SOURCE kept FROM WEBHOOK (token = SECRET 'env:SQL_SECRET_SHOP', header = 'X-Proof')"
    )
    harmless = {"x-github-event": "push", "idempotency-key": "7", "x-author": "ada"}
    copies = {"X-Proof": f"Bearer {SECRET}", "X-Copy": f"/?code={SECRET}"}
    private = [
        "X-Original-Uri",
        "Authorization",
        "Proxy-Authorization",
        "Cookie",
        "X-Hub-Signature",
        "X-Api-Key",
        "X-Gitlab-Token",
        "__value_schema_id",
    ]
    assert post(dev, "kept", "{}", {**harmless, **dict.fromkeys(private, "other"), **copies}) == 200
    assert post(dev, "kept", "{}", {**harmless, "X-Proof": SECRET, "X-Long": "x" * 17_000}) == 200

    expected = [(harmless,), ({**harmless, "mainstem.omitted.headers": "1"},)]
    for relation in ["kept", "topics.kept"]:
        assert dev.query(f"SELECT rowheaders FROM {relation} ORDER BY rowoffset") == expected


def test_the_id_of_a_delivery_removes_duplicates(dev):
    dev.query("""CREATE SOURCE once (n int,
        delivery text GENERATED ALWAYS AS (rowheaders ->> 'webhook-id') PRIMARY KEY) FROM WEBHOOK""")
    dev.query("CREATE MATERIALIZED VIEW total AS SELECT sum(n) FROM once")
    for delivery in "aba":
        assert post(dev, "once", '{"n": 1}', {"Webhook-Id": delivery}) == 200
    assert post(dev, "once", '{"n": 1}') == 400

    dev.query("FLUSH total")
    assert dev.query("TABLE once ORDER BY 2") == [(1, "a"), (1, "b")]
    assert dev.query("TABLE total") == [(2,)]


@pytest.mark.parametrize(
    ("body", "headers", "expected"),
    [
        ("a=1+%2B+%C3%A9&b=&a=2", FORM, {"a": ["1 + é", "2"], "b": ""}),
        ('{"a": "b=c&d"}', FORM, {"a": "b=c&d"}),
        ('"a=b"', FORM, "a=b"),
        ('{"a": "b=c"', FORM, 400),
        ("plain words", FORM, 400),
        ("a=%ff", FORM, 400),
        ("a=1", {}, 400),
        ("[1]", {"Content-Type": "text/plain; charset=UTF-8"}, [1]),
        ("[1]", {"Content-Type": "text/plain", "User-Agent": "Mozilla/5.0"}, 400),
        ("[1]", {"Content-Type": "text/plain", "Origin": "http://other.example"}, 403),
        ("a=1", {**FORM, "User-Agent": "Mozilla/5.0"}, 400),
        pytest.param(gzip.compress(b"a=1"), {**FORM, **GZIP}, {"a": "1"}, id="form in gzip"),
        pytest.param(gzip.compress(b"{}".ljust(100)), GZIP, {}, id="gzip at the limit"),
        pytest.param(gzip.compress(b"{}".ljust(101)), GZIP, 413, id="gzip beyond the limit"),
        pytest.param(gzip.compress(b"{}")[:-4], GZIP, 400, id="gzip cut short"),
        ("{}", GZIP, {}),
    ],
)
def test_a_body_is_json_or_a_form_and_may_be_compressed(dev, body, headers, expected):
    dev.query("CREATE SOURCE IF NOT EXISTS bodies FROM WEBHOOK (max_body_bytes = 100)")
    before = dev.query("TABLE bodies")
    is_refused = isinstance(expected, int)

    assert post(dev, "bodies", body, headers) == (expected if is_refused else 200)
    assert dev.query("TABLE bodies") == (before if is_refused else [*before, (expected,)])


def test_a_sink_passes_each_delivery_on_once(dev):
    dev.query("CREATE SOURCE repeated (n int) FROM WEBHOOK")
    dev.query("""CREATE SINK firsts
        FROM (SELECT DISTINCT ON (rowheaders ->> 'webhook-id') n FROM repeated)
        INTO KAFKA (topic = 'firsts')""")
    for number, delivery in enumerate("aba"):
        assert post(dev, "repeated", json.dumps({"n": number}), {"Webhook-Id": delivery}) == 200

    dev.query("FLUSH firsts")
    assert dev.query("SELECT n FROM topics.firsts ORDER BY n") == [(0,), (1,)]


def test_a_sink_passes_the_headers_of_a_request_only_if_it_names_them(dev):
    dev.query("CREATE SOURCE opened (page text) FROM WEBHOOK")
    dev.query("CREATE SINK pages FROM (SELECT page FROM opened) INTO KAFKA (topic = 'pages')")
    dev.query("""CREATE SINK traced FROM (SELECT page, rowheaders AS sent FROM opened)
        INTO KAFKA (topic = 'traced', headers = 'sent')""")
    assert post(dev, "opened", '{"page": "home"}', {"X-Forwarded-Email": "ada@example.com"}) == 200

    dev.query("FLUSH")
    email = "SELECT rowheaders ->> 'x-forwarded-email' FROM topics."
    assert dev.query(email + "pages") == [(None,)]
    assert dev.query(email + "traced") == [("ada@example.com",)]


def signed(body):
    return {"X-Hub-Signature-256": hmac.digest(SECRET.encode(), body, "sha256").hex()}


def test_a_sender_signs_before_or_after_it_compresses(dev):
    dev.query(f"CREATE SOURCE packed FROM WEBHOOK ({HMAC})")
    body = gzip.compress(b"{}")
    statuses = [post(dev, "packed", body, {**GZIP, **signed(it)}) for it in [b"{}", body, b"[]"]]
    assert statuses == [200, 200, 401]


def test_refusals_add_no_row_and_show_in_the_health_view(dev):
    dev.query(f"CREATE SOURCE strict (n int) FROM WEBHOOK ({HMAC})")
    body = json.dumps([{"n": 1}, {"n": "private"}]).encode()
    assert [post(dev, "strict", body, signed(it)) for it in [b"", b"", body]] == [401, 401, 400]
    assert dev.query("TABLE strict") == []

    report = doctor(dev)
    assert re.search(r"public.strict\W+has refused 2 requests with the status 401", report), report
    assert re.search(r"public.strict\W+has refused 1 request with the status 400", report)
    assert "private" not in report

    sample = 'mainstem_sql_webhook_refusals_total{source="public.strict",status="401"} 2'
    assert sample in fetch(dev.addresses["sql"] + "/metrics")
    assert "2 with the status 401" in str(dev.query("DESCRIBE strict EXTENDED"))
