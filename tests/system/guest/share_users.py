"""Two Linux guests that run share_user.py on one share, and what their programs have seen."""

import statistics
from collections.abc import Sequence
from pathlib import Path

from kit import Failure, say, until

from .linux import Linux
from .nfs_clients import VERIFY
from .share_user import COMMON


class ShareUser:
    """A guest that has the share at /mnt/team. With `has_nfs_3` it has it at /old too, and runs fio on both."""

    def __init__(self, guest: Linux, name: str, has_nfs_3: bool) -> None:
        self.guest, self.name = guest, name
        self.kinds = [*COMMON, "own-table", "held", "removed", *["nfs-3"] * has_nfs_3]
        (guest.control / "share_user.py").write_text(Path(__file__).with_name("share_user.py").read_text())
        self.job = guest.start(f"python3 /control/share_user.py /mnt/team {name} {'/old' * has_nfs_3}")
        files = ["/mnt/team/new.data", "/old/old.data"] if has_nfs_3 else []
        self.verifiers = [guest.start(VERIFY.format(file=file)) for file in files]

    def rounds(self, kind: str) -> list[float]:
        """The seconds that each successful round has taken."""
        lines = map(str.split, self.job.output().split("\n")[:-1])
        return [float(words[2]) for words in lines if words[:2] == [kind, "ok"]]

    def expect_no_error(self) -> None:
        errors = [line for line in self.job.output().split("\n")[:-1] if line.split()[1:2] != ["ok"]]
        if errors:
            raise Failure("\n".join([f"guest {self.name}:", *errors[:10], self.guest.run("dmesg | tail -20")]))

    def rest(self) -> None:
        """Leaves the common files alone until `go_on`."""
        have_rested = " && ".join(f"[ -e /run/{kind}-rests ]" for kind in COMMON)
        self.guest.run(f"touch /run/rest; until {have_rested}; do sleep 0.2; done")

    def go_on(self) -> None:
        self.guest.run("rm /run/rest; sleep 1; rm /run/*-rests")


class ShareUsers:
    """The guests `one` and `two`. The second one uses NFS 3 too."""

    def __init__(self, one: Linux, two: Linux) -> None:
        one.run("echo 000000000 >/mnt/team/count; chmod 666 /mnt/team/count")
        self.all = self.one, self.two = ShareUser(one, "one", False), ShareUser(two, "two", True)

    def mark(self) -> dict[tuple[ShareUser, str], int]:
        """How far each kind of work has come."""
        return {(user, kind): len(user.rounds(kind)) for user in self.all for kind in user.kinds}

    def let_work(self, users: Sequence[ShareUser] = ()) -> None:
        """Waits until each kind of work has gone on, in some guests or in both."""
        before = {(user, kind): done for (user, kind), done in self.mark().items() if user in (users or self.all)}

        def find_waiting() -> list[str]:
            for user in self.all:
                user.expect_no_error()
            now = self.mark()
            return [f"{user.name}: {kind}" for user, kind in before if now[user, kind] < before[user, kind] + 3]

        until("more work", lambda: not find_waiting(), 300, explain=find_waiting)

    def stalls_since(self, mark: dict[tuple[ShareUser, str], int]) -> dict[str, float]:
        """By how much the longest round of each kind has exceeded a usual one. Of two guests that wait for one lock,
        the one that gets it counts."""

        def longest(user: ShareUser, kind: str) -> float:
            rounds, first = user.rounds(kind), mark[user, kind]
            return round(max(rounds[first:]) - statistics.median(rounds[:first][-10:]), 1)

        return {
            kind: (min if kind in COMMON else max)(longest(user, kind) for user in self.all if kind in user.kinds)
            for kind in self.two.kinds
        }

    def expect_held_locks(self) -> None:
        """Linux logs 'lost 1 locks' also for a lock that it was only waiting for, so the other guest asks."""
        for user, other in self.all, self.all[::-1]:
            user.guest.run(f"exec 9<>/mnt/team/{other.name}.held; if flock -n 9; then echo it was lost; exit 1; fi")

    def finish(self) -> None:
        """Ends the work, and compares what is stored with what the programs were told."""
        self.expect_held_locks()
        for user in self.all:
            user.guest.run("touch /run/stop")
        for user in self.all:
            for job in user.job, *user.verifiers:
                job.check()
            user.expect_no_error()

        def expect(what: str, script: str, wanted: object) -> None:
            if (found := self.two.guest.run(script).split()) != str(wanted).split():
                raise Failure(f"{what}: {wanted} was expected, and {found} is stored")

        counted = sum(len(user.rounds("count")) for user in self.all)
        expect("the count", "cat /mnt/team/count", f"{counted:09}")
        for user in self.all:
            query = f"pragma integrity_check; select count(*) from rounds where name = '{user.name}'"
            for kind, file in ("table", "common"), ("own-table", user.name):
                expect(f"{file}.db", f'sqlite3 /mnt/team/{file}.db "{query}"', f"ok {len(user.rounds(kind))}")
        rows = sum(len(user.rounds("table")) for user in self.all)
        say(f"{counted} counts and {rows} common rows, none of them lost")
