"""The loads of bench/erasure, and the pools that they run on."""
import argparse
import contextlib
import functools
import statistics
import time
import typing
from collections.abc import Iterable, Iterator

from . import clusters, kit, measure, s3

MIB = 1 << 20
OSDS = 6
CODE = "4+2"
THIN_BYTES = 4096 * MIB
THIN_WRITES = 4096
SETTLE_SECONDS = 60  # the longest wait for PGs to reach a state, or for the figures of space to stand still
REPORT_SECONDS = 2.5  # every OSD reports its space within this time
wait_for = functools.partial(kit.until, seconds=SETTLE_SECONDS)


class Load(typing.NamedTuple):
    """A load of fio on a volume, or PUTs of S3 objects."""

    name: str
    fio: str = ""
    object_bytes: int = 0
    connections: int = 0

    @property
    def writes(self) -> bool:
        return "read" not in self.name

    @property
    def unit(self) -> str:
        return "MB/s" if "1m" in self.name or self.object_bytes else "IOPS"


LOADS = [
    Load("4k randread", "--rw=randread --bs=4k --iodepth=32"),
    Load("1m read", "--rw=read --bs=1m --iodepth=8"),
    Load("4k randwrite", "--rw=randwrite --bs=4k --iodepth=32"),
    Load("16k 70/30", "--rw=randrw --rwmixread=70 --bs=16k --iodepth=32"),
    Load("4k seqwrite", "--rw=write --bs=4k --iodepth=32"),
    Load("1m write", "--rw=write --bs=1m --iodepth=8"),
    Load("s3 put 1m", object_bytes=MIB, connections=16),
    Load("s3 put 64m", object_bytes=64 * MIB, connections=4),
]
FILL = "--rw=write --bs=1m --iodepth=8 --refill_buffers"
SCATTER = f"--rw=randwrite --bs=4k --iodepth=32 --random_generator=lfsr --number_ios={THIN_WRITES}"


class Work(typing.NamedTuple):
    """What a client has counted in one run."""

    operations: int
    iops: float
    mb_s: float

    @classmethod
    def of_fio(cls, job: dict[str, typing.Any]) -> "Work":
        read, write = job["read"], job["write"]
        return cls(
            read["total_ios"] + write["total_ios"],
            read["iops"] + write["iops"],
            (read["bw_bytes"] + write["bw_bytes"]) / 1e6,
        )


class Figures(typing.NamedTuple):
    """What one run has reached and cost, or the medians of several."""

    rate: float  # in the load's unit
    cpu_us: float  # of all daemons, for each operation
    others_percent: float  # of the machine's CPU went to programs that have no part in the run


class Target(typing.Protocol):
    """Something that takes loads: one of our pools, or another storage system."""

    name: str

    def pids(self) -> Iterable[int]:
        """The running daemons, whose CPU time counts."""

    def run(self, load: Load, seconds: float) -> Work:
        """Runs a load once."""


def put(endpoints: dict[str, str], bucket: str, load: Load, seconds: float, args: argparse.Namespace) -> Work:
    """PUTs objects under new keys, until the time is over or --most MiB are written."""
    done = s3.run(
        args.s3_bench,
        endpoints,
        load="put",
        bytes=load.object_bytes,
        objects=max(1, args.most * MIB // load.object_bytes),
        connections=load.connections,
        seconds=seconds,
        bucket=bucket,
    )
    return Work(int(done["operations"]), done["iops"], done["mb_s"])


class Pool:
    """A pool with a filled volume, and a pool for the data of S3 objects, both with the same redundancy."""

    def __init__(self, cluster: clusters.Cluster, args: argparse.Namespace, redundancy: str) -> None:
        self.cluster = cluster
        self.args = args
        self.redundancy = redundancy
        coded = "+" in redundancy
        self.name = redundancy if coded else f"{redundancy} copies"
        self.pool = "bench-coded" if coded else "bench-copies"
        self.object_pool = self.pool + "-s3"
        self.bucket = f"{self.pool}-{time.time_ns()}"
        self.endpoints = cluster.endpoints

    def create(self, cleanup: contextlib.ExitStack) -> None:
        options = ["--redundancy", self.redundancy, "--pg-num", "32", "--failure-domain", "osd", "--application"]
        self.cluster.storage("pool", "create", self.object_pool, *options, "object", "--if-not-exists")
        self.cluster.storage("pool", "create", self.pool, *options, "block")
        if not self.cluster.own:
            cleanup.callback(self.cluster.storage, "pool", "rm", self.pool, "--now", "--yes-i-really-mean-it")

    def create_bucket(self) -> None:
        s3.run(self.args.s3_bench, self.endpoints, load="fill", bucket=self.bucket, objects=1)
        self.cluster.storage("s3", "bucket", "set-pool", self.bucket, self.object_pool)

    def pids(self) -> Iterable[int]:
        return self.cluster.daemons.values()

    def run(self, load: Load, seconds: float) -> Work:
        if load.object_bytes:
            return put(self.endpoints, self.bucket, load, seconds, self.args)
        return self.fio("full", self.args.size * MIB, f"{load.fio} --time_based --runtime={seconds * 1000:.0f}ms")

    def fio(self, volume: str, size: int, words: str) -> Work:
        return Work.of_fio(measure.fio([f"{self.cluster.nbd}/{self.pool}/{volume}"], size, words.split(), []))

    def write_volume(self, volume: str, size: int, words: str) -> Work:
        self.cluster.storage("volume", "create", f"{self.pool}/{volume}", "--size", f"{size // MIB}MiB")
        return self.fio(volume, size, words)

    def used_bytes(self) -> int:
        """What the volumes' pool takes on all disks, as 'storage df' says. The OSDs' databases are not part of it."""
        pools = self.cluster.ask("pool", "ls")["pools"]
        return next(int(pool["used_bytes"]) for pool in pools if pool["name"] == self.pool)

    def groups(self) -> list[dict[str, typing.Any]]:
        return self.cluster.ask("pg", "ls", "--pool", self.pool)["pgs"]


def has_four_shards(group: dict[str, typing.Any]) -> bool:
    return len(group["acting"]) == 4 and group["state"].startswith("active+undersized")


def wait_until_clean(cluster: clusters.Cluster) -> None:
    wait_for("all PGs to be clean", cluster.is_clean)


@contextlib.contextmanager
def prepared(args: argparse.Namespace, redundancies: Iterable[str], loads: list[Load]) -> Iterator[list[Pool]]:
    """Pools on one cluster, ready for these loads. In a cluster that ran before, the S3 objects stay."""
    has_puts = any(load.object_bytes for load in loads)
    if has_puts and not args.s3_bench:
        args.s3_bench = s3.build()
    with clusters.Cluster(args, data=args.data, osds=OSDS) as cluster, contextlib.ExitStack() as cleanup:
        pools = [Pool(cluster, args, redundancy) for redundancy in redundancies]
        for pool in pools:
            pool.create(cleanup)
        wait_until_clean(cluster)
        for pool in pools:
            if has_puts:
                pool.create_bucket()
            if any(load.fio for load in loads):
                pool.write_volume("full", args.size * MIB, FILL)
        yield pools


@contextlib.contextmanager
def two_osds_dead(pool: Pool) -> Iterator[None]:
    """Kills two OSDs, and starts them again afterwards. They stay in, so nothing is rebuilt meanwhile."""
    cluster = pool.cluster
    dead = [name for name in cluster.daemons if name.startswith("osd.")][-2:]
    if len(dead) < 2:
        raise SystemExit("single OSDs of a cluster in one process cannot be killed")
    # Reads need only four shards. But each run of fio opens the volume anew, and opening it is a write.
    cluster.storage("pool", "set", pool.pool, "min_size", "4", "--yes-i-really-mean-it")
    try:
        for name in dead:
            cluster.storage("daemon", "kill", name)
            del cluster.daemons[name]
        wait_for("the PGs to serve reads", lambda: all(map(has_four_shards, pool.groups())))
        yield
    finally:
        if not cluster.own:
            for name in dead:
                cluster.storage("daemon", "start", name)
            wait_until_clean(cluster)


def settled_bytes(pools: list[Pool]) -> list[int]:
    """Used bytes, once all OSDs have reported and have dropped what they kept for undoing writes."""
    seen = [[pool.used_bytes() for pool in pools]]

    def stands_still() -> bool:
        time.sleep(REPORT_SECONDS)
        seen.append([pool.used_bytes() for pool in pools])
        return seen[-1] == seen[-2]

    wait_for("the used space to stand still", stands_still)
    return seen[-1]


def raw_per_byte(pools: list[Pool], size: int) -> dict[str, list[float]]:
    """Bytes on the disks for each byte written: to the filled volume of 'size' MiB, and to a thin one."""
    full = settled_bytes(pools)
    written = [pool.write_volume("thin", THIN_BYTES, SCATTER).operations * 4096 for pool in pools]
    both = settled_bytes(pools)
    return {
        "large objects": [used / (size * MIB) for used in full],
        "scattered 4k": [(after - before) / count for before, after, count in zip(full, both, written, strict=True)],
    }


def take(target: Target, load: Load, seconds: float, pause: float) -> Figures:
    """One run. What a target writes back in the pause after it is its own cost, and not the next target's."""
    pids = list(target.pids())

    def daemons_cpu() -> float:
        return sum(spent["user"] + spent["system"] for spent in map(measure.usage, pids))

    daemons, client, (busy, ticks) = daemons_cpu(), measure.children_cpu(), measure.machine()
    work = target.run(load, seconds)
    if not work.operations:
        raise SystemExit(f"{target.name} has finished no operation of '{load.name}'")
    time.sleep(pause if load.writes else 0)
    daemons, client = daemons_cpu() - daemons, measure.children_cpu() - client
    busy_after, ticks_after = measure.machine()
    others = (busy_after - busy - (daemons + client) * measure.TICK) / (ticks_after - ticks)
    rate = work.iops if load.unit == "IOPS" else work.mb_s
    return Figures(rate, daemons * 1e6 / work.operations, max(0.0, 100 * others))


def by_turns(targets: list[Target], load: Load, args: argparse.Namespace) -> list[Figures]:
    """Each target's medians. The order of the targets is reversed from round to round."""
    for target in targets if args.warm_up else []:
        target.run(load, args.warm_up)  # until the runtime has compiled this load's code for speed
    runs: dict[str, list[Figures]] = {target.name: [] for target in targets}
    for number in range(args.rounds):
        for target in targets[:: -1 if number % 2 else 1]:
            runs[target.name].append(take(target, load, args.seconds, args.pause))
    return [Figures(*map(statistics.median, zip(*figures, strict=True))) for figures in runs.values()]


def show_heading(first: str, second: str) -> None:
    print(f"\n{'':19}{first:>10}{'CPU us':>9}{second:>10}{'CPU us':>9}{'ratio':>7}{'other%':>8}")


def show(load: Load, first: Figures, second: Figures) -> None:
    """A row: the rate and the CPU for each operation of both, and the second rate over the first."""
    cells = "".join(f"{one.rate:10.0f}{one.cpu_us:9.0f}" for one in (first, second))
    others = max(first.others_percent, second.others_percent)
    print(f"{load.name:14}{load.unit:5}{cells}{second.rate / first.rate:7.2f}{others:8.0f}", flush=True)


def parse(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds the options of a run, and reads the command line."""
    parser.add_argument("--data", help="the folder of a running cluster with six OSDs; without it one is made")
    parser.add_argument("--port-base", type=int, default=11800, help="ports of a cluster made here (default 11800)")
    parser.add_argument("--osd-size", default="6GiB", help="of a cluster made here (default 6GiB)")
    parser.add_argument("--only", default="", help="run only the loads whose name contains one of these, by commas")
    parser.add_argument("--seconds", type=float, default=3, help="of each run (default 3)")
    parser.add_argument("--rounds", type=int, default=3, help="runs of each load; figures are medians (default 3)")
    parser.add_argument("--warm-up", type=float, default=2, help="seconds of a load before it counts (default 2)")
    parser.add_argument("--pause", type=float, default=0.5, help="seconds after each run that writes (default 0.5)")
    parser.add_argument("--size", type=int, default=1024, help="MiB of each volume; filled first (default 1024)")
    parser.add_argument("--most", type=int, default=512, help="MiB after which a run of PUTs ends (default 512)")
    parser.add_argument("--s3-bench", metavar="PROGRAM", help="a built Storage.S3.Bench; without it that is built")
    parser.set_defaults(single_process=False)
    args = parser.parse_args()
    if min(args.seconds, args.rounds, args.size, args.most) <= 0 or min(args.warm_up, args.pause) < 0:
        parser.error("--seconds, --rounds, --size and --most must be above 0, --warm-up and --pause at least 0")
    return args


def is_wanted(name: str, args: argparse.Namespace) -> bool:
    return any(part in name for part in args.only.split(","))
