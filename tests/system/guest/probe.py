"""Runs in the guest: writes blocks of a file past the page cache, reads each back, and reports how long that takes.

    probe.py FILE STOP-FILE

About once a second it prints the longest wait since its last line, in seconds. It ends when STOP-FILE exists.
"""

import mmap
import os
import sys
import time

BLOCK = 4096
BLOCKS = 16


def main(path: str, stop_file: str) -> None:
    file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_DIRECT)
    written, read = mmap.mmap(-1, BLOCK), mmap.mmap(-1, BLOCK)  # Direct I/O needs aligned memory.
    count = 0
    while not os.path.exists(stop_file):
        longest = 0.0
        for _ in range(10):
            count += 1
            written[:] = os.urandom(BLOCK)
            began = time.monotonic()
            os.pwrite(file, written, count % BLOCKS * BLOCK)
            os.preadv(file, [read], count % BLOCKS * BLOCK)
            longest = max(longest, time.monotonic() - began)
            if read[:] != written[:]:
                raise SystemExit(f"write {count} reads back differently")
            time.sleep(0.1)
        print(f"{longest:.2f}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
