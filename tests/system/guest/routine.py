"""Linux keeps its disks while their secrets change, and gets them when it is up before the cluster.

The steps are those of "Changing a secret" and "At boot" in docs/use/attach.md.
"""

from guest.initiators import SOON, Initiators, Target, host_name, lines_for
from guest.linux import GuestError, Linux
from kit import Cluster, say, until

PATIENCE = 180  # seconds


class Routine:
    """Each check exports a volume of its own, and leaves the guest disconnected from it."""

    def __init__(self, guest: Linux, initiators: Initiators, cluster: Cluster) -> None:
        self._guest, self._initiators, self._cluster = guest, initiators, cluster
        self._device = ""

    def check_nvme(self) -> None:
        guest = self._guest
        target = self._export("nvme-secrets", "nvme", "")
        self._connect(target)
        guest.run("for name in first host target; do nvme gen-dhchap-key >/control/$name.key; done")
        paths = f"$(dirname $(grep -lx {target['name']} /sys/class/nvme/*/subsysnqn))"
        for line in (line for line in lines_for(target, "linux") if line.startswith("nvme connect")):
            address = line.split()[5]
            guest.run(f"nvme disconnect -d $(basename $(dirname $(grep -l {address} $(printf '%s/address ' {paths}))))")
            guest.run(f"{line} --dhchap-secret=$(cat /control/first.key)")
            self._serves(paths=2)
        self._add(target, f"--secret-file {guest.control}/first.key")
        self._serves(paths=2)
        self._restart("nbd.0", "nbd.1")
        self._serves(paths=2)
        say("NVMe has got its first secret")

        guest.run(f"nvme disconnect -n {target['name']}")
        target = self._add(target, "--mutual")
        self._connect(target)
        files = f"--secret-file {guest.control}/host.key --target-secret-file {guest.control}/target.key"
        target = self._add(target, files)
        self._serves(paths=2)
        guest.run("dmesg --clear")
        self._restart("nbd.0")
        guest.run(f"{SOON} soon '[ $(dmesg | grep -c \"qid 0: authentication failed\") -ge 3 ]'")
        self._serves(paths=1)
        guest.run(
            f"""
            for path in {paths}; do
                cat /control/target.key >$path/dhchap_ctrl_secret
                cat /control/host.key >$path/dhchap_secret
            done
            """
        )
        self._serves(paths=2)
        if "error recovery" in (log := guest.run("dmesg")).partition("re-authenticating")[2]:
            raise GuestError(f"the live path has not taken the new keys:\n{log}")
        self._restart("nbd.0", "nbd.1")
        self._serves(paths=2)
        say("NVMe has got new secrets, although a gateway restarted half-way")

        guest.run(f"nvme disconnect -n {target['name']}")
        (guest.control / "boot.sh").write_text("\n".join([*lines_for(target, "linux-boot"), ""]))
        self._cluster.storage("daemon stop osd.0 osd.1")
        boot = guest.start("sh /control/boot.sh")
        until("both paths to be refused", lambda: boot.output().count("\n") >= 4, PATIENCE)
        self._cluster.storage("daemon start osd.0 osd.1")
        boot.check()
        guest.run(f"{SOON} soon 'test -e /dev/disk/by-id/nvme-{target['wwid']}'")
        self._device = guest.run(f"realpath /dev/disk/by-id/nvme-{target['wwid']}").strip()
        self._serves(paths=2)
        guest.run(f"sh /control/boot.sh; nvme disconnect -n {target['name']}", seconds=60)
        say("NVMe has connected before the OSDs were up")

    def check_iscsi(self) -> None:
        guest = self._guest
        target = self._export("iscsi-secrets", "iscsi", "--chap")
        self._connect(target)
        (guest.control / "chap").write_text("another-secret-1")
        target = self._add(target, f"--secret-file {guest.control}/chap")
        self._serves(paths=2)
        self._restart("nbd.0")
        guest.run(f"{SOON} soon '[ $(grep -c \"failed authentication\" /run/iscsid.log) -ge 2 ]'")
        self._serves(paths=1)
        guest.run("\n".join(line for line in lines_for(target, "linux") if "-o update" in line))
        node = f"iscsiadm -m node -T {target['name']}"
        for address in sorted(path["address"] for path in target["paths"]):  # the broken one first
            guest.run(f"{node} -p {address} --logout; {node} -p {address} --login")
            self._serves(paths=2)
        self._restart("nbd.0", "nbd.1")
        self._serves(paths=2)
        say("iSCSI has got a new secret, although a gateway restarted half-way")

        guest.run(f"multipath -f {self._device}; {node} --logout")
        self._cluster.storage("daemon stop osd.0 osd.1")
        guest.run(f"{node} --login --no_wait\n{SOON} soon 'grep -q \"target error (03/01)\" /run/iscsid.log'")
        self._cluster.storage("daemon start osd.0 osd.1")
        link = f"/dev/disk/by-id/dm-uuid-mpath-{target['wwid'].replace('naa.', '3')}"
        self._device = guest.run(f"{SOON} soon 'test -e {link}'; realpath {link}").strip()
        self._serves(paths=2)
        guest.run(f"multipath -f {self._device}; {node} --logout")
        say("iSCSI has logged in before the OSDs were up")

    def _export(self, volume: str, protocol: str, options: str) -> Target:
        self._cluster.storage(f"volume create {volume} --size 16MiB")
        return self._add({"volume": volume, "protocol": protocol}, options)

    def _add(self, target: Target, options: str) -> Target:
        protocol = target["protocol"]
        host = host_name(protocol, "a")
        added: Target = self._cluster.ask(f"target add {target['volume']} --{protocol} --host {host} {options}")
        return added

    def _connect(self, target: Target) -> None:
        self._device = self._initiators.connect(target, has_digests=False)
        self._serves(paths=2)

    def _restart(self, *gateways: str) -> None:
        self._cluster.storage("daemon stop", *gateways)
        self._cluster.storage("daemon start", *gateways)

    def _serves(self, paths: int) -> None:
        until(
            f"{paths} live paths",
            lambda: self._initiators.live_paths(self._device) == paths,
            PATIENCE,
            explain=lambda: self._guest.run("dmesg | tail -40"),
        )
        self._guest.run(
            f"""
            head -c 256K /dev/urandom >/run/data
            dd if=/run/data of={self._device} bs=256K oflag=direct status=none
            dd if={self._device} bs=256K count=1 iflag=direct status=none | cmp - /run/data
            """
        )
