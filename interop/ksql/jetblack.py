"""The client of jetblack-ksql-dbapi, which speaks HTTP/2. Its argument is the server's address."""

import asyncio
import sys

from jetblack_ksql_dbapi import AsyncKsqlDbClient


async def main(url):
    client = AsyncKsqlDbClient(url)
    assert (await client.info())["KsqlServerInfo"]["serverStatus"] == "RUNNING"
    assert (await client.healthcheck())["isHealthy"]
    created = await client.ksql(
        "CREATE STREAM jetblack (id INT KEY, text STRING)"
        " WITH (KAFKA_TOPIC='jetblack', PARTITIONS=1, VALUE_FORMAT='JSON');"
    )
    assert created[0]["commandStatus"]["status"] == "SUCCESS", created

    rows = [{"id": 1, "text": "a"}, {"id": 2, "text": "b"}]
    acks = [ack async for ack in client.inserts_stream("jetblack", rows)]
    assert [ack["status"] for ack in acks] == ["ok", "ok"], acks
    properties = {"auto.offset.reset": "earliest"}
    query = "SELECT * FROM jetblack EMIT CHANGES LIMIT 2;"
    found = [row async for row in client.query_stream(query, properties=properties)]
    assert found == [{"ID": 1, "TEXT": "a"}, {"ID": 2, "TEXT": "b"}], found

    try:
        await client.ksql("DROP STREAM nothing;")
    except Exception as error:  # noqa: BLE001 - the next line checks which error it is
        assert error.error_code == 40001, error
    else:
        raise AssertionError("a statement without a meaning was accepted")
    await client.close()


asyncio.run(main(sys.argv[1]))
