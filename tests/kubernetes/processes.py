"""Commands, daemons and waiting, for the files beside this one."""

import os
import pathlib
import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

ROOT = pathlib.Path(__file__).resolve().parents[2]
T = TypeVar("T")
_spawned: list[subprocess.Popen[bytes]] = []


def judge(variable: str, name: str) -> pathlib.Path:
    """A file of Kubernetes, in the folder that an environment variable names."""
    path = pathlib.Path(os.environ.get(variable, "/nonexistent"), name)
    if not path.exists():
        raise SystemExit(f"${variable} has to name a folder with {name}; see tests/kubernetes/run --help")
    return path


def run(*command: object, text: str | None = None, fails: bool = False) -> str:
    """Standard output of a command that succeeds; all output of one that has to fail."""
    done = subprocess.run([str(word) for word in command], input=text, capture_output=True, text=True, timeout=600)
    assert (done.returncode != 0) == fails, f"{done.args} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout + (done.stderr if fails else "")


def until(what: str, condition: Callable[[], T | None], seconds: float = 240, pause: float = 0.2) -> T:
    """Waits until a function returns something true, and returns that."""
    end = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(pause)
    return result


def say(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", flush=True)


def spawn(folder: pathlib.Path, name: str, *command: object) -> subprocess.Popen[bytes]:
    """Starts a daemon that logs to FOLDER/log/NAME. It ends with the test's PID namespace at the latest."""
    (folder / "log").mkdir(exist_ok=True)
    with open(folder / "log" / name, "a") as log:
        words = [str(word) for word in command]
        _spawned.append(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
    return _spawned[-1]


def end_spawned() -> None:
    for process in _spawned:
        process.kill()
        process.wait()


def child_of(process: subprocess.Popen[bytes]) -> int:
    """The process that 'unshare --fork' has started."""

    def find() -> int | None:
        assert process.poll() is None, f"{process.args} has ended"
        found = subprocess.run(["pgrep", "--parent", str(process.pid)], capture_output=True, text=True).stdout
        return int(found) if found else None

    return until(f"the child of {process.args}", find, pause=0.02)
