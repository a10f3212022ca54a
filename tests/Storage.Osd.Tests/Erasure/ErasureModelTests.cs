using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Random operations on an erasure-coded pool against a model of the bytes, while OSDs come and go.</summary>
public sealed class ErasureModelTests
{
    private const int Block = StripeLayout.BlockBytes;

    [Theory]
    [InlineData(2, 1, 1)]
    [InlineData(3, 2, 2)]
    [InlineData(4, 2, 1)]
    [InlineData(8, 3, 1)]
    public void ObjectsAndSnapshotsHoldTheBytesOfAModelWhicheverOsdsAreDown(int k, int m, int unitBlocks)
    {
        var layout = new StripeLayout(k, m, unitBlocks * Block);
        var cluster = new OsdCluster(k + m + 1, seed: k, layout: layout);
        cluster.WaitClean();
        var model = new Model(cluster, new Random(k), layout.StripeBlocks * Block * 3);
        for (int round = 0; round < 6; round++)
        {
            model.Change(25);
            OsdId[] victims = [.. cluster.Monitor.Map.Locate(cluster.Group).Acting];
            model.Random.Shuffle(victims);
            cluster.Crash(victims[0].Value);
            model.Change(15);
            Array.ForEach(victims[1..m], victim => cluster.Crash(victim.Value));
            model.Compare();
            Array.ForEach(victims[..m], victim => cluster.Start(victim.Value));
            cluster.RunUntil(() => cluster.Monitor.Map.Osds.All(osd => osd.IsUp), "all OSDs up");
            model.Change(5);

            // Every second time, the shards move to other OSDs.
            uint weight = round % 2 == 0 ? 0 : OsdInfo.FullWeight;
            cluster.Monitor.Edit(new OsdId(round / 2), osd => osd with { Weight = weight });
            cluster.RunFor(0.1);
            model.Change(10);
            cluster.WaitClean();
            model.Compare();
        }

        cluster.RunFor(1);
        Assert.All(cluster.Monitor.Map.Locate(cluster.Group).Acting, osd =>
            Assert.All(model.Kit.Objects(osd.Value), id => Assert.True(StoredIds.IsContent(id), $"{id} is left"))
        );
    }

    private sealed class Model(OsdCluster cluster, Random random, int longest)
    {
        private readonly Dictionary<string, byte[]?> _live = new()
        {
            ["a"] = null,
            ["b"] = null,
            ["c"] = null,
        };
        private readonly SortedDictionary<ulong, Dictionary<string, byte[]?>> _snapshots = [];

        public SnapshotKit Kit { get; } = new(cluster);

        public Random Random => random;

        public void Change(int operations)
        {
            if (_snapshots.Count == 2)
            {
                Kit.Remove(_snapshots.Keys.First());
                _snapshots.Remove(_snapshots.Keys.First());
            }

            _snapshots[Kit.Take()] = new(_live);

            // All at once, so that they queue up behind each other's old blocks.
            Task[] all = cluster.Loop.Invoke(() => Enumerable.Range(0, operations).Select(_ => IssueAsync()).ToArray());
            cluster.RunUntil(() => Array.TrueForAll(all, task => task.IsCompleted), "all operations");
            Array.ForEach(all, task => task.GetAwaiter().GetResult());
        }

        public void Compare()
        {
            foreach (string name in _live.Keys)
            {
                Assert.Equal(_live[name], Read(name, null));
                foreach ((ulong snapshot, Dictionary<string, byte[]?> then) in _snapshots)
                {
                    Assert.Equal(then[name], Read(name, snapshot));
                }
            }
        }

        private byte[]? Read(string name, ulong? snapshot) =>
            cluster.Loop.Run(() => ReadAsync(name, snapshot, 0, longest * 4), TimeSpan.FromSeconds(60));

        private async Task<byte[]?> ReadAsync(string name, ulong? snapshot, int offset, int length)
        {
            var read = new ObjectOperation().Add(OperationCode.Read, offset, length);
            var context = new OperationContext(ReadSnapshot: snapshot);
            using OperationResult result = await cluster.Client.ExecuteAsync(OsdCluster.Pool, name, read, context);
            Assert.True(result.Result is ResultCode.Ok or ResultCode.NotFound, result.Result.ToString());
            return result.IsOk ? result.DataOf(0).Span.ToArray() : null;
        }

        private async Task IssueAsync()
        {
            string name = _live.Keys.ElementAt(random.Next(_live.Count));
            if (random.Next(4) == 0)
            {
                (int offset, int length) = NextRange();
                byte[]? expected = _live[name]?.Skip(offset).Take(length).ToArray();
                Assert.Equal(expected, await ReadAsync(name, null, offset, length));
                return;
            }

            var operation = new ObjectOperation();
            for (int steps = random.Next(3) == 0 ? 3 : 1; steps > 0; steps--)
            {
                _live[name] = AddStep(operation, name, _live[name]);
            }

            var context = new OperationContext(Kit.Context);
            using OperationResult result = await cluster.Client.ExecuteAsync(OsdCluster.Pool, name, operation, context);
            operation.Clear();
            Assert.Equal(ResultCode.Ok, result.Result);
        }

        private byte[]? AddStep(ObjectOperation operation, string name, byte[]? before)
        {
            (int offset, int length) = NextRange();
            byte[] after = [.. before ?? []];
            switch (random.Next(12))
            {
                case 0 when before is not null:
                    operation.Add(OperationCode.Remove);
                    return null;
                case 1:
                    operation.Add(OperationCode.Truncate, offset);
                    Array.Resize(ref after, offset);
                    return after;
                case 2 or 3 when offset < after.Length:
                    operation.Add(OperationCode.Zero, offset, length);
                    after.AsSpan(offset, Math.Min(length, after.Length - offset)).Clear();
                    return after;
                case 4 when operation.Count == 0:
                    operation.Add(OperationCode.Rollback, (long)_snapshots.Keys.First());
                    return _snapshots.Values.First()[name];
                case 5 or 6 when after.Length < longest:
                    offset = after.Length;
                    break;
                default:
                    break;
            }

            Array.Resize(ref after, Math.Max(after.Length, offset + length));
            random.NextBytes(after.AsSpan(offset, length));
            operation.AddData(OperationCode.Write, offset, after.AsSpan(offset, length));
            return after;
        }

        private (int Offset, int Length) NextRange()
        {
            (int offset, int length) = (random.Next(longest), 1 + random.Next(random.Next(3) == 0 ? longest : Block));
            return random.Next(2) == 0 ? (offset, length) : (offset / Block * Block, ((length / Block) + 1) * Block);
        }
    }
}
