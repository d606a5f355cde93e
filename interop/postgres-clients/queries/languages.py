"""Random calls of the functions whose arguments have a language: paths, templates, patterns."""

import json
from random import Random

SCALARS = [None, True, False, 0, 1, 2, -1.5, "a", "Ab\nc", "1e1", ""]
ACCESSORS = (
    '.a .a .b ."b" .* [*] [*] [0] [last] [1,0] .** .**{1} .**{last} '
    ".type() .size() .double() .abs() .floor() .ceiling()"
)
TEMPLATES = "9999 999.99 9G999D99 FM9,999.00 S9999D9 9999D9S 9999MI SG999 9999PR L9999D99 $999 99-9"


def document(rng: Random, depth: int = 3) -> object:
    if depth == 0 or rng.random() < 0.25:
        return rng.choice(SCALARS)
    members = {key: document(rng, depth - 1) for key in rng.sample("abc", rng.randint(0, 3))}
    return rng.choice([members, list(members.values())])


def path(rng: Random, start: str, depth: int) -> str:
    text = start
    if depth > 0 and rng.random() < 0.2:
        inner = path(rng, start, depth - 1)
        text = rng.choice([f"(-{inner})", f"({inner} {rng.choice('+-*/%')} 2 * $n)"])
    for _ in range(rng.randint(0, 2)):
        if depth > 0 and rng.random() < 0.3:
            text += f" ? ({predicate(rng, '@', depth - 1)})"
        else:
            text += rng.choice([*ACCESSORS.split(), "[$n to last]", "[last - 1.5]"])
    return text


def predicate(rng: Random, start: str, depth: int) -> str:
    if depth > 0 and rng.random() < 0.4:
        form = rng.choice(["{} && {}", "{} || {}", "!({})", "({}) is unknown"])
        return form.format(predicate(rng, start, depth - 1), predicate(rng, start, depth - 1))

    left = path(rng, start, depth)
    right = rng.choice([json.dumps(rng.choice(SCALARS)), path(rng, "$", 0)])
    flags = "".join(rng.sample("ismq", rng.randint(0, 2)))
    return rng.choice(
        [
            *(f"{left} {it} {right}" for it in ["==", "!=", "<", ">="]),
            f"exists({left})",
            f'{left} starts with "\\u0041"',
            f'{left} like_regex "{rng.choice(["^a", "b.c", "^c", "b"])}" flag "{flags}"',
        ]
    )


def json_path(rng: Random) -> str:
    target = f"jsonb '{json.dumps(document(rng))}'"
    text = rng.choice(["", "lax ", "strict "]) + rng.choice([path, path, predicate])(rng, "$", 2)
    name = rng.choice(["@?", "@@", "exists", "match", "query", "query_array", "query_first"])
    if name.startswith("@"):
        return f"{target} {name} '{text}'::jsonpath"
    return f"""jsonb_path_{name}({target}, '{text}', '{{"n": 1}}', {rng.random() < 0.3})"""


def insertion(rng: Random) -> str:
    keys = ",".join(rng.choices(["a", "0", "1", "-1", "7", "-7"], k=rng.randint(0, 2)))
    return f"jsonb_insert('{json.dumps(document(rng))}', '{{{keys}}}', '9', {rng.random() < 0.5})"


def number(rng: Random) -> str:
    text = "".join(rng.choices("0112345678.,-+ <$€", k=rng.randint(1, 7)))
    return f"to_number('{text}', '{rng.choice(TEMPLATES.split())}')"


def search(rng: Random) -> str:
    text = "".join(rng.choices("aabAé\n", k=rng.randint(0, 8)))
    pattern = rng.choice(["a", "a*", "(a)(b)?", "^.", ".$", "[^a]+", ""])
    start, count, group = rng.randint(1, 5), rng.choice([0, 1, 1, 2, 3]), rng.randint(0, 2)
    flags = repr(rng.choice("cinpwqg"))
    name, options = rng.choice(
        [
            ("count", [start, flags]),
            ("substr", [start, count, flags, group]),
            ("instr", [start, count, rng.randint(0, 1), flags, group]),
            ("replace", [r"'<\&>'", start, count, flags]),
        ]
    )
    given = ", ".join(map(str, options[: rng.randint(1, len(options))]))
    return f"regexp_{name}('{text}', '{pattern}', {given})"


def query(rng: Random) -> str:
    return "SELECT " + rng.choice([json_path, json_path, json_path, insertion, number, search])(rng)
