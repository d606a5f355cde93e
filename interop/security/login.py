"""Clients for Python with TLS and SASL. The first argument names the library.

dev/harness/src/interop/security.rs says what the other arguments and the output are.
"""

import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import confluent_kafka
import kafka
from kafka.net.sasl.oauth import AbstractTokenProvider

VALUE = b"x" * 100_000


class Login(NamedTuple):
    """How to connect, and what to do then."""

    address: str
    protocol: str
    mechanism: str
    user: str
    secret: str
    topic: str
    pause_ms: str


class FixedToken(AbstractTokenProvider):
    """Always provides the same token."""

    def __init__(self, value: str) -> None:
        """Keep the token."""
        super().__init__()
        self.value = value

    def token(self) -> str:
        """Return the token."""
        return self.value


def with_confluent_kafka(folder: str, login: Login) -> list[bytes]:
    """Write two records with librdkafka, and return what is read."""
    settings: dict[str, Any] = {
        "bootstrap.servers": login.address,
        "security.protocol": login.protocol,
        "ssl.ca.location": f"{folder}/ca.pem",
    }
    if login.mechanism == "CERTIFICATE":
        settings["ssl.certificate.location"] = f"{folder}/{login.user}.pem"
        settings["ssl.key.location"] = f"{folder}/{login.user}.key"
    elif login.mechanism == "OAUTHBEARER":
        settings["sasl.mechanism"] = login.mechanism
        settings["oauth_cb"] = lambda _: (login.secret, time.time() + 600)
    elif login.mechanism:
        settings["sasl.mechanism"] = login.mechanism
        settings["sasl.username"] = login.user
        settings["sasl.password"] = login.secret
    errors: list[confluent_kafka.KafkaError] = []
    producer = confluent_kafka.Producer({**settings, "error_cb": errors.append})
    for pause_ms in (0, int(login.pause_ms)):
        time.sleep(pause_ms / 1000)
        producer.produce(login.topic, VALUE, partition=0)
        while producer.flush(0.1) > 0:
            if errors:
                raise confluent_kafka.KafkaException(errors[0])
    consumer = confluent_kafka.Consumer({**settings, "group.id": "python"})
    consumer.assign([confluent_kafka.TopicPartition(login.topic, 0, 0)])
    values = [message.value() for message in consumer.consume(2, 30)]
    consumer.close()
    return values


def with_kafka_python(folder: str, login: Login) -> list[bytes]:
    """Write two records with kafka-python, and return what is read."""
    settings: dict[str, Any] = {
        "bootstrap_servers": login.address,
        "security_protocol": login.protocol,
        "ssl_cafile": f"{folder}/ca.pem",
    }
    if login.mechanism == "CERTIFICATE":
        settings["ssl_certfile"] = f"{folder}/{login.user}.pem"
        settings["ssl_keyfile"] = f"{folder}/{login.user}.key"
    elif login.mechanism:
        settings["sasl_mechanism"] = login.mechanism
        settings["sasl_plain_username"] = login.user
        settings["sasl_plain_password"] = login.secret
        settings["sasl_oauth_token_provider"] = FixedToken(login.secret)
    producer = kafka.KafkaProducer(**settings)
    for pause_ms in (0, int(login.pause_ms)):
        time.sleep(pause_ms / 1000)
        producer.send(login.topic, VALUE, partition=0).get(30)
    producer.close()
    consumer = kafka.KafkaConsumer(**settings, auto_offset_reset="earliest")
    consumer.assign([kafka.TopicPartition(login.topic, 0)])
    values = [next(consumer).value for _ in range(2)]
    consumer.close()
    return values


LIBRARIES: dict[str, Callable[[str, Login], list[bytes]]] = {
    "confluent-kafka": with_confluent_kafka,
    "kafka-python": with_kafka_python,
}


def outcome(library: str, folder: str, login: Login) -> str:
    """Return the line for one login."""
    try:
        values = LIBRARIES[library](folder, login)
    except (confluent_kafka.KafkaException, kafka.errors.KafkaError) as error:
        is_refused = "authentication" in repr(error).lower()
        return f"{'refused' if is_refused else 'failed'}: {error!r}"
    return "ok" if values == [VALUE, VALUE] else "failed: the values have changed"


def main() -> None:
    """Try each login of the command line."""
    library, folder, *logins = sys.argv[1:]
    for text in logins:
        sys.stdout.write(outcome(library, folder, Login(*text.split(","))) + "\n")


if __name__ == "__main__":
    main()
