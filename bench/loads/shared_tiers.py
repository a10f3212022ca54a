"""The row 'same-disks' of bench/tiering: copies above a code on one class of disks, beside each of them alone."""
import argparse
import statistics
import sys
import time
import typing

from . import clusters, measure
from .redundancy import CODE, FILL, MIB, OSDS, REPORT_SECONDS, wait_until_clean

POOLS = {
    "copies": ["--redundancy", "3"],
    "tiers": ["--tier", "ssd:3", "--tier", f"ssd:{CODE}"],
    "code": ["--redundancy", CODE],
}
VOLUME_BYTES = 512 * MIB
OBJECT_ORDER = 20  # so that each OSD leads enough objects for chance to even out, as in a real pool
HOT_TENTH = ["--random_distribution=zoned:10/90:90/10"]
TURN_SECONDS = 3
MOST_SETTLING_TURNS = 20
SETTLED_HIT_RATE = 0.88


class Counts(typing.NamedTuple):
    """What the monitors have added up for the pool with tiers."""

    fast_requests: int
    requests: int
    moved_bytes: int

    def since(self, before: "Counts") -> "Counts":
        return Counts(*(now - then for now, then in zip(self, before, strict=True)))

    @property
    def hit_rate(self) -> float:
        return self.fast_requests / max(1, self.requests)


def describe(cluster: clusters.Cluster, pool: str) -> dict[str, typing.Any]:
    return next(one for one in cluster.ask("pool", "ls")["pools"] if one["name"] == pool)


def count(cluster: clusters.Cluster) -> Counts:
    tiers = describe(cluster, "tiers")["tiers"]
    moved = sum(int(tier["promoted_bytes"]) + int(tier["demoted_bytes"]) for tier in tiers)
    return Counts(int(tiers[0]["requests"]), sum(int(tier["requests"]) for tier in tiers), moved)


def write(cluster: clusters.Cluster, pool: str, depth: int, spread: list[str]) -> float:
    """One turn of small writes; gives their rate."""
    words = ["--rw=randwrite", "--bs=4k", f"--iodepth={depth}", "--time_based", f"--runtime={TURN_SECONDS}", *spread]
    return measure.fio([f"{cluster.nbd}/{pool}/bench"], VOLUME_BYTES, words, [])["write"]["iops"]


def settle(cluster: clusters.Cluster, depth: int) -> None:
    """Runs the skewed load until the copies serve the hot tenth, and hardly anything moves."""
    before = count(cluster)
    for _ in range(MOST_SETTLING_TURNS):
        rate = write(cluster, "tiers", depth, HOT_TENTH)
        now = count(cluster)
        turn, before = now.since(before), now
        print(f"    {turn.hit_rate:.0%} hits, {rate:.0f} IOPS, {turn.moved_bytes // MIB} MiB moved", file=sys.stderr)
        if turn.hit_rate >= SETTLED_HIT_RATE and turn.moved_bytes <= VOLUME_BYTES // 200:
            return
    print("    the tiers have not settled", file=sys.stderr)


def compare(cluster: clusters.Cluster, args: argparse.Namespace, name: str, spread: list[str]) -> dict[str, float]:
    before = count(cluster)
    turns = [{pool: write(cluster, pool, args.depth, spread) for pool in POOLS} for _ in range(args.turns)]
    time.sleep(REPORT_SECONDS)
    done = count(cluster).since(before)
    used = {pool: int(describe(cluster, pool)["used_bytes"]) for pool in POOLS}
    return {
        **{f"{name}: {pool}, IOPS": statistics.median(turn[pool] for turn in turns) for pool in POOLS},
        f"{name}: rate of tiers over copies": statistics.median(turn["tiers"] / turn["copies"] for turn in turns),
        f"{name}: space of tiers over copies": used["tiers"] / used["copies"],
        f"{name}: hit rate, %": 100 * done.hit_rate,
        f"{name}: bytes moved for a write": done.moved_bytes / max(1, done.requests),
    }


def run(args: argparse.Namespace) -> dict[str, float]:
    sized = argparse.Namespace(**vars(args) | {"osd_size": "1GiB"})
    with clusters.Cluster(sized, osds=OSDS, network="plain") as cluster:
        cluster.storage("config", "set", "global", "tier_time_scale", f"{args.time_scale:f}")
        for pool, words in POOLS.items():
            cluster.storage("pool", "create", pool, *words, "--pg-num", "32", "--application", "block")
        wait_until_clean(cluster)
        for pool in POOLS:
            size = ["--size", f"{VOLUME_BYTES // MIB}MiB", "--object-order", str(OBJECT_ORDER)]
            cluster.storage("volume", "create", f"{pool}/bench", *size)
            measure.fio([f"{cluster.nbd}/{pool}/bench"], VOLUME_BYTES, FILL.split(), [])
        settle(cluster, args.depth)
        # Hot blocks that are scattered evenly make all objects equally warm, as a uniform load does.
        return compare(cluster, args, "hot tenth", HOT_TENTH) | compare(cluster, args, "scattered", [])
