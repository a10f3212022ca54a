using Storage.Reactor.Native;
using Xunit;

namespace Storage.Reactor.Tests;

public sealed unsafe class IoUringTests
{
    [Theory]
    [InlineData(IoError.InvalidArgument)]
    [InlineData(IoError.AccessDenied)]
    [InlineData(IoError.OutOfMemory)]
    public void AnyFailureOfTheSetUpLeadsToEpollUnlessIoUringWasDemanded(int error)
    {
        ReactorLoop Make(LoopEngine engine) =>
            new(new ReactorOptions { Engine = engine, Ring = _ => throw new IoException(error, "no ring") });

        using ReactorLoop loop = Make(LoopEngine.Automatic);

        Assert.Contains("no ring", loop.WhyNotIoUring);
        Assert.Contains(
            "STORAGE_LOOP=epoll",
            Assert.Throws<NotSupportedException>(() => Make(LoopEngine.IoUring)).Message
        );
    }

    [Fact]
    public void WideEntriesAreCarriedOutAcrossTheRingsEnd()
    {
        using var ring = new IoUring(2, wideEntries: true);
        ring.Enable();
        for (ulong number = 1; number <= 5; number++)
        {
            *ring.TryNext() = new Sqe { Opcode = IoRing.OpNop, UserData = number };
            Assert.Equal(0, ring.Enter(wait: true, null));
            Assert.True(ring.TryTake(out Cqe done));
            Assert.Equal(number, done.UserData);
        }
    }

    [Theory]
    [InlineData(new ulong[] { 0 })]
    [InlineData(new ulong[] { 2, 0, 1 })]
    [InlineData(new ulong[] { 0, 1, 2, 3, 4, 5, 6, 7, 8 })] // too many to pass
    public void AHurriedEntryIsCarriedOutFirst(ulong[] expected)
    {
        using var ring = new IoUring(16);
        ring.Enable();
        for (int round = 0; round < 20; round++) // so that the entries lie across the ring's end too
        {
            for (int i = 0; i < expected.Length; i++)
            {
                *ring.TryNext() = new Sqe { Opcode = IoRing.OpNop, UserData = (ulong)i };
            }

            ring.HurryLast();
            Assert.Equal(0, ring.Enter(wait: true, null));
            Assert.Equal(expected, expected.Select(_ => ring.TryTake(out Cqe done) ? done.UserData : ulong.MaxValue));
        }
    }
}
