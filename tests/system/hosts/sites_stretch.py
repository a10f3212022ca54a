"""One secure cluster over two sites and a tiebreaker, as docs/operate/disaster.md tells."""
import time

from kit import until

from .case import figure
from .distance import Database, Links, SitesCase

HOSTS, TIEBREAKER, NEAR = {"dc1": (1, 3, 6), "dc2": (2, 4, 7)}, 5, 0.002
ENABLE = "storage cluster stretch enable --sites dc1,dc2 --tiebreaker host5"


class Stretch(SitesCase):
    def setUp(self):
        self.boot("--hosts", "7", "--sites")
        self.links = Links(self, [*HOSTS.values(), [TIEBREAKER]])
        self.mend()
        self.on(1, "storage volume create log --size 128MiB; storage volume create data --size 128MiB")

    def mend(self):
        self.links.set(0, 1, NEAR)
        self.links.set(0, 2, 0.040)
        self.links.set(1, 2, 0.040)

    def stretch(self):
        return self.ask(TIEBREAKER, "cluster stretch status")

    def whole(self):
        began = time.monotonic()
        until("both sites", lambda: self.stretch()["state"] == "both", 180)
        self.healthy()
        return time.monotonic() - began

    def leading_site(self):
        return "dc1" if self.ask(TIEBREAKER, "mon status")["leader"] in ("host1", "host3") else "dc2"

    def burn(self, site):
        for other in range(3):
            self.links.set(list(HOSTS).index(site), other, loss=1)
        self.kill(*HOSTS[site])

    def expect_pause(self, what, guest, most=10):
        pause = guest.take_longest()
        figure(what, pause)
        self.assertLess(pause, most)

    def test_a_lost_site_costs_no_write(self):
        guest = Database(self, 2, new=True).start()
        self.on(1, ENABLE + " --on-site-loss protect")
        self.whole()
        guest.take_longest()
        self.burn("dc1")
        self.expect_pause("the primaries' site is lost", guest)
        until("a third copy", lambda: all(len(pg["acting"]) == 3 for pg in self.ask(2, "pg ls")["pgs"]))
        self.kill(7)
        self.expect_pause("and then a host", guest)
        self.mend()
        self.start(7, *HOSTS["dc1"])
        figure("filled again", self.whole())
        self.expect_pause("longest transaction meanwhile", guest)

        self.burn("dc2")
        acknowledged = guest.close()
        moved = Database(self, 1)
        self.assertIn(moved.last - acknowledged, (0, 1))
        moved.start().take_longest()
        self.on(1, "storage cluster stretch disable --yes-i-really-mean-it")
        self.healthy(but=["MON_DOWN", "OSD_OUT", "GATEWAY_DOWN"])
        (gateways,) = (check for check in self.ask(1, "status")["checks"] if check["code"] == "GATEWAY_DOWN")
        self.assertIn("3 of 7 nbd gateways down, 3 of 7 s3 gateways down", gateways["summary"], "only the lost site's")

    def test_the_leaders_site_goes_on_when_the_link_fails(self):
        self.on(1, ENABLE)
        last = Database(self, 1, new=True).close()
        for what, how, most in [
            ("cut", {"loss": 1}, 10),
            ("one way", {"loss": 1, "one_way": True}, 10),
            ("30 % loss", {"loss": 0.3}, 20),
        ]:
            self.whole()
            site = self.leading_site()
            guest = Database(self, HOSTS[site][0])
            self.assertEqual(guest.last, last)
            guest.start().take_longest()
            self.links.set(0, 1, NEAR, **how)
            time.sleep(30)  # the length of the fault
            self.expect_pause(f"{what}, {site} goes on", guest, most)
            self.assertEqual([self.stretch()[key] for key in ("state", "ahead")], ["alone", site])
            self.mend()
            last = guest.close()
        self.whole()
        self.on(1, "storage prove pool volumes --now")

    def median(self, host, kind):
        job = self.fio(host, "data", f"--size=128m --rw=rand{kind} --ramp_time=2 --runtime=3 --time_based")
        return job[kind]["clat_ns"]["percentile"]["50.000000"] / 1e6

    def test_figures(self):
        self.fio(1, "data", "--size=128m --rw=write --bs=1m")
        self.links.set(0, 1, 0.040)
        self.refused(1, ENABLE, r"from dc1 to dc2 takes 4\d\.\d ms")
        self.mend()
        self.on(1, ENABLE + " --max-round-trip 50ms")
        self.whole()
        for milliseconds in (40, 10, 2, 0):
            self.links.set(0, 1, milliseconds / 1000)
            for site, (host, *_) in HOSTS.items():
                write, read = self.median(host, "write"), self.median(host, "read")
                print(f"\n  {milliseconds} ms apart, at {site}: write {write:.2f} ms, read {read:.2f} ms", end=" ")
                self.assertGreater(write, milliseconds)
                self.assertLess(read, 5)
