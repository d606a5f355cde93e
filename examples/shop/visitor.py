"""Writes a click, and reads the clicks that the group `readers` has not read yet.

This is an ordinary Kafka program. It needs `pip install confluent-kafka`.
"""

import json
import os

from confluent_kafka import Consumer, Producer

TIMEOUT_S = 30

cluster = {"bootstrap.servers": os.environ.get("BOOTSTRAP", "localhost:9092")}

producer = Producer(cluster)
producer.produce("clicks", json.dumps({"page": "cart", "ms": 95}))
if producer.flush(TIMEOUT_S) > 0:
    raise SystemExit(f"no broker at {cluster['bootstrap.servers']}")

consumer = Consumer({**cluster, "group.id": "readers", "auto.offset.reset": "earliest"})
consumer.subscribe(["clicks"])

# The first record waits until the consumer has joined its group. A pause after that is the end.
record = consumer.poll(TIMEOUT_S)
while record is not None:
    if record.error():
        raise SystemExit(record.error())
    click = json.loads(record.value())
    print(f"{click['page']} took {click['ms']} ms")
    record = consumer.poll(1)

# This commits the offset, so the next run goes on from here.
consumer.close()
