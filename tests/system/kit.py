"""What the scripts of tests/ and bench/ share: running programs, waiting, and driving a cluster of cluster/up."""

import functools
import json
import os
import subprocess
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = ROOT / "out/storage/storage"
PATIENCE = 600  # seconds
_BEGAN = time.monotonic()
T = TypeVar("T")


class Failure(AssertionError):
    """A program has not ended as expected, or a wait was in vain."""


def say(text: str) -> None:
    """Prints a line with the seconds since the script began."""
    print(f"{time.monotonic() - _BEGAN:5.0f} s  {text}", flush=True)


def run_for_bytes(
    *command: object,
    given: bytes | str | None = None,
    fails: bool | None = False,
    seconds: float | None = PATIENCE,
    folder: Path | None = None,
    variables: Mapping[str, str] | None = None,
) -> bytes:
    """Runs a program with `given` as its input, and returns its standard output.

    With `fails=True` the program has to fail, and its error output is returned too. With `fails=None` it may end
    either way. A program that takes more than `seconds` is killed, and subprocess.TimeoutExpired is raised.
    """
    words = [str(word) for word in command]
    data = given.encode() if isinstance(given, str) else given
    done = subprocess.run(
        words,
        input=data,
        stdin=subprocess.DEVNULL if data is None else None,
        capture_output=True,
        timeout=seconds,
        cwd=folder,
        env={**os.environ, **(variables or {})},
    )
    if fails is not None and (done.returncode != 0) != fails:
        output = (done.stdout[-4000:] + done.stderr).decode(errors="replace")
        raise Failure(f"{' '.join(words)} ended with {done.returncode}:\n{output}")
    return done.stdout + (done.stderr if fails else b"")


def run(*command: object, **options: Any) -> str:
    """Does the same as run_for_bytes, for a program that prints text."""
    return run_for_bytes(*command, **options).decode()


def until(
    what: str,
    condition: Callable[[], T | None],
    seconds: float = 90,
    pause: float = 0.5,
    explain: Callable[[], object] | None = None,
) -> T:
    """Waits until `condition` returns something true, and returns that. `explain` adds to the message of a failure."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > end:
            raise Failure(f"not within {seconds:g} s: {what}" + (f"\n{explain()}" if explain else ""))
        time.sleep(pause)
    return result


class Cluster:
    """The cluster in the folder `data`, driven by the commands of `checkout`. Without a folder it is the default one.

    `seconds` limits each command and each wait. With None, a command may take any time.
    """

    def __init__(
        self,
        data: Path | str | None,
        checkout: Path | str = ROOT,
        program: Path | str = "cluster/storage",
        seconds: float | None = PATIENCE,
    ) -> None:
        self.data, self.checkout, self.program, self.seconds = data, Path(checkout), program, seconds
        self.clients: list[Future[None]] = []  # they work beside the operator; the failure of one ends each wait

    def command(self, line: str, *words: object) -> list[str]:
        """The command line of 'storage' for this cluster. `line` is split at its spaces, and `words` are not."""
        return [*self._on_data(self.program), *line.split(), *map(str, words)]

    def storage(self, line: str, *words: object, **options: Any) -> str:
        """Runs 'storage' with the options of run_for_bytes, and returns its output."""
        return self.storage_bytes(line, *words, **options).decode()

    def storage_bytes(self, line: str, *words: object, **options: Any) -> bytes:
        return run_for_bytes(*self.command(line, *words), seconds=self.seconds, **options)

    def ask(self, line: str, *words: object) -> Any:
        """Runs 'storage' with --json, and returns the parsed answer."""
        return json.loads(self.storage(line, *words, "--json"))

    def up(self, *options: object, variables: Mapping[str, str] | None = None) -> None:
        """Runs cluster/up, whose progress and errors the user sees."""
        self._run_script("cluster/up", options, variables)

    def down(self) -> None:
        self._run_script("cluster/down", (), None)

    @functools.cached_property
    def endpoints(self) -> dict[str, str]:
        return self.ask("endpoints")

    def export_s3_keys(self) -> None:
        """Gives the keys of the cluster's first S3 user to this process and to the programs that it starts."""
        os.environ.update(
            AWS_ACCESS_KEY_ID=self.endpoints["s3_access_key"],
            AWS_SECRET_ACCESS_KEY=self.endpoints["s3_secret_key"],
            AWS_DEFAULT_REGION=self.endpoints["s3_region"],
            AWS_EC2_METADATA_DISABLED="true",
        )

    def is_clean(self) -> bool:
        return all("clean" in pg["state"].split("+") for pg in self.ask("pg ls")["pgs"])

    def health_codes(self) -> set[str]:
        """The raised checks. The script's own kills are acknowledged, but no crash that has a reason."""
        codes = {check["code"] for check in self.ask("status")["checks"]}
        if "DAEMON_CRASHING" in codes:
            crashes = self.ask("health crashes")["crashes"]
            if not any(crash.get("reason") and not crash.get("acknowledged") for crash in crashes):
                self.storage("health crashes --acknowledge")
                codes.remove("DAEMON_CRASHING")
        return codes

    def wait(
        self, what: str, condition: Callable[[], object], pause: float = 2, explain: Callable[[], str] = lambda: ""
    ) -> None:
        """Waits for a condition while the clients work. A failure tells the cluster's health."""

        def holds() -> object:
            if not (result := condition()):
                for client in filter(Future.done, self.clients):
                    client.result()
            return result

        def tell() -> str:
            return explain() + self.storage("health --detail", fails=None)

        until(what, holds, self.seconds or PATIENCE, pause, tell)

    def wait_for_clients(self) -> None:
        for client in self.clients:
            client.result(self.seconds)

    def _on_data(self, program: Path | str) -> list[str]:
        return [str(self.checkout / program), *(["--data", str(self.data)] if self.data else [])]

    def _run_script(self, script: str, options: tuple[object, ...], variables: Mapping[str, str] | None) -> None:
        words = [*self._on_data(script), *map(str, options)]
        if code := subprocess.call(words, stdout=subprocess.DEVNULL, env={**os.environ, **(variables or {})}):
            raise Failure(f"{' '.join(words)} ended with {code}")
