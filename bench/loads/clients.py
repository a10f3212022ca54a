"""The programs that load a volume for bench/run: fio, and bench/ring-load.c for vhost-user-blk."""
import dataclasses
import functools
import json
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from . import kit


@dataclasses.dataclass(frozen=True)
class Pattern:
    """Requests to a range of a volume. Each pass over the range takes every block once."""

    kind: str  # read, write, randread, randwrite, or randrw with 70 % reads
    block: int  # bytes
    depth: int
    seconds: int  # 0 for one pass
    within: range  # bytes


@dataclasses.dataclass(frozen=True)
class Result:
    operations: int
    rate: float
    mb_s: float
    p99_ms: float


class Client:
    """A program, and the volume that it loads."""

    def command(self, pattern: Pattern) -> list[str]:
        raise NotImplementedError

    def parse(self, output: str) -> Result:
        raise NotImplementedError

    def start(self, pattern: Pattern) -> subprocess.Popen:
        return subprocess.Popen(self.command(pattern), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def finish(self, process: subprocess.Popen) -> Result:
        output, errors = process.communicate()
        if process.returncode:
            raise SystemExit(f"{shlex.join(process.args)} failed: {errors.strip() or output.strip()}")
        return self.parse(output)

    def run(self, pattern: Pattern) -> Result:
        return self.finish(self.start(pattern))


class Fio(Client):
    def __init__(self, *options: str) -> None:
        self.options = options

    def command(self, pattern: Pattern) -> list[str]:
        return [
            *("fio", "--name=load", "--output-format=json", "--randrepeat=0", "--percentile_list=99", *self.options),
            *(f"--rw={pattern.kind}", f"--bs={pattern.block}", f"--iodepth={pattern.depth}", "--rwmixread=70"),
            *(f"--offset={pattern.within.start}", f"--size={len(pattern.within)}"),
            *(["--time_based", f"--runtime={pattern.seconds}"] if pattern.seconds else ["--refill_buffers"]),
        ]

    def parse(self, output: str) -> Result:
        job = json.JSONDecoder().raw_decode(output, output.index('{\n  "fio version"'))[0]["jobs"][0]
        sides = [side for side in (job["read"], job["write"]) if side["total_ios"]]
        operations, rate, bytes_s = (sum(side[key] for side in sides) for key in ("total_ios", "iops", "bw_bytes"))
        p99_ns = max(side["clat_ns"]["percentile"]["99.000000"] for side in sides)
        return Result(operations, rate, bytes_s / 1e6, p99_ns / 1e6)


class RingLoad(Client):
    def __init__(self, socket: str) -> None:
        self.program = build_ring_load()
        self.socket = socket

    def command(self, pattern: Pattern) -> list[str]:
        numbers = (pattern.block, pattern.depth, pattern.seconds, pattern.within.start, len(pattern.within))
        return [self.program, self.socket, pattern.kind, *map(str, numbers)]

    def parse(self, output: str) -> Result:
        return Result(**json.loads(output))


@functools.cache
def blkio_flags() -> list[str]:
    """What the compiler needs for libblkio; nothing if that is not installed."""
    if prefix := os.environ.get("BLKIO_PREFIX"):
        library = next(Path(prefix).resolve().glob("lib*/**/libblkio.so"), None)
        if not library:
            raise SystemExit(f"BLKIO_PREFIX: there is no libblkio.so under {prefix}/lib")
        return [f"-I{prefix}/include", str(library), f"-Wl,-rpath,{library.parent}"]
    if not shutil.which("pkg-config"):
        return []
    return shlex.split(kit.run("pkg-config", "--cflags", "--libs", "blkio", fails=None))


@functools.cache
def build_ring_load() -> str:
    """Compiles the program, and returns its path."""
    program = kit.ROOT / "out/ring-load"
    program.parent.mkdir(exist_ok=True)
    subprocess.run(["cc", "-O2", "-Wall", "-o", program, kit.ROOT / "bench/ring-load.c", *blkio_flags()], check=True)
    return str(program)
