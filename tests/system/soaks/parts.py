"""A soak, and the parts in which 'tests/soak release' and 'all' run it."""

import shlex
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from .needs import Need


@dataclass(frozen=True)
class Run:
    """One call of a soak in 'tests/soak release' or 'all'.

    `minutes` is its usual time on two cores. After `limit` minutes it is ended and has failed; the default leaves room
    for a build and for a machine that is a third as fast. `label` tells it from the soak's other runs, which are
    numbered otherwise. `needs` adds to those of the soak.
    """

    minutes: float
    arguments: Sequence[object] = ()
    label: str = ""
    needs: Sequence[Need] = ()
    variables: Mapping[str, str] = field(default_factory=dict)
    limit: float | None = None


@dataclass(frozen=True)
class Part:
    """A run with all that the runner has to know. Its result is recorded under `name`."""

    soak: str
    name: str
    command: Sequence[str]
    minutes: float
    limit: float
    needs: Sequence[Need]

    @property
    def line(self) -> str:
        return shlex.join(self.command)


@dataclass(frozen=True)
class Soak:
    """A mode of tests/soak, which has a function of the same name.

    A search tries random seeds, of which some are bound to fail in the long run. So it is no part of 'release'.
    """

    name: str
    synopsis: str
    about: str
    runs: Sequence[Run]
    needs: Sequence[Need] = ()
    is_search: bool = False

    def parts(self, launcher: Sequence[str]) -> list[Part]:
        """`launcher` is the command that takes the soak's name and arguments."""
        parts = []
        for number, run in enumerate(self.runs, 1):
            name = f"{self.name}-{run.label or number}" if len(self.runs) > 1 else self.name
            settings = [f"{variable}={value}" for variable, value in run.variables.items()]
            command = [*(["env", *settings] if settings else []), *launcher, self.name, *map(str, run.arguments)]
            limit = run.limit or 3 * run.minutes + 15
            parts.append(Part(self.name, name, command, run.minutes, limit, [*self.needs, *run.needs]))
        return parts

    def usage(self) -> str:
        needs = dict.fromkeys(need.what for need in (*self.needs, *(need for run in self.runs for need in run.needs)))
        mode = "all" if self.is_search else "release"
        text = f"{self.about} In '{mode}' it takes {sum(run.minutes for run in self.runs):g} minutes."
        text += f" It needs {', '.join(needs)}." if needs else ""
        lines = textwrap.wrap(text, 114, break_on_hyphens=False)
        return "\n      ".join([f"  tests/soak {self.name} {self.synopsis}".rstrip(), *lines])
