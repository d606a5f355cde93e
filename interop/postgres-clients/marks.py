"""Finds a marked value in files, also inside compressed data.

A mark is random text, which LZ4 stores as it is, however often it is applied. Only zstd must be
decompressed. A block can end within a mark, so either half counts.
"""

import contextlib
import ctypes
import re
import secrets
from collections.abc import Iterator
from pathlib import Path

ZSTD_MAGIC = re.compile(re.escape(b"\x28\xb5\x2f\xfd"))
MAX_FRAME_BYTES = 16 << 20

zstd = ctypes.CDLL("libzstd.so.1")
zstd.ZSTD_findFrameCompressedSize.argtypes = [ctypes.c_char_p, ctypes.c_size_t]
zstd.ZSTD_findFrameCompressedSize.restype = ctypes.c_ssize_t
zstd.ZSTD_decompress.argtypes = [ctypes.c_char_p, ctypes.c_size_t] * 2
zstd.ZSTD_decompress.restype = ctypes.c_ssize_t
buffer = ctypes.create_string_buffer(MAX_FRAME_BYTES)


def new_mark() -> str:
    return secrets.token_urlsafe(18)


def contents(data: bytes) -> Iterator[bytes]:
    """Yields some bytes, and what each frame of zstd among them has."""
    yield data
    for match in ZSTD_MAGIC.finditer(data):
        rest = data[match.start() : match.start() + MAX_FRAME_BYTES]
        length = max(zstd.ZSTD_findFrameCompressedSize(rest, len(rest)), 0)
        size = zstd.ZSTD_decompress(buffer, MAX_FRAME_BYTES, rest, length)
        yield ctypes.string_at(buffer, max(size, 0))


def files_with(folder: Path, *marks: str) -> set[str]:
    halves = [half.encode() for it in marks for half in (it[:12], it[12:])]
    found = set()
    for path in folder.rglob("*"):
        # The servers go on deleting files.
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            data = path.read_bytes()
            if any(half in content for content in contents(data) for half in halves):
                found.add(str(path.relative_to(folder)))
    return found
