"""A thousand classic groups on one thread, where librdkafka would need fifteen threads for each.

Each group has one member with a connection of its own. It sends heartbeats and commits rising
offsets of one partition. It reads no records.
"""

import asyncio
import random
import struct
import threading

from wire import Connection, RefusedError, connect, encode

# API keys, with the oldest versions that Kafka 4 has.
OFFSET_COMMIT, FIND_COORDINATOR = (8, 2), (10, 0)
JOIN_GROUP, HEARTBEAT, SYNC_GROUP = (11, 2), (12, 0), (14, 0)
# ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID and REBALANCE_IN_PROGRESS
MUST_JOIN = {22, 25, 27}
SESSION_TIMEOUT_MS = 45_000
COMMIT_INTERVAL_S = 5


class Member:
    def __init__(self, group: str, topic: str) -> None:
        self.group, self.topic = group, topic
        # Its generation and member id, while it is in the group.
        self.identity: tuple[int, str] | None = None
        self.joins = 0
        self.committed = 0

    async def run(self, ports: list[int]) -> None:
        await asyncio.sleep(random.uniform(0, COMMIT_INTERVAL_S))
        while True:
            try:
                port = await self.find_coordinator(random.choice(ports))
                with await connect(port) as coordinator:
                    self.identity = self.identity or await self.join(coordinator)
                    await self.keep_committing(coordinator)
            except RefusedError as error:
                if error.args[0] in MUST_JOIN:
                    self.identity = None
            except OSError, EOFError:
                pass
            await asyncio.sleep(1)

    async def find_coordinator(self, port: int) -> int:
        with await connect(port) as broker:
            await broker.ask(FIND_COORDINATOR, self.group)
            broker.check_error()
            _node, _host = broker.number(), broker.text()
            return broker.number()

    async def join(self, coordinator: Connection) -> tuple[int, str]:
        version, no_user_data = b"\0\0", -1
        subscription = encode(version, 1, self.topic, no_user_data)
        protocols = encode(1, "range", len(subscription), subscription)
        timeouts = encode(SESSION_TIMEOUT_MS, SESSION_TIMEOUT_MS)
        await coordinator.ask(JOIN_GROUP, self.group, timeouts, "", "consumer", protocols)
        _throttle_time = coordinator.number()
        coordinator.check_error()
        generation = coordinator.number()
        _protocol, _leader, member = coordinator.text(), coordinator.text(), coordinator.text()

        assignment = encode(version, self.first_partition(), no_user_data)
        assignments = encode(1, member, len(assignment), assignment)
        await coordinator.ask(SYNC_GROUP, self.group, generation, member, assignments)
        coordinator.check_error()
        self.joins += 1
        return generation, member

    async def keep_committing(self, coordinator: Connection) -> None:
        default_retention = struct.pack(">q", -1)
        while True:
            await coordinator.ask(HEARTBEAT, self.group, *self.identity)
            coordinator.check_error()

            offsets = encode(self.first_partition(), struct.pack(">q", self.committed + 1), "")
            await coordinator.ask(
                OFFSET_COMMIT, self.group, *self.identity, default_retention, offsets
            )
            coordinator.take(len(self.first_partition()))
            coordinator.check_error()
            self.committed += 1
            await asyncio.sleep(COMMIT_INTERVAL_S)

    def first_partition(self) -> bytes:
        """Returns a list of one topic, with a list of its partition 0."""
        return encode(1, self.topic, 1, 0)


def start_members(members: list[Member], ports: list[int]) -> None:
    """Runs them until the process ends."""

    async def run_all() -> None:
        await asyncio.gather(*(member.run(ports) for member in members))

    threading.Thread(target=asyncio.run, args=[run_all()], daemon=True).start()
