"""Runs soaks, the shortest parts first, and ends with a table of the results.

'release' runs the fixed scenarios with fixed seeds, and has to pass before a release. 'all' runs them with fresh seeds,
and also the soaks from which 'tests/soak search' takes its turns.

SIGINT and SIGTERM end the running part and its clusters. The next call goes on with the parts that have not run, and
then repeats those that have failed. Results and logs are kept in $SOAK_DIR/storage-soak-release and
storage-soak-all, or in out/soak-release and out/soak.

Several calls may run side by side, each with a $PORT_BASE of its own, 1000 apart. They share the parts and the results.

The exit code is 0 if every part has passed, 1 if one has failed, and otherwise 3: some have not run or could not run.
"""

import argparse
import fcntl
import math
import sys
import time
from collections.abc import Callable, Sequence
from typing import TextIO

from kit import Failure

from .needs import results_folder
from .parts import Part, Soak
from .progress import COULD_NOT_RUN, FAILED, NOT_RUN, PASSED, Progress, Result, describe_commit
from .supervisor import Supervisor

SYNOPSIS = "[--restart] [--for MINUTES] [--status] [--json] [SOAK…]"
RELEASE_SEED = 1


def main(mode: str, arguments: Sequence[str], table: Callable[[int], list[Soak]], launcher: Sequence[str]) -> int:
    """`mode` is 'release' or 'all'. `table` gives the soaks for a first seed, and `launcher` runs one by its name."""

    def soaks(seed: int) -> list[Soak]:
        return [soak for soak in table(seed) if mode == "all" or not soak.is_search]

    options = _parse(mode, arguments, [soak.name for soak in soaks(0)])
    folder, fixed_seed = results_folder(mode), RELEASE_SEED if mode == "release" else None

    def parts_of(progress: Progress) -> list[Part]:
        chosen = [soak for soak in soaks(progress.seed or 0) if not options.names or soak.name in options.names]
        return [part for soak in chosen for part in soak.parts(launcher)]

    if options.status or options.json:
        progress = Progress(folder)
    else:
        folder.mkdir(parents=True, exist_ok=True)
        with (folder / "lock").open("w") as lock:
            if options.restart and not _lock_at_once(lock):
                print(f"tests/soak {mode}: another run uses {folder}; end it before --restart", file=sys.stderr)
                return 2
            progress = Progress(folder)
            progress.begin(options.restart, fixed_seed)
            fcntl.flock(lock, fcntl.LOCK_SH)
            _run_parts(parts_of(progress), progress, options.minutes)
    parts = parts_of(progress)
    print(progress.as_json(parts, describe_commit()) if options.json else progress.as_table(parts, describe_commit()))
    return progress.exit_code(parts)


def _parse(mode: str, arguments: Sequence[str], names: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        f"tests/soak {mode}", f"%(prog)s {SYNOPSIS}", __doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="SOAK", help="run and show only these soaks")
    parser.add_argument("--restart", action="store_true", help="forget all results and logs; 'all' draws a new seed")
    parser.add_argument(
        "--for", dest="minutes", type=float, default=math.inf, help="start no part that would usually end after that"
    )
    parser.add_argument("--status", action="store_true", help="only print the table")
    parser.add_argument("--json", action="store_true", help="only print the results, as JSON")
    options = parser.parse_intermixed_args(arguments)
    if unknown := [name for name in options.names if name not in names]:
        parser.error(f"'{mode}' has no soak called {', '.join(unknown)}; 'tests/soak' lists them")
    if not options.minutes > 0:
        parser.error("--for takes a number of minutes above 0")
    if (options.status or options.json) and (options.restart or options.minutes != math.inf):
        parser.error("--status and --json run nothing, so they take neither --restart nor --for")
    return options


def _run_parts(parts: list[Part], progress: Progress, minutes: float) -> None:
    supervisor, end = Supervisor(), time.monotonic() + minutes * 60
    at_start = {part.name: progress.result_of(part) for part in parts}
    waiting = [part for part in parts if at_start[part.name].outcome != PASSED]
    # Failed parts come last, or a series of short calls would repeat them and never reach the others.
    for part in sorted(waiting, key=lambda part: (at_start[part.name].outcome == FAILED, part.minutes)):
        with progress.claim_file(part).open("w") as claim:
            is_ours = _lock_at_once(claim) and progress.result_of(part) == at_start[part.name]
            if supervisor.stop_signal or (is_ours and not _try_part(part, progress, supervisor, end)):
                break
    print()


def _lock_at_once(file: TextIO) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _try_part(part: Part, progress: Progress, supervisor: Supervisor, end: float) -> bool:
    """Runs the part if it can, and would usually be over at `end`. Returns whether the next part may run."""
    before = progress.result_of(part)
    if missing := [f"needs {need.what}: {need.remedy}" for need in part.needs if not need.is_met()]:
        if before.outcome != FAILED and not supervisor.stop_signal:  # a signal also ends the probe of a need
            reason = "\n".join(missing)
            result = Result(COULD_NOT_RUN, part.line, reason=reason, earlier_failures=before.earlier_failures)
            progress.record(part, result)
    elif time.monotonic() + part.minutes * 60 <= end:
        return _run_part(part, progress, supervisor)
    elif before.outcome == COULD_NOT_RUN:  # it could now, but it does not fit
        progress.record(part, Result(NOT_RUN, part.line, earlier_failures=before.earlier_failures))
    return True


def _run_part(part: Part, progress: Progress, supervisor: Supervisor) -> bool:
    """Returns whether the next part may run."""
    log, commit = progress.new_log(part), describe_commit()

    def tell(text: str) -> None:
        print(f"{time.strftime('%T')}  {part.name} {text}", flush=True)

    def record(outcome: str, seconds: float | None, reason: str = "") -> None:
        earlier = progress.result_of(part).failure_logs
        progress.record(part, Result(outcome, part.line, commit, seconds, reason, str(log), earlier))
        tell(f"has {outcome}")

    tell(f"takes about {part.minutes:g} minutes, and writes to {log}")
    with log.open("w") as output:
        print(f"{part.line}  # at {commit}", file=output, flush=True)
        try:
            ending = supervisor.run(part, output)
        except (Failure, OSError) as error:  # what is left of this part would disturb the others
            record(FAILED, None, f"could not be started or cleaned up: {error}")
            return False
    if ending.code == 0:
        record(PASSED, ending.seconds)
    elif supervisor.stop_signal:
        tell("was stopped; the same command goes on with it")
    else:
        reason = f"ended at its limit of {part.limit:g} minutes" if ending.code is None else f"exit code {ending.code}"
        record(FAILED, ending.seconds, reason + (f"\nleft to look at: {ending.kept}" if ending.kept else ""))
    return True
