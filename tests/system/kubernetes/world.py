"""A secure cluster, and a Kubernetes of one node on which 'storage csi setup' has installed the driver."""

import json
import os
import pathlib
import subprocess

from control_plane import ControlPlane
from images import Image, pack
from kit import PROGRAM, Cluster, run, say
from kubelet import NODE, Kubelet
from node_pod import KUBE_NAMESPACE, NodePod
from processes import end_spawned, judge, spawn, until
from sandbox import Sandbox

DRIVER = "csi.storage.cluster"
IMAGE = "localhost/storage:test"
CERTIFICATE_SECONDS = 60


class World(Cluster):
    def __init__(self, folder: pathlib.Path) -> None:
        super().__init__(folder / "cluster", program=PROGRAM)
        self.folder = folder
        self.sandbox = Sandbox(folder)

    def start_control_plane(self) -> None:
        say(f"starting a cluster and a control plane in {self.folder}")
        shape = ["--mons", 1, "--osds", 3, "--osd-size", "1GiB"]
        self.storage("cluster", "up", *shape)
        self.storage("cluster", "secure", "--recovery-file", self.folder / "recovery.pem")
        self.api = ControlPlane(self.folder)
        for definition in sorted(judge("SNAPSHOT_CRDS", ".").glob("*snapshot.storage.k8s.io_*.yaml")):
            self.api.kubectl("create", "-f", definition)
        self.api.kubectl("wait", "--for=condition=Established", "crd", "--all")

    def start_node(self, archive: pathlib.Path) -> None:
        say("installing the driver")
        self.install()
        groups = "--feature-gates=CSIVolumeGroupSnapshot=true"
        controller = judge("CSI_SIDECARS", "snapshot-controller")
        spawn(self.folder, controller.name, controller, f"--kubeconfig={self.api.kubeconfig}", groups)
        self.kubelet = Kubelet(self.folder, self.sandbox, self.api)
        images = self._load_images(archive)
        self.mapper = NodePod(self.folder, self.api, images, "storage-csi-mapper")
        self.plugin = NodePod(self.folder, self.api, images, "storage-csi-node")
        self.mapper.start()
        self.plugin.start()
        until("the driver's registration", lambda: self.api.field("CSINode", NODE, "spec.drivers"))
        self.in_namespace("scale", "deployment/storage-csi-controller", "--replicas=1")
        self.await_controller()

    def setup(self, *options: object) -> str:
        return self.storage("csi", "setup", "--valid", f"{CERTIFICATE_SECONDS}s", *options)

    def install(self) -> None:
        """Applies what 'csi setup' prints, and changes what this Kubernetes lacks: a pod network and a real root."""
        snapshots = ["--snapshot-classes", "--group-snapshots"]
        manifests = self.setup("--image", IMAGE, "--kubelet-dir", self.sandbox.kubelet_folder, *snapshots)
        self.api.kubectl("apply", "-f", "-", text=manifests)
        on_host = {"spec": {"replicas": 0, "template": {"spec": {"hostNetwork": True}}}}
        self.in_namespace("patch", "deployment/storage-csi-controller", "-p", json.dumps(on_host))
        nowhere = {"spec": {"template": {"spec": {"nodeSelector": {"run-by": "the-test"}}}}}
        for name in ("node", "mapper"):
            self.in_namespace("patch", f"daemonset/storage-csi-{name}", "-p", json.dumps(nowhere))

    def await_controller(self) -> None:
        self.in_namespace("rollout", "status", "deployment/storage-csi-controller", "--timeout=400s")

    def in_namespace(self, *words: object) -> str:
        return self.api.kubectl("--namespace", KUBE_NAMESPACE, *words)

    def close(self) -> None:
        """Leaves no device behind, also after a failure. Processes end with the PID namespace."""
        self.sandbox.close()
        kubelet = f"{self.sandbox.kubelet_folder}/"
        for device in json.loads(run("losetup", "--json") or '{"loopdevices":[]}')["loopdevices"]:
            if device["back-file"].startswith(kubelet):
                subprocess.run(["losetup", "--detach", device["name"]])
        for target in reversed(run("findmnt", "--raw", "--noheadings", "--output=TARGET").split()):
            if target.startswith(kubelet):
                subprocess.run(["umount", "--lazy", target])
        if os.path.isdir("/run/storage-maps"):
            subprocess.run([PROGRAM, "mapper", "stop"], timeout=120)
        end_spawned()

    def _load_images(self, archive: pathlib.Path) -> dict[str, Image]:
        """Gives containerd the images of the controller. Returns those of the node, by their names."""
        before = set(self.kubelet.ctr("images", "list", "--quiet").split())
        self.kubelet.load(archive)
        loaded = set(self.kubelet.ctr("images", "list", "--quiet").split()) - before
        short = next(name for name in loaded if name.startswith("storage:"))
        self.kubelet.ctr("images", "tag", short, IMAGE, f"docker.io/library/{short}")  # CRI asks for the long form
        images = {IMAGE: Image.unpack(archive, self.folder / "images/storage")}
        for name in set(self.in_namespace("get", "deploy,ds", "-o", "jsonpath={..image}").split()) - {IMAGE}:
            program = judge("CSI_SIDECARS", name.rpartition("/")[2].partition(":")[0])
            packed = self.folder / "images" / f"{program.name}.tar"
            pack(packed, name, program)
            if "registrar" in name:
                images[name] = Image.unpack(packed, packed.with_suffix(""))
            else:
                self.kubelet.load(packed)
                packed.unlink()
        return images
