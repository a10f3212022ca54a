using Storage.Cluster;
using Storage.Reactor;
using Xunit;

namespace Storage.ObjectStore.Tests;

/// <summary>Short reads of a store and of its model, which heat a read cache. The fills that they cause stay in
/// flight while the test goes on writing.</summary>
internal sealed class ComparedReads(StoreKit kit, IObjectStore model, int seed)
{
    private readonly Random _random = new(seed);
    private readonly List<(Outcome Expected, Outcome Actual)> _reads = [];

    public void Start(IObjectStore store, int count)
    {
        var all = new List<(CollectionId Collection, ObjectId Id, DataExtent Extent)>();
        foreach (CollectionId collection in model.ListCollections())
        {
            List<ObjectId> objects = [];
            model.ListObjects(collection, null, 1000, objects);
            foreach (ObjectId id in objects)
            {
                List<DataExtent> extents = [];
                model.ListExtents(collection, id, 0, long.MaxValue, extents);
                all.AddRange(extents.Select(extent => (collection, id, extent)));
            }
        }

        for (int i = 0; i < count && all.Count > 0; i++)
        {
            (CollectionId collection, ObjectId id, DataExtent extent) = all[_random.Next(all.Count)];
            (long offset, int length) = (extent.Offset + _random.NextInt64(extent.Length), _random.Next(1, 20_000));
            _reads.Add((new Outcome(), new Outcome()));
            model.Read(collection, id, offset, length, _reads[^1].Expected, 0);
            store.Read(collection, id, offset, length, _reads[^1].Actual, 0);
        }
    }

    /// <summary>Waits for all reads, and compares them.</summary>
    public void AssertEqual()
    {
        Assert.True(kit.RunUntil(() => _reads.TrueForAll(read => read.Actual.IsDone && read.Expected.IsDone)));
        foreach ((Outcome expected, Outcome actual) in _reads)
        {
            Assert.True(actual.Status == ReadStatus.Ok, $"seed={seed}: {actual.Status}");
            Assert.True(expected.Data.AsSpan().SequenceEqual(actual.Data), $"seed={seed}");
        }

        _reads.Clear();
    }

    private sealed class Outcome : IReadCompletion
    {
        public bool IsDone { get; private set; }

        public ReadStatus Status { get; private set; }

        public byte[] Data { get; private set; } = [];

        public void OnRead(ulong token, ReadStatus status, BufferSegment data)
        {
            (IsDone, Status, Data) = (true, status, data.Span.ToArray());
            data.Buffer?.Release();
        }
    }
}
