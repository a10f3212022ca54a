"""Two of Linux's NFS clients count under a lock, while fio verifies files through NFS 4.2 and NFS 3."""

import time
from collections.abc import Callable

from kit import Failure, say, until

from .linux import Job, Linux

COUNT = """
cd {folder}
while [ ! -e /run/stop ]; do
    exec 9<>count
    flock 9
    read -r count <count
    printf '%09d\\n' $((10#$count + 1)) | dd of=count conv=notrunc,fsync status=none
    exec 9>&-
    echo counted
done
"""

# Linux logs "lost 1 locks" also for a lock that it was only waiting for. So this one is held throughout, and asked for.
HOLD = """
exec 9<>/one/held
flock 9
touch /run/held
until [ -e /run/release ]; do sleep 1; done
echo kept | dd conv=fsync status=none >&9
"""
VERIFY = """
while [ ! -e /run/stop ]; do
    fio --name=load --filename={file} --size=2M --direct=1 --rw=randwrite --bssplit=4k/70:64k/25:256k/5 --rate_iops=5 \\
        --verify=crc32c --verify_fatal=1 --verify_state_save=0 --eta=never
done
"""

# Linux has one NFS client for each network namespace, and names it after the host.
SECOND_CLIENT = """
ip netns add two
ip link add link eth0 name two netns two type macvlan mode bridge
ip -n two address add {address}/24 dev two
ip -n two link set two up
nsenter --net=/run/netns/two unshare --uts sh -c 'echo two >/proc/sys/kernel/hostname; {mount} /two'
"""


class NfsClients:
    """They mount the share `team` from `server` and `port`. The second client gets the address `second`."""

    def __init__(self, guest: Linux, server: str, port: int, second: str) -> None:
        mount = f"mount -t nfs -o vers=4.2,hard,port={port} {server}:/"
        guest.run(f"mkdir -p /one /two /old; {mount} /one; echo 000000000 >/one/count")
        guest.run(SECOND_CLIENT.format(mount=mount, address=second))
        guest.run(f"mount -t nfs -o vers=3,hard,nolock,tcp,port={port},mountport={port} {server}:/team /old")
        self.guest = guest
        self.holder = guest.start(HOLD)
        guest.run("until [ -e /run/held ]; do sleep 0.2; done")
        self.counters = [guest.start(COUNT.format(folder=folder)) for folder in ("/one", "/two")]
        self.verifiers = [guest.start(VERIFY.format(file=file)) for file in ("/one/new.data", "/old/old.data")]
        self.stalls: dict[str, float] = {}

    def counts(self) -> list[int]:
        return [job.output().count("counted\n") for job in self.counters]

    def let_work(self) -> float:
        """Waits until both clients have counted on, and returns the longest time in which neither did."""
        first = seen = self.counts()
        longest, last = 0.0, time.monotonic()

        def have_counted() -> bool:
            nonlocal seen, longest, last
            if (now := self.counts()) != seen:
                seen, longest, last = now, max(longest, time.monotonic() - last), time.monotonic()
            return all(after >= before + 5 for before, after in zip(first, now, strict=True))

        until("both clients count on", have_counted, 180, 0.05, lambda: "".join(map(tail, self.counters)))
        return longest

    def measure(self, fault: str, begin: Callable[[], object]) -> None:
        begin()
        stall = self.let_work()
        self.stalls[fault] = max(stall, self.stalls.get(fault, 0))
        say(f"{fault}: the clients stood still for {stall:.1f} s")

    def finish(self) -> None:
        self.guest.run("touch /run/stop")
        for job in self.counters + self.verifiers:
            job.check()
        counted, stored = sum(self.counts()), int(self.guest.run("cat /two/count"))
        if counted != stored:
            raise Failure(f"the clients have counted {counted} times, and the file says {stored}")
        say(f"{counted} counts, none of them lost")
        self.guest.run("exec 9<>/two/held; if flock -n 9; then echo the lock was lost; exit 1; fi; touch /run/release")
        self.holder.check()
        self.guest.run("exec 9<>/two/held; flock -n 9; grep -q kept /two/held")
        self.guest.run("umount /one /two /old")


def tail(job: Job) -> str:
    return job.output()[-300:]
