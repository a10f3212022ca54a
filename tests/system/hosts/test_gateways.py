"""The gateways of two nodes behind one address, with what 'storage gateway keepalived' prints."""
import os
import re
import signal

from kit import ROOT, until

from .case import HostsCase, figure

GATEWAYS = 3, 4


class SharedAddress(HostsCase):
    def holder(self):
        return next((host for host in GATEWAYS if f" {self.shared}/" in self.on(host, "ip address show eth0")), None)

    def test_the_other_gateway_takes_over(self):
        self.boot()
        self.shared = self.address(90)
        manual = (ROOT / "docs/operate/networks.md").read_text()
        self.on(1, re.search(r"^sysctl .*", manual, re.MULTILINE)[0])
        self.hypervisor = ["nsenter", "--net", "--target", (self.data / "hosts/host1/pid").read_text().strip()]
        for host in GATEWAYS:
            self.on(host, f"storage join --bind 0.0.0.0 --alias {self.shared}")
            self.on(host, f"storage gateway keepalived {self.shared} --for s3 --for nbd >keepalived{host}.conf")
            self.spawn(host, f"keepalived --dont-fork --log-console --vrrp --use-file=$PWD/keepalived{host}.conf")
        self.healthy()
        until("the shared address", self.holder)
        self.on(1, "storage volume create vm --size 256MiB; storage auth create guest --allow 'volumes rw'")
        server = f"server.type=inet,server.host={self.shared},server.port=10809,server.keep-alive=on"
        disk = self.mount([
            "--object", f"tls-creds-x509,id=tls,endpoint=client,dir={self.data}/guest",
            "--blockdev", f"driver=nbd,node-name=disk,{server},export=vm,reconnect-delay=120,tls-creds=tls",
        ])
        bucket = self.bucket(90, self.ask(1, "s3 user create load"))
        disk.take_longest()

        first = self.holder()
        gateway = next(one for one in self.ask(first, "daemons") if one["name"].startswith("nbd"))
        os.kill(gateway["pid"], signal.SIGKILL)
        until("the address to move", lambda: self.holder() not in (first, None))
        figure("gateway killed, longest write", disk.take_longest())
        self.on(first, "storage node start")
        self.healthy()
        disk.take_longest()

        self.on(self.holder(), "ip link set eth0 down")
        until("the address to move back", lambda: self.holder() == first)
        figure("its machine gone, longest write", disk.take_longest())
        figure("to the bucket", bucket.take_longest())
        disk.verify()
        bucket.verify()
