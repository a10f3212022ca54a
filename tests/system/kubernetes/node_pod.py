"""Runs a pod of a DaemonSet outside of the kubelet's user namespace, in which no disk could be mounted.

Each container gets what the manifest says: its image's files and nothing else of this machine, its arguments, its
environment, its mounts, and mount and PID namespaces of its own. The mapper gets a PID namespace in spite of hostPID,
because that ends its servers with it, as a runtime would.
"""

import base64
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import urllib.request

from control_plane import ControlPlane, Object
from images import Image
from kubelet import NODE
from processes import child_of, spawn, until

KUBE_NAMESPACE = "storage-csi"

# As a runtime does it: the old root is cut off from its peers first, or its unmounts would reach them.
ENTER_ROOT = """
import ctypes, json, os, sys
libc = ctypes.CDLL(None)
MS_REC, MS_SLAVE, MNT_DETACH = 1 << 14, 1 << 19, 2
old = os.open("/", os.O_RDONLY)
os.chdir(sys.argv[1])
assert libc.pivot_root(b".", b".") == 0
os.fchdir(old)
assert libc.mount(None, b".", None, MS_REC | MS_SLAVE, None) == 0 and libc.umount2(b".", MNT_DETACH) == 0
os.chdir("/")
os.execve(sys.argv[3], sys.argv[3:], dict(line.split("=", 1) for line in json.loads(sys.argv[2])))
"""


class NodePod:
    def __init__(self, folder: pathlib.Path, api: ControlPlane, images: dict[str, Image], name: str) -> None:
        self.folder, self.api, self.images, self.name = folder, api, images, name
        self.running: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        daemon_set = self.api.call("GET", f"apis/apps/v1/namespaces/{KUBE_NAMESPACE}/daemonsets/{self.name}")
        assert daemon_set
        pod = daemon_set["spec"]["template"]["spec"]
        volumes = {volume["name"]: self._prepare(volume) for volume in pod["volumes"]}
        for container in pod.get("initContainers", []):
            assert self._start(container, volumes).wait(240) == 0, f"{self.name}: {container['name']} has failed"
        self.running = [self._start(container, volumes) for container in pod["containers"]]
        for container in pod["containers"]:
            if probe := container.get("livenessProbe"):
                ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
                get = probe["httpGet"]
                url = f"http://{get['host']}:{ports.get(get['port'], get['port'])}{get['path']}"
                until(url, lambda url=url: self._answers(url))

    def stop(self, how: signal.Signals = signal.SIGKILL) -> None:
        """Ends every process of the pod."""
        for container in self.running:
            if container.poll() is None:
                os.kill(child_of(container), how)
                container.wait(60)

    def _answers(self, url: str) -> bool:
        assert all(container.poll() is None for container in self.running), f"a container of {self.name} has ended"
        try:
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=10).close()
            return True
        except OSError:
            return False

    def _prepare(self, volume: Object) -> pathlib.Path:
        if host := volume.get("hostPath"):
            path = pathlib.Path(host["path"])
            if host["type"] == "DirectoryOrCreate":
                path.mkdir(parents=True, exist_ok=True)
            if host["type"] or path.exists():
                return path

        own = self.folder / "volumes" / f"{self.name}-{volume['name']}"
        shutil.rmtree(own, ignore_errors=True)
        own.mkdir(parents=True)
        if "secret" in volume:
            name = volume["secret"]["secretName"]
            secret = self.api.call("GET", f"api/v1/namespaces/{KUBE_NAMESPACE}/secrets/{name}")
            assert secret
            for file, content in secret["data"].items():
                (own / file).write_bytes(base64.b64decode(content))
        return own

    def _start(self, container: Object, volumes: dict[str, pathlib.Path]) -> subprocess.Popen[bytes]:
        assert container["securityContext"]["privileged"]
        image = self.images[container["image"]]
        root = image.root
        steps: list[list[object]] = [["mount", "--bind", root, root]]

        # What a runtime gives to every privileged container, and then what the manifest adds.
        mounts = {"/dev": ("/dev", {}), "/sys": ("/sys", {})}
        mounts |= {mount["mountPath"]: (str(volumes[mount["name"]]), mount) for mount in container["volumeMounts"]}
        for path, (source, mount) in mounts.items():
            steps += [["mkdir", "-p", f"{root}{path}"], ["mount", "--rbind", source, f"{root}{path}"]]
            if mount.get("mountPropagation") != "Bidirectional":
                steps.append(["mount", "--make-rprivate", f"{root}{path}"])
            if mount.get("readOnly"):
                steps.append(["mount", "-o", "remount,bind,ro", f"{root}{path}"])
        steps += [["mkdir", "-p", root / "proc"], ["mount", "-t", "proc", "proc", root / "proc"]]

        arguments = container["args"]
        environment = list(image.config["Env"])
        for variable in container.get("env", []):
            assert variable["valueFrom"]["fieldRef"]["fieldPath"] == "spec.nodeName"
            arguments = [word.replace(f"$({variable['name']})", NODE) for word in arguments]
            environment.append(f"{variable['name']}={NODE}")
        command = [*image.config["Entrypoint"], *arguments]
        steps.append(["exec", sys.executable, "-c", ENTER_ROOT, root, json.dumps(environment), *command])
        script = "\n".join(shlex.join(str(word) for word in step) for step in steps)
        unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--propagation=unchanged"]
        return spawn(self.folder, f"{self.name}-{container['name']}", *unshare, "sh", "-ec", script)
