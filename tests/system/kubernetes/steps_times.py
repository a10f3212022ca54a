"""Steps that print how long they took. They fail for a wrong outcome only, since the machine may be busy."""

import time
from concurrent.futures import ThreadPoolExecutor

from disks import Disk, claim_spec, expect_nothing_left
from kit import say
from kubelet import NODE
from processes import until
from world import DRIVER, World

GHOST = "node2"


def claims(world: World) -> None:
    api = world.api
    first = Disk(world, "first")  # the sidecar has won its election when this one is bound
    first.uuid()
    first.delete()
    names = [f"claim-{number}" for number in range(100)]

    def are_bound() -> bool:
        return sum(one["status"]["phase"] == "Bound" for one in api.all("PersistentVolumeClaim")) == len(names)

    began = time.monotonic()
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda name: api.create("PersistentVolumeClaim", name, spec=claim_spec("1Gi")), names))
    until("100 bound claims", are_bound, seconds=600, pause=0.25)
    say(f"100 claims were bound in {time.monotonic() - began:.1f} s")
    api.delete("PersistentVolumeClaim", *names)
    expect_nothing_left(world)


def detach(world: World) -> None:
    """Deletes the VolumeAttachment of a mounted disk, as Kubernetes does for a node that it has given up."""
    disk = Disk(world, "taken", "64Mi", volumeMode="Block").start()
    digest = disk.write()
    attachment = disk.attachment()
    assert attachment
    name, uid = attachment["metadata"]["name"], attachment["metadata"]["uid"]
    began = time.monotonic()
    world.api.call("DELETE", f"apis/storage.k8s.io/v1/volumeattachments/{name}")
    until("the detachment", lambda: world.api.field("VolumeAttachment", name, "metadata.uid") != uid, pause=0.02)
    say(f"the forced detach took {time.monotonic() - began:.2f} s")

    refusal = disk.shell(
        f"dd if=/dev/urandom of={disk.device()} bs=1M count=1 iflag=fullblock oflag=direct", fails=True
    )
    assert "error" in refusal, refusal
    assert disk.exported_digest() == digest
    disk.delete()
    expect_nothing_left(world)


def failover(world: World) -> None:
    """A second node takes a pod of a StatefulSet and its disk, and never reports again."""
    api = world.api
    disk = Disk(world, "moved").start()
    digest = disk.write()
    disk.stop()
    handle = f"kubernetes.io/csi/{DRIVER}^{disk.uuid()}"

    api.create("Node", GHOST, {"kubernetes.io/hostname": GHOST})
    api.patch(
        "Node", GHOST, metadata={"annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"}}
    )
    api.create("CSINode", GHOST, spec={"drivers": [{"name": DRIVER, "nodeID": f"node/{GHOST}"}]})
    api.create("Lease", GHOST, spec={"holderIdentity": GHOST, "leaseDurationSeconds": 40})

    def report() -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": f"{now}Z"}
        room = {"cpu": "1", "memory": "1Gi", "pods": "10"}
        status = {"conditions": [ready], "capacity": room, "allocatable": room, "volumesInUse": [handle]}
        api.call("PATCH", f"api/v1/nodes/{GHOST}/status", {"status": status})
        api.patch("Lease", GHOST, spec={"renewTime": f"{now}.000000Z"})

    def while_alive(condition: object) -> object:
        report()
        return condition

    until("the second node", lambda: while_alive(not api.field("Node", GHOST, "spec.taints")), pause=1)
    api.kubectl("cordon", NODE)
    template = {"metadata": {"labels": {"app": "db"}}, "spec": disk.pod_spec()}
    api.create("StatefulSet", "db", spec={"selector": {"matchLabels": {"app": "db"}}, "template": template})
    until("its attachment", lambda: while_alive((disk.attachment() or {}).get("status", {}).get("attached")), pause=1)
    assert api.field("Pod", "db-0", "spec.nodeName") == GHOST
    api.kubectl("uncordon", NODE)
    report()

    began = time.monotonic()
    until("the pod on the living node", lambda: api.field("Pod", "db-0", "status.phase") == "Running", seconds=300)
    say(f"the pod ran again {time.monotonic() - began:.0f} s after its node's last report")
    assert api.field("Pod", "db-0", "spec.nodeName") == NODE
    disk.pod = "db-0"
    disk.expect(digest)
    api.delete("StatefulSet", "db")
    disk.delete()
    for kind in ("Node", "CSINode", "Lease"):
        api.delete(kind, GHOST)
    expect_nothing_left(world)
