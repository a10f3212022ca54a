"""What 'tests/soak release' or 'all' has found so far, kept in a folder so that the next call can go on."""

import contextlib
import fcntl
import json
import random
import shutil
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from kit import ROOT, run

from .parts import Part

PASSED, FAILED, COULD_NOT_RUN, NOT_RUN = "passed", "failed", "could not run", "not run"
EXIT_FAILED, EXIT_UNFINISHED = 1, 3


@dataclass(frozen=True)
class Result:
    """How a part has ended. A commit ends with '+' if the checkout had changes."""

    outcome: str
    command: str
    commit: str = ""
    seconds: float | None = None
    reason: str = ""
    log: str = ""
    # A failure that does not come again is still a finding, so a later pass does not hide it.
    earlier_failures: list[str] = field(default_factory=list)

    @property
    def failure_logs(self) -> list[str]:
        return self.earlier_failures + ([self.log] if self.outcome == FAILED else [])


class Progress:
    """The first seed and the results in `folder`. Other calls may add results meanwhile, so none is kept here."""

    def __init__(self, folder: Path) -> None:
        self._file, self._logs = folder / "results.json", folder / "logs"

    @property
    def seed(self) -> int | None:
        """It is None until a run has begun."""
        return self._read()["seed"]

    def begin(self, anew: bool, seed: int | None) -> None:
        """Takes `seed`, or draws one, if the run has none. `anew` forgets the seed, all results and logs first."""
        with self._changing() as saved:
            if anew or saved["seed"] is None:
                # It lies beyond the seeds of the other tests, and the ranges that begin at it fit into 31 bits.
                saved.update(seed=seed or random.randrange(10**6, 10**9), results={})
                if self._logs.exists():
                    shutil.rmtree(self._logs)
                self._logs.mkdir()

    def claim_file(self, part: Part) -> Path:
        """The call that runs the part holds a lock on this file."""
        return self._logs / f".{part.name}.lock"

    def result_of(self, part: Part) -> Result:
        """A result counts only for the command that gave it: a part may get other arguments, such as a new bug."""
        fields = self._read()["results"].get(part.name)
        result = Result(**fields) if fields else Result(NOT_RUN, part.line)
        is_same = result.command == part.line
        return result if is_same else Result(NOT_RUN, part.line, earlier_failures=result.failure_logs)

    def new_log(self, part: Part) -> Path:
        """A file for the part's output that no recorded failure names."""
        failures = len(self.result_of(part).failure_logs)
        return self._logs / (f"{part.name}.try{failures + 1}.log" if failures else f"{part.name}.log")

    def record(self, part: Part, result: Result) -> None:
        with self._changing() as saved:
            saved["results"][part.name] = asdict(result)

    def exit_code(self, parts: Sequence[Part]) -> int:
        outcomes = {self.result_of(part).outcome for part in parts}
        return EXIT_FAILED if FAILED in outcomes else 0 if outcomes == {PASSED} else EXIT_UNFINISHED

    def as_json(self, parts: Sequence[Part], commit: str) -> str:
        rows = [{"name": part.name, "usual_minutes": part.minutes, **asdict(self.result_of(part))} for part in parts]
        return json.dumps({"seed": self.seed, "commit": commit, "parts": rows}, indent=2)

    def as_table(self, parts: Sequence[Part], commit: str) -> str:
        width = max(len(part.name) for part in parts) + 2
        lines = [f"{'PART':{width}}{'RESULT':15}{'MINUTES':>7}  NOTE"]
        for part in parts:
            result = self.result_of(part)
            minutes = f"({part.minutes:g})" if result.seconds is None else f"{result.seconds / 60:.1f}"
            notes = f"\n{'':{width + 24}}".join(_notes(result, commit))
            lines.append(f"{part.name:{width}}{result.outcome:15}{minutes:>7}  {notes}".rstrip())
        counts = Counter(self.result_of(part).outcome for part in parts)
        left = sum(part.minutes for part in parts if self.result_of(part).outcome == NOT_RUN)
        summary = ", ".join(f"{counts[outcome]} {outcome}" for outcome in (PASSED, FAILED, COULD_NOT_RUN, NOT_RUN))
        summary += f" (about {left:.0f} minutes)" if left else ""
        start = "No run has begun" if self.seed is None else f"First seed {self.seed}"
        return "\n".join([*lines, "", f"{start}; the checkout is at {commit}.", summary])

    def _read(self) -> dict[str, Any]:
        return json.loads(self._file.read_text()) if self._file.exists() else {"seed": None, "results": {}}

    @contextlib.contextmanager
    def _changing(self) -> Iterator[dict[str, Any]]:
        with self._file.with_suffix(".lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            saved = self._read()
            yield saved
            draft = self._file.with_suffix(".new")
            draft.write_text(json.dumps(saved, indent=2))
            draft.replace(self._file)


def describe_commit() -> str:
    """The checkout's commit, with '+' if it has changes."""
    describe = "git describe --always --abbrev=8 --exclude=* --dirty=+".split()
    return run(*describe, folder=ROOT, fails=None).strip() or "an unknown commit"


def _notes(result: Result, commit: str) -> list[str]:
    notes = result.reason.splitlines()
    if result.outcome == FAILED:
        notes += [f"log: {result.log}", f"repeat: {result.command}"]
    if result.outcome in (PASSED, FAILED) and result.commit != commit:
        notes.append(f"from another commit: {result.commit}")
    return notes + [f"failed before: {log}" for log in result.earlier_failures]
