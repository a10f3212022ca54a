using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

/// <summary>Images go in and out through the commands, as a shell connects them.</summary>
[Collection(ClusterCollection.Name)]
public sealed class ImageTests(ClusterFixture cluster)
{
    private const string MakeImage =
        "head -c 64K /dev/urandom >raw; truncate -s 2M raw; head -c 64K /dev/urandom >>raw";

    [FactWith("qemu-img")]
    public Task APackedQcow2ImageComesBackRawAlsoInAFileThatIsAppendedTo() =>
        RunAsync(
            """
            qemu-img convert -O qcow2 raw qcow2
            gzip <qcow2 | storage volume import - image-packed
            echo first >out
            storage volume export image-packed >>out
            (echo first; cat raw) | cmp - out
            storage volume export image-missing out && exit 1
            (echo first; cat raw) | cmp - out
            """
        );

    [FactWithLoopDevices]
    public Task ADiskGetsItsHolesWrittenAndCanBeImported() =>
        RunAsync(
            """
            head -c "$(stat -c %s raw)" /dev/urandom >backing
            disk=$(losetup -f --show backing)
            trap 'losetup -d "$disk"' EXIT
            storage volume import raw image-disk
            storage volume export image-disk "$disk"
            cmp raw "$disk"
            storage volume import "$disk" image-back
            storage volume export image-back | cmp - raw
            """
        );

    [Fact]
    [Trait("Length", "long")]
    public Task AnExportThatCannotBeginLeavesTheFileAlone() =>
        RunAsync(
            """
            cp raw image; cp raw changes
            refused storage volume export image-missing image
            refused storage volume export-diff image-missing@s changes
            cmp raw image; cmp raw changes
            """
        );

    [Fact]
    [Trait("Length", "long")]
    public Task AFileThatIsAppendedToGetsTheHolesToo() =>
        RunAsync(
            """
            storage volume import raw image-appended
            storage volume export image-appended >>out
            cmp raw out
            """
        );

    [FactWith("qemu-img")]
    [Trait("Length", "long")]
    public Task AQcow2FileIsConverted() =>
        RunAsync(
            """
            qemu-img convert -O qcow2 raw qcow2
            storage volume import qcow2 image-converted
            storage volume export image-converted | cmp - raw
            """
        );

    [Fact]
    [Trait("Length", "long")]
    public Task AKilledImportTakesItsConverterAlong() =>
        RunAsync(
            """
            printf 'QFI\373\0\0\0\3' >qcow2; head -c 1K /dev/zero >>qcow2
            printf '#!/bin/sh\necho $$ >pid.new; mv pid.new pid; exec sleep 100\n' >qemu-img; chmod +x qemu-img
            PATH=$PWD:$PATH "$root/cluster/storage" --data "$data" volume import qcow2 image-killed &
            until [ -f pid ]; do kill -0 $!; sleep 0.1; done
            kill -9 $!
            timeout 30 sh -c 'while grep -qs "^State:.[RSD]" /proc/$(cat pid)/status; do sleep 0.1; done'

            # The job would fail a minute later, and the next tests need a healthy cluster.
            job=$(storage job ls --json | jq -r '.[] | select(.description == "a file to image-killed").id')
            storage job cancel "$job"
            """
        );

    private Task RunAsync(string script) => cluster.RunScriptAsync($"{MakeImage}\n{script}");
}
