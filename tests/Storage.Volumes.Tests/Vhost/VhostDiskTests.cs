using System.IO.Pipes;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Gateway;
using Storage.Reactor.Descriptors;
using Storage.Targets.Tests;
using Storage.Tests.Kit.Tools;
using Storage.Tests.Kit.Vhost;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;
using static Storage.Tests.Kit.Vhost.GuestRing;
using static Storage.Tests.Kit.Vhost.VhostFrontEnd;

namespace Storage.Vhost.Tests;

/// <summary>What a guest and its hypervisor may expect of a virtio disk.</summary>
public sealed class VhostDiskTests : IDisposable
{
    private const long Sectors = (64 << 20) / 512;
    private readonly VhostWorld _world = new();

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(EventIndex)]
    [InlineData(0UL)]
    public void QueuesShareOneDiskAndTheirIndexesWrap(ulong eventIndex)
    {
        _world.Connect(_world.Export("on-the-first-loop"));
        VhostFrontEnd guest = _world.Connect(_world.Export("disk"), queues: 3);
        guest.Features = (guest.Features & ~EventIndex) | eventIndex;
        Array.ForEach(guest.Rings, ring => ring.Clear(ushort.MaxValue - 20));
        guest.Start();
        const long First = (4 << 20) / 512 - 128; // across two objects
        byte[] model = new byte[LongestData];
        var random = new Random(1);
        for (int step = 0; step < 150; step++)
        {
            (int sector, int count) = (random.Next(192), random.Next(1, 64));
            byte[] data = step % 4 == 3 ? new byte[512 * count] : Pattern(512 * count, step);
            GuestRing ring = guest.Rings[step % 3];
            int status =
                step % 4 == 3
                    ? ring.RunRange(Zeroes, First + sector, count, random.Next(2))
                    : ring.Run(Write, First + sector, data);
            Assert.Equal(0, status);
            data.CopyTo(model, 512 * sector);
            Assert.True(model.AsSpan().SequenceEqual(guest.Rings[random.Next(3)].Load(First, model.Length)));
        }

        Assert.Equal(0, guest.Rings[0].Run(FlushCommand, 0, []));
        Assert.Equal(0, guest.Rings[0].RunRange(Discard, 0, Sectors));
        Assert.Equal(new byte[model.Length], guest.Rings[1].Load(First, model.Length));
    }

    [Fact]
    public void ARequestMayBeCutAnywhereAndLieInAnIndirectTable()
    {
        VhostFrontEnd guest = _world.Connect(_world.Export("disk")).Start();
        GuestRing ring = guest.Rings[0];
        Assert.Equal(0, ring.Run(Write, 5, Pattern(1024, 1)));
        ring.Prepare(0, Read, 5, new byte[1025]);
        int table = ring.DataOf(1);
        ring.Describe(ring.Table, 0, table, 4 * 16, Indirect, 0);
        ring.Describe(table, 0, ring.HeaderOf(0), 9, Next, 3);
        ring.Describe(table, 3, ring.HeaderOf(0) + 9, 7, Next, 1);
        ring.Describe(table, 1, ring.DataOf(0), 1001, Next | Writable, 2);
        ring.Describe(table, 2, ring.StatusOf(0) - 23, 24, Writable, 0);
        ring.Offer(0);
        Assert.Equal((0, 0, 1025), ring.Reap());
        byte[] read = [.. guest.Memory.Slice(ring.DataOf(0), 1001), .. guest.Memory.Slice(ring.StatusOf(0) - 23, 23)];
        Assert.Equal(Pattern(1024, 1), read);
    }

    [Fact]
    public void WrongRequestsGetTheirStatusAndChangeNothing()
    {
        VhostExport export = _world.Export("disk");
        GuestRing ring = _world.Connect(export).Start().Rings[0];
        VhostFrontEnd reader = _world.Connect(export with { IsReadOnly = true }).Start();
        Assert.Equal(0, ring.Run(Write, 0, Pattern(1024, 1)));
        int[] statuses =
        [
            ring.Run(Write, Sectors - 1, Pattern(1024, 2)),
            ring.Run(Write, 1L << 55, Pattern(1024, 2)), // 0 if it is multiplied without care
            ring.Run(Write, 0, Pattern(100, 2)),
            ring.RunRange(Zeroes, 0, uint.MaxValue),
            reader.Rings[0].Run(Write, 0, Pattern(1024, 2)),
            reader.Rings[0].RunRange(Discard, 0, Sectors),
            ring.RunRange(Discard, 0, Sectors, flags: 1),
            ring.RunRange(Zeroes, 0, 8, flags: 2),
            ring.Run(14, 0, []),
        ];
        Assert.Equal([1, 1, 1, 1, 1, 1, 2, 2, 2], statuses);
        Assert.NotEqual(0UL, reader.Ask(1, [])[0] & (1 << 5));
        Assert.Equal(Pattern(1024, 1), reader.Rings[0].Load(0, 1024));
        Assert.Equal(DiskSerial.Of($"{export.Volume}", 0), Encoding.ASCII.GetString(ring.Load(0, 20, GetId)));
    }

    [FactWith("qemu-system-x86_64")]
    [Trait("Clients", "both")]
    public async Task QemuBootsFromItAndItsFirmwareWrites()
    {
        VhostExport export = _world.Export("disk");
        VhostFrontEnd other = _world.Connect(export).Start();
        Assert.Equal(0, other.Rings[0].Run(Write, 0, BootDisk.Image));

        await BootDisk.BootAsync(
            "-chardev",
            $"socket,id=disk,path={_world.StateOf(export).Path}",
            "-device",
            "vhost-user-blk-pci,chardev=disk,bootindex=0"
        );

        Assert.Equal(BootDisk.Data, other.Rings[0].Load(BootDisk.CopySector, BootDisk.Data.Length));
    }

    // The payload is messages that would enable a queue in which a write waits.
    [Theory]
    [InlineData(3, 2, 0UL)] // SET_OWNER, which has no use for it
    [InlineData(25, 2, 1UL)] // SET_CONFIG, which is refused
    [InlineData(24, 2, null)] // GET_CONFIG, for bytes that do not exist
    [InlineData(99, 2, null)] // unknown
    [InlineData(25, 206, null)] // too long
    public async Task ThePayloadOfARefusedMessageIsNotReadAsMessagesAndItsDescriptorIsClosed(
        uint request,
        int messages,
        ulong? answer
    )
    {
        VhostExport export = _world.Export("disk");
        GuestRing bystander = _world.Connect(export).Start().Rings[0];
        VhostFrontEnd guest = _world.Connect(export).Start();
        Assert.Equal(0, guest.Rings[0].Run(Write, 0, Pattern(512, 1)));
        guest.Ask(18, [Pair(0, 0)]);
        guest.Rings[0].Submit(0, Write, 0, Pattern(512, 2));
        uint[] enable = [18, 0x101, 8, 0, 1]; // the unused flag makes the length of a GET_CONFIG too great
        uint[] words = [.. Enumerable.Repeat(enable, messages).SelectMany(message => message)];
        ulong[] payload = MemoryMarshal.Cast<uint, ulong>(words).ToArray();
        using var pipe = new AnonymousPipeServerStream(PipeDirection.In);
        using var writer = new SafeFileHandle(pipe.ClientSafePipeHandle.DangerousGetHandle(), ownsHandle: false);

        if (answer is { } status)
        {
            Assert.Equal([status], guest.Ask(request, payload, writer));
            Assert.Equal(64 << 20, guest.ReadSize());
        }
        else
        {
            Assert.Throws<IOException>(() => guest.Ask(request, payload, writer));
        }

        pipe.ClientSafePipeHandle.Dispose();
        Assert.Equal(0, await pipe.ReadAsync(new byte[1]).AsTask().WaitAsync(TimeSpan.FromSeconds(30)));
        Assert.Equal(Pattern(512, 1), bystander.Load(0, 512));
        Assert.Equal(1, guest.Rings[0].UsedIndex);
        if (answer is not null)
        {
            guest.Ask(enable[0], [Pair(enable[3], enable[4])]); // as a message it does its harm
            Assert.Equal((0, 0, 1), guest.Rings[0].Reap());
            Assert.Equal(Pattern(512, 2), bystander.Load(0, 512));
        }
    }

    [Fact]
    public void TheDataOfARefusedRequestIsNotReadAsRequests()
    {
        GuestRing ring = _world.Connect(_world.Export("disk")).Start().Rings[0];
        Assert.Equal(0, ring.Run(Write, 0, Pattern(512, 1)));
        long[] zeroing = [Zeroes, 0, 0, 1];
        byte[] trap = MemoryMarshal.AsBytes<long>([.. Enumerable.Repeat(zeroing, 16).SelectMany(one => one)]).ToArray();

        Assert.Equal([1, 2, 2], [ring.Run(Write, Sectors, trap), ring.Run(99, 0, trap), ring.Run(Discard, 0, trap)]);

        Assert.Equal(Pattern(512, 1), ring.Load(0, 512));
        Assert.Equal(5, ring.UsedIndex);
    }

    // libblkio lets its user choose any size that virtio allows, and QEMU's storage daemon serves them all.
    [Fact]
    public void ARingMayHaveAsManyEntriesAsVirtioAllows()
    {
        const int Entries = 32768,
            Table = 8 << 20,
            Available = 9 << 20,
            Used = 10 << 20;
        VhostFrontEnd guest = _world.Connect(_world.Export("disk")).Start();
        GuestRing small = guest.Rings[0];
        small.Prepare(1, Write, 3, Pattern(512, 1));
        small.Describe(Table, Entries - 1, small.HeaderOf(1), 16, Next, 2000);
        small.Describe(Table, 2000, small.DataOf(1), 512, Next, 0);
        small.Describe(Table, 0, small.StatusOf(1), 1, Writable, 0);
        MemoryMarshal.AsBytes<ushort>([0, 1, Entries - 1]).CopyTo(guest.Memory[Available..]);
        using SafeFileHandle kick = NewEvent();

        guest.Ask(8, [Pair(1, Entries)]);
        guest.Ask(9, [1, UserBase + Table, UserBase + Used, UserBase + Available, 0]);
        guest.Ask(12, [1], kick);

        Assert.Equal(Pair(1, 1), guest.Ask(11, [1])[0]);
        Assert.Equal([1 << 16, Entries - 1, 1], MemoryMarshal.Cast<byte, int>(guest.Memory.Slice(Used, 12)).ToArray());
        Assert.Equal(Pattern(512, 1), small.Load(3, 512));
        Assert.Throws<IOException>(() => guest.Ask(8, [Pair(1, 2 * Entries)]));
    }

    [Fact]
    public void AWriteIsCopiedBeforeTheGuestCanChangeIt()
    {
        VhostFrontEnd guest = _world.Connect(_world.Export("disk")).Start();
        GuestRing ring = guest.Rings[0];
        (Task arrived, Action release) = _world.HoldNextWrite();
        ring.Submit(0, Write, 0, Pattern(4096, 1));
        Until(() => arrived.IsCompleted);
        ring.Prepare(0, Write, 8, Pattern(8192, 2));
        release();
        Assert.Equal((0, 0, 1), ring.Reap());
        Assert.Equal([.. Pattern(4096, 1), .. new byte[8192]], ring.Load(0, 12288));
    }

    [Fact]
    public unsafe void DuringAMigrationExactlyTheWrittenPagesAreLogged()
    {
        VhostFrontEnd guest = _world.Connect(_world.Export("disk")).Start();
        GuestRing ring = guest.Rings[0];
        using SafeFileHandle file = SharedMemory.CreateFile(1024);
        using var log = new SharedMemory(file, 0, 1024);
        ring.Load(0, 65536);
        guest.Ask(2, [guest.Features | LogAll]);
        ring.SetAddresses(isLogged: true);
        ring.Submit(0, Read, 0, new byte[4608]);
        guest.ReadSize();
        guest.Ask(6, [1024, 0], file); // as late as QEMU sends it to a ring that starts during a migration
        Assert.Equal((0, 0, 4609), ring.Reap());
        Assert.Equal(2, ring.Stop());
        IEnumerable<int> logged =
            from page in Enumerable.Range(0, 8192)
            where (log.Start[page / 8] & (1 << (page % 8))) != 0
            select (4096 * page) - (int)GuestBase;
        Assert.Equal([ring.Table + 8192, ring.StatusOf(0), ring.DataOf(0), ring.DataOf(0) + 4096], logged);
    }

    [Fact]
    public void RequestsGoOnWhileTheHypervisorSplitsARegion()
    {
        VhostFrontEnd guest = _world.Connect(_world.Export("disk")).Start();
        GuestRing ring = guest.Rings[0];
        guest.Ask(38, [0, GuestBase, MemoryBytes, UserBase, 0]);
        Assert.Equal(0, ring.Run(Write, 0, Pattern(8192, 1)));
        ulong cut = (ulong)ring.DataOf(0) + 4096;
        ulong[] regions = [GuestBase, cut, UserBase, 0, GuestBase + cut, MemoryBytes - cut, UserBase + cut, cut];
        guest.Ask(37, [0, .. regions[..4]], guest.MemoryFile);
        Assert.Equal(Pattern(8192, 1), ring.Load(0, 8192));
        guest.Ask(5, [2, .. regions], guest.MemoryFile, guest.MemoryFile);
        Assert.Equal(Pattern(8192, 1), ring.Load(0, 8192));
        guest.Ask(5, [1, .. regions[..4]], guest.MemoryFile);
        Assert.Equal(1, ring.Run(Read, 0, new byte[8192]));
    }
}
