"""The loads of bench/run. A load takes one turn on one system, and gives its figures by their rows' names."""
import dataclasses
import functools
import statistics
import subprocess
import time
import uuid
from collections.abc import Callable

from . import s3, spending
from .clients import Pattern, Result
from .spending import Spent
from .systems import VOLUME_GIB, BareDisk, Ours, Ring, System

Figures = dict[str, float]
KIB, MIB = 1 << 10, 1 << 20
WHOLE = range(VOLUME_GIB << 30)
HOT = WHOLE[: len(WHOLE) // 16]  # fits into our OSDs' usual caches
DECOY = WHOLE[: len(WHOLE) // 4]  # fills their smallest caches
COLD = WHOLE[len(DECOY) :]
LOOKS = 4  # in a second, at a system that writes back
IDLE_BYTES = 256 * KIB  # an idle system writes less between two looks
UPLOAD_PAUSE = 2  # seconds
UPLOADED_GIB = 1.25  # in one turn of the question "uploads"
MEBIBYTE_OBJECTS = 256  # that one turn of the question "mebibytes" puts, and reads again and again
YOUNG = 5  # seconds
WARM = 25  # seconds


@dataclasses.dataclass(frozen=True)
class Load:
    """What is asked of each system that fits."""

    turn: Callable[[System, int], Figures]  # with its seconds
    fits: Callable[[System], bool]
    needs_warm_up: bool = True
    is_repeated: bool = True
    limits_cache: bool = False


def has_volume(system: System) -> bool:
    return system.has_volume


def has_bucket(system: System) -> bool:
    return system.has_bucket


def has_own_daemons(system: System) -> bool:
    return not isinstance(system, BareDisk | Ring)


def is_ours(system: System) -> bool:
    return isinstance(system, Ours)


def runs_our_code(system: System) -> bool:
    return isinstance(system, Ours | Ring)


def fill(system: System) -> None:
    """Writes the whole volume, so that no load reads a hole."""
    system.volume.run(Pattern("write", MIB, 8, 0, WHOLE))


def bring_into_cache(system: System, within: range) -> None:
    """Much longer reads would pass our OSDs' cache by, and reads in order might be joined into such."""
    system.volume.run(Pattern("randread", 64 * KIB, 16, 0, within))


@functools.cache
def client_start(system: System) -> Spent:
    """The CPU time that the client takes to start, connect and end, which is no cost of its requests."""
    times = []
    for _ in range(3):
        before = spending.of_ended_children()
        system.volume.run(Pattern("read", 4 * KIB, 1, 0, WHOLE[: 4 * KIB]))
        times.append((spending.of_ended_children() - before).cpu)
    return Spent(cpu=min(times))


def run_counted(system: System, pattern: Pattern) -> tuple[Result, Spent]:
    """Also tells what the daemons and the client have spent together."""
    start = client_start(system)
    before = system.spent() + spending.of_ended_children()
    result = system.volume.run(pattern)
    return result, system.spent() + spending.of_ended_children() - before - start


def wait_for_write_back(system: System) -> Spent:
    """Keeps work that was put off out of the next system's turn, and tells its cost. Idle moments do not count,
    because the systems wait for different times."""
    spent, last = Spent(), system.spent()
    for _ in range(system.write_back * LOOKS):
        time.sleep(1 / LOOKS)
        step = system.spent() - last
        last += step
        if step.written > IDLE_BYTES:
            spent += step
    return spent


def rate_and_cpu(row: str, result: Result, spent: Spent) -> Figures:
    return {f"{row}, /s": result.rate, f"{row}, µs of CPU": spent.cpu * 1e6 / result.operations}


def small_reads(word: str, within: range, depth: int, system: System, seconds: int) -> Figures:
    """The disks' share proves where the blocks came from: 4.1 KB if all missed the caches, and 0 if all hit."""
    result, spent = run_counted(system, Pattern("randread", 4 * KIB, depth, seconds, within))
    row = f"4 KiB {word} reads at depth {depth}"
    return rate_and_cpu(row, result, spent) | {f"{row}, KB from disks": spent.read / 1e3 / result.operations}


def cold_reads(depth: int, system: System, seconds: int) -> Figures:
    if runs_our_code(system):  # our cache cannot be turned off, so other blocks push the last turn's out
        bring_into_cache(system, DECOY)
    return small_reads("cold", COLD, depth, system, seconds)


def hot_reads(depth: int, system: System, seconds: int) -> Figures:
    bring_into_cache(system, HOT)
    return small_reads("hot", HOT, depth, system, seconds)


def small_writes(depth: int, system: System, seconds: int) -> Figures:
    result, spent = run_counted(system, Pattern("randwrite", 4 * KIB, depth, seconds, WHOLE))
    spent += wait_for_write_back(system)
    row = f"4 KiB writes at depth {depth}"
    return rate_and_cpu(row, result, spent) | {f"{row}, KB to disks": spent.written / 1e3 / result.operations}


def mixed(system: System, seconds: int) -> Figures:
    result, spent = run_counted(system, Pattern("randrw", 4 * KIB, 32, seconds, WHOLE))
    return rate_and_cpu("4 KiB with 70 % reads at depth 32", result, spent + wait_for_write_back(system))


def large(system: System, seconds: int) -> Figures:
    """The writes follow random overwrites without a pause."""
    system.volume.run(Pattern("randwrite", 4 * KIB, 32, seconds, WHOLE))
    written = system.volume.run(Pattern("write", MIB, 8, seconds, WHOLE))
    read = system.volume.run(Pattern("read", MIB, 8, seconds, WHOLE))
    return {"1 MiB writes after small ones, MB/s": written.mb_s, "1 MiB reads, MB/s": read.mb_s}


def fairness(system: System, seconds: int) -> Figures:
    half = len(WHOLE) // 2
    small = Pattern("randwrite", 4 * KIB, 1, seconds, WHOLE[:half])
    alone = system.volume.run(small)
    stream = system.volume.start(Pattern("write", MIB, 8, seconds, WHOLE[half:]))
    beside = system.volume.run(small)
    return {
        "p99 of 4 KiB writes alone, ms": alone.p99_ms,
        "p99 of 4 KiB writes beside large ones, ms": beside.p99_ms,
        "those large writes, MB/s": system.volume.finish(stream).mb_s,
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


def put_mebibytes(system: System, _: int) -> Figures:
    result = s3.run(s3_program(), system.bucket, load="fill", bucket="mebibytes", bytes=MIB, objects=MEBIBYTE_OBJECTS)
    return {"S3 PUT of 1 MiB, MB/s": result["mb_s"]}


def get_mebibytes(system: System, seconds: int) -> Figures:
    options = {"load": "get", "bucket": "mebibytes", "objects": MEBIBYTE_OBJECTS, "seconds": seconds}
    return {"S3 GET of 1 MiB, MB/s": s3.run(s3_program(), system.bucket, **options)["mb_s"]}


def large_objects(system: System, _: int) -> Figures:
    """16 uploads at once, to the same keys in each turn."""
    result = s3.run(s3_program(), system.bucket, load="fill", bucket="large", bytes=64 << 20, objects=16)
    time.sleep(UPLOAD_PAUSE)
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
    return system.volume.run(Pattern(kind, 4 * KIB, 32, seconds, WHOLE)).rate


def put_rate(system: System, seconds: int) -> float:
    return next(iter(small_objects("put", system, seconds).values()))


def command(system: Ours, _: int) -> Figures:
    """The program itself, without the script cluster/storage around it."""
    program = system.cluster.installed or f"{system.root}/out/storage/storage"
    words = [program, "--data", system.cluster.data, "volume", "ls"]
    times = []
    for _ in range(7):
        start = time.monotonic()
        subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
        times.append(time.monotonic() - start)
    return {"storage volume ls, s": statistics.median(times)}


def idle(system: System, seconds: int) -> Figures:
    before = system.spent().cpu
    time.sleep(4 * seconds)
    return {"idle, % of a core": (system.spent().cpu - before) * 100 / (4 * seconds)}


def at_both_depths(turn: Callable[[int, System, int], Figures], limits_cache: bool = False) -> list[Load]:
    """The first load warms the code up for the second."""
    return [
        Load(functools.partial(turn, depth), has_volume, needs_warm_up=depth > 1, limits_cache=limits_cache)
        for depth in (32, 1)
    ]


def after_restart(row: str, rate: Callable[[System, int], float]) -> Load:
    return Load(functools.partial(young, row, rate), is_ours, needs_warm_up=False, is_repeated=False)


# For each name: the question, and the loads that answer it.
QUESTIONS: dict[str, tuple[str, list[Load]]] = {
    "reads": (
        "How fast are small reads, from the disk (cold) and of blocks that were just read (hot)?",
        at_both_depths(cold_reads, limits_cache=True) + at_both_depths(hot_reads),
    ),
    "writes": ("How fast are small writes?", at_both_depths(small_writes)),
    "mixed": ("How fast are small reads and writes together, as guests send them?", [Load(mixed, has_volume)]),
    "large": ("How fast are large requests on a used store?", [Load(large, has_volume, needs_warm_up=False)]),
    "fairness": ("Do small writes wait behind large ones?", [Load(fairness, has_volume, needs_warm_up=False)]),
    "objects": (
        "How fast are small S3 objects?",
        [Load(functools.partial(small_objects, verb), has_bucket) for verb in ("put", "get")],
    ),
    "mebibytes": (
        "How fast are S3 objects of 1 MiB?",
        [Load(put_mebibytes, has_bucket), Load(get_mebibytes, has_bucket)],
    ),
    "uploads": (
        "How fast and how fair are large S3 uploads?",
        [Load(turn, has_bucket, needs_warm_up=False) for turn in (large_objects, one_upload)],
    ),
    "command": ("How long does a command take?", [Load(command, is_ours, needs_warm_up=False)]),
    "idle": (
        "What does an idle cluster cost?",
        [Load(idle, has_own_daemons, needs_warm_up=False, is_repeated=False)],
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
