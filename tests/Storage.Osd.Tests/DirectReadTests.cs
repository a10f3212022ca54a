using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Reads of erasure-coded pools that go to the one shard which holds their bytes.</summary>
public sealed class DirectReadTests
{
    private const string Name = "object";
    private const int Unit = 16 << 10;
    private const int DataShards = 3;
    private const int Size = 6 * Unit;
    private const double SecondsToShare = 0.6;

    private readonly OsdCluster _cluster = new(5, layout: new StripeLayout(DataShards, 2, Unit));
    private readonly ObjectClient _reader;
    private readonly byte[] _model = new byte[Size];
    private readonly Random _random = new(1);

    // A data shard that the primary does not hold: the OSD that does, and where the shard's first unit begins.
    private readonly int _holder;
    private readonly int _offset;

    public DirectReadTests()
    {
        _reader = _cluster.NewClient(8);
        _cluster.WaitClean();
        Write(0, Size);
        _cluster.RunFor(SecondsToShare);
        AssertReads(_reader, 0, 1); // learns who holds the shards
        AssertReads(_cluster.Client, 0, 1);
        _offset = Enumerable.Range(0, DataShards).Select(shard => shard * Unit).First(at => IsDirect(_reader, at));
        _holder = Living.First(osd => _cluster.Reached(osd, RarePath.DirectRead) > 0);
    }

    private IEnumerable<int> Living => Enumerable.Range(0, 5).Where(_cluster.IsAlive);

    private long Direct => Living.Sum(osd => _cluster.Reached(osd, RarePath.DirectRead));

    private long Refused => Living.Sum(osd => _cluster.Reached(osd, RarePath.DirectReadRefused));

    private int Primary => _cluster.Primary(_cluster.Group);

    // A member that is neither the primary nor the holder.
    private string Bystander => $"host{Living.First(osd => osd != Primary && osd != _holder)}";

    [Fact]
    public void AReadWithinOneUnitNeedsNoOtherOsd()
    {
        CutReaderFromAllButTheHolder();
        foreach (int osd in Living)
        {
            _cluster.Disk(osd).Slowness = osd == _holder ? 1 : 1000;
        }

        for (int i = 0; i < 50; i++)
        {
            int within = _random.Next(Unit);
            int offset = _offset + (i % 2 * DataShards * Unit) + within;
            Assert.True(IsDirect(_reader, offset, _random.Next(1, Unit - within + 1)));
        }
    }

    [Fact]
    public void AReadAcrossUnitsGoesStraightToThePrimary()
    {
        Assert.False(IsDirect(_reader, _offset + Unit - 1, 2));
        Assert.False(IsDirect(_reader, _offset, Size - _offset));
        Assert.Equal(0, Refused);
    }

    [Fact]
    public void AShardAnswersForHolesAndEndsAsThePrimaryDoes()
    {
        const int Stripe = DataShards * Unit;
        byte[] tail = [1, 2, 3];
        Assert.Equal(ResultCode.Ok, _cluster.Write("sparse", tail, (2 * Stripe) + _offset + 5000));
        Assert.Equal(ResultCode.Ok, _cluster.Write("elsewhere", tail, (2 * Stripe) + ((_offset + Unit) % Stripe)));
        _cluster.RunFor(1);
        CutReaderFromAllButTheHolder();
        Assert.Equal(new byte[Unit], Read(_reader, _offset, Unit, "sparse").Data);
        Assert.Equal(new byte[100], Read(_reader, Stripe + _offset + 7, 100, "elsewhere").Data);
        Assert.Equal([0, 1, 2, 3], Read(_reader, (2 * Stripe) + _offset + 4999, 4096, "sparse").Data);
        Assert.Empty(Read(_reader, (3 * Stripe) + _offset, 4096, "sparse").Data);
        Assert.Equal(ResultCode.NotFound, Read(_reader, _offset, 4096, "absent").Result);
    }

    [Fact]
    public void StepsOnMetadataAndSeveralRangesOfOneShardAreAnsweredThere()
    {
        CutReaderFromAllButTheHolder();
        int second = _offset + (DataShards * Unit) + 10;
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.Stat)
            .Add(OperationCode.Read, _offset, 100)
            .Add(OperationCode.Read, second, 5000);
        using OperationResult result = Await(() =>
            _reader.ExecuteAsync(OsdCluster.Pool, Name, operation, default).AsTask()
        );
        Assert.Equal(Size, result.StatOf(0).Size);
        Assert.Equal(_model.AsSpan(_offset, 100), result.DataOf(1).Span);
        Assert.Equal(_model.AsSpan(second, 5000), result.DataOf(2).Span);
    }

    [Fact]
    public void AClientReadsItsAcknowledgedWriteFromTheShardAtOnce()
    {
        for (int i = 0; i < 20; i++)
        {
            PgVersion written = Write(_offset, 4096);
            long before = Direct;
            Assert.Equal(written, AssertReads(_cluster.Client, _offset, 4096));
            Assert.Equal(before + 1, Direct);
        }
    }

    [Fact]
    public void AnotherClientSeesTheVersionOfAnAcknowledgedWriteToAnotherShard()
    {
        PgVersion written = Write(_offset + Unit, 4096);
        Assert.Equal(written, AssertReads(_reader, _offset, 4096));
        _cluster.RunFor(0.6);
        Assert.True(IsDirect(_reader, _offset));
    }

    [Fact]
    public void AShardDoesNotShowAWriteThatAnotherMemberLacks()
    {
        _cluster.Network.SlowDown($"host{Primary}", Bystander, TimeSpan.FromMilliseconds(400));
        Task<PgVersion> write = _cluster.Loop.Invoke(() => WriteAsync(_offset, 4096));
        _cluster.RunFor(0.15);
        Task<Answer> read = _cluster.Loop.Invoke(() => ReadAsync(_reader, _offset, 4096));
        _cluster.RunFor(0.15);
        Assert.False(write.IsCompleted);
        Assert.False(read.IsCompleted);
        Assert.Equal(1, Refused);
        Assert.Equal(_model.AsSpan(_offset, 4096).ToArray(), Await(() => read).Data);
    }

    [Fact]
    public void AWriteUnderWayToAnotherObjectRefusesNothing()
    {
        _cluster.Network.SlowDown($"host{Primary}", Bystander, TimeSpan.FromMilliseconds(400));
        Task<ResultCode> write = _cluster.Loop.Invoke(() => OsdCluster.WriteAsync(_cluster.Client, "other", [1]));
        _cluster.RunFor(0.1);
        Assert.True(IsDirect(_reader, _offset));
        Assert.False(write.IsCompleted);
    }

    [Fact]
    public void ReadsKeepTheirPlaceAmongTheClientsOwnWrites()
    {
        _cluster.Network.SlowDown("client7", $"host{_holder}", TimeSpan.FromMilliseconds(20));
        byte[] old = _model[_offset..(_offset + 4096)];
        Task<Answer> before = _cluster.Loop.Invoke(() => ReadAsync(_cluster.Client, _offset, 4096));
        _ = _cluster.Loop.Invoke(() => WriteAsync(_offset, 4096));
        Assert.Equal(old, Await(() => before).Data);
        _cluster.RunFor(1);

        _cluster.Network.EndSlowness();
        _cluster.Network.SlowDown("client7", $"host{Primary}", TimeSpan.FromMilliseconds(20));
        _ = _cluster.Loop.Invoke(() => WriteAsync(_offset, 4096));
        AssertReads(_cluster.Client, _offset, 4096);
    }

    [Fact]
    public void AShardRefusesAFencedLockOwner()
    {
        _cluster.Monitor.ChangeNow(increment => increment.Blocklisted[77] = long.MaxValue);
        _cluster.RunFor(0.5);
        Assert.True(IsDirect(_reader, _offset), "the primary has shared its lease by the new map");
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.Read, _offset, 4096);
        using OperationResult result = Await(() =>
            _reader.ExecuteAsync(OsdCluster.Pool, Name, operation, new OperationContext(LockOwner: 77)).AsTask()
        );
        Assert.Equal(ResultCode.Blocklisted, result.Result);
    }

    [Fact]
    public void ADamagedBlockIsDecodedAndRepaired()
    {
        var collection = new CollectionId(_cluster.Group);
        Assert.True(_cluster.Store(_holder).FlipBit(collection, Placement.ObjectOf(Name), 10));
        AssertReads(_reader, _offset, 4096);
        _cluster.RunUntil(() => !_cluster.Disk(_holder).HasDamage(Name), "the shard is repaired", seconds: 5);
        _cluster.WaitClean();
        CutReaderFromAllButTheHolder();
        Assert.True(IsDirect(_reader, _offset));
    }

    [Fact]
    public void ASilentShardCostsOneShortDelayAndIsAskedAgainOnceItAnswers()
    {
        _cluster.Network.Partition("client8", $"host{_holder}");
        Assert.InRange(MillisecondsToRead(), 40, 60);
        for (int i = 0; i < 10; i++)
        {
            Assert.InRange(MillisecondsToRead(), 0, 10);
            _cluster.RunFor(0.5);
        }

        _cluster.Network.HealAll();
        _cluster.RunFor(1);
        Assert.True(IsDirect(_reader, _offset));
    }

    [Fact]
    public void AShardThatStaysSlowIsAskedLessAndLessOften()
    {
        _cluster.Network.SlowDown($"host{_holder}", "client8", TimeSpan.FromSeconds(0.6));
        int delayed = 0;
        for (int i = 0; i < 200; i++)
        {
            delayed += MillisecondsToRead() > 10 ? 1 : 0;
            _cluster.RunFor(0.1);
        }

        Assert.InRange(delayed, 2, 7);
    }

    [Fact]
    public void AClientThatIsFarFromAllOsdsLearnsToWaitForThem()
    {
        foreach (int osd in Living)
        {
            _cluster.Network.SlowDown($"host{osd}", "client8", TimeSpan.FromMilliseconds(60));
        }

        _cluster.RunUntil(() => MillisecondsToRead() < 70 && IsDirect(_reader, _offset) && IsInTime(), "in time", 30);

        bool IsInTime() => Enumerable.Range(0, 20).All(_ => IsDirect(_reader, _offset) && MillisecondsToRead() < 70);
    }

    [Fact]
    public void NobodyWaitsForTheLeaseShareOfAKilledMember()
    {
        _cluster.Crash(_holder);
        TimeSpan start = _cluster.Loop.Now;
        AssertReads(_reader, _offset, 4096);
        Write(_offset, 4096);
        Assert.InRange((_cluster.Loop.Now - start).TotalSeconds, 0, 0.5);
    }

    [Fact]
    public void TheLeaseShareOfASilentMemberHasEndedWhenItIsMarkedDown()
    {
        CutHolderFromTheCluster();
        _cluster.RunUntil(() => !_cluster.Monitor.Map.IsUp(new OsdId(_holder)), "it is marked down");
        TimeSpan start = _cluster.Loop.Now;
        Write(_offset, 4096);
        Assert.InRange((_cluster.Loop.Now - start).TotalSeconds, 0, 0.2);
    }

    [Fact]
    public void NoWriteIsAcknowledgedWhileAMemberThatWasMarkedDownStillAnswers()
    {
        CutHolderFromTheCluster();
        _cluster.Network.Partition("client8", _cluster.Monitor.Address.Host);
        _cluster.Monitor.MarkDown(new OsdId(_holder));
        _cluster.RunFor(0.1);
        Assert.True(IsDirect(_reader, _offset), "neither of them has the new map");
        Write(_offset, 4096);
        AssertReads(_reader, _offset, 4096);
    }

    [Fact]
    public void AClientLearnsTheHoldersAnewWhenMembersComeBackWithOtherShards()
    {
        int other = Living.Last(osd => osd != Primary && osd != _holder);
        foreach (int osd in (int[])[_holder, other])
        {
            _cluster.Crash(osd);
            _cluster.ReplaceDisk(osd);
        }

        foreach (int osd in (int[])[other, _holder])
        {
            _cluster.Start(osd);
            _cluster.RunFor(2);
        }

        _cluster.WaitClean();
        _cluster.RunFor(SecondsToShare);
        Assert.False(IsDirect(_reader, _offset));
        Assert.Equal(1, _cluster.Reached(_holder, RarePath.DirectReadRefused));
        Assert.True(IsDirect(_reader, _offset));
        Assert.Equal(1, _cluster.Reached(other, RarePath.DirectRead));
    }

    private void CutReaderFromAllButTheHolder() =>
        _cluster.Network.Partition(["client8"], Living.Where(osd => osd != _holder).Select(osd => $"host{osd}"));

    private void CutHolderFromTheCluster() =>
        _cluster.Network.Partition(
            [$"host{_holder}"],
            [_cluster.Monitor.Address.Host, .. Living.Where(osd => osd != _holder).Select(osd => $"host{osd}")]
        );

    private double MillisecondsToRead()
    {
        TimeSpan start = _cluster.Loop.Now;
        AssertReads(_reader, _offset, 4096);
        return (_cluster.Loop.Now - start).TotalMilliseconds;
    }

    private bool IsDirect(ObjectClient client, int offset, int length = 4096)
    {
        long before = Direct;
        AssertReads(client, offset, length);
        return Direct > before;
    }

    private PgVersion AssertReads(ObjectClient client, int offset, int length)
    {
        Answer answer = Read(client, offset, length);
        Assert.Equal(_model.AsSpan(offset, length).ToArray(), answer.Data);
        client.CheckInvariants();
        return answer.Version;
    }

    private Answer Read(ObjectClient client, int offset, int length, string name = Name) =>
        Await(() => ReadAsync(client, offset, length, name));

    private PgVersion Write(int offset, int length) => Await(() => WriteAsync(offset, length));

    private T Await<T>(Func<Task<T>> work) => _cluster.Loop.Run(work, TimeSpan.FromSeconds(20));

    private async Task<PgVersion> WriteAsync(int offset, int length)
    {
        _random.NextBytes(_model.AsSpan(offset, length));
        var operation = new ObjectOperation().AddData(OperationCode.Write, offset, _model.AsSpan(offset, length));
        using OperationResult result = await _cluster.Client.ExecuteAsync(OsdCluster.Pool, Name, operation, default);
        operation.Clear();
        Assert.Equal(ResultCode.Ok, result.Result);
        return result.Version;
    }

    private static async Task<Answer> ReadAsync(ObjectClient client, int offset, int length, string name = Name)
    {
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.Read, offset, length);
        using OperationResult result = await client.ExecuteAsync(OsdCluster.Pool, name, operation, default);
        return new Answer(result.Result, result.Version, result.IsOk ? result.DataOf(0).Span.ToArray() : []);
    }

    private sealed record Answer(ResultCode Result, PgVersion Version, byte[] Data);
}
