"""Two hosts fence each other by reservations, each through another gateway. The guest plays both."""

from collections.abc import Callable

from guest.initiators import SOON, Target, host_id, host_name, make_interface
from guest.linux import Linux

# Each protocol defines the same shell functions. Their first argument is the host, whose key is its name read
# as a hex digit. A host's device is that of its one path, so multipath drivers do not choose the gateway.
NVME = """
for one in /sys/class/nvme/*; do nqn=$(<$one/hostnqn); device[${nqn##*:}]=/dev/${one##*/}; done
ready() { nvme id-ns ${device[$1]} -n 1 >/dev/null; }
register() { nvme resv-register ${device[$1]} -n 1 --nrkey=0x$1 --rrega=0 --cptpl=3; }
reserve() { nvme resv-acquire ${device[$1]} -n 1 --crkey=0x$1 --rtype=1 --racqa=0; }
preempt() { nvme resv-acquire ${device[$1]} -n 1 --crkey=0x$1 --prkey=0x$2 --rtype=1 --racqa=2; }
clear() { nvme resv-release ${device[$1]} -n 1 --crkey=0x$1 --rrela=1; }
keys() { nvme resv-report ${device[$1]} -n 1 --eds --numd=256 | awk '/rkey/ { print $NF }' | sort | xargs; }
put() { nvme io-passthru ${device[$1]} -n 1 --opcode=1 --write --data-len=512 --input-file=/run/block-$1; }
get() { nvme io-passthru ${device[$1]} -n 1 --opcode=2 --read --data-len=512 --raw-binary 2>/dev/null; }
"""
ISCSI = """
for one in /sys/class/iscsi_session/*; do
    soon "ls -d $one/device/target*/*/block/*"
    iqn=$(<$one/initiatorname)
    device[${iqn##*:}]=/dev/$(basename $one/device/target*/*/block/*)
done
# TEST UNIT READY. The sg_turs of sg3-utils 1.48 sends no command, and succeeds.
ready() { sg_raw ${device[$1]} 00 00 00 00 00 00; }
# Each move of the lock leaves a unit attention, which these tools report instead of trying again. Its status is 6.
again() { for _ in 1 2 3 4 5 6; do "$@" && return; [ $? = 6 ] || return 1; done; return 6; }
change() { again sg_persist -n --out "${@:2}" ${device[$1]}; }
register() { change $1 --register --param-sark=$1 --param-aptpl; }
reserve() { change $1 --reserve --param-rk=$1 --prout-type=1; }
preempt() { change $1 --preempt-abort --param-rk=$1 --param-sark=$2 --prout-type=1; }
clear() { change $1 --clear --param-rk=$1; }
keys() { again sg_persist -n -k ${device[$1]} | sed -n 's/^ *0x//p' | sort | xargs; }
put() { again sg_raw -s 512 -i /run/block-$1 ${device[$1]} 2a 00 00 00 00 00 00 00 01 00; }
get() { again sg_raw -b -r 512 ${device[$1]} 28 00 00 00 00 00 00 00 01 00 2>/dev/null; }
"""
COMMON = """
fails() { if "$@" >/run/answer 2>&1; then echo "not refused: $*"; exit 1; fi; cat /run/answer; }
refused() { fails "$@"; grep -qi 'reservation conflict' /run/answer; }
same() { [ "$1" = "$2" ] || { echo "'$1' is not '$2'"; exit 1; }; }
trap 'echo "failed in line $LINENO: $BASH_COMMAND"' ERR
soon 'ready a && ready b'
"""
BEFORE_RESTART = """
head -c 512 /dev/urandom >/run/block-a
head -c 512 /dev/urandom >/run/block-b
register a
register b
same "$(keys a)" "a b"
reserve a
refused reserve b
put a
refused put b
get b | cmp - /run/block-a
preempt b a
put b
# The gateway of `a` learns of the abort when it takes the lock, so it may answer this one command as aborted.
fails put a
refused put a
get a | cmp - /run/block-b
"""
AFTER_RESTART = """
soon 'get a | cmp - /run/block-b'
soon 'get b | cmp - /run/block-b'
same "$(keys a)" b
refused put a
put b
clear b
put a
get b | cmp - /run/block-a
"""


def check(guest: Linux, target: Target, restart_gateways: Callable[[], None]) -> None:
    """Raises GuestError unless reservations hold across the gateways, and over a kill of both."""
    is_nvme, name = target["protocol"] == "nvme", target["name"]
    for host, path in zip("ab", target["paths"], strict=True):
        address, port = path["address"].split(":")
        node = f"iscsiadm -m node -T {name} -p {path['address']} -I {host}"
        guest.run(
            f"nvme connect -t tcp -a {address} -s {port} -n {name} -q {host_name('nvme', host)} -I {host_id(host)} -c 1"
            if is_nvme
            else f"{make_interface(host)}\n{node} -o new\n{node} --login"
        )
    functions = SOON + "declare -A device" + (NVME if is_nvme else ISCSI) + COMMON
    guest.run(functions + BEFORE_RESTART)
    restart_gateways()
    guest.run(functions + AFTER_RESTART)
    guest.run(f"nvme disconnect -n {name}" if is_nvme else f"iscsiadm -m node -T {name} --logout")
