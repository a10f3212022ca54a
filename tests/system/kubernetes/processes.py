"""Daemons and waiting, for the files beside this one."""

import os
import pathlib
import subprocess
from functools import partial

import kit

until = partial(kit.until, seconds=240, pause=0.2)
_spawned: list[subprocess.Popen[bytes]] = []


def judge(variable: str, name: str) -> pathlib.Path:
    """A file of Kubernetes, in the folder that an environment variable names."""
    path = pathlib.Path(os.environ.get(variable, "/nonexistent"), name)
    if not path.exists():
        raise SystemExit(f"${variable} has to name a folder with {name}; see tests/system/kubernetes/run --help")
    return path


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
