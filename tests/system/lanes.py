"""Runs the built test projects side by side for tests/run, and ends with "N passed, N failed, N skipped".

lanes.py LEVEL PART ASSEMBLY PROJECT[=FILTER]…

LEVEL is quick, short, long or all. PART is the number of the part of the long tests that runs, or 0 for all of them.
ASSEMBLY is the path of a project's assembly, with {} for the project's name. The project Checks stands for the scripts
that count as long tests. $NEWER_CLIENTS has the folders of the newer clients, each followed by a colon.
"""

from __future__ import annotations

import os
import shutil
import string
import subprocess
import sys
import time
import xml.etree.ElementTree as xml
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path

import long_parts

RESULTS = Path("artifacts/tests")
END_TO_END = "Storage.EndToEnd.Tests"
SHORT, LONG = "Length!=long", "(Length=long|Length=sweep)"
QUICK = f"{SHORT}&Needs!=programs"
USUAL, NEWER = "Clients!=newer", "(Clients=both|Clients=newer)&Needs=programs"
# The projects that take longest begin first, so that no lane is left alone with one of them.
LONGEST = [END_TO_END] + [
    f"Storage.{name}.Tests" for name in ("Simulation", "S3", "Volumes", "Services", "ObjectStore")
]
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
# Daemons are precompiled: only their hottest code is compiled again.
WITH_DAEMONS = {"DOTNET_TC_CallCountThreshold": "0x2000"}
Counts = tuple[int, int, int]  # of the tests that passed, failed and were skipped


def run_logged(name: str, command: list[str], variables: dict[str, str]) -> int:
    began = time.monotonic()
    with open(RESULTS / f"{name}.log", "wb") as log:
        code = subprocess.run(command, env=os.environ | variables, stdout=log, stderr=log, check=False).returncode
    verdict = f"FAILED, see {RESULTS / name}.log" if code else "passed"
    print(f"{name}: {verdict} ({time.monotonic() - began:.0f} s)", flush=True)
    return code


@dataclass
class Check:
    """A script that counts as one long test. It builds, and takes all cores, so it runs alone."""

    name: str
    command: list[str]
    needs: list[str]
    project: str = "Checks"
    exit_code: int | None = None

    def run(self) -> None:
        if all(map(shutil.which, self.needs)):
            self.exit_code = run_logged(self.name, self.command, {})

    def report(self) -> Counts:
        if self.exit_code is None:
            print(f"skipped: {self.name}: needs {', '.join(self.needs)}")
            return 0, 0, 1
        if self.exit_code:
            print(f"failed: {' '.join(self.command)}")
            print(*(RESULTS / f"{self.name}.log").read_text().splitlines()[-12:], sep="\n")
        return (0, 1, 0) if self.exit_code else (1, 0, 0)


def checks() -> list[Check]:
    return [
        Check("instructions", ["bench/cost"], ["valgrind", "gcc", "strip"]),
        # One planted bug shows that their runner works. 'tests/soak release' has all of them.
        Check("planted-bug", ["tests/mutations/run", "ack-before-replicas"], ["git"]),
    ]


@dataclass
class Job:
    """One process of 'dotnet test'. If `methods` is given, it runs just these, and fails if one has no result."""

    name: str
    project: str
    assembly: str
    conditions: list[str]
    is_long: bool
    has_newer_clients: bool = False
    methods: list[str] = field(default_factory=list)
    exit_code: int | None = None

    def command(self) -> list[str]:
        chosen = "|".join(f"FullyQualifiedName={method}" for method in self.methods)
        conditions = [*self.conditions, NEWER if self.has_newer_clients else USUAL, chosen]
        return ["dotnet", "test", self.assembly, "--nologo", "--filter", "&".join(f"({c})" for c in conditions if c)]

    def list_methods(self) -> list[str]:
        listing = subprocess.run([*self.command(), "--list-tests"], stdout=subprocess.PIPE, text=True, check=True)
        return sorted(
            {method_of(line.strip()) for line in listing.stdout.splitlines() if line.startswith("    Storage.")}
        )

    def run(self) -> None:
        command = [*self.command(), "--logger", f"trx;LogFileName={self.name}.trx", "--results-directory", str(RESULTS)]
        variables = dict(WITH_DAEMONS if self.project == END_TO_END else IN_PROCESS)
        if self.has_newer_clients:
            folders = os.environ.get("NEWER_CLIENTS", "")
            variables |= {"STORAGE_NEWER_CLIENTS": folders, "PATH": folders + os.environ["PATH"]}
        if self.is_long:
            variables["STORAGE_TEST_EFFORT"] = "full"
            command += ["--blame-hang-timeout", "20m", "--blame-hang-dump-type", "none"]  # names a test that hangs
        if self.is_long and self.project == "Storage.Simulation.Tests":
            command = ["bash", "-c", '. tests/simulation-runtime && exec "$@"', "-", *command]
        if self.project != END_TO_END:
            command = ["nice", *command]  # daemons have time limits to keep
        self.exit_code = run_logged(self.name, command, variables)

    def report(self) -> Counts:
        """Prints each test that failed or was skipped."""
        file = RESULTS / f"{self.name}.trx"
        if not file.exists():
            print(f"{self.name} has no results")
            return 0, 1, 0
        passed = failed = skipped = 0
        missing = set(self.methods)
        for result in xml.parse(file).iterfind("{*}Results/{*}UnitTestResult"):
            missing.discard(method_of(result.attrib["testName"]))
            name = result.attrib["testName"] + (" with newer clients" if self.has_newer_clients else "")
            message = result.findtext("{*}Output/{*}ErrorInfo/{*}Message", "")
            if result.get("outcome") == "Passed":
                passed += 1
            elif result.get("outcome") == "NotExecuted":
                skipped += 1
                print(f"skipped: {name}: {message}")
            else:
                failed += 1
                print(f"failed: {name}")
                for text in (message, result.findtext("{*}Output/{*}ErrorInfo/{*}StackTrace", "")):
                    for line in text.splitlines()[:12]:
                        print(f"    {line}")
        if (self.exit_code != 0 or missing) and failed == 0:
            print(f"{self.name} ended before all its tests had, or could not run them", *sorted(missing), sep="\n    ")
            failed = 1
        return passed, failed, skipped


def method_of(test: str) -> str:
    """A theory's tests have their arguments behind the method's name."""
    return test.partition("(")[0]


def has_newer_clients(project: str) -> bool:
    sources = (file for file in Path("tests", project).rglob("*.cs") if not {"bin", "obj"} & set(file.parts))
    return any(b'Trait("Clients"' in file.read_bytes() for file in sources)


def jobs_of(project: str, assembly: str, conditions: list[str], is_long: bool) -> Iterator[Job]:
    name = f"{project}.long" if is_long else project
    job = Job(name, project, assembly.format(project, project), conditions, is_long)
    if project == END_TO_END:
        # Each of these jobs has a cluster that its tests share. They mostly wait, so the long ones make two jobs.
        for letters in ["ABCDEFGHIJKL", "MNOPQRSTUVWXYZ"] if is_long else [string.ascii_uppercase]:
            classes = "|".join(f"FullyQualifiedName~{END_TO_END}.{letter}" for letter in letters)
            yield replace(job, name=f"{name}.{letters[0]}-{letters[-1]}", conditions=[*conditions, classes])
        others = f"FullyQualifiedName!~{END_TO_END}."
        yield replace(job, name=name.replace("EndToEnd", "Fuzz"), conditions=[*conditions, others])
    else:
        yield job
    if has_newer_clients(project):
        yield replace(job, name=f"{name}.newer", has_newer_clients=True)


def take_part(part: int, jobs: list[Job], scripts: list[Check]) -> list[Job | Check]:
    """What is left of the long jobs in one part, the costliest first."""
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        listed = zip(jobs, threads.map(Job.list_methods, jobs))  # noqa: B905 (Python 3.9 has no 'strict')
    tests = [(job.name, method) for job, methods in listed for method in methods]
    chosen = long_parts.divide(tests + [(script.name, script.name) for script in scripts])[part - 1]
    left: list[Job | Check] = [script for script in scripts if (script.name, script.name) in chosen]
    for job in jobs:
        if methods := [method for name, method in chosen if name == job.name]:
            left.append(replace(job, methods=methods))
    return sorted(left, key=lambda job: -sum(long_parts.cost_of(test) for test in chosen if test[0] == job.name))


def plan(level: str, part: int, assembly: str, filters: dict[str, str]) -> list[Job | Check]:
    """The short tests come first, since they find most failures."""
    projects = [
        project for project in dict.fromkeys(LONGEST + sorted(filters)) if project in filters.keys() - {"Checks"}
    ]

    def of_length(condition: str) -> list[Job]:
        return [job for one in projects for job in jobs_of(one, assembly, [filters[one], condition], condition == LONG)]

    jobs: list[Job | Check] = [] if level == "long" else [*of_length(QUICK if level == "quick" else SHORT)]
    if level in ("long", "all"):
        scripts = checks() if "Checks" in filters else []
        jobs += take_part(part, of_length(LONG), scripts) if part else [*of_length(LONG), *scripts]
    return [job for job in jobs if not (level == "quick" and job.name.endswith(".newer"))]


def main(level: str, part: str, assembly: str, *projects: str) -> int:
    shutil.rmtree(RESULTS, ignore_errors=True)
    RESULTS.mkdir(parents=True)
    filters = {name: chosen for name, _, chosen in (project.partition("=") for project in projects)}
    jobs = plan(level, int(part), assembly, filters)
    lanes = ThreadPoolExecutor(LANES)
    try:
        for running in [lanes.submit(job.run) for job in jobs if isinstance(job, Job)]:
            running.result()
        for script in (job for job in jobs if isinstance(job, Check)):
            script.run()
    finally:
        lanes.shutdown(cancel_futures=True)  # after Ctrl-C no further job begins
    counts = [job.report() for job in jobs]
    passed, failed, skipped = (sum(count[kind] for count in counts) for kind in range(3))
    idle = {job.project for job in jobs} - {job.project for i, job in enumerate(jobs) if any(counts[i])}
    for project in sorted(idle) if level == "all" else []:
        print(f"{project} has run no test")
        failed += 1
    if failed and int(part):
        print(f"'tests/run --long --part {part}' repeats the long tests of this run")
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return int(passed == 0 or failed > 0 or (skipped > 0 and "STORAGE_TESTS_NEED_ALL" in os.environ))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
