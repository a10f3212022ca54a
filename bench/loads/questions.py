"""The loads of bench/run. A load takes one turn on one system, and gives its figures by their rows' names."""
import dataclasses
import functools
import statistics
import subprocess
import time
import uuid
from collections.abc import Callable

from . import s3
from .systems import BareDisk, Ours, System, finish_fio, fio, start_fio

Figures = dict[str, float]
WRITE_BACK = 2  # seconds after a turn of writes in which a system's CPU still counts, and no other system is loaded
UPLOADED_GIB = 1.25  # in one turn of the question "uploads"
YOUNG = 5  # seconds
WARM = 25  # seconds


@dataclasses.dataclass(frozen=True)
class Load:
    """What is asked of each system that fits."""

    turn: Callable[[System, int], Figures]  # with its seconds
    fits: Callable[[System], bool]
    needs_warm_up: bool = True
    is_repeated: bool = True


def has_volume(system: System) -> bool:
    return system.has_volume


def has_bucket(system: System) -> bool:
    return system.has_bucket


def has_daemons(system: System) -> bool:
    return not isinstance(system, BareDisk)


def is_ours(system: System) -> bool:
    return isinstance(system, Ours)


def pattern(kind: str, size: str, depth: int, seconds: float) -> list[str]:
    return [f"--rw={kind}", f"--bs={size}", f"--iodepth={depth}", "--time_based", f"--runtime={seconds}"]


def fill(system: System) -> None:
    """Writes the whole volume, so that no load reads a hole."""
    fio(system, "--rw=write", "--bs=1m", "--iodepth=8", "--refill_buffers")


def small(verb: str, depth: int, system: System, seconds: int) -> Figures:
    before = system.cpu_seconds()
    result = fio(system, *pattern(f"rand{verb}", "4k", depth, seconds))
    time.sleep(WRITE_BACK if verb == "write" and has_daemons(system) else 0)
    row = f"4 KiB {verb}s at depth {depth}"
    figures = {f"{row}, /s": result.rate}
    if has_daemons(system):
        figures[f"{row}, µs of CPU"] = (system.cpu_seconds() - before) * 1e6 / result.operations
    return figures


def large(system: System, seconds: int) -> Figures:
    """The writes follow random overwrites without a pause."""
    fio(system, *pattern("randwrite", "4k", 32, seconds))
    written = fio(system, *pattern("write", "1m", 8, seconds))
    read = fio(system, *pattern("read", "1m", 8, seconds))
    return {"1 MiB writes after small ones, MB/s": written.mb_s, "1 MiB reads, MB/s": read.mb_s}


def fairness(system: System, seconds: int) -> Figures:
    small_writes = [*pattern("randwrite", "4k", 1, seconds), "--size=1g"]
    alone = fio(system, *small_writes)
    stream = start_fio(system, *pattern("write", "1m", 8, seconds), "--offset=1g", "--size=1g")
    beside = fio(system, *small_writes)
    return {
        "p99 of 4 KiB writes alone, ms": alone.p99_ms,
        "p99 of 4 KiB writes beside large ones, ms": beside.p99_ms,
        "those large writes, MB/s": finish_fio(stream).mb_s,
    }


@functools.cache
def s3_program() -> str:
    return s3.build()


@functools.cache
def bucket_of(system: System) -> str:
    """A bucket with 1000 objects of 4 KiB."""
    name = f"bench-{uuid.uuid4().hex[:8]}"
    s3.run(s3_program(), system.bucket, load="fill", bucket=name)
    return name


def small_objects(verb: str, system: System, seconds: float) -> Figures:
    options = {"load": verb, "bucket": bucket_of(system), "objects": 1000 if verb == "get" else 10**6}
    return {f"S3 {verb.upper()} of 4 KiB, /s": s3.run(s3_program(), system.bucket, seconds=seconds, **options)["iops"]}


def large_objects(system: System, _: int) -> Figures:
    """16 uploads at once, to the same keys in each turn."""
    result = s3.run(s3_program(), system.bucket, load="fill", bucket="large", bytes=64 << 20, objects=16)
    time.sleep(WRITE_BACK)
    return {
        "S3 PUT of 64 MiB, MB/s": result["mb_s"],
        "the slowest of 16 over their median": result["slowest_ms"] / result["median_ms"],
    }


def one_upload(system: System, _: int) -> Figures:
    result = s3.run(s3_program(), system.bucket, load="fill", bucket="one", bytes=256 << 20, objects=1)
    return {"one S3 PUT of 256 MiB, MB/s": result["mb_s"]}


def young(row: str, rate: Callable[[System, int], float], system: Ours, seconds: int) -> Figures:
    """The load begins as soon as the restarted cluster is healthy."""
    bucket_of(system)
    system.restart()
    rate(system, YOUNG)
    early = rate(system, seconds)
    rate(system, WARM - YOUNG - seconds)
    return {f"{row} {YOUNG} s after a start, over warm": early / rate(system, seconds)}


def volume_rate(kind: str, system: System, seconds: int) -> float:
    return fio(system, *pattern(kind, "4k", 32, seconds)).rate


def put_rate(system: System, seconds: int) -> float:
    return next(iter(small_objects("put", system, seconds).values()))


def command(system: Ours, _: int) -> Figures:
    """The program itself, without the script cluster/storage around it."""
    words = [f"{system.root}/out/storage/storage", "--data", system.cluster.data, "volume", "ls"]
    times = []
    for _ in range(7):
        start = time.monotonic()
        subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
        times.append(time.monotonic() - start)
    return {"storage volume ls, s": statistics.median(times)}


def idle(system: System, seconds: int) -> Figures:
    before = system.cpu_seconds()
    time.sleep(4 * seconds)
    return {"idle, % of a core": (system.cpu_seconds() - before) * 100 / (4 * seconds)}


def on_volumes(turn: Callable[..., Figures], *arguments: object) -> Load:
    return Load(functools.partial(turn, *arguments), has_volume)


def after_restart(row: str, rate: Callable[[System, int], float]) -> Load:
    return Load(functools.partial(young, row, rate), is_ours, needs_warm_up=False, is_repeated=False)


# For each name: the question, and the loads that answer it.
QUESTIONS: dict[str, tuple[str, list[Load]]] = {
    "reads": ("How fast are small reads?", [on_volumes(small, "read", depth) for depth in (32, 1)]),
    "writes": ("How fast are small writes?", [on_volumes(small, "write", depth) for depth in (32, 1)]),
    "large": ("How fast are large requests on a used store?", [Load(large, has_volume, needs_warm_up=False)]),
    "fairness": ("Do small writes wait behind large ones?", [Load(fairness, has_volume, needs_warm_up=False)]),
    "objects": (
        "How fast are small S3 objects?",
        [Load(functools.partial(small_objects, verb), has_bucket) for verb in ("put", "get")],
    ),
    "uploads": (
        "How fast and how fair are large S3 uploads?",
        [Load(turn, has_bucket, needs_warm_up=False) for turn in (large_objects, one_upload)],
    ),
    "command": ("How long does a command take?", [Load(command, is_ours, needs_warm_up=False)]),
    "idle": (
        "What does an idle cluster cost?",
        [Load(idle, has_daemons, needs_warm_up=False, is_repeated=False)],
    ),
    "young": (
        "How fast are daemons that have just started?",
        [
            after_restart("4 KiB reads", functools.partial(volume_rate, "randread")),
            after_restart("4 KiB writes", functools.partial(volume_rate, "randwrite")),
            after_restart("S3 PUT of 4 KiB", put_rate),
        ],
    ),
}
