"""Tests 'tests/soak release' and 'all' with fake soaks, and its table against tests/soak. .ci/lint runs these."""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from kit import ROOT, run, until

from . import runner, table
from .needs import variable
from .parts import Run, Soak

# A fake soak notes its call. It hangs beside a daemon if the file NAME.hangs is there, and fails if NAME.fails is.
FAKE = """
    cd "$FAKES"
    echo "$*" >>calls
    echo "output of $1"
    if [ -e "$1.hangs" ]; then
        echo $$ >"$1.hangs"
        touch "$SOAK_DIR/cluster"
        setsid --fork sh -c 'trap "" INT TERM; echo $$ >daemon.new; mv daemon.new daemon; exec sleep 600'
        exec sleep 600
    fi
    [ ! -e "$1.fails" ]
"""


def fake_soaks(seed: int) -> list[Soak]:
    return [
        Soak("slow", "", "", [Run(30, [seed]), Run(30, [os.environ.get("SECOND", "second")])], is_search=True),
        Soak("middle", "", "", [Run(2, [seed] * ("SEEDED" in os.environ), limit=float(os.environ.get("LIMIT", 1)))]),
        Soak("quick", "", "", [Run(1)], [variable("TOOL", "the tool's manual")]),
    ]


class RunnerTests(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.mode = "all"
        self.variables = {"SOAK_DIR": str(self.folder), "FAKES": str(self.folder), "TOOL": "there"}

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        command = [sys.executable, "-B", "-m", __name__, self.mode, *arguments]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        process = subprocess.Popen(command, cwd=ROOT / "tests/system", env=os.environ | self.variables, **pipes)
        self.enterContext(process)
        self.addCleanup(process.terminate)
        return process

    def finish(self, process: subprocess.Popen[str], code: int) -> str:
        output = process.communicate(timeout=120)[0]
        self.assertEqual(code, process.returncode, output)
        return output

    def all(self, *arguments: str, code: int) -> str:
        return self.finish(self.start(*arguments), code)

    def status(self, code: int) -> dict[str, Any]:
        return {part["name"]: part for part in json.loads(self.all("--status", "--json", code=code))["parts"]}

    def take_calls(self) -> list[str]:
        file = self.folder / "calls"
        calls = file.read_text().splitlines()
        file.write_text("")
        return calls

    def daemon(self) -> Path:
        until("the fake daemon", (self.folder / "daemon").exists, pause=0.02)
        return Path("/proc", (self.folder / "daemon").read_text().strip())

    def test_short_parts_run_first_and_only_a_restart_repeats_them(self) -> None:
        self.assertIn("4 passed, 0 failed, 0 could not run, 0 not run", self.all(code=0))
        first = self.take_calls()
        self.assertRegex(",".join(first), r"^quick,middle,slow \d{7,9},slow second$")
        self.all(code=0)
        self.assertEqual([], self.take_calls())
        self.all("--restart", code=0)
        again = self.take_calls()
        self.assertEqual(4, len(again))
        self.assertNotEqual(first[2], again[2])

    def test_a_release_has_no_search_and_always_the_same_seeds_and_results_of_its_own(self) -> None:
        self.variables["SEEDED"] = "yes"
        self.all(code=0)
        self.take_calls()
        self.mode = "release"
        (self.folder / "middle.fails").touch()
        self.assertIn("1 passed, 1 failed, 0 could not run, 0 not run", self.all(code=1))
        (self.folder / "middle.fails").unlink()
        self.assertIn("2 passed, 0 failed", self.all(code=0))
        self.all("--restart", code=0)
        self.assertEqual(["quick", "middle 1", "middle 1", "quick", "middle 1"], self.take_calls())
        self.assertIn("'release' has no soak called slow", self.all("slow", code=2))

    def test_a_signal_ends_the_part_with_its_daemons_and_the_next_call_goes_on(self) -> None:
        (self.folder / "middle.hangs").touch()
        for number in signal.SIGINT, signal.SIGTERM:
            process = self.start()
            daemon = self.daemon()
            self.assertIn("another run uses", self.all("--restart", code=2))
            process.send_signal(number)
            self.assertIn("1 passed, 0 failed, 0 could not run, 3 not run", self.finish(process, 3))
            self.assertFalse(daemon.exists())
            self.assertEqual([], list(self.folder.glob("soak-*")))
            (self.folder / "daemon").unlink()
        self.assertEqual(["quick", "middle", "middle"], self.take_calls())
        seed = json.loads(self.all("--json", code=3))["seed"]
        (self.folder / "middle.hangs").unlink()
        self.all(code=0)
        self.assertEqual(["middle", f"slow {seed}", "slow second"], self.take_calls())

    def test_calls_side_by_side_share_the_parts_and_the_results(self) -> None:
        (self.folder / "middle.hangs").touch()
        (self.folder / "slow.fails").touch()
        first = self.start()
        self.daemon()
        self.assertIn("1 passed, 2 failed, 0 could not run, 1 not run", self.all(code=1))
        os.kill(int((self.folder / "middle.hangs").read_text()), signal.SIGKILL)
        self.assertIn("1 passed, 3 failed", self.finish(first, 1))
        self.assertRegex(",".join(self.take_calls()), r"^quick,middle,slow \d+,slow second$")

    def test_a_part_fails_at_its_time_limit_and_leaves_only_its_files(self) -> None:
        (self.folder / "middle.hangs").touch()
        self.variables["LIMIT"] = "0.04"
        output = self.all(code=1)
        self.assertRegex(output, r"middle +failed .* ended at its limit of 0.04 minutes")
        self.assertIn("3 passed, 1 failed", output)
        self.assertFalse(self.daemon().exists())
        self.assertIn(f"left to look at: {next(self.folder.glob('soak-*/cluster')).parent}", output)

    def test_a_failure_names_log_and_command_and_is_not_forgotten(self) -> None:
        (self.folder / "quick.fails").touch()
        output = self.all("quick", code=1)
        failed = self.status(code=1)["quick"]
        self.assertIn(f"log: {failed['log']}", output)
        self.assertIn(f"repeat: {failed['command']}", output)
        run("sh", "-c", failed["command"], variables=self.variables, fails=True)
        self.assertEqual(["quick", "quick"], self.take_calls())

        self.variables["TOOL"] = ""
        self.all("quick", code=1)
        self.variables["TOOL"] = "there"
        (self.folder / "quick.fails").unlink()
        self.assertIn(f"failed before: {failed['log']}", self.all(code=0))
        self.assertEqual("quick", self.take_calls()[-1])
        self.assertNotEqual(failed["log"], self.status(code=0)["quick"]["log"])
        self.assertIn("output of quick", Path(failed["log"]).read_text())

    def test_a_missing_need_is_named_and_is_no_pass(self) -> None:
        self.variables["TOOL"] = ""
        self.assertRegex(self.all(code=3), r"quick +could not run .* needs \$TOOL: see the tool's manual")
        self.assertNotIn("quick", self.take_calls())
        self.variables["TOOL"] = "there"
        self.all(code=0)
        self.assertEqual(["quick"], self.take_calls())

    def test_no_part_starts_that_would_not_fit(self) -> None:
        self.assertIn("2 not run (about 60 minutes)", self.all("--for", "29", code=3))
        self.assertEqual(["quick", "middle"], self.take_calls())

    def test_a_result_is_of_one_commit_and_one_command(self) -> None:
        self.assertNotIn("another commit", self.all(code=0))
        file = self.folder / "storage-soak-all/results.json"
        file.write_text(re.sub(r'"commit": ".*"', '"commit": "0123abcd"', file.read_text(), count=1))
        self.assertRegex(self.all("--status", code=0), r"quick +passed .* from another commit: 0123abcd")
        self.variables["SECOND"] = "changed"
        self.assertEqual("not run", self.status(code=3)["slow-2"]["outcome"])

    def test_a_status_or_a_bad_call_starts_nothing(self) -> None:
        self.assertIn("No run has begun", self.all("--status", code=3))
        for arguments in ["unknown"], ["--for", "0"], ["--status", "--restart"]:
            self.all(*arguments, code=2)
        self.assertEqual([], list(self.folder.iterdir()))


class TableTests(unittest.TestCase):
    def test_each_soak_has_a_function_and_parts_with_names_of_their_own(self) -> None:
        functions = re.findall(r"^([\w-]+)\(\)", (ROOT / "tests/soak").read_text(), re.MULTILINE)
        soaks = table.soaks(1)
        self.assertEqual([], [soak.name for soak in soaks if soak.name not in functions or not soak.runs])
        names = [part.name for soak in soaks for part in soak.parts([])]
        self.assertCountEqual(set(names), names)

    def test_the_search_has_every_fuzzer(self) -> None:
        sources = "".join(file.read_text() for file in ROOT.glob("tests/Storage.EndToEnd.Tests/Fuzz/**/*.cs"))
        self.assertCountEqual(re.findall(r'Trait\("Port", "(.*?)"\)', sources), table.FUZZED_PORTS)

    def test_every_planted_bug_is_run_once(self) -> None:
        runs = next(soak.runs for soak in table.soaks(1) if soak.name == "mutations")
        bugs = [patch.stem for patch in ROOT.glob("tests/mutations/*.patch")]
        self.assertCountEqual(bugs, [bug for one in runs for bug in one.arguments])

    def test_the_manual_tells_the_alerts_of_every_scenario(self) -> None:
        lines = (ROOT / "docs/internals/simulation.md").read_text().partition("| scenario | alerts |")[2].splitlines()
        named = {name for line in lines if line.startswith("|") for name in re.findall("`(.*?)`", line.split("|")[1])}
        self.assertEqual([], [file.stem for file in ROOT.glob("cluster/faults/*.json") if file.stem not in named])


if __name__ == "__main__":
    sys.exit(runner.main(sys.argv[1], sys.argv[2:], fake_soaks, ["sh", "-c", FAKE, "fake"]))
