"""Two secure clusters 40 ms apart, as docs/operate/disaster.md tells: berlin on hosts 1 to 3, paris on 4 to 6."""
import concurrent.futures
import os
import re
import time

from kit import until

from .case import figure
from .distance import Database, Links, SitesCase

BERLIN, PARIS, PROMISE, AWAY = 1, 4, 20, 0.040


class Mirror(SitesCase):
    def setUp(self):
        self.boot("--hosts", "6", "--bare", "--osd-size", "2GiB")
        for first in (BERLIN, PARIS):
            self.on(first, f"storage cluster create --address {self.address(first)} --recovery-file {first}.pem > join")
            for host in (first + 1, first + 2):
                self.on(host, "storage join - < join")
            for host in range(first, first + 3):
                self.on(host, "storage osd add /dev/rda --class ssd")
            self.healthy(first)
        self.links = Links(self, [(1, 2, 3), (4, 5, 6)])
        self.links.set(0, 1, AWAY)
        self.on(BERLIN, "storage mirror peer create --site-name berlin > token")
        self.assertTrue(self.ask(PARIS, "mirror peer import --site-name paris token")[0]["tls"])

    def mirror(self, host):
        return (self.ask(host, "mirror status")["mirrors"] or [{"state": "none", "age_seconds": None}])[0]

    def caught_up(self, host, seconds=120):
        """Waits for a copy of now; returns how long that took."""
        began = time.monotonic()
        until("a new copy", lambda: time.monotonic() - began > (self.mirror(host)["age_seconds"] or 1e9), seconds)
        return time.monotonic() - began

    def begin(self):
        self.on(BERLIN, "storage volume create log --size 256MiB; storage volume create data --size 256MiB")
        guest = Database(self, BERLIN, new=True).start()
        (guest.mounts[1][1] / "archive").write_bytes(os.urandom(100 << 20))
        os.sync()
        self.on(BERLIN, "storage volume group create db log data")
        self.on(BERLIN, f"storage mirror enable db --every 5s --promise {PROMISE}")
        self.caught_up(PARIS)
        return guest

    def rehearse(self):
        self.on(PARIS, "storage mirror test-failover db")
        last = Database(self, PARIS, "-test").close()
        self.on(PARIS, "storage mirror test-failover db --end")
        return last

    def test_a_site_burns_and_comes_home(self):
        guest = self.begin()
        self.assertGreater(self.rehearse(), 0)
        self.caught_up(PARIS)
        self.links.set(0, 1, loss=1)
        self.kill(1, 2, 3)
        burnt, acknowledged = time.monotonic(), guest.close()
        self.refused(PARIS, "storage mirror promote db", "use --force")
        began = time.monotonic()
        self.on(PARIS, "storage mirror promote db --force")
        figure("forced failover", time.monotonic() - began)
        moved = Database(self, PARIS)
        lost = burnt - guest.committed.get(moved.last + 1, burnt)
        figure("writes lost", lost)
        self.assertLess(lost, PROMISE)
        moved.start().take_longest()

        self.start(1, 2, 3)
        self.links.set(0, 1, AWAY)
        until("both sites to see it", lambda: "MIRROR_SPLIT" in self.codes(BERLIN) & self.codes(PARIS))
        self.on(BERLIN, "storage volume disconnect log; storage volume disconnect data; storage mirror demote db")
        before = sum(self.links.bytes)
        kept = re.search(r"diverged\S+", self.on(BERLIN, "storage mirror resync db"))[0]
        self.caught_up(BERLIN)
        last = moved.close()
        self.on(PARIS, "storage mirror demote db")
        self.on(BERLIN, "storage mirror promote db")
        sent = (sum(self.links.bytes) - before) / 2**20
        print(f"\n  failback of over 100 MiB: {sent:.1f} MiB on the link", end=" ")
        self.assertLess(sent, 20)
        self.assertEqual(Database(self, BERLIN).close(), last)
        self.on(BERLIN, f"storage volume clone log@{kept} log-old; storage volume clone data@{kept} data-old")
        self.assertIn(Database(self, BERLIN, "-old").close() - acknowledged, (0, 1))
        self.healthy(BERLIN)
        self.healthy(PARIS)

    def test_bad_links_cost_only_time(self):
        guest = self.begin()
        for what, seconds, how in [
            ("cut one way", 30, {"loss": 1, "one_way": True}),
            ("with 30 % loss", 40, {"loss": 0.3}),
            ("cut", int(os.environ.get("CUT_SECONDS", 45)), {"loss": 1}),
        ]:
            self.links.set(0, 1, AWAY, **how)
            time.sleep(seconds)  # the length of the fault
            if how["loss"] == 1:
                self.assertIn("MIRROR_LATE", self.codes(BERLIN) & self.codes(PARIS))
            self.assertLessEqual(len(self.ask(BERLIN, "volume snapshot ls data")), 2)
            self.rehearse()
            self.links.set(0, 1, AWAY)
            written = guest.last
            figure(f"{seconds} s {what}: caught up in", self.caught_up(PARIS))
            self.assertGreaterEqual(self.rehearse(), written)
            figure("longest transaction", guest.take_longest())

    def test_figures(self):
        self.on(BERLIN, "storage volume create load --size 512MiB; storage mirror enable load --every 5s")
        for what, options in [
            ("1 MiB random bytes", "--rw=write --bs=1m --refill_buffers"),
            ("1 MiB half zeroes", "--rw=write --bs=1m --refill_buffers --buffer_compress_percentage=50"),
            ("4 KiB scattered", "--rw=randwrite --bs=4k --refill_buffers --io_size=128m"),
        ]:
            self.caught_up(PARIS)
            self.on(BERLIN, "storage mirror pause load")
            changed = self.fio(BERLIN, "load", f"--size=512m --iodepth=16 {options}")["write"]["io_bytes"]
            sent, cpu = self.links.bytes[1], self.cpu_seconds(1, 2, 3)
            self.on(BERLIN, "storage mirror resume load")
            seconds = self.caught_up(PARIS, 300)
            sent, cpu = (self.links.bytes[1] - sent) / changed, (self.cpu_seconds(1, 2, 3) - cpu) * 2**30 / changed
            figure(f"{what}: {sent:.2f} bytes on the link per byte, {cpu:.1f} s of the source's CPU per GiB", seconds)
        with concurrent.futures.ThreadPoolExecutor() as beside:
            options = "--size=512m --rw=randwrite --iodepth=8 --refill_buffers --rate_iops=500 --runtime=40"
            load, ages = beside.submit(self.fio, BERLIN, "load", options), []
            while not concurrent.futures.wait([load], 1).done:
                ages.append(self.mirror(PARIS)["age_seconds"])
        rate = load.result()["write"]["iops"]
        figure(f"age under {rate:.0f} writes/s: mean {sum(ages) / len(ages):.1f} s, most", max(ages))
        self.assertLess(max(ages), 30)
