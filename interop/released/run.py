"""run.py BINARY RELEASE PART

Runs one part of the program that comes with the released data. PYTHONPATH has its folder.
"""

import sys
import tarfile

import check
import same_bytes

from suitekit.ports import free_ports


def main(binary: str, release: str, part: str) -> None:
    # The program's own ports are not reserved, so parts that run side by side could get the same.
    check.free_ports = free_ports
    check.BINARY = binary
    # Python's default filter would drop the permissions with which the release made its folders.
    tarfile.TarFile.extraction_filter = staticmethod(tarfile.fully_trusted_filter)

    if part in same_bytes.PARTS:
        check.PARTS[part] = same_bytes.check_part

    check.check_release(release, [part])
    if check.WRONG:
        sys.exit(f"wrong: {', '.join(check.WRONG)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
