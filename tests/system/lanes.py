"""Runs the built test projects side by side for tests/run, and ends with "N passed, N failed, N skipped".

lanes.py LEVEL ASSEMBLY PROJECT[=FILTER]…

LEVEL is quick, short, long or all. ASSEMBLY is the path of a project's assembly, with {} for the project's name.
"""

from __future__ import annotations

import os
import shutil
import string
import subprocess
import sys
import threading
import time
import xml.etree.ElementTree as xml
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

RESULTS = Path("artifacts/tests")
END_TO_END = "Storage.EndToEnd.Tests"
SHORT, LONG = "Length!=long", "(Length=long|Length=sweep)"
QUICK = f"{SHORT}&Needs!=programs"
# The projects that take longest begin first, so that no lane is left alone with one of them.
LONGEST = [f"Storage.{name}.Tests" for name in ("Simulation", "S3", "Volumes", "Services", "ObjectStore")]
LANES = 3

# Tests make much garbage that dies at once, and threads that spin would take the cores from other lanes. The runtime
# usually optimizes hot code only after a pause in which no new code was called, and tests never make that pause.
IN_PROCESS = {
    "DOTNET_TC_CallCountingDelayMs": "0",
    "DOTNET_TC_CallCountThreshold": "0x400",
    "DOTNET_gcConcurrent": "0",
    "DOTNET_GCgen0size": "0x4000000",
    "DOTNET_ThreadPool_UnfairSemaphoreSpinLimit": "0",
}
FULL = {"STORAGE_TEST_EFFORT": "full"}
# Daemons are precompiled: only their hottest code is compiled again.
WITH_DAEMONS = {"DOTNET_TC_CallCountThreshold": "0x2000"}


@dataclass
class Job:
    """One process of 'dotnet test'."""

    name: str
    project: str
    conditions: list[str]
    variables: dict[str, str] = field(default_factory=dict)
    exit_code: int | None = None

    def run(self, assembly: str) -> None:
        command = ["dotnet", "test", assembly.format(self.project, self.project), "--nologo"]
        command += ["--logger", f"trx;LogFileName={self.name}.trx", "--results-directory", str(RESULTS)]
        conditions = "&".join(f"({condition})" for condition in self.conditions if condition)
        command += ["--filter", conditions] if conditions else []
        if self.variables.keys() & FULL.keys():
            command += ["--blame-hang-timeout", "20m", "--blame-hang-dump-type", "none"]  # names a test that hangs
        if self.project == "Storage.Simulation.Tests" and LONG in self.conditions:
            command = ["bash", "-c", '. tests/simulation-runtime && exec "$@"', "-", *command]
        if self.project != END_TO_END:
            command = ["nice", *command]  # daemons have time limits to keep
        began = time.monotonic()
        with open(RESULTS / f"{self.name}.log", "wb") as log:
            process = subprocess.run(command, env=os.environ | self.variables, stdout=log, stderr=log, check=False)
        self.exit_code = process.returncode
        verdict = f"FAILED, see {RESULTS / self.name}.log" if self.exit_code else "passed"
        print(f"{self.name}: {verdict} ({time.monotonic() - began:.0f} s)", flush=True)


def end_to_end_jobs(level: str, chosen: str) -> Iterator[Job]:
    """Each of these jobs has a cluster that its tests share. They mostly wait, so long runs have two at a time."""
    length = {"short": SHORT, "long": LONG, "all": ""}[level]
    parts = [string.ascii_uppercase] if level == "short" else ["ABCDEFGHIJKL", "MNOPQRSTUVWXYZ"]
    variables = WITH_DAEMONS if level == "short" else WITH_DAEMONS | FULL
    for letters in parts:
        classes = "|".join(f"FullyQualifiedName~{END_TO_END}.{letter}" for letter in letters)
        yield Job(f"{END_TO_END}.{letters[0]}-{letters[-1]}", END_TO_END, [chosen, length, classes], variables)
    others = f"FullyQualifiedName!~{END_TO_END}."
    yield Job("Storage.Fuzz.Tests", END_TO_END, [chosen, length, others], variables)


def plan(level: str, filters: dict[str, str]) -> list[Job]:
    jobs = list(end_to_end_jobs(level, filters[END_TO_END])) if END_TO_END in filters else []
    projects = [project for project in dict.fromkeys(LONGEST + sorted(filters)) if project in filters]
    projects = [project for project in projects if project != END_TO_END]
    if level in ("long", "all"):
        jobs += [Job(f"{project}.long", project, [filters[project], LONG], IN_PROCESS | FULL) for project in projects]
    if level != "long":
        short = QUICK if level == "quick" else SHORT
        jobs += [Job(project, project, [filters[project], short], IN_PROCESS) for project in projects]
    return jobs


def run_all(jobs: list[Job], assembly: str) -> None:
    waiting, lock = iter(jobs), threading.Lock()

    def lane() -> None:
        while True:
            with lock:
                job = next(waiting, None)
            if job is None:
                return
            job.run(assembly)

    lanes = [threading.Thread(target=lane, daemon=True) for _ in range(LANES)]
    for one in lanes:
        one.start()
    for one in lanes:
        one.join()


def report(job: Job) -> tuple[int, int, int]:
    """Prints each test of a job that failed or was skipped, and counts those that passed, failed and were skipped."""
    file = RESULTS / f"{job.name}.trx"
    if not file.exists():
        print(f"{job.name} has no results")
        return 0, 1, 0
    passed = failed = skipped = 0
    for result in xml.parse(file).iterfind("{*}Results/{*}UnitTestResult"):
        message = result.findtext("{*}Output/{*}ErrorInfo/{*}Message", "")
        if result.get("outcome") == "Passed":
            passed += 1
        elif result.get("outcome") == "NotExecuted":
            skipped += 1
            print(f"skipped: {result.get('testName')}: {message}")
        else:
            failed += 1
            print(f"failed: {result.get('testName')}")
            for text in (message, result.findtext("{*}Output/{*}ErrorInfo/{*}StackTrace", "")):
                for line in text.splitlines()[:12]:
                    print(f"    {line}")
    if job.exit_code != 0 and failed == 0:
        print(f"{job.name} ended before all its tests had, or could not run them")
        failed = 1
    return passed, failed, skipped


def main(level: str, assembly: str, *projects: str) -> int:
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    jobs = plan(level, {name: chosen for name, _, chosen in (project.partition("=") for project in projects)})
    run_all(jobs, assembly)
    counts = [report(job) for job in jobs]
    passed, failed, skipped = (sum(count[kind] for count in counts) for kind in range(3))
    idle = {job.project for job in jobs} - {job.project for i, job in enumerate(jobs) if any(counts[i])}
    for project in sorted(idle) if level == "all" else []:
        print(f"{project} has run no test")
        failed += 1
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return int(passed == 0 or failed > 0 or (skipped > 0 and "STORAGE_TESTS_NEED_ALL" in os.environ))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
