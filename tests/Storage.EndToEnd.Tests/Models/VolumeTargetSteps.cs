using System.Net;
using System.Text.Json.Nodes;
using Storage.Nvme;
using Storage.Reactor;
using Storage.Reactor.Sockets;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>The steps of the model of volumes in which an NVMe host uses a volume. A volume is exported only within one
/// step.</summary>
internal sealed class VolumeTargetSteps(ModelRun run, VolumeChecker checker, VolumeSite site, VolumeCommands commands)
{
    private const string HostName = "nqn.2014-08.com.example:model";

    private VolumeWorld World => checker.World;

    /// <summary>Exports a volume, lets a host change it, and removes the target. A soak also tries other commands on
    /// the exported volume.</summary>
    public async Task ExportAndUseAsync(string name)
    {
        int blockSize = run.Pick(512, 4096);
        if (World.Volumes[name].Head.Bytes.Length < blockSize)
        {
            return;
        }

        JsonNode target = await site.JsonAsync($"target add {name} --nvme --host {HostName} --block-size {blockSize}");
        var url = new Uri((string)target["url"]!);
        var options = new NvmeHostOptions((string)target["name"]!, HostName);
        await UseAsync(name, IPEndPoint.Parse(url.Authority), options);
        if (run.IsSoak)
        {
            await TryOtherCommandsAsync(name);
            await UseAsync(name, IPEndPoint.Parse(url.Authority), options);
        }

        await site.RunAsync($"target rm {name}");
        Assert.Null(await site.CompareAsync(name, World.Volumes[name].Head));
    }

    private static async Task DeallocateAsync(NvmeHost host, int block, int blocks)
    {
        var command = new NvmeCommand
        {
            Opcode = (byte)IoOpcode.DatasetManagement,
            Namespace = 1,
            Dword11 = 4,
        };
        byte[] range = [0, 0, 0, 0, .. BitConverter.GetBytes(blocks), .. BitConverter.GetBytes((long)block)];
        ExpectOk(await host.Io[0].SubmitAsync(command, range));
    }

    private static void ExpectOk(NvmeCompletion completion) => Assert.Equal(NvmeStatus.Success, completion.Status);

    private async Task TryOtherCommandsAsync(string name)
    {
        string refused = run.Pick(VolumeCommands.Trash(name).Line, VolumeCommands.Remove(name).Line);
        Assert.Equal(1, (await site.TryAsync(refused)).ExitCode);
        await checker.RunSomehowAsync(
            run.Pick(
                VolumeCommands.Flatten(name),
                VolumeCommands.Snapshot(name, run.Fresh("s")),
                VolumeCommands.Copy(name, commands.NewName(), withSnapshots: run.OneIn(2)),
                VolumeCommands.Cache(name, !World.Volumes[name].HasCache)
            )
        );
    }

    private async Task UseAsync(string name, IPEndPoint portal, NvmeHostOptions options)
    {
        run.Note($"a host uses {name}");
        VolumeImage image = World.Volumes[name].Head;
        if (image.IsEncrypted)
        {
            site.GiveKey(name, run.Pick(image.Passphrases));
        }

        byte[] bytes = [.. image.Bytes];
        using var thread = new LoopThread("model-host", failure => Environment.FailFast("its loop ended", failure));
        await thread.InvokeAsync(async () =>
        {
            using NvmeHost host = await NvmeHost.ConnectAsync(
                thread.Loop,
                handler => StreamSocket.Connect(thread.Loop, portal, handler),
                options
            );
            Assert.Equal(bytes.Length / host.BlockSize, host.BlockCount);
            for (int left = 12; left > 0; left--)
            {
                site.Count(name, await ChangeAsync(host, bytes, image.IsEncrypted));
            }

            return true;
        });
        checker.World = World.Change(name, volume => volume with { Head = image with { Bytes = bytes } })!;
    }

    // Reads a range, and then writes it, deallocates it, or compares and writes its first block.
    private async Task<Transfers> ChangeAsync(NvmeHost host, byte[] bytes, bool isEncrypted)
    {
        string kind = run.Pick("write", "write", "deallocate", "swap");
        int block = run.Random.Next((int)host.BlockCount);
        int blocks = kind == "swap" ? 1 : Math.Min(run.Random.Next(1, 200), (int)host.BlockCount - block);
        (int at, int length) = (block * host.BlockSize, blocks * host.BlockSize);
        run.Note($"  {kind} {at}+{length}");
        byte[] before = new byte[length];
        ExpectOk(await host.ReadAsync(block, before));
        Assert.True(before.AsSpan().SequenceEqual(bytes.AsSpan(at, length)), "the host reads other bytes");
        if (kind == "deallocate")
        {
            // An encrypted volume discards whole sectors only.
            int unit = isEncrypted ? 4096 : 1;
            int first = (at + unit - 1) / unit * unit;
            await DeallocateAsync(host, block, blocks);
            bytes.AsSpan(Math.Min(first, bytes.Length), Math.Max(0, (at + length) / unit * unit - first)).Clear();
            return new Transfers(Out: length);
        }

        byte[] written = run.Bytes(length);
        written.CopyTo(bytes, at);
        if (kind == "write")
        {
            ExpectOk(await host.WriteAsync(block, written));
            return new Transfers(length, length);
        }

        ExpectOk((await host.CompareAndWriteAsync(block, before, written)).Write);
        (NvmeCompletion again, _) = await host.CompareAndWriteAsync(block, before, run.Bytes(length));
        Assert.Equal(NvmeStatus.CompareFailure, again.Status);
        return new Transfers(length, length);
    }
}
