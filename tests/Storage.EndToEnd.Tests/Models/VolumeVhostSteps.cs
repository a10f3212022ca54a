using Storage.Tests.Kit.Vhost;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>The step of the model of volumes in which a guest uses a volume through a vhost-user ring.</summary>
internal sealed class VolumeVhostSteps(ModelRun run, VolumeChecker checker, VolumeSite site)
{
    private const int Sector = 512;

    /// <summary>Lets a guest change a volume before and after a snapshot, and compares the result by NBD.</summary>
    public async Task UseAsync(string name)
    {
        VolumeImage image = checker.World.Volumes[name].Head;
        if (image.Bytes.Length < Sector)
        {
            return;
        }

        if (image.IsEncrypted)
        {
            site.GiveKey(name, run.Pick(image.Passphrases));
        }

        string socket = (string)(await site.JsonAsync($"volume attach-line {name} --qemu --vhost"))["socket"]!;
        using (var guest = new VhostFrontEnd(socket))
        {
            Assert.Equal(image.Bytes.Length / Sector * Sector, guest.Connect().Start().ReadSize());
            Change(name, guest.Rings[0]);
            await checker.RunAsync(VolumeCommands.Snapshot(name, run.Fresh("s")));
            Change(name, guest.Rings[0]);
        }

        Assert.Null(await site.CompareAsync(name, checker.World.Volumes[name].Head));
    }

    private void Change(string name, GuestRing ring)
    {
        VolumeImage image = checker.World.Volumes[name].Head;
        byte[] bytes = [.. image.Bytes];
        for (int left = 6; left > 0; left--)
        {
            int sector = run.Random.Next(bytes.Length / Sector);
            int sectors = Math.Min(run.Random.Next(1, 200), (bytes.Length / Sector) - sector);
            Span<byte> range = bytes.AsSpan(sector * Sector, sectors * Sector);
            bool zeroes = run.OneIn(3);
            run.Note($"  a guest's ring {(zeroes ? "zeroes" : "writes")} sectors {sector}+{sectors} of {name}");
            Assert.True(range.SequenceEqual(ring.Load(sector, range.Length)), "the guest reads other bytes");
            (zeroes ? new byte[range.Length] : run.Bytes(range.Length)).CopyTo(range);
            Assert.Equal(
                0,
                zeroes
                    ? ring.RunRange(GuestRing.Zeroes, sector, sectors, run.Pick(0, 1))
                    : ring.Run(GuestRing.Write, sector, range)
            );
            site.Count(name, new Transfers(zeroes ? 0 : range.Length, range.Length));
        }

        Assert.Equal(0, ring.Run(GuestRing.FlushCommand, 0, []));
        checker.World = checker.World.Change(name, volume => volume with { Head = image with { Bytes = bytes } })!;
    }
}
