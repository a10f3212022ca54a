using System.Diagnostics;
using System.Security.Cryptography;
using Grpc.Core;
using Microsoft.Win32.SafeHandles;
using Storage.Csi.V1;
using Storage.EndToEnd.Tests.Kit;
using Mode = Storage.Csi.V1.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Storage.EndToEnd.Tests;

/// <summary>The CSI driver's node, with the kernel's devices and file systems.</summary>
[Collection(ClusterCollection.Name)]
public sealed class CsiTests(ClusterFixture shared)
{
    private const long Mebibyte = 1 << 20;

    private readonly byte[] _data = RandomNumberGenerator.GetBytes(64 << 10);

    [FactWithMounts]
    public async Task AMountedDiskOutlivesItsDriverAndIsMountedAnewAfterAFence()
    {
        await shared.WholeAsync();
        await using CsiNode node = await CsiNode.StartAsync(shared, "fenced");
        Claim claim = await node.CreateAsync(
            Use("ext4", Mode.SingleNodeSingleWriter, "noexec,commit=7"),
            32 * Mebibyte
        );
        string pod = await node.UseAsync(claim, "a pod\n\\040é");
        Assert.Matches(
            @"/a\\040pod\S* rw,noexec.* - ext4 (?=.*errors=remount-ro).*commit=7",
            await File.ReadAllTextAsync("/proc/self/mountinfo")
        );
        await ExpectTheRefusalsOfTheSpecificationAsync(node, claim);

        await node.KillAsync();
        Write($"{pod}/kept", 0, _data);
        await node.RestartAsync();
        Assert.Equal(pod, await node.UseAsync(claim, Path.GetFileName(pod)));
        NodeGetVolumeStatsResponse statistics = await node.StatisticsAsync(claim, pod);
        Assert.False(statistics.VolumeCondition.Abnormal);
        Assert.InRange(statistics.Usage[0].Used, _data.Length, Mebibyte);
        Assert.Equal((VolumeUsage.Types.Unit.Inodes, 12), (statistics.Usage[1].Unit, statistics.Usage[1].Used));

        // The node was given up, and gets the volume again while the old pod still has it.
        await node.DetachAsync(claim);
        await node.AttachAsync(claim);
        await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync(claim));
        Assert.Throws<IOException>(() => Write($"{pod}/kept", 0, new byte[_data.Length]));
        await shared.WaitAsync("an abnormal condition", async () =>
            (await node.StatisticsAsync(claim, pod)).VolumeCondition.Abnormal
        );
        await node.UnpublishAsync(claim, pod);

        pod = await node.PublishAsync(claim, "next", readOnly: true);
        Assert.Equal(_data, await File.ReadAllBytesAsync($"{pod}/kept"));
        Assert.Throws<IOException>(() => Write($"{pod}/new", 0, _data));

        await node.DetachAsync(claim);
        await node.ReleaseAsync(claim, pod);
        await node.DeleteAsync(claim);
    }

    [FactWithMounts]
    public async Task XfsGrowsInUseAndALargerCloneIsMountedBesideIt()
    {
        await shared.WholeAsync();
        await using CsiNode node = await CsiNode.StartAsync(shared, "clones");
        Claim claim = await node.CreateAsync(Use("xfs"), 320 * Mebibyte);
        string pod = await node.UseAsync(claim, "pod");
        Write($"{pod}/file", 0, _data);
        await node.ExpandAsync(claim, pod, 512 * Mebibyte);
        Assert.InRange(new DriveInfo(pod).TotalSize, 400 * Mebibyte, 512 * Mebibyte);

        Claim clone = await node.CreateAsync(Use(""), 1024 * Mebibyte, CloneOf(claim));
        string beside = await node.UseAsync(clone, "beside");
        Assert.Equal(_data, await File.ReadAllBytesAsync($"{beside}/file"));
        Assert.InRange(new DriveInfo(beside).TotalSize, 900 * Mebibyte, 1024 * Mebibyte);

        await Task.WhenAll(node.ReleaseAsync(clone, beside), node.ReleaseAsync(claim, pod));
        await node.DeleteAsync(clone);
        await node.DeleteAsync(claim);
    }

    [FactWithMounts]
    public async Task TwoNodesShareARawVolumeWhichIsNeverFormatted()
    {
        const long Middle = 9 * Mebibyte;
        await shared.WholeAsync();
        await using CsiNode first = await CsiNode.StartAsync(shared, "first");
        await using CsiNode second = await CsiNode.StartAsync(shared, "second");
        Claim claim = await first.CreateAsync(Use("block", Mode.MultiNodeMultiWriter), 16 * Mebibyte);
        string[] disks = await Task.WhenAll(first.UseAsync(claim, "disk"), second.UseAsync(claim, "disk"));
        string view = await second.PublishAsync(claim, "view", readOnly: true);

        Assert.Equal(new byte[_data.Length], await ReadAsync(disks[1], Middle));
        Write(disks[0], Middle, _data);
        Assert.Equal(_data, await ReadAsync(disks[1], Middle));
        Assert.True(Record.Exception(() => Write(view, Middle, [1])) is IOException or UnauthorizedAccessException);
        Assert.Equal(_data, await ReadAsync(view, Middle));

        await second.ExpandAsync(claim, view, 32 * Mebibyte);
        Assert.Equal(new byte[_data.Length], await ReadAsync(view, 31 * Mebibyte));
        Assert.Equal(32 * Mebibyte, (await second.StatisticsAsync(claim, view)).Usage.Single().Total);
        await Task.WhenAll(first.ReleaseAsync(claim, disks[0]), second.ReleaseAsync(claim, disks[1], view));

        claim = claim with { Capability = Use("ext4") };
        string refusal = await RefusedAsync(StatusCode.FailedPrecondition, () => first.UseAsync(claim, "pod"));
        Assert.Contains("holds data", refusal);
        await first.ReleaseAsync(claim);
        await first.DeleteAsync(claim);
    }

    [FactWithMounts]
    [Trait("Length", "long")]
    public async Task ClonesOfMountedEncryptedVolumesAreMountedReadOnlyAndLarger()
    {
        await shared.WholeAsync();
        await using CsiNode node = await CsiNode.StartAsync(shared, "encrypted");
        Dictionary<string, string> secrets = new() { ["passphrase"] = "open sesame" };
        Action<CreateVolumeRequest> encrypt = request =>
        {
            request.Parameters["encrypted"] = "true";
            request.Secrets.Add(secrets);
        };
        foreach (string type in new[] { "ext4", "xfs" })
        {
            Claim claim = await node.CreateAsync(Use(type), 320 * Mebibyte, encrypt);
            await RefusedAsync(StatusCode.InvalidArgument, () => node.UseAsync(claim, "pod"));
            Claim wrong = claim with { Secrets = new() { ["passphrase"] = "open barley" } };
            string refusal = await RefusedAsync(StatusCode.InvalidArgument, () => node.StageAsync(wrong));
            Assert.Contains("the passphrase that was given for it is not the right one", refusal);
            Assert.Empty(Directory.GetFiles(node.Folder, "passphrase", SearchOption.AllDirectories));
            string pod = await node.UseAsync(claim with { Secrets = secrets }, "pod");
            Write($"{pod}/file", 0, _data);

            Claim clone = await node.CreateAsync(Use(type), 1024 * Mebibyte, encrypt + CloneOf(claim));
            clone = clone with { Secrets = secrets };
            string reader = await node.UseAsync(
                clone with
                {
                    Capability = Use(type, Mode.MultiNodeReaderOnly),
                },
                "reader"
            );
            Assert.Contains("journal", (await node.StatisticsAsync(clone, reader)).VolumeCondition.Message);
            await node.ReleaseAsync(clone, reader);

            string writer = await node.UseAsync(clone, "writer");
            Assert.Equal(_data, await File.ReadAllBytesAsync($"{writer}/file"));
            Assert.InRange(new DriveInfo(writer).TotalSize, 900 * Mebibyte, 1024 * Mebibyte);
            await Task.WhenAll(node.ReleaseAsync(clone, writer), node.ReleaseAsync(claim, pod));
            await node.DeleteAsync(clone);
            await node.DeleteAsync(claim);
        }
    }

    [FactWithMounts]
    [Trait("Length", "long")]
    public async Task AFormatThatWasCutOffIsRepeatedAndExt4GrowsAtTheLatestWhenItIsStagedAgain()
    {
        await shared.WholeAsync();
        await using CsiNode node = await CsiNode.StartAsync(shared, "cut");
        Claim claim = await node.CreateAsync(Use("block"), 64 * Mebibyte);
        string disk = await node.UseAsync(claim, "disk");
        Write(disk, Mebibyte, _data);
        string device = (await Tool.RunAsync("findmnt", "-no", "FSROOT", disk)).Expect().Output.Trim();
        using (File.OpenHandle($"/dev{device}", share: FileShare.ReadWrite))
        {
            string busy = await RefusedAsync(StatusCode.FailedPrecondition, () => node.ReleaseAsync(claim, disk));
            Assert.Contains($"open in process {Environment.ProcessId}", busy);
            Assert.DoesNotContain("--force", busy);
        }

        await node.ReleaseAsync(claim);
        Assert.Contains("by force", await RefusedAsync(StatusCode.FailedPrecondition, () => node.StageAsync(claim)));
        (await shared.StorageAsync("volume", "meta", "set", $"id:{claim.Id}", "csi.formatting", claim.Id)).Expect();

        claim = claim with { Capability = Use("ext4") };
        string pod = await node.UseAsync(claim, "pod");
        Assert.DoesNotContain(
            "csi.formatting",
            (await shared.StorageAsync("volume", "meta", "ls", $"id:{claim.Id}")).Expect().Output
        );
        if (await Record.ExceptionAsync(() => node.ExpandAsync(claim, pod, 256 * Mebibyte)) is { } refusal)
        {
            Assert.Contains("CAP_SYS_RESOURCE", refusal.Message);
            await node.ReleaseAsync(claim, pod);
            await node.ExpandAsync(claim, await node.UseAsync(claim, "pod"), 256 * Mebibyte);
        }

        Assert.InRange(new DriveInfo(pod).TotalSize, 200 * Mebibyte, 256 * Mebibyte);

        // A namespace that is made now keeps copies of both mounts. Its shell ends when its input is closed.
        using Process bystander = Process.Start(
            new ProcessStartInfo("unshare", ["--mount", "sh", "-c", "echo copied; read -r line"])
            {
                RedirectStandardInput = true,
                RedirectStandardOutput = true,
            }
        )!;
        using StreamWriter input = bystander.StandardInput;
        Assert.Equal("copied", await bystander.StandardOutput.ReadLineAsync());
        await node.ReleaseAsync(claim, pod);
        await node.DeleteAsync(claim);
    }

    [FactWithMounts]
    [Trait("Length", "long")]
    public async Task ANodeThatWasFrozenAndGivenUpHarmsNothingAndLetsGo()
    {
        await shared.WholeAsync();
        await using CsiNode frozen = await CsiNode.StartAsync(shared, "frozen");
        await using CsiNode next = await CsiNode.StartAsync(shared, "next");
        Claim claim = await frozen.CreateAsync(Use("xfs"), 320 * Mebibyte);
        string old = await frozen.UseAsync(claim, "pod");
        Write($"{old}/file", 0, _data);
        using SafeFileHandle open = File.OpenHandle($"{old}/file", FileMode.Open, FileAccess.Write);
        RandomAccess.Write(open, "stale"u8, 0);

        string pod;
        string server = await frozen.ServerProcessAsync();
        (await Tool.RunAsync("sh", "-c", $"kill -STOP {server}")).Expect();
        try
        {
            Assert.NotEmpty((await frozen.StatisticsAsync(claim, old)).Usage);
            await frozen.DetachAsync(claim);
            pod = await next.UseAsync(claim, "pod");
            Write($"{pod}/file", 0, "fresh"u8.ToArray());
        }
        finally
        {
            (await Tool.RunAsync("sh", "-c", $"kill -CONT {server}")).Expect();
        }

        await shared.WaitAsync("an abnormal condition", async () =>
            (await frozen.StatisticsAsync(claim, old)).VolumeCondition.Message.Contains(
                "fail",
                StringComparison.Ordinal
            )
        );
        await frozen.ReleaseAsync(claim, old); // though a file is still open
        await next.ReleaseAsync(claim, pod);
        pod = await next.UseAsync(claim, "pod");
        byte[] expected = [.. "fresh"u8, .. _data[5..]];
        Assert.Equal(expected, await File.ReadAllBytesAsync($"{pod}/file"));
        await next.ReleaseAsync(claim, pod);
        await next.DeleteAsync(claim);
    }

    private static async Task ExpectTheRefusalsOfTheSpecificationAsync(CsiNode node, Claim claim)
    {
        (Node.NodeClient calls, string id, string path) = (node.Node, claim.Id, node.Folder + "/unused");
        VolumeCapability use = claim.Capability;
        Assert.Equal(5, (await calls.NodeGetCapabilitiesAsync(new())).Capabilities.Count);
        Func<Task>[] incomplete =
        [
            async () => await calls.NodeStageVolumeAsync(new() { StagingTargetPath = path, VolumeCapability = use }),
            async () => await calls.NodeStageVolumeAsync(new() { VolumeId = id, VolumeCapability = use }),
            async () => await calls.NodeStageVolumeAsync(new() { VolumeId = id, StagingTargetPath = path }),
            async () => await calls.NodeUnstageVolumeAsync(new() { StagingTargetPath = path }),
            async () => await calls.NodeUnstageVolumeAsync(new() { VolumeId = id }),
            async () => await calls.NodePublishVolumeAsync(new() { TargetPath = path, VolumeCapability = use }),
            async () => await calls.NodePublishVolumeAsync(new() { VolumeId = id, VolumeCapability = use }),
            async () => await calls.NodePublishVolumeAsync(new() { VolumeId = id, TargetPath = path }),
            async () => await calls.NodeUnpublishVolumeAsync(new() { TargetPath = path }),
            async () => await calls.NodeUnpublishVolumeAsync(new() { VolumeId = id }),
            async () => await calls.NodeGetVolumeStatsAsync(new() { VolumePath = path }),
            async () => await calls.NodeGetVolumeStatsAsync(new() { VolumeId = id }),
            async () => await calls.NodeExpandVolumeAsync(new() { VolumePath = path }),
            async () => await calls.NodeExpandVolumeAsync(new() { VolumeId = id }),
        ];
        foreach (Func<Task> call in incomplete)
        {
            await RefusedAsync(StatusCode.InvalidArgument, call);
        }

        foreach ((string volume, string at) in new[] { ("none", path), ($"{Guid.NewGuid()}", path), (id, "some/path") })
        {
            await RefusedAsync(StatusCode.NotFound, () => node.StatisticsAsync(claim with { Id = volume }, at));
            await RefusedAsync(StatusCode.NotFound, async () =>
                await calls.NodeExpandVolumeAsync(new() { VolumeId = volume, VolumePath = at })
            );
        }

        await RefusedAsync(StatusCode.FailedPrecondition, () => node.PublishAsync(claim, "second writer"));
    }

    private static async Task<string> RefusedAsync(StatusCode code, Func<Task> call)
    {
        Status status = (await Assert.ThrowsAsync<RpcException>(call)).Status;
        Assert.True(status.StatusCode == code, $"{status} instead of {code}");
        return status.Detail;
    }

    private static VolumeCapability Use(string type, Mode mode = Mode.SingleNodeMultiWriter, params string[] flags) =>
        type == "block"
            ? new()
            {
                Block = new(),
                AccessMode = new() { Mode = mode },
            }
            : new()
            {
                Mount = new() { FsType = type, MountFlags = { flags } },
                AccessMode = new() { Mode = mode },
            };

    private static Action<CreateVolumeRequest> CloneOf(Claim claim) =>
        request => request.VolumeContentSource = new() { Volume = new() { VolumeId = claim.Id } };

    private static void Write(string path, long offset, byte[] bytes)
    {
        using SafeFileHandle file = File.OpenHandle(
            path,
            FileMode.OpenOrCreate,
            FileAccess.Write,
            FileShare.ReadWrite,
            FileOptions.WriteThrough
        );
        RandomAccess.Write(file, bytes, offset);
    }

    // Past the kernel's cache, as programs do that share a disk.
    private async Task<byte[]> ReadAsync(string device, long offset)
    {
        string copy = shared.TempFile("csi-read");
        string[] range = [$"skip={offset}", $"bs={_data.Length}", "count=1", "iflag=direct,skip_bytes"];
        (await Tool.RunAsync("dd", [$"if={device}", $"of={copy}", .. range])).Expect();
        return await File.ReadAllBytesAsync(copy);
    }
}
