"""Changes users, groups, ACLs, views and grants at random, and then reads at every entrance."""

import random
import time
from collections import defaultdict
from collections.abc import Callable

import entrances
from company import MARK, Company
from model import EVERYBODY, Acl, Model, Relation

ROUNDS = 5
CHANGES_PER_ROUND = 12
# Ports remember rights for ten seconds, and this platform's brokers a login for four.
DELAY_S = 15

ACCOUNTS = ["ada", "bob"]
PEOPLE = ["cy", "dee"]
USERS = ACCOUNTS + PEOPLE
GROUPS = ["red", "blue"]
READERS = [f"User:{it}" for it in USERS] + [f"Group:{it}" for it in GROUPS]
TEAM = "Group:hr"
# Each topic, and the other topics with its rows.
COPIES = {"hr-staff": {"hr-latest"}, "hr-events": set(), "hr-latest": set()}


def role(principal: str) -> str:
    return "PUBLIC" if principal == EVERYBODY else f'"{principal}"'


class World:
    """Makes each change on the platform and in the model."""

    def __init__(self, company: Company, dice: random.Random) -> None:
        self.company = company
        self.dice = dice
        self.model = Model({Acl("allow", TEAM, "all", "hr-*")})
        self.outcomes: dict[str, set[bool]] = defaultdict(set)
        self.mistakes: list[str] = []
        self.relations = [
            Relation("hr.staff", "table", TEAM, "hr-staff"),
            Relation("hr.events", "source", TEAM, "hr-events"),
            Relation("hr.latest", "materialized", TEAM, "hr-latest"),
        ]

        company.add_team("hr")
        company.command("topic create hr-events")
        company.command("produce hr-events", f'{{"id": 1, "note": "{MARK}"}}\n')
        for statement in [
            "CREATE TABLE hr.staff (id int PRIMARY KEY, note text)",
            f"INSERT INTO hr.staff VALUES (1, '{MARK}')",
            "CREATE SOURCE hr.events (id int, note text) FROM KAFKA",
            "CREATE MATERIALIZED VIEW hr.latest AS SELECT id, max(note) AS note FROM hr.staff GROUP BY id",
        ]:
            company.sql("hr", statement)

        for user in USERS:
            (company.add_user if user in ACCOUNTS else company.add_person)(user)
            company.command(f"acl grant {user} owner --prefix {user}-")
            company.sql(user, f"CREATE SCHEMA {user}")

    def change(self) -> None:
        weights = {
            self.add_acl: 4,
            self.remove_acl: 2,
            self.toggle_membership: 4,
            self.toggle_grant: 7,
            self.hand_over: 1,
            self.replace_user: 1,
        }
        self.dice.choices(list(weights), list(weights.values()))[0]()

    def add_acl(self) -> None:
        choose = self.dice.choice
        acl = Acl(
            choose(["allow", "deny"]),
            choose(READERS),
            choose(["read", "all"]),
            choose([*COPIES, "hr-*", "*"]),
        )
        self.company.command(
            f"acl {acl.permission} {acl.principal} {acl.operation} --topic {acl.pattern}"
        )
        self.model.acls.add(acl)

    def remove_acl(self) -> None:
        if removable := sorted(it for it in self.model.acls if it.principal != TEAM):
            acl = self.dice.choice(removable)
            flag = "--deny" if acl.permission == "deny" else ""
            self.company.command(
                f"acl delete {acl.principal} {acl.operation} --topic {acl.pattern} {flag}"
            )
            self.model.acls.remove(acl)

    def toggle_membership(self) -> None:
        user = self.dice.choice(USERS)
        group = self.dice.choice([*GROUPS, "hr"])
        membership = (f"User:{user}", f"Group:{group}")
        self.model.memberships ^= {membership}
        self.company.set_member(user, group, membership in self.model.memberships)

    def toggle_grant(self) -> None:
        relation = self.dice.choice(self.relations)
        grantee = self.dice.choice([*READERS, EVERYBODY, *sorted(relation.grantees)])
        if grantee in relation.grantees:
            self.company.sql("admin", f"REVOKE SELECT ON {relation.name} FROM {role(grantee)}")
        else:
            # Only the team is sure to have the rights that a new grant needs.
            owner = relation.owner
            self.set_owner(relation, TEAM)
            self.company.sql("hr", f"GRANT SELECT ON {relation.name} TO {role(grantee)}")
            self.set_owner(relation, owner)
        relation.grantees ^= {grantee}

    def set_owner(self, relation: Relation, owner: str) -> None:
        if owner != relation.owner:
            self.company.sql("admin", f"ALTER VIEW {relation.name} OWNER TO {role(owner)}")
            relation.owner = owner

    def hand_over(self) -> None:
        view = self.dice.choice([it for it in self.relations if it.kind == "view"])
        self.set_owner(view, self.dice.choice([TEAM, *READERS]))

    def add_view(self) -> None:
        inputs = self.dice.sample(self.relations, self.dice.randint(1, 2))
        view = Relation(f"hr.view{len(self.relations)}", "view", TEAM, inputs=inputs)
        query = " UNION ALL ".join(f"SELECT id, note FROM {it.name}" for it in inputs)
        self.company.sql("hr", f"CREATE VIEW {view.name} AS {query}")
        self.relations.append(view)

    def replace_user(self) -> None:
        """The name keeps its ACLs, and loses its grants."""
        user = self.dice.choice(ACCOUNTS)
        self.company.command(f"user delete {user}")
        self.company.add_user(user)
        for relation in self.relations:
            relation.grantees.discard(f"User:{user}")

    def expect(self, expected: bool, entrance: Callable[..., bool], user: str, name: str) -> None:
        self.outcomes[entrance.__name__].add(expected)
        if entrance(self.company, user, name) != expected:
            self.mistakes.append(f"{entrance.__name__}: {user} on {name} should be {expected}")

    def read_everything(self, user: str, internal_topics: list[str]) -> None:
        reader = f"User:{user}"
        for relation in self.relations:
            for entrance in entrances.OF_RELATIONS[relation.kind]:
                self.expect(self.model.reads(reader, relation), entrance, user, relation.name)

        # A grant gives no history.
        for topic in COPIES:
            for entrance in entrances.OF_TOPICS:
                self.expect(self.model.allows(reader, topic), entrance, user, topic)
        self.expect(self.model.allows(reader, "hr-latest"), entrances.push_query, user, "hr.latest")
        self.expect(False, Company.consumes, user, self.dice.choice(internal_topics))

        relation = self.dice.choice(
            [it for it in self.relations if it.kind in ("table", "materialized")]
        )
        self.expect(self.model.reads(reader, relation), entrances.sink, user, relation.name)

        relation = self.dice.choice(self.relations)
        expected = self.model.materializes(reader, relation)
        self.expect(expected, entrances.materialize, user, relation.name)

    def compare_with_who(self, topic: str) -> None:
        topics = {topic} | COPIES[topic]
        expected = set()
        for user in USERS:
            reader = f"User:{user}"
            expected |= {(reader, it) for it in topics if self.model.allows(reader, it)}
            expected |= {
                (reader, it.name)
                for it in self.relations
                if it.topics() & topics and self.model.is_granted(reader, it)
            }

        rows = self.company.who(topic, "--all")
        listed = {
            (it["principal"], it["object"])
            for it in rows
            if it["principal"].removeprefix("User:") in USERS
        }
        if listed != expected:
            self.mistakes.append(
                f"acl who {topic}: too many {listed - expected}, missing {expected - listed}"
            )


def test_every_entrance_equals_the_model_and_acl_who(company: Company, dice: random.Random) -> None:
    world = World(company, dice)
    copies = {it["object"] for it in company.who("hr-staff", "--all")}
    internal_topics = sorted(it for it in copies if it.startswith("_"))

    # It goes on until each entrance has both given and refused rows.
    rounds = 0
    while rounds < ROUNDS or any(len(it) < 2 for it in world.outcomes.values()):
        rounds += 1
        world.add_view()
        for _ in range(CHANGES_PER_ROUND):
            world.change()
        time.sleep(DELAY_S)

        for user in USERS:
            world.read_everything(user, internal_topics)
        for topic in COPIES:
            world.compare_with_who(topic)
        assert not world.mistakes, (
            f"{world.mistakes} in round {rounds}: {world.model} {world.relations}"
        )
