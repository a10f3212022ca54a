using System.Runtime.InteropServices;
using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class OmapCounterTests
{
    private const string Name = "counted";

    private readonly OsdCluster _cluster = new(3);

    public OmapCounterTests() => _cluster.WaitClean();

    [Fact]
    public void SumsFollowEarlierStepsAndReachEveryCopy()
    {
        Assert.Equal(ResultCode.Ok, Run(Add(Add(new(), 1, 100), 2, -30)));
        int primary = _cluster.Primary(_cluster.Group);
        _cluster.Crash(primary);
        Assert.Equal(ResultCode.Ok, Run(Add(new(), -3, 5)));
        _cluster.Start(primary);
        _cluster.WaitClean();
        Assert.Equal([0, 75], Read());
        _cluster.AssertCopiesEqual(_cluster.Group, [Name]);

        Assert.Equal(ResultCode.Ok, Run(Add(new(), 0, -75).Add(OperationCode.AssertNoOmap)));
        Assert.Empty(Read());
    }

    [Fact]
    public void ARefusedOperationAddsNothing()
    {
        Assert.Equal(ResultCode.Ok, Run(Add(new(), 7, long.MaxValue)));
        Assert.Equal(ResultCode.Exists, Run(Add(new(), 1, 1).Add(OperationCode.AssertMissing)));
        Assert.Equal(ResultCode.Invalid, Run(Add(Add(new(), 1, 1), 1)));
        foreach (int length in (int[])[0, 7, 17 * 8])
        {
            byte[] amounts = [.. Enumerable.Repeat((byte)1, length)];
            Assert.Equal(
                ResultCode.Invalid,
                Run(new ObjectOperation().Add(OperationCode.AddToOmap, key: "other"u8, value: amounts))
            );
        }

        Assert.Equal(ResultCode.Ok, Run(Add(new(), 0, 1)));
        Assert.Equal([7, long.MinValue], Read());
    }

    private static ObjectOperation Add(ObjectOperation operation, params long[] amounts) =>
        operation.Add(OperationCode.AddToOmap, key: "sum"u8, value: MemoryMarshal.AsBytes<long>(amounts));

    private long[] Read() =>
        Run<long[]>(new ObjectOperation().Add(OperationCode.GetOmap, key: "sum"u8), result =>
            result.IsOk ? MemoryMarshal.Cast<byte, long>(result.InlineOf(0)).ToArray() : []
        );

    private ResultCode Run(ObjectOperation operation) => Run(operation, result => result.Result);

    private T Run<T>(ObjectOperation operation, Func<OperationResult, T> take) =>
        _cluster.Loop.Run(
            async () =>
            {
                using OperationResult result = await _cluster.Client.ExecuteAsync(
                    OsdCluster.Pool,
                    Name,
                    operation,
                    default
                );
                return take(result);
            },
            TimeSpan.FromSeconds(120)
        );
}
