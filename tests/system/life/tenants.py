"""What guests and S3 applications do in a day. Each compares what it reads with a model of its own."""
import hashlib
import random

import boto3
import botocore.config
import nbd

from .cluster import Cluster

BLOCK, MIB = 4096, 1 << 20
KEPT_DAYS = 10
DEPTH = 32


def connect(cluster: Cluster, volume: str) -> nbd.NBD:
    link = nbd.NBD()
    link.connect_uri(f"{cluster.endpoints['nbd']}/{volume}")
    return link


def expect_volume(cluster: Cluster, volume: str, digest: bytes) -> None:
    link, found = connect(cluster, volume), hashlib.sha256()
    for offset in range(0, link.get_size(), MIB):
        found.update(link.pread(MIB, offset))
    link.shutdown()
    if found.digest() != digest:
        raise SystemExit(f"{volume} does not hold what was written to it")


class GuestDisk:
    """A full volume whose guest stays connected."""

    def __init__(self, cluster: Cluster, volume: str, mebibytes: int, draws: random.Random) -> None:
        self.cluster, self.volume, self.draws = cluster, volume, draws
        self.model = bytearray(mebibytes * MIB)
        self.snapshots: dict[str, bytes] = {}
        cluster.storage(f"volume create {volume} --size {mebibytes}MiB --object-order 20")
        self.link = connect(cluster, volume)
        for offset in range(0, len(self.model), MIB):
            self.write([offset], MIB)

    def digest(self) -> bytes:
        return hashlib.sha256(self.model).digest()

    def write(self, offsets: list[int], length: int) -> None:
        """Writes at all offsets at once, so the ranges must not overlap. Half of each block can be compressed away."""
        cookies = []
        for offset in offsets:
            data = bytearray().join(self.draws.randbytes(BLOCK // 2) * 2 for _ in range(length // BLOCK))
            self.model[offset : offset + length] = data
            cookies.append(self.link.aio_pwrite(nbd.Buffer.from_bytearray(data), offset))
        for cookie in cookies:
            while not self.link.aio_command_completed(cookie):
                self.link.poll(-1)

    def make_small_requests(self) -> int:
        """Writes and reads blocks, most of them in the first 2 MiB. Returns the number of requests."""
        spans = [2 * MIB] * 15 + [len(self.model)]
        for span in spans:
            self.write(self.draws.sample(range(0, span, BLOCK), DEPTH), BLOCK)
        for offset in self.draws.sample(range(0, len(self.model), BLOCK), DEPTH):
            if self.link.pread(BLOCK, offset) != self.model[offset : offset + BLOCK]:
                raise SystemExit(f"{self.volume} has other bytes at {offset} than were written")
        return (len(spans) + 1) * DEPTH

    def replace_file(self) -> None:
        """Discards a MiB, and writes most of it again."""
        offset = self.draws.randrange(0, len(self.model), MIB)
        self.link.zero(MIB, offset)
        self.model[offset : offset + MIB] = bytes(MIB)
        self.write([offset], MIB * 3 // 4)

    def rotate_snapshots(self, day: int) -> None:
        newest = f"{self.volume}@day{day}"
        self.cluster.call("snapshots/create", snapshot=newest)
        self.snapshots[newest] = self.digest()
        if len(self.snapshots) > KEPT_DAYS:
            oldest = next(iter(self.snapshots))
            expect_volume(self.cluster, oldest, self.snapshots.pop(oldest))
            self.cluster.call("snapshots/remove", snapshot=oldest)

    def try_clone_and_restore(self, day: int) -> None:
        """The day's snapshot and backup give the guest's disk back."""
        clone, restored = f"{self.volume}-clone{day}", f"{self.volume}-restored{day}"
        self.cluster.call("volumes/clone", snapshot=f"{self.volume}@day{day}", volume=clone)
        self.cluster.run_job("backups/restore", target="vault", backup=self.volume, volume=restored)
        for volume in clone, restored:
            expect_volume(self.cluster, volume, self.digest())
            self.cluster.call("volumes/remove", volume=volume, now=True)


class Buckets:
    """Logs under new keys, versions of the same keys, and forgotten uploads. Only lifecycle rules remove them."""

    def __init__(self, cluster: Cluster, draws: random.Random) -> None:
        # A retry would hide an error.
        config = botocore.config.Config(s3={"addressing_style": "path"}, proxies={}, retries={"max_attempts": 0})
        self.s3, self.draws = boto3.client("s3", endpoint_url=cluster.endpoints["s3"], config=config), draws
        self.documents: dict[str, bytes] = {}
        actions = {
            "logs": {"Expiration": {"Days": 5}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 5}},
            "documents": {
                "Expiration": {"ExpiredObjectDeleteMarker": True},
                "NoncurrentVersionExpiration": {"NoncurrentDays": 5},
            },
        }
        for bucket, action in actions.items():
            self.s3.create_bucket(Bucket=bucket)
            rule = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": ""}} | action
            self.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
        self.s3.put_bucket_versioning(Bucket="documents", VersioningConfiguration={"Status": "Enabled"})

    def work(self, day: int) -> None:
        for key, content in self.documents.items():
            if self.s3.get_object(Bucket="documents", Key=key)["Body"].read() != content:
                raise SystemExit(f"documents/{key} does not hold what was stored")
        self.documents = {f"size{size}": self.draws.randbytes(size) for size in (700, 30_000, 300_000)}
        for key, content in self.documents.items():
            self.s3.put_object(Bucket="documents", Key=key, Body=content)
            self.s3.put_object(Bucket="logs", Key=f"day{day}/{key}", Body=content)
        self.s3.put_object(Bucket="documents", Key=f"draft{day}", Body=self.draws.randbytes(20_000))
        self.s3.delete_object(Bucket="documents", Key=f"draft{day}")
        place = {"Bucket": "logs", "Key": f"day{day}/forgotten"}
        upload = self.s3.create_multipart_upload(**place)["UploadId"]
        self.s3.upload_part(**place, UploadId=upload, PartNumber=1, Body=self.draws.randbytes(100_000))
