#!/usr/bin/env python3
"""Runs inside a guest, and uses a mounted share as programs do that rely on locks.

    share_user.py FOLDER NAME [FOLDER-OF-NFS-3]

Each kind of work has a thread, and prints a line for each round: its kind, then `ok` with the seconds since its last
round, or `error` with the reason. `count` and `table` work on files that other guests use too, and rest while
/run/rest exists. Nobody else wants the files of the other kinds. All end when /run/stop exists.
"""

import contextlib
import fcntl
import functools
import os
import sqlite3
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

COMMON = "count", "table"
PAUSE = 0.5  # seconds
PATIENCE = 3600  # seconds


def count(folder: Path) -> None:
    with open(folder / "count", "r+b", buffering=0) as file:
        while True:  # Linux itself would ask again only after up to 30 s.
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            time.sleep(0.2)
        os.pwrite(file.fileno(), b"%09d\n" % (int(file.read()) + 1), 0)
        os.fsync(file.fileno())


def insert(database: Path, name: str) -> None:
    with contextlib.closing(sqlite3.connect(database, timeout=PATIENCE, isolation_level=None)) as connection:
        connection.execute("begin immediate")
        connection.execute("create table if not exists rounds (number integer unique, name text)")
        connection.execute("insert into rounds select count(*) + 1, ? from rounds", [name])
        connection.execute("commit")


def rewrite(file: int) -> None:
    """Reads back what the server has. Linux answers EIO or EBADF if the file's lock or the file itself was lost."""
    content = os.urandom(100)
    os.pwrite(file, content, 0)
    os.fsync(file)
    os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    if os.pread(file, 200, 0) != content:
        raise OSError("other bytes were read than written")


def repeat(kind: str, work: Callable[[], None]) -> None:
    def tell(text: str) -> None:
        os.write(1, f"{kind} {text}\n".encode())

    last = time.monotonic()
    while not os.path.exists("/run/stop"):
        if kind in COMMON and os.path.exists("/run/rest"):
            Path(f"/run/{kind}-rests").touch()
            last = time.monotonic()
        else:
            try:
                work()
                tell(f"ok {time.monotonic() - last:.1f}")
                last = time.monotonic()
            except (OSError, ValueError, sqlite3.Error) as error:
                tell(f"error {error!r}")
        time.sleep(PAUSE)


def main(folder: Path, name: str, old: Path | None) -> None:
    def create(path: Path) -> int:
        return os.open(path, os.O_RDWR | os.O_CREAT, 0o666)

    held, removed = create(folder / f"{name}.held"), create(folder / f"{name}.removed")
    fcntl.flock(held, fcntl.LOCK_EX)
    os.unlink(folder / f"{name}.removed")
    works = {
        "count": functools.partial(count, folder),
        "table": functools.partial(insert, folder / "common.db", name),
        "own-table": functools.partial(insert, folder / f"{name}.db", name),
        "held": functools.partial(rewrite, held),
        "removed": functools.partial(rewrite, removed),
    }
    if old:
        works["nfs-3"] = functools.partial(rewrite, create(old / f"{name}.old"))
    threads = [threading.Thread(target=repeat, args=work) for work in works.items()]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3]) if sys.argv[3:] else None)
