using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Messaging;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>No client's operation ends an OSD, neither at once nor when what it has stored is recovered.</summary>
public sealed class OperationLimitTests
{
    private readonly OsdCluster _cluster = new(3, configure: options => options with { LogEntries = 5000 });

    public OperationLimitTests() => _cluster.WaitClean();

    [Fact]
    public void AnAnswerThatFitsNoMessageIsRefused()
    {
        Assert.Equal(ResultCode.Ok, Run("a", 1, (steps, _) => SetOmap(steps, "k", 1 << 20)));
        Assert.Equal(ResultCode.Ok, Run("a", 3, (steps, _) => steps.Add(OperationCode.GetOmap, key: "k"u8)));
        Assert.Equal(ResultCode.TooLarge, Run("a", 5, (steps, _) => steps.Add(OperationCode.GetOmap, key: "k"u8)));
    }

    [Fact]
    public void AListingOfAsManyKeysAsANumberCanSayIsAnswered()
    {
        Assert.Equal(ResultCode.Ok, Run("a", 300, (steps, i) => SetOmap(steps, $"{i}", 1)));
        Assert.Equal(
            ResultCode.Ok,
            Run("a", 1, (steps, _) => steps.Add(OperationCode.ListOmap, length: long.MaxValue))
        );
    }

    [Fact]
    public void AWriteReturnsALongValueThatItsLogDoesNotKeep()
    {
        Assert.Equal(ResultCode.Ok, Run("a", 1, (steps, _) => SetOmap(steps, "k", 1 << 20)));
        ObjectOperation swap = SetOmap(new ObjectOperation().Add(OperationCode.GetOmap, key: "k"u8), "k", 1);
        _cluster.Loop.Run(
            async () =>
            {
                using OperationResult result = await _cluster.Client.ExecuteAsync(OsdCluster.Pool, "a", swap, default);
                Assert.Equal(Bytes(1 << 20), result.InlineOf(0).ToArray());
            },
            TimeSpan.FromSeconds(60)
        );
    }

    [Theory]
    [InlineData(0, ResultCode.Ok)]
    [InlineData(1, ResultCode.TooLarge)]
    public void ListingsAndAttributesAreTakenUpToTheirLimits(int beyond, ResultCode outcome)
    {
        Assert.Equal(ResultCode.Ok, Run("a", 1, (steps, _) => SetOmap(steps, "k", 1)));
        Assert.Equal(outcome, Run("a", 1024 + beyond, (steps, _) => steps.Add(OperationCode.ListOmap, length: 1)));
        Assert.Equal(outcome, Run("b", 8192 + beyond, (steps, i) => SetAttribute(steps, $"{i}", 1)));
    }

    [Fact]
    public void AWriteThatFitsNoMessageToTheReplicasIsRefusedAndChangesNothing()
    {
        string name = new('n', ObjectId.LongestName);
        Assert.Equal(ResultCode.TooLarge, Run(name, 5000, (steps, i) => SetOmap(steps, $"{i}", 1)));
        Assert.Null(_cluster.Read(name));
    }

    [Fact]
    public void MoreSmallWritesThanAJournalRecordHoldsAreRefused() =>
        Assert.Equal(
            ResultCode.TooLarge,
            Run("a", 300, (steps, i) => steps.AddData(OperationCode.Write, i * 40_000L, Bytes(32 << 10)))
        );

    [Fact]
    public void StepsThatWouldKeepTheOsdBusyForMinutesAreRefused() =>
        Assert.Equal(ResultCode.TooLarge, Run("a", 16_000, (steps, i) => _ =
                    i < 4000 ? SetOmap(steps, $"{i}", 1)
                    : i < 8000 ? steps.Add(OperationCode.RemoveOmap, key: Encoding.UTF8.GetBytes($"{i - 4000}"))
                    : steps.Add(OperationCode.AssertNoOmap)));

    [Fact]
    public void TheLargestAttributesAndEntriesAreRecoveredAndListed()
    {
        Away(() =>
        {
            Assert.Equal(ResultCode.Ok, Run("a", 2, (steps, i) => SetAttribute(steps, $"{i}", 1400 << 10)));
            Assert.Equal(ResultCode.TooLarge, Run("a", 1, (steps, _) => SetAttribute(steps, "2", 1400 << 10)));
            Assert.Equal(ResultCode.Ok, Run("a", 1, (steps, _) => SetOmap(steps, "k", 1000 << 10)));
            Assert.Equal(ResultCode.Ok, Run("a", 1, (steps, _) => SetOmap(steps, "l", 3400 << 10)));
        });
        _cluster.AssertCopiesEqual(_cluster.Group, ["a"]);
        Assert.Equal(ResultCode.Ok, Run("a", 1, (steps, _) => steps.Add(OperationCode.ListOmap, length: 10)));
    }

    [Fact]
    public void ALongLogOfLongNamesIsPeered()
    {
        Away(() =>
        {
            for (int i = 0; i < 4200; i++)
            {
                Assert.Equal(
                    ResultCode.Ok,
                    Run($"{i % 8}".PadRight(ObjectId.LongestName, 'n'), 1, (steps, _) => SetOmap(steps, "k", 1))
                );
            }
        });
    }

    [Theory]
    [InlineData(OperationCode.ListObjects)]
    [InlineData(OperationCode.ListStored)]
    public void ACursorThatIsNoObjectIsInvalid(OperationCode listing) =>
        Assert.Equal(ResultCode.Invalid, Run("a", 1, (steps, _) => steps.Add(listing, length: 1, key: "no"u8)));

    [Fact]
    public void ChangesFarBehindAnyObjectAreAnsweredAtOnce()
    {
        var snapshots = new SnapshotKit(_cluster);
        byte[] since = BitConverter.GetBytes(snapshots.Take());
        Assert.Equal(ResultCode.Ok, snapshots.Run("a", new ObjectOperation().Add(OperationCode.Own, 0, 4096)));
        Assert.Equal(
            ResultCode.Ok,
            Run("a", 1, (steps, _) => steps.Add(OperationCode.ListChanges, 1L << 61, 4096, since, [1]))
        );
    }

    [Fact]
    public void ANameThatIsNoUtf8IsMalformed()
    {
        var body = new WireWriter();
        Request(Enumerable.Repeat((byte)0xFF, 400).ToArray(), _cluster.Monitor.Map.Epoch).Encode(body);
        Assert.Throws<MalformedDataException>(() => OperationRequest.Decode(body.WrittenSpan).StepCount);
    }

    [Fact]
    public void WhatWaitsForAMapThatNeverComesEndsWithItsConnection()
    {
        int primary = _cluster.Primary(_cluster.Group);
        IConnection connection = _cluster
            .Network.CreateTransport("other", new PeerIdentity(EntityKind.Client, 9, 1), MapAuthority.Fsid)
            .Connect(_cluster.Monitor.Map.FindOsd(new OsdId(primary))!.Address, new ScriptHandler());
        var body = new WireWriter();
        Request("a"u8.ToArray(), new Epoch(uint.MaxValue)).Encode(body);
        connection.Send(MessageType.Operation, body.WrittenSpan);
        _cluster.RunFor(1);
        Assert.Equal(1, _cluster.Daemon(primary).OperationCount);
        connection.Close();
        _cluster.RunFor(1);
        Assert.Equal(0, _cluster.Daemon(primary).OperationCount);
    }

    private static OperationRequest Request(byte[] name, Epoch epoch) =>
        new()
        {
            Id = new OperationId(9, 1),
            MapEpoch = epoch,
            Pool = OsdCluster.Pool,
            Name = name,
            StepCount = 1,
            Steps = new ObjectOperation().Add(OperationCode.Stat).EncodedSteps,
        };

    private static byte[] Bytes(int length)
    {
        var bytes = new byte[length];
        new Random(length).NextBytes(bytes);
        return bytes;
    }

    private static ObjectOperation SetOmap(ObjectOperation steps, string key, int length) =>
        steps.Add(OperationCode.SetOmap, key: Encoding.UTF8.GetBytes(key), value: Bytes(length));

    private static ObjectOperation SetAttribute(ObjectOperation steps, string name, int length) =>
        steps.AddAttribute(OperationCode.SetAttribute, name, Bytes(length));

    // A replica misses what happens, and recovers it.
    private void Away(Action meanwhile)
    {
        int replica = (_cluster.Primary(_cluster.Group) + 1) % 3;
        _cluster.Crash(replica);
        meanwhile();
        _cluster.Start(replica);
        _cluster.WaitClean();
    }

    private ResultCode Run(string name, int count, Action<ObjectOperation, int> add)
    {
        var operation = new ObjectOperation();
        for (int i = 0; i < count; i++)
        {
            add(operation, i);
        }

        return _cluster.Loop.Run(
            async () =>
            {
                using OperationResult result = await _cluster.Client.ExecuteAsync(
                    OsdCluster.Pool,
                    name,
                    operation,
                    default
                );
                operation.Clear();
                return result.Result;
            },
            TimeSpan.FromSeconds(60)
        );
    }
}
