"""Tests 'tests/soak search' with fake mixes. .ci/lint runs these."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from kit import ROOT

from . import search
from .needs import variable

# A fake mix notes its call. Its name says how it ends.
FAKE = """
    echo "$*" >>"$SOAK_DIR/../calls"
    sleep 0.1
    case $1 in
    good) echo "$2 seeds, 0 failed" ;;
    bad) echo "$2 seeds, 2 failed" && exit 1 ;;
    crashing) exit 134 ;;
    esac
"""


def fake_mixes() -> list[search.Mix]:
    def mix(name: str, seconds: float = 0.1, **more: Any) -> search.Mix:
        counts = r"^(?P<runs>\d+) seeds, (?P<failed>\d+) failed"
        return search.Mix(name, lambda size, seed: [name, size, seed], counts, seconds, first=3, **more)

    return [
        mix("good", grows=True),
        *map(mix, ("bad", "crashing", "silent")),
        mix("long", seconds=600),
        mix("needy", needs=[variable("NO_SUCH_TOOL", "its manual")]),
    ]


class SearchTests(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def search(self, *arguments: str, code: int) -> str:
        command = [sys.executable, "-B", "-m", __name__, *arguments]
        variables = os.environ | {"SOAK_DIR": str(self.folder)}
        done = subprocess.run(command, cwd=ROOT / "tests/system", env=variables, capture_output=True, text=True)
        self.assertEqual(code, done.returncode, done.stdout + done.stderr)
        return done.stdout

    def calls(self, name: str = "") -> list[list[str]]:
        return [line.split() for line in (self.folder / "calls").read_text().splitlines() if line.startswith(name)]

    def test_each_mix_has_its_runs_and_failures_and_no_seed_comes_twice(self) -> None:
        rows = {row["name"]: row for row in json.loads(self.search("--for", "0.1", "--json", code=1))["mixes"]}
        turns = {name: len(self.calls(name)) for name in rows}
        self.assertEqual(
            {
                "good": (sum(int(call[1]) for call in self.calls("good")), 0),
                "bad": (3 * turns["bad"], 2 * turns["bad"]),
                "crashing": (turns["crashing"], turns["crashing"]),
                "silent": (turns["silent"], turns["silent"]),
                "long": (0, 0),
                "needy": (0, 0),
            },
            {name: (row["runs"], row["failed"]) for name, row in rows.items()},
        )
        self.assertEqual(["good", "bad", "crashing", "silent"], [call[0] for call in self.calls()[:4]])
        self.assertEqual(len(self.calls()), len({call[2] for call in self.calls()}))
        self.assertIn("name the mix", rows["long"]["notes"][0])
        self.assertIn("needs $NO_SUCH_TOOL", rows["needy"]["notes"][0])

        log, repeat = (note.partition(": ")[2] for note in rows["bad"]["notes"][:2])
        self.assertIn("3 seeds, 2 failed", Path(log).read_text())
        self.assertTrue(repeat.endswith(" ".join(self.calls("bad")[0])))
        self.assertEqual([], list(self.folder.glob("storage-soak-search/good.*")))

    def test_the_exit_code_tells_a_search_without_failure_from_one_without_runs(self) -> None:
        self.assertRegex(self.search("--for", "0.02", "good", code=0), r"\n[1-9]\d* runs, 0 failed\n$")
        self.assertRegex(self.search("--for", "1", "long", code=3), r"long +0 +0 +0.0 +the time ran out")
        for arguments in [], ["--for", "0"], ["--for", "nan"], ["--for", "1", "unknown"]:
            self.search(*arguments, code=2)

    def test_turns_of_seeds_grow_to_a_minute(self) -> None:
        tally = search.Tally(fake_mixes()[0], 3, 1)
        for seconds, size in (1, 24), (30, 48), (120, 24), (6000, 3):
            tally.plan_next_turn(seconds)
            self.assertEqual(size, tally.size)


if __name__ == "__main__":
    sys.exit(search.main(sys.argv[1:], fake_mixes, ["sh", "-c", FAKE, "fake"]))
