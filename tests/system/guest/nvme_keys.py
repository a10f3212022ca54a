"""Linux connects to NVMe targets that have keys for DH-HMAC-CHAP and TLS, and is refused without the right ones."""

from collections.abc import Callable

from guest.initiators import SOON, Target, host_name, lines_for
from guest.linux import GuestError, Linux


def check(guest: Linux, ask: Callable[[str], Target]) -> None:
    """Exports volumes by the given command, and leaves the guest disconnected from them."""
    guest.run(f"tlshd --stderr >/run/tlshd.log 2>&1 &\n{SOON} soon 'grep -q Built /run/tlshd.log'")
    targets = {}
    for volume, options in ("one-way", "--dhchap"), ("tls", "--tls"), ("all-keys", "--tls --mutual"):
        ask(f"volume create {volume} --size 16MiB")
        targets[volume] = ask(f"target add {volume} --nvme --host {host_name('nvme', 'a')} {options}")

    guarded = targets["all-keys"]
    keys, other_secret = guarded["hosts"][0], targets["one-way"]["hosts"][0]["secret"]
    _is_refused(guest, guarded, " --tls", "", "is not allowed")
    _is_refused(guest, guarded, keys["secret"], other_secret, "qid 0: authentication failed")
    _is_refused(guest, guarded, keys["target_secret"], other_secret, "controller authentication failed")
    _is_refused(guest, targets["tls"], targets["tls"]["hosts"][0]["tls_key"], keys["tls_key"], "TLS handshake")

    _serves(guest, targets["one-way"], _script(targets["one-way"]))
    _serves(guest, targets["tls"], _script(targets["tls"]))
    _serves(guest, targets["tls"], _script(targets["tls"]).replace("--identity=1", "--identity=0"))
    # The keys that the target makes are for SHA-256. Those of nvme-cli may be for longer hashes.
    guest.run("nvme gen-tls-key --hmac=2 >/control/tls-key; nvme gen-dhchap-key --hmac=3 >/control/secret")
    ask("volume create long-keys --size 16MiB")
    files = f"--tls-key-file {guest.control}/tls-key --secret-file {guest.control}/secret"
    long_keys = ask(f"target add long-keys --nvme --host {host_name('nvme', 'a')} {files}")
    _serves(guest, long_keys, _script(long_keys))
    # Writing its secret makes a controller authenticate all of its queues again.
    again = f"""
        for controller in $(dirname $(grep -l {guarded["name"]} /sys/class/nvme/*/subsysnqn)); do
            dmesg --clear
            echo {keys["secret"]} >$controller/dhchap_secret
            soon 'dmesg | grep "controller authenticated" >/dev/null'
        done
        """
    _serves(guest, guarded, _script(guarded) + again)


def _script(target: Target) -> str:
    return "\n".join([SOON, "keyctl clear %:.nvme", *lines_for(target, "linux")])


def _serves(guest: Linux, target: Target, script: str) -> None:
    device = f"/dev/disk/by-id/nvme-{target['wwid']}"
    guest.run(
        f"""{script}
        soon 'test -e {device}'
        head -c 2M /dev/urandom >/run/data
        dd if=/run/data of={device} bs=1M oflag=direct status=none
        dd if={device} bs=1M count=2 iflag=direct status=none | cmp - /run/data
        nvme disconnect -n {target["name"]}
        soon 'test ! -L {device}'
        """
    )


def _is_refused(guest: Linux, target: Target, right: str, wrong: str, kernel_says: str) -> None:
    result = guest.start("dmesg --clear\n" + _script(target).replace(right, wrong)).wait()
    log = guest.run("dmesg")
    if result.status == 0 or kernel_says not in log:
        raise GuestError(f"{target['volume']} should have refused with '{kernel_says}':\n{result.output}\n{log}")
