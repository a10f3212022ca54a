#!/usr/bin/python3
"""Takes a volume through its life with grpcio: creation, clone, attachment, backup, forced detach and removal.

    tests/system/api/volume_life.py API NBD TARGET VOLUME [IDENTITY]

API and NBD are as 'storage endpoints' names them; API may also be unix:PATH. TARGET is a backup target. IDENTITY is the
folder that 'storage auth create' has made, for a secure cluster. If $CRASH is set, that command is run beside some of
the calls: it kills the gateway and starts it again.
"""

import os
import pathlib
import subprocess
import sys
import time
from typing import Any

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

REPEATABLE = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.ABORTED)


def varint(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if data[at - 1] < 0x80:
            return value, at


def values(message: bytes, number: int) -> list[bytes]:
    """The values of one field of a message whose fields are all strings or messages."""
    found, at = [], 0
    while at < len(message):
        tag, at = varint(message, at)
        length, at = varint(message, at)
        found += [message[at : at + length]] if tag >> 3 == number else []
        at += length
    return found


class Refusal(Exception):
    """The API has refused a call; the first argument is its code."""


class Api:
    """Calls methods by their names. The contract comes from the server's reflection."""

    def __init__(self, address: str, identity: pathlib.Path | None) -> None:
        target = address.split("://")[-1]
        options = [("grpc.enable_http_proxy", 0), ("grpc.max_reconnect_backoff_ms", 200)]
        if identity:
            files = [(identity / name).read_bytes() for name in ("ca-cert.pem", "client-key.pem", "client-cert.pem")]
            self.channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(*files), options)
        else:
            self.channel = grpc.insecure_channel(target, options)
        self.factory = message_factory.MessageFactory(descriptor_pool.DescriptorPool())
        self.methods = {}
        for entry in values(values(self.reflect(7, b""), 6)[0], 1):
            name = values(entry, 1)[0]
            self.load(values(values(self.reflect(4, name), 4)[0], 1))
            self.methods |= self.factory.pool.FindServiceByName(name.decode()).methods_by_name

    def reflect(self, question: int, text: bytes) -> bytes:
        ask = self.channel.stream_stream("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")
        return next(ask(iter([bytes([question << 3 | 2, len(text)]) + text]), wait_for_ready=True, timeout=60))

    def load(self, serialized: list[bytes]) -> None:
        files = {file.name: file for file in map(descriptor_pb2.FileDescriptorProto.FromString, serialized)}

        def add(name: str) -> None:
            for imported in files[name].dependency:
                add(imported)
            self.factory.pool.Add(files[name])

        for name in files:
            add(name)

    def stream(self, name: str, **fields: Any) -> list[Any]:
        """All results of a call. Every call may be repeated, so one without an answer simply is."""
        method = self.methods[name]
        call = self.channel.unary_stream(
            f"/{method.containing_service.full_name}/{name}",
            lambda request: request.SerializeToString(),
            self.factory.GetPrototype(method.output_type).FromString,
        )
        deadline = time.monotonic() + 120
        while True:
            try:
                request = self.factory.GetPrototype(method.input_type)(**fields)
                return list(call(request, wait_for_ready=True, timeout=deadline - time.monotonic()))
            except grpc.RpcError as error:
                if error.code() not in REPEATABLE:
                    code = dict(error.trailing_metadata()).get("storage-error", error.code())
                    raise Refusal(code, error.details()) from None
                time.sleep(0.1)

    def call(self, name: str, **fields: Any) -> Any:
        return self.stream(name, **fields)[-1]

    def refuse(self, code: str, name: str, **fields: Any) -> None:
        try:
            answer = self.call(name, **fields)
        except Refusal as refusal:
            assert refusal.args[0] == code, refusal
        else:
            raise AssertionError(f"{name} should give {code}: {answer}")

    def finish(self, job: Any) -> None:
        while not job.done:
            job = self.call("WatchJob", id=job.id)
        assert job.state == "succeeded", job


class Gateway:
    """The NBD side of the gateway, and its deaths."""

    def __init__(self, url: str, identity: pathlib.Path | None) -> None:
        self.url, self.identity = url, identity
        self.restart: subprocess.Popen[bytes] | None = None

    def wait(self) -> None:
        assert self.restart is None or self.restart.wait() == 0

    def crash(self) -> None:
        if command := os.environ.get("CRASH"):
            self.wait()
            self.restart = subprocess.Popen(command, shell=True, stdout=subprocess.DEVNULL)

    def guest(self, volume: str, command: str) -> bool:
        """Reads or writes as a guest does, once the gateway is back."""
        self.wait()
        host, port = self.url.split("://")[1].split(":")
        disk = ["--image-opts", f"driver=nbd,server.type=inet,server.host={host},server.port={port},export={volume}"]
        if self.identity:
            disk[1] += ",tls-creds=tls"
            disk += ["--object", f"tls-creds-x509,id=tls,endpoint=client,dir={self.identity}"]
        return subprocess.run(["qemu-io", "-c", command, *disk], stdout=subprocess.DEVNULL).returncode == 0


def live(api: Api, gateway: Gateway, target: str, base: str) -> None:
    clone, restored, node = f"{base}-clone", f"{base}-restored", "127.0.0.1"
    uuid = api.call("CreateVolume", volume=base, size=256 << 20).uuid
    assert api.call("CreateVolume", volume=base, size=256 << 20).uuid == uuid
    api.refuse("EXISTS", "CreateVolume", volume=base, size=4096)
    assert gateway.guest(base, "write -P 0x11 0 8M")
    api.call("CreateSnapshot", snapshot=f"id:{uuid}@v1")

    gateway.crash()
    api.call("CloneVolume", snapshot=f"{base}@v1", volume=clone)
    api.call("AttachVolume", volume=clone, node=node)
    api.refuse("IN_USE", "AttachVolume", volume=clone, node="other")
    assert gateway.guest(clone, "write -P 0x22 4M 60M")
    batches = api.stream("ListAllocatedRanges", volume=clone)
    assert sum(part.length for batch in batches for part in batch.ranges) == 64 << 20

    job = api.call("CreateBackup", target=target, volumes=[clone], request_id=uuid)
    gateway.crash()
    api.finish(job)

    gateway.crash()
    api.call("DetachVolume", volume=clone, node=node, force=True)
    assert not gateway.guest(clone, "write -P 0x33 0 4k"), "a node can write after its forced detach"

    api.finish(api.call("RestoreBackup", target=target, backup=clone, volume=restored, request_id=f"{uuid}-back"))
    assert gateway.guest(restored, "read -P 0x11 0 4M") and gateway.guest(restored, "read -P 0x22 4M 60M")

    for volume in (clone, base, restored):
        api.call("RemoveVolume", volume=volume, now=True, with_snapshots=True)
        api.refuse("NOT_FOUND", "GetVolume", volume=volume)
    print(f"{base} has lived")


if __name__ == "__main__":
    folder = pathlib.Path(sys.argv[5]) if len(sys.argv) > 5 else None
    live(Api(sys.argv[1], folder), Gateway(sys.argv[2], folder), sys.argv[3], sys.argv[4])
