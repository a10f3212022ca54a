"""Divides the long tests into parts of about equal cost. As a program, it prints the number of parts."""

from __future__ import annotations

import heapq
from collections.abc import Iterable

COUNT = 5

# A test's cost is roughly the seconds for which it takes up one of the lanes of tests/run. A test that costs more than
# about half a minute has an entry here, by the end of its name. A wrong cost only makes the parts less even.
WITH_DAEMONS, IN_PROCESS = 15, 5
COSTLY: dict[str, int] = {
    "instructions": 200,
    "planted-bug": 60,
}

Test = tuple[str, str]  # the job's name, and the method's full name


def cost_of(test: Test) -> int:
    job, method = test
    usual = WITH_DAEMONS if job.startswith(("Storage.EndToEnd.", "Storage.Fuzz.")) else IN_PROCESS
    return next((cost for name, cost in COSTLY.items() if f".{method}".endswith(f".{name}")), usual)


def divide(tests: Iterable[Test]) -> list[list[Test]]:
    """Each test is in exactly one part. The result depends only on which tests there are."""
    parts: list[list[Test]] = [[] for _ in range(COUNT)]
    sums = [(0, number) for number in range(COUNT)]
    for test in sorted(tests, key=lambda test: (-cost_of(test), test)):
        least, number = sums[0]
        parts[number].append(test)
        heapq.heapreplace(sums, (least + cost_of(test), number))
    return parts


if __name__ == "__main__":
    print(COUNT)
