"""Connects the Linux guest to targets with the lines that 'storage target add' prints."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from guest.linux import GuestError, Linux

Target = Mapping[str, Any]  # The JSON of 'storage target add'.

# A shell function that repeats a command for up to a minute, until it succeeds.
SOON = 'soon() { for _ in $(seq 120); do eval "$1" && return; sleep 0.5; done; echo "never: $1"; return 1; }\n'


def host_name(protocol: str, host: str) -> str:
    return f"{'nqn' if protocol == 'nvme' else 'iqn'}.2026-01.org.example:{host}"


def lines_for(target: Target, system: str) -> list[str]:
    """What is printed for the target's first host."""
    return next(list(one["lines"]) for one in target["hosts"][0]["commands"] if one["system"] == system)


class Initiators:
    """The guest as the host `a`, with udev, iscsid and multipathd running."""

    def __init__(self, guest: Linux) -> None:
        self._guest = guest
        self._has_multipathd = False
        guest.run(
            f"""
            modprobe -a nvme-tcp iscsi_tcp sd_mod scsi_dh_alua dm-multipath dm-service-time xfs
            echo InitiatorName={host_name("iscsi", "a")} >/etc/iscsi/initiatorname.iscsi
            /usr/lib/systemd/systemd-udevd --daemon
            iscsid --foreground >/run/iscsid.log 2>&1 &
            {SOON} soon 'grep -q ISCSIADM /proc/net/unix'
            """
        )

    def check_discovery(self, target: Target, addresses: Iterable[str]) -> None:
        """Each gateway names both paths to an allowed host, and nothing to a stranger."""
        paths = [path["address"] for path in target["paths"]]
        if len(paths) != 2 or not set(paths) <= set(addresses):
            raise GuestError(f"the target should have one path through each gateway, not {paths}")
        for path in paths:
            address, port = path.split(":")
            for host, expected in ("a", paths), ("stranger", []):
                name = host_name(target["protocol"], host)
                if target["protocol"] == "nvme":
                    # The port for discovery follows the one for I/O. The kernel wants one id for each host name.
                    found = self._guest.run(
                        f"nvme discover -t tcp -a {address} -s {int(port) + 1} -q {name} -I {host_id(host)} |"
                        """ awk '/^trsvcid/ { p = $2 } /^subnqn/ { n = $2 } /^traddr/ { print $2 ":" p, n }'"""
                    )
                else:
                    found = self._guest.run(
                        f"{make_interface(host)}\niscsiadm -m discovery -t st -p {path} -I {host} -o nonpersistent"
                        " || [ $? = 21 ]"  # This status says that nothing was found.
                    )
                named = [line.split()[0].split(",")[0] for line in found.splitlines() if target["name"] in line]
                if sorted(named) != sorted(expected):
                    raise GuestError(f"discovery at {path} has told {host}:\n{found}")

    def connect(self, target: Target, has_digests: bool) -> str:
        """Runs the target's lines, and returns the multipath device."""
        lines = lines_for(target, "linux")
        if target["protocol"] == "nvme":
            lines = [f"{line} --hdr-digest --data-digest" if has_digests else line for line in lines]
            device = f"/dev/disk/by-id/nvme-{target['wwid']}"
        else:
            self._start_multipathd(lines_for(target, "multipath.conf"))
            if has_digests:
                update = f"iscsiadm -m node -T {target['name']} -o update -v CRC32C -n"
                lines[-1:-1] = [f"{update} 'node.conn[0].iscsi.{kind}Digest'" for kind in ("Header", "Data")]
            device = f"/dev/disk/by-id/dm-uuid-mpath-{target['wwid'].replace('naa.', '3')}"
        self._guest.run("\n".join([*lines, SOON, f"soon 'test -e {device}'"]))
        return self._guest.run(f"realpath {device}").strip()

    def live_paths(self, device: str) -> int:
        name = device.removeprefix("/dev/")
        if name.startswith("nvme"):
            return self._guest.run(f"cat /sys/block/{name}/device/nvme*/state").split().count("live")
        return len(re.findall(r"\d+:\d+ A ", self._guest.run(f"dmsetup status $(cat /sys/block/{name}/dm/name)")))

    def size(self, device: str) -> int:
        """The size in bytes. Linux follows NVMe's notice by itself, and needs the manual's commands for iSCSI."""
        if "dm-" in device:
            name = f"$(cat /sys/block/{device.removeprefix('/dev/')}/dm/name)"
            self._guest.run(f"iscsiadm -m session --rescan; multipathd resize map {name}")
        return int(self._guest.run(f"blockdev --getsize64 {device}"))

    def _start_multipathd(self, settings: list[str]) -> None:
        if not self._has_multipathd:
            self._has_multipathd = True
            (self._guest.control / "multipath.conf").write_text("\n".join([*settings, ""]))
            self._guest.run(
                f"""
                cp /control/multipath.conf /etc/
                multipathd -d -s >/run/multipathd.log 2>&1 &
                {SOON} soon 'multipathd show daemon | grep -q idle'
                """
            )


def host_id(host: str) -> str:
    """The NVMe host id of one of the hosts that the guest plays."""
    return f"00000000-0000-4000-8000-{host.encode().hex()[:12]:0>12}"


def make_interface(host: str) -> str:
    """A script that gives open-iscsi an interface with the name of one of the hosts that the guest plays."""
    iface = f"iscsiadm -m iface -I {host}"
    name = host_name("iscsi", host)
    return f"{iface} >/dev/null 2>&1 || {iface} -o new\n{iface} -o update -n iface.initiatorname -v {name}"
