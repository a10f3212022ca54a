using System.Diagnostics;
using System.Net.Sockets;
using System.Text.Json;
using Storage.EndToEnd.Tests.Kit;
using Storage.Tests.Kit.Tools;

namespace Storage.EndToEnd.Tests;

[Collection(ClusterCollection.Name)]
public sealed class NbdTests(ClusterFixture cluster)
{
    private const int ImageMegabytes = 128;

    [FactWith("qemu-img")]
    [Trait("Clients", "both")]
    public async Task QemuConvertsAnImageIntoDemoAndItComparesEqual()
    {
        string image = cluster.TempFile("qemu.img");
        await TestFiles.ExtImageAsync(image, 64);
        (await Tool.RunAsync("qemu-img", "convert", "-n", "-O", "raw", image, $"{cluster.Nbd}/demo")).Expect();
        Assert.Contains(
            "identical",
            (await Tool.RunAsync("qemu-img", "compare", "-f", "raw", "-F", "raw", image, $"{cluster.Nbd}/demo"))
                .Expect()
                .Output,
            StringComparison.Ordinal
        );
    }

    [FactWith("qemu-img")]
    [Trait("Clients", "both")]
    public async Task QemuWritesReadsAndComparesUnderTls()
    {
        await using OwnCluster own = await OwnCluster.UpAsync(cluster, "tls", 50, "--mons", "1");
        string identity = Path.Combine(own.Data, "hypervisor"),
            image = Path.Combine(own.Data, "image"),
            back = Path.Combine(own.Data, "back");
        await own.OkAsync("cluster", "secure", "--recovery-file", Path.Combine(own.Data, "recovery.pem"));
        await own.OkAsync("auth", "create", "hypervisor", "--allow", "volumes rw pool=volumes", "--out", identity);
        await own.OkAsync("volume", "create", "disk", "--size", "32MiB");
        await TestFiles.ExtImageAsync(image, 32);
        string disk = $"driver=nbd,host=127.0.0.1,port={own.NbdPort},export=disk,tls-creds=tls";

        await QemuImgAsync("convert", "-n", "-f", "raw", image, "--target-image-opts", disk);
        await QemuImgAsync("compare", "--image-opts", $"driver=file,filename={image}", disk);
        await QemuImgAsync("convert", "--image-opts", disk, "-O", "raw", back);
        Assert.Equal(await TestFiles.HashAsync(image), await TestFiles.HashAsync(back));

        async Task QemuImgAsync(string verb, params string[] arguments)
        {
            string credentials = $"tls-creds-x509,id=tls,endpoint=client,dir={identity}";
            (await Tool.RunAsync("qemu-img", [verb, "--object", credentials, .. arguments])).Expect();
        }
    }

    [FactWith("fio")]
    [Trait("Clients", "both")]
    public async Task FioVerifiesWhatItWrote()
    {
        string volume = await cluster.VolumeAsync("64MiB");
        (
            await Tool.RunAsync(
                "fio",
                "--name=verify",
                "--ioengine=nbd",
                $"--uri={cluster.Nbd}/{volume}",
                "--rw=randwrite",
                "--bs=4k",
                "--size=16M",
                "--iodepth=32",
                "--verify=crc32c",
                "--do_verify=1",
                "--verify_fatal=1",
                "--fsync=64"
            )
        ).Expect();
    }

    [FactWith("nbdinfo", "qemu-io", "qemu-img")]
    [Trait("Clients", "both")]
    public async Task BackupToolsSeeWhatHasChangedSinceASnapshot()
    {
        string volume = await cluster.VolumeAsync("64MiB");
        await WriteAsync("write 0 8M");
        (await cluster.StorageAsync("volume", "snapshot", "create", $"{volume}@monday")).Expect();
        await WriteAsync("write 1M 64k");
        await WriteAsync("write 20M 4k");
        Assert.Equal(
            [
                (0, 1 << 20, 0),
                (1 << 20, 65536, 1),
                (1114112, 19857408, 0),
                (20 << 20, 4096, 1),
                (20975616, 46133248, 0),
            ],
            await ChangesAsync("monday")
        );
        string bitmap =
            $"driver=nbd,host=127.0.0.1,port={cluster.NbdPort},export={volume},x-dirty-bitmap=qemu:dirty-bitmap:monday";
        using JsonDocument seen = JsonDocument.Parse(
            (await Tool.RunAsync("qemu-img", "map", "--output=json", "--image-opts", bitmap)).Expect().Output
        );
        Assert.Equal(
            [(1 << 20, 65536), (20 << 20, 4096)],
            from range in seen.RootElement.EnumerateArray()
            where !range.GetProperty("data").GetBoolean() // so QEMU shows what is dirty
            select (range.GetProperty("start").GetInt32(), range.GetProperty("length").GetInt32())
        );
        (await cluster.StorageAsync("volume", "snapshot", "create", $"{volume}@tuesday")).Expect();
        Assert.Equal([(0, 64 << 20, 0)], await ChangesAsync("tuesday"));

        async Task WriteAsync(string command) =>
            (await Tool.RunAsync("qemu-io", "-f", "raw", "-c", command, $"{cluster.Nbd}/{volume}")).Expect();

        async Task<(int Offset, int Length, int Type)[]> ChangesAsync(string snapshot)
        {
            Tool.Result map = await Tool.RunAsync(
                "nbdinfo",
                $"--map=qemu:dirty-bitmap:{snapshot}",
                "--json",
                $"{cluster.Nbd}/{volume}"
            );
            using JsonDocument ranges = JsonDocument.Parse(map.Expect().Output);
            return
            [
                .. ranges
                    .RootElement.EnumerateArray()
                    .Select(range =>
                        (
                            range.GetProperty("offset").GetInt32(),
                            range.GetProperty("length").GetInt32(),
                            range.GetProperty("type").GetInt32()
                        )
                    ),
            ];
        }
    }

    [FactWith("nbdfuse", "mkfs.ext4", Programs.Root, Programs.Fuse, Programs.LoopDevices)]
    [Trait("Length", "long")]
    public async Task AVolumeIsMountedAsAFileSystem()
    {
        string folder = cluster.TempFile("mounted");
        string volume = $"mounted{Environment.ProcessId}";
        await MountAsync(volume, folder, "--size", "64MiB");
        await File.WriteAllTextAsync(Path.Combine(folder, "note"), "kept");
        await MountAsync("--off", folder);
        Assert.False(File.Exists(Path.Combine(folder, "note")));
        await MountAsync(volume, folder);
        Assert.Equal("kept", await File.ReadAllTextAsync(Path.Combine(folder, "note")));
        await MountAsync("--off", folder);
        await cluster.WaitAsync("the volume is free", async () =>
            (await cluster.StorageAsync("volume", "rm", volume)).ExitCode == 0
        );
    }

    private async Task MountAsync(params string[] arguments)
    {
        var environment = new Dictionary<string, string> { ["STORAGE_CLUSTER"] = cluster.Data };
        (await Tool.RunAsync(environment, Path.Combine(cluster.Root, "cluster/mount"), arguments)).Expect();
    }

    [FactWith("nbdcopy")]
    [Trait("Clients", "both")]
    public async Task AnImageIsWholeThoughThePrimaryOsdIsKilledDuringTheCopy()
    {
        await CopyWhileAsync(async () =>
        {
            string victim = await cluster.PrimaryOsdAsync();
            await cluster.KillAsync(victim);
            return victim;
        });
    }

    [Trait("Length", "long")]
    [FactWith("nbdcopy")]
    public async Task AnImageIsWholeThoughTheLeadingMonitorIsKilledDuringTheCopy()
    {
        await CopyWhileAsync(async () =>
        {
            string victim = await cluster.LeaderAsync();
            await cluster.KillAsync(victim);
            return victim;
        });
    }

    [Fact]
    [Trait("Length", "long")]
    public async Task AGatewayThatComesBackFromTheDeadCannotWriteToAVolumeThatAnotherOneTookOver()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("64MiB");
        int port = cluster.PortBase + 90;
        byte[] first = Block(1),
            second = Block(2),
            third = Block(3);
        using Process other = Process.Start(
            new ProcessStartInfo(
                Path.Combine(cluster.Root, "cluster/storage"),
                ["--data", cluster.Data, "nbd", "run", "--listen", $"127.0.0.1:{port}"]
            )
            {
                RedirectStandardError = true,
                RedirectStandardOutput = true,
            }
        )!;
        try
        {
            other.BeginErrorReadLine();
            other.BeginOutputReadLine();
            await cluster.WaitAsync("the second gateway", async () =>
            {
                try
                {
                    using NbdClient probe = await NbdClient.ConnectAsync(port, volume);
                    return true;
                }
                catch (SocketException)
                {
                    return false;
                }
            });

            // Whoever writes gets the lock from an owner that is alive.
            using NbdClient here = await NbdClient.ConnectAsync(cluster.NbdPort, volume);
            using NbdClient there = await NbdClient.ConnectAsync(port, volume);
            await here.WriteAsync(0, first);
            await there.WriteAsync(0, second);
            Assert.Equal(second, await here.ReadAsync(0, second.Length));
            Assert.Contains(
                $"127.0.0.1:{port}",
                (await cluster.StorageAsync("volume", "lock", "show", volume)).Expect().Output,
                StringComparison.Ordinal
            );
            Tool.Result refused = await cluster.StorageAsync("volume", "rm", volume);
            Assert.NotEqual(0, refused.ExitCode);
            Assert.Contains($"127.0.0.1:{port}", refused.Output + refused.Error, StringComparison.Ordinal);

            // It stands still for as long as that looks like death.
            (await Tool.RunAsync("kill", "-STOP", $"{other.Id}")).Expect();
            await here.WriteAsync(0, third);
            (await Tool.RunAsync("kill", "-CONT", $"{other.Id}")).Expect();
            await Assert.ThrowsAnyAsync<IOException>(() => there.WriteAsync(0, first));

            // Its connections may hold writes that were repeated elsewhere, so it has ended them.
            await Assert.ThrowsAnyAsync<IOException>(() => there.ReadAsync(0, third.Length));
            using NbdClient again = await NbdClient.ConnectAsync(port, volume);
            Assert.Equal(third, await again.ReadAsync(0, third.Length));
            Assert.Equal(third, await here.ReadAsync(0, third.Length));
        }
        finally
        {
            // In order: a gateway that is killed would leave a warning for the tests after this one.
            await Tool.RunAsync("kill", "-CONT", $"{other.Id}");
            await Tool.RunAsync("kill", "-TERM", $"{other.Id}");
            await other.WaitForExitAsync();
        }

        static byte[] Block(int seed)
        {
            var block = new byte[4096];
            new Random(seed).NextBytes(block);
            return block;
        }
    }

    [Trait("Length", "long")]
    [FactWith("nbdcopy", "qemu-img", "qemu-io")]
    [Trait("Clients", "both")]
    public async Task ASnapshotIsExportedAsItWasThoughAnOsdIsKilledWhileTheVolumeIsOverwritten()
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync("64MiB");
        string image = cluster.TempFile($"{volume}.img");
        string later = cluster.TempFile($"{volume}.later.img");
        await TestFiles.ExtImageAsync(image, 64);
        await TestFiles.RandomAsync(later, 64 << 20, 2);
        (await Tool.RunAsync("nbdcopy", image, $"{cluster.Nbd}/{volume}")).Expect();
        (await cluster.StorageAsync("volume", "snapshot", "create", $"{volume}@before")).Expect();

        string victim = await cluster.PrimaryOsdAsync();
        Task<Tool.Result> overwrite = Tool.RunAsync(
            "qemu-img",
            "convert",
            "-n",
            "-f",
            "raw",
            "-O",
            "raw",
            later,
            $"{cluster.Nbd}/{volume}"
        );
        await cluster.KillAsync(victim);
        (await overwrite).Expect();
        await AssertIdenticalAsync(image, $"{volume}@before");
        await AssertIdenticalAsync(later, volume);
        await cluster.StartAsync(victim);
        await cluster.WaitHealthyAsync();
        await AssertIdenticalAsync(image, $"{volume}@before");

        // It is read-only, keeps its volume, and gives its space back when it goes.
        Tool.Result write = await Tool.RunAsync(
            "qemu-io",
            "-f",
            "raw",
            "-c",
            "write 0 4096",
            $"{cluster.Nbd}/{volume}@before"
        );
        Assert.NotEqual(0, write.ExitCode);
        Tool.Result remove = await cluster.StorageAsync("volume", "rm", volume);
        Assert.NotEqual(0, remove.ExitCode);
        Assert.Contains("before", remove.Output + remove.Error, StringComparison.Ordinal);
        (await cluster.StorageAsync("volume", "snapshot", "rollback", $"{volume}@before")).Expect();
        await AssertIdenticalAsync(image, volume);
        (await cluster.StorageAsync("volume", "snapshot", "rm", $"{volume}@before")).Expect();
        (await cluster.StorageAsync("volume", "rm", volume)).Expect();
        await cluster.WaitHealthyAsync();
        File.Delete(image);
        File.Delete(later);
    }

    private async Task AssertIdenticalAsync(string image, string export)
    {
        Tool.Result result = await Tool.RunAsync(
            "qemu-img",
            "compare",
            "-f",
            "raw",
            "-F",
            "raw",
            image,
            $"{cluster.Nbd}/{export}"
        );
        Assert.Contains("identical", result.Expect().Output, StringComparison.Ordinal);
    }

    /// <summary>Copies an image twice: the first pass gives every object a home, the second one is disturbed.</summary>
    private async Task CopyWhileAsync(Func<Task<string>> disturb)
    {
        await cluster.WholeAsync();
        string volume = await cluster.VolumeAsync($"{ImageMegabytes}MiB");
        string image = cluster.TempFile($"{volume}.img");
        await TestFiles.ExtImageAsync(image, ImageMegabytes);
        (await Tool.RunAsync("nbdcopy", image, $"{cluster.Nbd}/{volume}")).Expect();

        // Slow enough to be in the middle of it when the daemon dies: few requests, one connection.
        Task<Tool.Result> copy = Tool.RunAsync(
            "nbdcopy",
            "--requests=1",
            "--connections=1",
            "--request-size=65536",
            "--flush",
            image,
            $"{cluster.Nbd}/{volume}"
        );
        string victim = await disturb();
        (await copy).Expect();
        await AssertSameAsync(volume, image);
        await cluster.StartAsync(victim);
        await cluster.WaitHealthyAsync();
        string back = await AssertSameAsync(volume, image);
        (await Tool.RunAsync("/sbin/e2fsck", "-f", "-n", back)).Expect();
        File.Delete(back);
        File.Delete(image);
    }

    private async Task<string> AssertSameAsync(string volume, string image)
    {
        string back = image + ".back";
        (await Tool.RunAsync("nbdcopy", $"{cluster.Nbd}/{volume}", back)).Expect();
        Assert.Equal(await TestFiles.HashAsync(image), await TestFiles.HashAsync(back));
        return back;
    }
}
