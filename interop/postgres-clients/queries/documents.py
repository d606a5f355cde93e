"""Documents of `jsonb` whose text differs from what is kept: duplicate keys, escapes and numbers."""

from collections.abc import Iterator

VALID = [
    '{"a": 1, "b": 2, "a": {"a": [1], "a": [2, 3]}}',
    '{"": null, "": true, "aa": 1, "b": 2, "a": "x"}',
    r'{"\u0061": 1, "a": 2, "é": 3, "\u00e9": 4, "z": 5}',
    r'{"a": "\"\\\/\b\f\n\r\t\u0001", "b": "\ud83d\ude00"}',
    r'["\u00e9", "é", {"a": 1, "a": 1.0}]',
    "[-0, -0.00, 0e5, 1.0, 1.00, -0.05]",
    '{"a": 1e2, "b": 12.5E-1, "c": 5e-30, "d": 1e+60}',
    "[-170141183460469231731687303715884105728, 0.1234567890123456789012345678901234567890]",
]
INVALID = [r'"\u0000"', r'{"\u0000": 1}', "[01]", "[1.]", '{"a": 1,}']
EXPRESSIONS = [
    "j::text",
    "j -> 'a', j ->> 'a', j -> 0, j ->> -1, j #>> '{a,a,1}'",
    "j || j, j - 'a', jsonb_build_array(j, j -> 'a')",
    "j = j::text::jsonb, j @> j, j ? 'é', j < '[1, 2, 3]'",
]


def queries() -> Iterator[str]:
    for text in VALID:
        for expression in EXPRESSIONS:
            yield f"SELECT {expression} FROM (VALUES (jsonb '{text}')) documents (j)"
    for text in INVALID:
        yield f"SELECT jsonb '{text}'"
