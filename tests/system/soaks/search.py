"""Looks for faults with fresh seeds for a given time, and ends with the runs and failures of each mix.

The mixes take turns, so that each gets about the same time. A turn that would take more than a quarter of the time is
taken only by a mix that is named. SIGINT and SIGTERM end the search early, also with the table. The logs of failed
turns are kept in $SOAK_DIR/storage-soak-search, or in out/soak-search.

A seed takes the same course only in the same build. So trace each failure now, and keep a test that forces it.

The exit code is 1 if something has failed, 3 if nothing has run, and otherwise 0, which proves nothing.
"""

import argparse
import json
import math
import random
import re
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from .needs import Need, results_folder
from .parts import Part
from .progress import EXIT_FAILED, EXIT_UNFINISHED, describe_commit
from .supervisor import Supervisor

SYNOPSIS = "--for MINUTES [--json] [MIX…]"
TURN_SECONDS = 60  # in a shorter turn, the start of the processes would take much of the time
SEEDS_PER_TURN = 100_000


@dataclass(frozen=True)
class Mix:
    """One kind of run with random seeds.

    `command` takes the size of a turn and its first seed, and gives the arguments of tests/soak. The first turn has the
    size `first` and usually takes `seconds`. If the size `grows`, it is a number of seeds, and later turns take as many
    as fill a minute. `counts` matches each line of the output that tells of runs; its groups `runs` and `failed` are
    numbers, and without them the line stands for one run that has passed.
    """

    name: str
    command: Callable[[int, int], Sequence[object]]
    counts: str
    seconds: float
    first: int = 1
    grows: bool = False
    needs: Sequence[Need] = ()


@dataclass
class Tally:
    """What a mix has done so far, and its next turn."""

    mix: Mix
    size: int
    turn_seconds: float
    runs: int = 0
    failures: int = 0
    seconds: float = 0
    notes: list[str] = field(default_factory=list)

    def count(self, output: str, has_passed: bool) -> bool:
        """Adds a turn. One that fails without saying how often, or that tells of no run, is one failure."""
        lines = [line.groupdict() for line in re.finditer(self.mix.counts, output, re.MULTILINE)]
        runs, failures = (
            sum(int(line.get(key, usual)) for line in lines) for key, usual in (("runs", 1), ("failed", 0))
        )
        if not failures and not (has_passed and runs):
            runs, failures = runs + 1, 1
        self.runs, self.failures = self.runs + runs, self.failures + failures
        return failures == 0

    def plan_next_turn(self, seconds: float) -> None:
        """`seconds` is the time of the last turn. Seeds differ much in their times, so a turn grows step by step."""
        factor = min(8.0, TURN_SECONDS / max(seconds, 0.1)) if self.mix.grows else 1
        size = min(max(self.mix.first, int(self.size * factor)), SEEDS_PER_TURN)
        self.seconds, self.size, self.turn_seconds = self.seconds + seconds, size, seconds * size / self.size


def main(arguments: Sequence[str], find_mixes: Callable[[], list[Mix]], launcher: Sequence[str]) -> int:
    """`find_mixes` may have to build the program. `launcher` is the command that runs a soak by its name."""
    options, mixes = _parse(arguments, find_mixes)
    tallies = [Tally(mix, mix.first, mix.seconds) for mix in mixes if not options.names or mix.name in options.names]
    for tally in tallies:
        tally.notes += [f"needs {need.what}: {need.remedy}" for need in tally.mix.needs if not need.is_met()]
        if not options.names and tally.mix.seconds > options.minutes * 60 / 4:
            tally.notes.append(f"a turn takes {tally.mix.seconds / 60:.1f} minutes; name the mix, or give more time")
    commit, first_seed = describe_commit(), random.randrange(10**6, 10**9)
    _take_turns([tally for tally in tallies if not tally.notes], options.minutes, first_seed, launcher, commit)
    print((_as_json if options.json else _as_table)(tallies, first_seed, commit))
    return EXIT_FAILED if any(t.failures for t in tallies) else 0 if any(t.runs for t in tallies) else EXIT_UNFINISHED


def _parse(arguments: Sequence[str], find_mixes: Callable[[], list[Mix]]) -> tuple[argparse.Namespace, list[Mix]]:
    parser = argparse.ArgumentParser(
        "tests/soak search", f"%(prog)s {SYNOPSIS}", __doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="MIX", help="search only these, such as disks, fuzz-nbd or chaos")
    parser.add_argument(
        "--for", dest="minutes", type=float, required=True, help="start no turn that would usually end after that"
    )
    parser.add_argument("--json", action="store_true", help="print the results as JSON")
    options = parser.parse_intermixed_args(arguments)
    if not 0 < options.minutes < math.inf:
        parser.error("--for takes a number of minutes above 0")
    mixes = find_mixes()
    names = [mix.name for mix in mixes]
    if unknown := [name for name in options.names if name not in names]:
        parser.error(f"no mix is called {', '.join(unknown)}; there are {', '.join(names)}")
    return options, mixes


def _take_turns(tallies: list[Tally], minutes: float, seed: int, launcher: Sequence[str], commit: str) -> None:
    supervisor, end = Supervisor(), time.monotonic() + minutes * 60
    folder = results_folder("search")
    folder.mkdir(parents=True, exist_ok=True)
    while not supervisor.stop_signal:
        fitting = [tally for tally in tallies if time.monotonic() + tally.turn_seconds <= end]
        if not fitting:
            return
        tally = min(fitting, key=lambda tally: (tally.seconds, tally.turn_seconds))
        command = [*launcher, *map(str, tally.mix.command(tally.size, seed))]
        usual = tally.turn_seconds / 60
        part = Part(tally.mix.name, tally.mix.name, command, usual, 3 * usual + 15, ())
        _take_turn(tally, part, folder / f"{part.name}.{seed}.log", supervisor, commit)
        seed = (seed + SEEDS_PER_TURN) % (2 * 10**9)  # seeds have 31 bits


def _take_turn(tally: Tally, part: Part, log: Path, supervisor: Supervisor, commit: str) -> None:
    with log.open("w") as output:
        print(f"{part.line}  # at {commit}", file=output, flush=True)
        ending = supervisor.run(part, output)
    was_stopped = ending.code is None and supervisor.stop_signal != 0
    if was_stopped:
        tally.notes.append(f"its last turn was stopped, and is not counted; log: {log}")
    elif tally.count(log.read_text(errors="replace"), ending.code == 0):
        log.unlink()
    else:
        tally.notes += [f"log: {log}", f"repeat: {part.line}"] + [f"left to look at: {ending.kept}"] * bool(ending.kept)
    tally.plan_next_turn(ending.seconds)
    print(f"{time.strftime('%T')}  {part.name}: {tally.runs} runs, {tally.failures} failed", file=sys.stderr)


def _as_table(tallies: list[Tally], seed: int, commit: str) -> str:
    width = max(len(tally.mix.name) for tally in tallies) + 2
    lines = [f"{'MIX':{width}}{'RUNS':>8}{'FAILED':>8}{'MINUTES':>9}  NOTE"]
    for tally in tallies:
        notes = f"\n{'':{width + 27}}".join(tally.notes or ["the time ran out before its turn"] * (tally.runs == 0))
        figures = f"{tally.runs:8}{tally.failures:8}{tally.seconds / 60:9.1f}"
        lines.append(f"{tally.mix.name:{width}}{figures}  {notes}".rstrip())
    runs, failures = sum(tally.runs for tally in tallies), sum(tally.failures for tally in tallies)
    advice = ["Trace each failure at this commit, and keep a test that forces its situation."] * (failures > 0)
    summary = [f"First seed {seed}; the checkout is at {commit}.", f"{runs} runs, {failures} failed"]
    return "\n".join([*lines, "", *advice, *summary])


def _as_json(tallies: list[Tally], seed: int, commit: str) -> str:
    rows = [
        {"name": t.mix.name, "runs": t.runs, "failed": t.failures, "seconds": round(t.seconds, 1), "notes": t.notes}
        for t in tallies
    ]
    return json.dumps({"seed": seed, "commit": commit, "mixes": rows}, indent=2)
