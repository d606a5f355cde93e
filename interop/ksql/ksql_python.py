"""ksql-python-ng, over HTTP/1.1 and HTTP/2. Its argument is the server's address."""

import json
import sys

from ksql import KSQLAPI
from ksql.errors import KSQLError

client = KSQLAPI(sys.argv[1])
assert client.get_ksql_version()
assert client.get_properties()
client.ksql(
    "CREATE STREAM python (id INT KEY, text STRING)"
    " WITH (KAFKA_TOPIC='python', PARTITIONS=1, VALUE_FORMAT='JSON');"
)
client.create_stream_as("python_b", ["id", "text"], "python", "python_b", conditions="text = 'b'")
acks = client.inserts_stream("python", [{"id": 1, "text": "a"}, {"id": 2, "text": "b"}])
assert [ack["status"] for ack in acks] == ["ok", "ok"], acks

earliest = {"ksql.streams.auto.offset.reset": "earliest"}
query = "SELECT * FROM python EMIT CHANGES LIMIT 2;"
rows = list(client.query(query, stream_properties=earliest, use_http2=True, parse=True))
assert rows == [{"ID": 1, "TEXT": "a"}, {"ID": 2, "TEXT": "b"}], rows
answer = json.loads(
    "".join(
        client.query("SELECT * FROM python_b EMIT CHANGES LIMIT 1;", stream_properties=earliest)
    )
)
assert answer[1]["row"]["columns"] == [2, "b"], answer

endless = client.query(
    "SELECT * FROM python EMIT CHANGES;", stream_properties=earliest, use_http2=True
)
header = json.loads(next(endless))
assert client.close_query(header["queryId"])
list(endless)  # Without an end, this would wait for ever.

try:
    client.ksql("DROP STREAM nothing;")
except KSQLError as error:
    assert error.error_code == 40001, error.msg
else:
    raise AssertionError("a statement without a meaning was accepted")
