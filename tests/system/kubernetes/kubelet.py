"""containerd and a kubelet, inside the sandbox. They run the controller's pod and the pods that use disks."""

import json
import pathlib
import shutil

from control_plane import ControlPlane
from images import pack
from kit import run
from processes import judge, spawn, until
from sandbox import NODE_ADDRESS, Sandbox

NODE = "node1"
SHELL_IMAGE = "localhost/shell:1"
SOCKET = "/run/containerd/containerd.sock"


class Kubelet:
    def __init__(self, folder: pathlib.Path, sandbox: Sandbox, api: ControlPlane) -> None:
        self.folder, self.sandbox = folder, sandbox
        self._start_containerd()
        busybox = pathlib.Path(shutil.which("busybox") or "install busybox-static")
        pack(folder / "shell.tar", SHELL_IMAGE, busybox, "sleep", "1000000")
        self.load(folder / "shell.tar")
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "featureGates": {"KubeletInUserNamespace": True},
            "cgroupsPerQOS": False,
            "enforceNodeAllocatable": [],
            "localStorageCapacityIsolation": False,
            "failSwapOn": False,
            "makeIPTablesUtilChains": False,
            "evictionHard": {"memory.available": "1Mi"},
            "imageGCHighThresholdPercent": 100,
            "syncFrequency": "5s",
            "containerRuntimeEndpoint": f"unix://{SOCKET}",
            "volumePluginDir": f"{folder}/flex",
            "podLogsDir": f"{folder}/log/pods",
            "resolvConf": "",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
        }
        (folder / "kubelet.json").write_text(json.dumps(config))
        options = [f"--config={folder}/kubelet.json", f"--kubeconfig={api.kubeconfig}", f"--node-ip={NODE_ADDRESS}"]
        options += [f"--root-dir={sandbox.kubelet_folder}", f"--hostname-override={NODE}"]
        spawn(folder, "kubelet", *sandbox.enter, judge("KUBERNETES_BIN", "kubelet"), *options)
        until("the node", lambda: api.get("Node", NODE) and not api.field("Node", NODE, "spec.taints"))

    def ctr(self, *words: object) -> str:
        return run(*self.sandbox.enter, "ctr", "--namespace=k8s.io", *words)

    def load(self, archive: pathlib.Path) -> None:
        self.ctr("images", "import", "--snapshotter=native", archive)

    def _start_containerd(self) -> None:
        # A node is ready only with a network plugin. None is ever called, since all pods have the host's network.
        network = self.folder / "cni"
        network.mkdir()
        plugins = {"cniVersion": "0.4.0", "name": "none", "plugins": [{"type": "loopback"}]}
        (network / "none.conflist").write_text(json.dumps(plugins))
        config = self.folder / "containerd.toml"
        config.write_text(f"""
            version = 2
            root = "{self.folder}/containerd"
            disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
            [plugins."io.containerd.grpc.v1.cri"]
            disable_cgroup = true
            disable_apparmor = true
            restrict_oom_score_adj = true
            sandbox_image = "{SHELL_IMAGE}"
            containerd.snapshotter = "native"
            cni.conf_dir = "{network}"
        """)
        spawn(self.folder, "containerd", *self.sandbox.enter, "containerd", f"--config={config}")
        until("containerd", pathlib.Path(f"/proc/{self.sandbox.pid}/root{SOCKET}").exists)
