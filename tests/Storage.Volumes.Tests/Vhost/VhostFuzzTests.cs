using Microsoft.Win32.SafeHandles;
using Storage.Tests.Kit.Tools;
using Storage.Tests.Kit.Vhost;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;
using static Storage.Tests.Kit.Vhost.GuestRing;
using static Storage.Tests.Kit.Vhost.VhostFrontEnd;

namespace Storage.Vhost.Tests;

/// <summary>Whatever a guest puts in its rings, or a hypervisor sends, it harms only itself.</summary>
public sealed class VhostFuzzTests : IDisposable
{
    private static readonly long[] s_extremes =
    [
        0,
        1,
        -1,
        15,
        16,
        17,
        63,
        64,
        255,
        256,
        512,
        1024,
        4096,
        65535,
        MemoryBytes - 1,
        MemoryBytes,
        MemoryBytes + 1,
        int.MaxValue,
        uint.MaxValue,
        long.MaxValue,
        long.MinValue,
        (long)UserBase,
        (long)UserBase + MemoryBytes - 16,
    ];

    private readonly VhostWorld _world = new();

    public void Dispose() => _world.Dispose();

    [Theory]
    [InlineData(2, 0, 1, Next | Writable, 2, "circle")]
    [InlineData(1, 0, 512, Next, Size, "beyond its table")]
    [InlineData(1, 0, 0, Next, 2, "empty")]
    [InlineData(0, 0, 16, Indirect, 0, "nested")]
    [InlineData(0, MemoryBytes - 8, 16, Indirect, 0, "indirect table lies outside")]
    [InlineData(0, 0, 16, Next | Writable, 1, "follows one to write")]
    [InlineData(0, -1, 16, Next, 1, "no header")]
    [InlineData(2, 0, 1, 0, 0, "no status")]
    [InlineData(2, MemoryBytes, 1, Writable, 0, "status lies outside")]
    public void ABrokenChainStopsItsQueueUntilAReset(int index, int offset, int length, int flags, int next, string why)
    {
        VhostFrontEnd guest = _world.Connect(_world.Export("disk"), queues: 2).Start();
        GuestRing ring = guest.Rings[0];
        ring.Prepare(0, Write, 0, Pattern(512, 1));
        ring.Describe(ring.Table, index, offset, length, flags, next);
        ring.Offer(0);
        Until(() => !_world.Gateway.Warnings.IsEmpty);
        Assert.Contains(why, _world.Gateway.Warnings.Single());
        ring.Submit(1, Write, 0, Pattern(512, 2));
        Assert.Equal(0, guest.Rings[1].Run(Write, 0, Pattern(512, 3)));
        Assert.Equal(0, ring.UsedIndex);
        guest.Reset().Start();
        Assert.Equal(Pattern(512, 3), ring.Load(0, 512));
    }

    [Fact]
    [Sweep]
    public void RingsThatChangeWhileTheyAreReadNeverReachMemoryThatIsNotShared()
    {
        const int Shared = 4 << 20;
        VhostFrontEnd guest = _world.Connect(_world.Export("disk"));
        GuestRing ring = guest.Rings[0];
        byte[] secret = Pattern(65536, 1);
        secret.CopyTo(guest.Memory[Shared..]); // mapped by the server, but not a part of the region
        foreach (int seed in Effort.Seeds(60, 1500))
        {
            var random = new Random(seed);
            guest.Reset().Start().Ask(5, [1, GuestBase, Shared, UserBase, 0], guest.MemoryFile);
            Assert.Equal(0, ring.Run(Write, 0, Pattern(512, seed)));
            Assert.Equal(Pattern(512, seed), ring.Load(0, 512));
            for (int slot = 0; slot < Slots; slot++)
            {
                uint command = Pick(random, [Read, Read, Write, FlushCommand, GetId, Discard, Zeroes, 99u]);
                ring.Prepare(slot, command, Sometimes(random, 8), Pattern(Pick(random, [0, 16, 512, 8192]), seed));
                long at = Pick(random, [ring.DataOf(slot), Shared - 256, Shared - 512, ring.Table, ring.Table + 8192]);
                if (random.Next(2) == 0)
                {
                    long flags = Sometimes(random, Next | (command == Read ? Writable : 0)) & 7;
                    int index = random.Next(4) == 0 ? random.Next(Size) : (4 * slot) + 1;
                    ring.Describe(
                        ring.Table,
                        index,
                        Sometimes(random, at),
                        Sometimes(random, 512),
                        (int)flags,
                        index + 1
                    );
                }

                ring.Offer((int)Sometimes(random, 4 * slot));
                guest.Memory[ring.Table + random.Next(3 * 4096)] ^= (byte)(1 << random.Next(8));
            }

            ring.AvailableIndex += (ushort)Sometimes(random, 0);
            ring.Kick();
            guest.ReadSize();
        }

        guest.Reset();
        Assert.Equal(secret, guest.Memory.Slice(Shared, secret.Length));
        Assert.NotEqual(0, _world.Metric("broken_rings_total"));
    }

    [Fact]
    [Sweep]
    public void AnyMessageIsAnsweredOrEndsOnlyItsConnection()
    {
        Gateway.VhostExport export = _world.Export("disk");
        GuestRing bystander = _world.Connect(export).Start().Rings[0];
        VhostFrontEnd guest = _world.Connect(export with { IsReadOnly = true });
        using SafeFileHandle signal = NewEvent();
        using SafeFileHandle small = Reactor.Descriptors.SharedMemory.CreateFile(100);
        uint[] requests = [.. Enum.GetValues<VhostRequest>().Select(request => (uint)request), 0, 99];
        int refusals = 0;
        foreach (int seed in Effort.Seeds(60, 1500))
        {
            var random = new Random(seed);
            guest.Connect().Reset().Start();
            try
            {
                for (int slot = 0; slot < Slots; slot++)
                {
                    guest.Rings[0].Submit(slot, Read, 0, new byte[512]);
                    ulong[] body =
                    [
                        .. random.GetItems(s_extremes, Pick(random, [0, 1, 5, 5, 5, 9])).Select(word => (ulong)word),
                    ];
                    body = random.Next(2) == 0 ? body : [Pair(0, Pick(random, s_extremes)), .. body];
                    guest.Ask(
                        Pick(random, requests),
                        body,
                        random.GetItems([signal, small, guest.MemoryFile], random.Next(4))
                    );
                }
            }
            catch (IOException)
            {
                refusals++;
            }

            guest.HangUp();
            Assert.Equal(0, bystander.Run(Write, 0, Pattern(512, seed)));
            Assert.Equal(Pattern(512, seed), bystander.Load(0, 512));
        }

        Assert.NotEqual(0, refusals);
        Until(() => _world.Metric("connections") == 1);
    }

    private static T Pick<T>(Random random, T[] choices) => choices[random.Next(choices.Length)];

    private static long Sometimes(Random random, long usual) => random.Next(12) == 0 ? Pick(random, s_extremes) : usual;
}
