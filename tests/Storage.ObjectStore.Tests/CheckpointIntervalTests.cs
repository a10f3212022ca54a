using Storage.Cluster;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>When a checkpoint comes that neither the journal's amount nor a caller asks for.</summary>
public sealed class CheckpointIntervalTests : IDisposable
{
    private static readonly CollectionId C = new(new PgId(1, 0));
    private static readonly ObjectId Data = new("data", 42);
    private static readonly ObjectId Life = new("life", 43);
    private static readonly TimeSpan s_overAnInterval = TimeSpan.FromSeconds(1.4);
    private readonly StoreKit _kit = new(StoreKit.Small with { CheckpointInterval = TimeSpan.FromSeconds(1) });
    private readonly DiskObjectStore _store;
    private readonly long _before;

    public CheckpointIntervalTests()
    {
        _store = _kit.Open();
        Submit(t =>
        {
            t.CreateCollection(C);
            t.Touch(C, Life);
            Write(t, 64 << 10);
        });
        _kit.Settle();
        _before = _store.Checkpoints;
    }

    public void Dispose()
    {
        _store.Dispose();
        _kit.Dispose();
    }

    [Fact]
    public void SignsOfLifeAloneGetOneInThirtyIntervals()
    {
        for (byte second = 0; second < 35; second++)
        {
            Assert.Equal(second <= 30 ? _before : _before + 1, _store.Checkpoints);
            Renew(second);
            _kit.Loop.RunFor(TimeSpan.FromMilliseconds(990));
        }
    }

    [Fact]
    public void WriteThatNothingFollowsWaitsForOneIntervalMore()
    {
        Renew(1);
        _kit.Loop.RunFor(2 * s_overAnInterval);
        Assert.Equal(_before + 1, _store.Checkpoints);
    }

    [Fact]
    public void WhatWaitsForItSurvivesACrash()
    {
        Renew(7);
        _kit.Loop.RunFor(s_overAnInterval);
        Assert.Equal(_before, _store.Checkpoints);

        _store.Abandon();
        using DiskObjectStore again = _kit.Open();
        Assert.True(again.TryGetOmap(C, Life, "key"u8, out ReadOnlyMemory<byte> value));
        Assert.Equal([7], value.ToArray());
    }

    [Theory]
    [InlineData("small write")]
    [InlineData("large write")]
    [InlineData("removal")]
    public void DataAndSpaceDoNotWaitWithThem(string change)
    {
        Renew(1);
        _kit.Loop.RunFor(s_overAnInterval);
        Submit(t =>
        {
            if (change == "removal")
            {
                t.Remove(C, Data);
            }
            else
            {
                Write(t, change == "small write" ? 512 : 128 << 10);
            }
        });

        _kit.Loop.RunFor(s_overAnInterval);
        Assert.Equal(_before + 1, _store.Checkpoints);
        Assert.Equal(0, _store.JournalBytesInUse);
    }

    private void Renew(byte value) => Submit(t => t.SetOmap(C, Life, "key"u8.ToArray(), new[] { value }));

    private void Write(Transaction transaction, int bytes)
    {
        BufferSegment data = _kit.Data(new byte[bytes]);
        transaction.Write(C, Data, 1 << 20, data);
        data.Buffer!.Release();
    }

    private void Submit(Action<Transaction> fill)
    {
        var transaction = new Transaction();
        fill(transaction);
        _store.Submit(transaction, null, 0);
        transaction.Clear();
    }
}
