"""Random indexes over columns of all types, and random queries that can use them."""

from dataclasses import dataclass
from random import Random

# Each type has values that are equal but written differently, or that lie at the edges of its keys.
TYPES = {
    "int2": ["-32768", "-1", "0", "255", "256"],
    "int8": ["-9223372036854775808", "-256", "0", "65535", "9223372036854775807"],
    "numeric": ["-10.5", "0", "1", "1.00", "1.01", "100"],
    "float4": ["-1.5", "0", "0.1", "3e38"],
    "float8": ["-Infinity", "-0", "0", "0.1", "Infinity", "NaN"],
    "bool": ["f", "t"],
    "text": ["", "a", "a\x01", "a ", "ab", "é"],
    "varchar(5)": ["", "a", "a ", "b"],
    "char(3)": ["", "a", "a\t", "a b", "ab"],
    "bytea": [r"\x", r"\x00", r"\x0000", r"\x01", r"\xff", r"\xffff"],
    "uuid": [digit * 32 for digit in "09aF"],
    "date": ["1969-12-31", "1970-01-01", "2026-02-28"],
    "time": ["00:00", "12:00:00.000001", "23:59:59"],
    "timestamp": ["1969-12-31 23:59", "2026-01-01", "2026-01-01 00:00:00.000001"],
    "timestamptz": ["1900-01-01", "2026-01-01 01:00+01", "2026-01-01", "2030-06-01"],
    "interval": ["-1 day", "24 hours", "1 day", "30 days", "1 month"],
    "jsonb": ["[]", "null", '"a"', "1", "1.0", "[1]", '{"a": 1}'],
    "int4[]": ["{}", "{1}", "{1,2}", "{1,NULL}", "{2}"],
}
REVERSED = {
    "ASC": "DESC",
    "DESC": "ASC",
    "NULLS FIRST": "DESC NULLS LAST",
    "DESC NULLS LAST": "NULLS FIRST",
}
INEQUALITIES = ["<", "<=", ">", ">="]


@dataclass(frozen=True)
class Column:
    name: str
    type: str
    values: list[str]

    def literal(self, value: str) -> str:
        return f"'{value}'::{self.type}"

    def chosen_by(self, number: str) -> str:
        """Returns an expression that turns a number into one of its values, or into NULL."""
        cases = " ".join(f"WHEN {n} THEN {self.literal(it)}" for n, it in enumerate(self.values))
        return f"(CASE {number} % {len(self.values) + 1} {cases} END)::{self.type}"


ID = Column("id", "int4", [str(it) for it in range(0, 200, 7)])
COLUMNS = [Column(f"c{n}", kind, values) for n, (kind, values) in enumerate(TYPES.items())]


@dataclass
class Index:
    """The key of a view, or one of its indexes. Rows of a view with the same `id` are equal."""

    view: str
    keys: list[tuple[Column, str]]

    def statement(self) -> str:
        keys = ", ".join(f"{column.name} {direction}" for column, direction in self.keys)
        return f"CREATE INDEX ON {self.view} ({keys})"


def random_index(random: Random, view: str, first: Column) -> Index:
    others = random.sample([it for it in [ID, *COLUMNS] if it != first], random.randrange(3))
    return Index(view, [(it, random.choice(list(REVERSED))) for it in [first, *others]])


class Generator:
    """Reads the view of an index as `a`, alone or for each row `o` of the view `typed`."""

    def __init__(self, random: Random, index: Index) -> None:
        self.random = random
        self.index = index
        self.is_joined = random.random() < 0.5

    def query(self) -> str:
        fixed = self.random.randrange(len(self.index.keys) + 1)
        view = f"{self.index.view} a"
        where = self.conditions(fixed)
        order = self.order(fixed)
        first = f"{order} LIMIT {self.random.randrange(1, 30)} OFFSET {self.random.randrange(3)}"
        rows = f"FROM {view} WHERE {where}"
        few = self.random.choice(["o.id = 7", "o.id < 9", "o.id % 5 = 0", "o.c0 = 0 AND o.c5"])

        alone = [
            f"SELECT a.* {rows}",
            f"SELECT a.id {rows} {order}",
            f"SELECT a.id {rows} {first}",
            f"SELECT {self.random.choice(['min', 'max'])}(a.id) {rows}",
            f"SELECT array_agg(id) FROM (SELECT a.id {rows} {order}) s",
            f"SELECT a.id, o.c0 FROM {view} LEFT JOIN typed o ON o.id = a.id + 1 WHERE {where} {first}",
        ]
        joined = [
            f"SELECT o.id, a.id FROM {view} JOIN typed o ON {where} WHERE {few}",
            f"SELECT o.id, a.id FROM typed o LEFT JOIN {view} ON {where} WHERE {few}",
            f"SELECT o.id, a.id FROM typed o FULL JOIN {view} ON a.id = o.id AND {where}",
            f"SELECT o.id, (SELECT sum(a.id) {rows}) FROM typed o WHERE {few}",
            f"SELECT o.id, (SELECT max(a.id) {rows}) FROM typed o WHERE {few}",
            f"SELECT o.id FROM typed o WHERE {few} AND NOT EXISTS (SELECT {rows})",
            f"SELECT o.id, s.id FROM typed o, LATERAL (SELECT a.id {rows} {first}) s WHERE {few}",
        ]
        return self.random.choice(joined if self.is_joined else alone)

    def conditions(self, fixed: int) -> str:
        columns = [column for column, _ in self.index.keys]
        parts = [self.equality(it) for it in columns[:fixed] if self.random.random() < 0.9]
        if rest := columns[fixed:]:
            parts += [self.inequality(rest) for _ in range(self.random.randrange(3))]
        if self.random.random() < 0.2:
            parts.append("a.id % 3 <> 0")
        self.random.shuffle(parts)
        return " AND ".join(parts) or "true"

    def equality(self, column: Column) -> str:
        own = f"a.{column.name}"
        forms = [
            *[f"{own} = {self.value(column)}"] * 4,
            f"{own} IS NULL",
            f"{own} IN ({self.value(column)}, {self.value(column)}, {self.value(column)})",
            f"({self.value(column)} = {own} OR {own} IS NULL)",
        ]
        if column.type == "bool":
            forms += [own, f"NOT {own}", f"{own} IS FALSE"]
        if not column.type.endswith("[]"):
            forms.append(f"{own} IN (SELECT {column.name} FROM typed WHERE id < 3)")
        return self.random.choice(forms)

    def inequality(self, columns: list[Column]) -> str:
        own = f"a.{columns[0].name}"
        operator = self.random.choice(INEQUALITIES)
        fields = [*columns, ID][: self.random.randrange(2, 4)]
        names = ", ".join(f"a.{it.name}" for it in fields)
        forms = [
            f"{own} {operator} {self.value(columns[0])}",
            f"{self.value(columns[0])} {operator} {own}",
            f"{own} BETWEEN {self.value(columns[0])} AND {self.value(columns[0])}",
            f"{own} IS NOT NULL",
            f"({names}) {operator} ({', '.join(map(self.value, fields))})",
        ]
        return self.random.choice(forms)

    def value(self, column: Column) -> str:
        if self.is_joined and self.random.random() < 0.7:
            return f"o.{column.name}"
        if self.random.random() < 0.05:
            return f"NULL::{column.type}"
        return column.literal(self.random.choice(column.values))

    def order(self, fixed: int) -> str:
        is_backward = self.random.random() < 0.5
        keys = []
        for column, direction in [*self.index.keys[self.random.randint(0, fixed) :], (ID, "ASC")]:
            fitting = REVERSED[direction] if is_backward else direction
            keys.append(f"a.{column.name} {self.random.choice([fitting] * 12 + list(REVERSED))}")
        return f"ORDER BY {', '.join(keys)}"
