"""Who may read what on a platform of `security init`, as the manual says it."""

from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import NamedTuple

EVERYBODY = "User:*"


class Acl(NamedTuple):
    permission: str
    principal: str
    operation: str
    pattern: str


@dataclass
class Relation:
    name: str
    kind: str
    owner: str
    # A plain view has inputs instead.
    topic: str | None = None
    inputs: list[Relation] = field(default_factory=list)
    grantees: set[str] = field(default_factory=set)

    def topics(self) -> set[str]:
        return {self.topic} if self.topic else set().union(*(it.topics() for it in self.inputs))


@dataclass
class Model:
    acls: set[Acl] = field(default_factory=set)
    memberships: set[tuple[str, str]] = field(default_factory=set)

    def principals(self, reader: str) -> set[str]:
        return {reader, EVERYBODY} | {group for user, group in self.memberships if user == reader}

    def permissions(self, reader: str, topic: str, operation: str = "read") -> set[str]:
        return {
            acl.permission
            for acl in self.acls
            if acl.principal in self.principals(reader)
            and acl.operation in (operation, "all")
            and fnmatchcase(topic, acl.pattern)
        }

    def allows(self, reader: str, topic: str, operation: str = "read") -> bool:
        is_reserved = topic.startswith("_confluent-ksql-")
        return not is_reserved and self.permissions(reader, topic, operation) == {"allow"}

    def may_lend(self, relation: Relation) -> bool:
        return all(
            self.allows(relation.owner, topic, operation)
            for topic in relation.topics()
            for operation in ("read", "alter")
        )

    def is_granted(self, reader: str, relation: Relation) -> bool:
        is_denied = any("deny" in self.permissions(reader, it) for it in relation.topics())
        is_grantee = bool(relation.grantees & self.principals(reader))
        return is_grantee and not is_denied and self.may_lend(relation)

    def reads(self, reader: str, relation: Relation) -> bool:
        if self.is_granted(reader, relation):
            return True
        if relation.topic:
            return self.allows(reader, relation.topic)
        return all(self.reads(reader, it) for it in relation.inputs)

    def materializes(self, reader: str, relation: Relation) -> bool:
        """A grant on a plain view does not count for a materialized one."""
        if relation.topic:
            return self.reads(reader, relation)
        return all(self.materializes(reader, it) for it in relation.inputs)
