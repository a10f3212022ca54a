"""The cluster and the loads of bench/tiering."""
import argparse
import contextlib
import os
import random
import subprocess
import time
import typing
from collections.abc import Iterator

from . import clusters, measure
from .redundancy import FILL, MIB, REPORT_SECONDS, wait_for, wait_until_clean

POOL = "tiered"
VOLUME = f"{POOL}/bench"
DISKS = 3  # of each tier
OBJECT_BYTES = 4 * MIB
BLOCK_BYTES = 4096
SLOW_SERVER = "nbdkit -s --filter=noparallel --filter=delay file {} rdelay=8ms wdelay=8ms serialize=all-requests"


class Counts(typing.NamedTuple):
    """What the monitors have added up for the pool."""

    fast_requests: int
    requests: int
    served_bytes: int
    promoted_bytes: int
    demoted_bytes: int

    def since(self, before: "Counts") -> "Counts":
        return Counts(*(now - then for now, then in zip(self, before, strict=True)))

    @property
    def hit_rate(self) -> float:
        return self.fast_requests / max(1, self.requests)

    @property
    def moved_bytes(self) -> int:
        return self.promoted_bytes + self.demoted_bytes


class Run(typing.NamedTuple):
    """What fio has seen."""

    iops: float
    latencies_ms: dict[float, int]  # how many requests took about so long


def percentile(runs: list[Run], share: float) -> float:
    """Milliseconds within which this share of all requests of some runs was answered."""
    bins = sorted(item for run in runs for item in run.latencies_ms.items())
    left = share * sum(count for _, count in bins)
    for latency, count in bins:
        left -= count
        if left <= 0:
            return latency
    raise SystemExit("fio has finished no request")


def end(process: subprocess.Popen[bytes]) -> None:
    process.terminate()  # nbdfuse unmounts when it ends
    process.wait()


class SlowOsd:
    """An OSD of the class hdd. Its disk is a plain file at first, and can be put behind a server that takes 8 ms for
    each request, one at a time."""

    def __init__(self, cluster: clusters.Cluster, number: int, port: int, size: int) -> None:
        self.cluster = cluster
        self.folder = os.path.join(os.path.dirname(cluster.data), f"hdd.{number}")
        self.processes = contextlib.ExitStack()
        words = ["osd", "mkfs", "--data", self.folder, "--cluster", cluster.data, "--listen", f"127.0.0.1:{port}"]
        words += ["--size", f"{size // MIB}MiB", "--device-class", "hdd", "--host", "localhost"]
        made = subprocess.run([cluster.binary, *words], capture_output=True, text=True, check=False)
        if made.returncode:
            raise SystemExit(f"storage osd mkfs: {made.stderr.strip()}")

    def start(self) -> None:
        words = [self.cluster.binary, "osd", "run", "--data", self.folder]
        with open(self.folder + ".log", "ab") as log:
            daemon = subprocess.Popen(words, stdout=log, stderr=log)
        self.processes.callback(end, daemon)

    def make_slow(self) -> None:
        self.processes.close()
        block, image, mount = os.path.join(self.folder, "block"), self.folder + ".image", self.folder + ".mount"
        os.rename(block, image)
        os.mkdir(mount)
        disk = os.path.join(mount, "disk")
        words = ["nbdfuse", disk, "--command", *(word.format(image) for word in SLOW_SERVER.split())]
        with open(self.folder + ".log", "ab") as log:
            server = subprocess.Popen(words, stderr=log)
        self.processes.callback(end, server)
        wait_for("nbdfuse to mount a disk", lambda: os.path.exists(disk))
        os.symlink(disk, block)
        self.start()


class Setup:
    """A filled volume in a pool of two copies on slow OSDs, and fast OSDs that would hold a fifth of it."""

    def __init__(self, cluster: clusters.Cluster, args: argparse.Namespace, cleanup: contextlib.ExitStack) -> None:
        self.cluster = cluster
        self.args = args
        self.random = random.Random(args.seed)
        self.fast_objects = int(self.cluster.ask("osd", "df")["osds"][0]["total_bytes"]) // OBJECT_BYTES
        self.objects = 5 * self.fast_objects
        self.size = self.objects * OBJECT_BYTES
        weights = [rank**-0.9 for rank in range(1, self.objects + 1)]
        self.shares = [weight / sum(weights) for weight in weights]
        self.by_rank = list(range(self.objects))
        self.change_hot_set()
        self.last_iops = 0.0

        cluster.storage("config", "set", "osd", "osd_memory_target", "256MiB")  # or memory would be the fast tier
        self.set_time_scale(args.time_scale)
        slow_bytes = self.size * 11 // 10  # even one that gets a copy of every PG is not full
        self.slow = [SlowOsd(cluster, i, args.port_base + 40 + i, slow_bytes) for i in range(DISKS)]
        for osd in self.slow:
            cleanup.callback(osd.processes.close)
            osd.start()
        self.wait_until_healthy()
        layout = ["--redundancy", "2", "--device-class", "hdd", "--failure-domain", "osd", "--pg-num", "32"]
        cluster.storage("pool", "create", POOL, *layout, "--application", "block")
        self.wait_until_healthy()
        cluster.storage("volume", "create", VOLUME, "--size", f"{self.size // MIB}MiB")
        self.fio(FILL.split())

    @property
    def best_hit_rate(self) -> float:
        """Of the best placement: the hottest objects fill the fast disks to the last byte."""
        return sum(self.shares[: self.fast_objects])

    def set_time_scale(self, scale: float) -> None:
        self.cluster.storage("config", "set", "global", "tier_time_scale", f"{scale:f}")

    def wait_until_healthy(self) -> None:
        ask = self.cluster.ask
        wait_for("all OSDs to be up", lambda: sum(osd["up"] for osd in ask("osd df")["osds"]) == 2 * DISKS)
        wait_until_clean(self.cluster)

    def make_disks_slow(self) -> None:
        for osd in self.slow:
            osd.make_slow()
        self.wait_until_healthy()

    def add_fast_tier(self) -> None:
        self.cluster.storage("pool", "tier", "add", POOL, f"ssd:{DISKS}")
        wait_until_clean(self.cluster)

    def set_paused(self, paused: bool) -> None:
        self.cluster.storage("pool", "tier", "pause" if paused else "resume", POOL)

    def change_hot_set(self) -> None:
        self.random.shuffle(self.by_rank)

    def counts(self, settled: bool = False) -> Counts:
        """With 'settled', after all OSDs have reported what they have done until now."""
        time.sleep(REPORT_SECONDS if settled else 0)
        tiers = next(pool["tiers"] for pool in self.cluster.ask("pool", "ls")["pools"] if pool["name"] == POOL)
        fields = ("requests", "request_bytes", "promoted_bytes", "demoted_bytes")
        return Counts(int(tiers[0]["requests"]), *(sum(int(tier[field]) for tier in tiers) for field in fields))

    def counts_at_rest(self) -> Counts:
        """After the moves that the last load has earned."""
        before, now = self.counts(), self.counts(settled=True)
        while now != before:
            before, now = now, self.counts(settled=True)
        return now

    def zipf(self, seconds: float) -> Run:
        """Reads whose objects follow Zipf's law, each at a random place of its object."""
        requests = int(seconds * max(2000, 2 * self.last_iops))
        path = os.path.join(os.path.dirname(self.cluster.data), "requests")
        with open(path, "w") as log:
            log.write("fio version 2 iolog\njob0 add\njob0 open\n")
            for index in self.random.choices(self.by_rank, self.shares, k=requests):
                offset = index * OBJECT_BYTES + self.random.randrange(0, OBJECT_BYTES, BLOCK_BYTES)
                log.write(f"job0 read {offset} {BLOCK_BYTES}\n")
        return self.fio([f"--read_iolog={path}", f"--iodepth={self.args.depth}", f"--runtime={seconds:.0f}"])

    def uniform(self, seconds: float, rate: int = 0) -> Run:
        """With a rate, requests come at random times whether or not the earlier ones are answered."""
        words = ["--rw=randrw", f"--rwmixwrite={self.args.writes}", f"--bs={BLOCK_BYTES}", "--time_based"]
        words += [f"--iodepth={self.args.depth}", f"--runtime={seconds:.0f}"]
        if rate:
            writes = rate * self.args.writes // 100
            words += [f"--rate_iops={rate - writes},{max(1, writes)}", "--rate_process=poisson"]
        return self.fio(words)

    def fio(self, words: list[str]) -> Run:
        job = measure.fio([f"{self.cluster.nbd}/{VOLUME}"], self.size, words, ["--output-format=json+"])
        latencies: dict[float, int] = {}
        for side in ("read", "write"):
            for nanoseconds, count in job[side]["clat_ns"].get("bins", {}).items():
                latencies[int(nanoseconds) / 1e6] = latencies.get(int(nanoseconds) / 1e6, 0) + count
        self.last_iops = job["read"]["iops"] + job["write"]["iops"]
        return Run(self.last_iops, latencies)

    def export(self) -> None:
        """Reads all of the volume as backups and mirrors do."""
        words = self.cluster.command("volume export", VOLUME, "-")
        subprocess.run(words, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


@contextlib.contextmanager
def prepared(args: argparse.Namespace) -> Iterator[Setup]:
    with clusters.Cluster(args, osds=DISKS) as cluster, contextlib.ExitStack() as cleanup:
        yield Setup(cluster, args, cleanup)
