"""The mixes of 'tests/soak search'. Each is a slice of a soak that table.py marks as a search."""

import os
import re
import subprocess

from kit import PROGRAM, ROOT, run

from .search import Mix
from .table import FUZZED_PORTS, soaks

SEEDS = r"^(?P<runs>\d+) seeds, (?P<failed>\d+) failed;"
SESSIONS = r"^ *[\w-]+: (?P<runs>\d+) sessions from seed \d+ in \d+ s, (?P<failed>\d+) findings"


def mixes() -> list[Mix]:
    """The built program names the simulator's mixes, so that a new one is searched without a line here."""
    subprocess.run([ROOT / "cluster/build"], check=True)
    needs = {soak.name: soak.needs for soak in soaks(0)}
    named = re.search(r"A fault mix: (.*?), or a file", " ".join(run(PROGRAM, "simulate", "--help").split()))[1]
    scenarios = {name: name for name in named.split(", ")}
    scenarios |= {
        file.stem: str(file.relative_to(ROOT)) for file in sorted(ROOT.glob("cluster/faults/simulation/*.json"))
    }

    def simulated(name: str, soak: str, *words: str, seconds: float, first: int = 1) -> Mix:
        return Mix(name, lambda count, seed: [soak, count, seed, *words], SEEDS, seconds, first, True, needs[soak])

    def timed(name: str, soak: str, *words: str, counts: str, minutes: int = 1) -> Mix:
        """Half a minute is for the build and for the start of a cluster."""
        seconds = 60 * minutes + 30
        return Mix(name, lambda _, seed: [soak, minutes, seed, *words], counts, seconds, needs=needs[soak])

    return [
        *(simulated(name, "seeds", scenario, seconds=10, first=os.cpu_count()) for name, scenario in scenarios.items()),
        simulated("damage", "damage", seconds=20),
        *(simulated(f"coded-{code}", "coded-mixes", code, seconds=120) for code in ("2+1", "4+2", "8+3")),
        *(timed(f"fuzz-{port}", "fuzz", port, counts=SESSIONS) for port in FUZZED_PORTS),
        *(
            timed(f"model-{of}", "models", of, counts="agree with the model$", minutes=3)
            for of in ("volumes", "buckets")
        ),
        timed("chaos", "faults", counts=r"^(?P<runs>\d+) runs, (?P<failed>\d+) failed$", minutes=3),
        timed("disk-store", "disk", counts="^clean$", minutes=3),
        Mix(
            "tests",
            lambda _, seed: ["long", seed],
            r"^(?P<runs>\d+) passed, (?P<failed>\d+) failed",
            seconds=3600,
            needs=needs["long"],
        ),
    ]
