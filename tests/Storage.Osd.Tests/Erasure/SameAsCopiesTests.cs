using System.Security.Cryptography;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>The same random operations go to a pool of copies and to an erasure-coded one.</summary>
public sealed class SameAsCopiesTests
{
    private const int Block = StripeLayout.BlockBytes;
    private const int Longest = 24 * Block;
    private const string Name = "object";

    [Theory]
    [InlineData(2, 1, 2)]
    [InlineData(5, 2, 1)]
    public void ACodeAnswersAsCopiesDo(int k, int m, int unitBlocks)
    {
        var random = new Random(k);
        var copies = new Pool(new OsdCluster(1, size: 1, minSize: 1));
        var code = new Pool(new OsdCluster(k + m, layout: new StripeLayout(k, m, unitBlocks * Block)));
        List<ulong> snapshots = [];
        for (int round = 0; round < 250; round++)
        {
            if (round % 8 == 0)
            {
                snapshots.Add(copies.Kit.Take());
                code.Kit.Take();
            }

            if (snapshots.Count > 3)
            {
                ulong gone = snapshots[random.Next(snapshots.Count)];
                snapshots.Remove(gone);
                copies.Kit.Remove(gone);
                code.Kit.Remove(gone);
            }

            (int seed, ulong snapshot) = (random.Next(), snapshots[random.Next(snapshots.Count)]);
            Assert.Equal(copies.Change(seed, snapshot), code.Change(seed, snapshot));
            Assert.Equal(copies.Describe(null), code.Describe(null));
            Assert.Equal(copies.Describe(snapshot), code.Describe(snapshot));
            AssertListed(code, snapshot);
        }
    }

    // Both listings may name more blocks than need be, and never fewer.
    private static void AssertListed(Pool pool, ulong snapshot)
    {
        (byte[] now, byte[] then) = (pool.ReadPadded(null), pool.ReadPadded(snapshot));
        List<Client.ObjectExtent> extents = pool.List(OperationCode.ListExtents, []);
        List<Client.ObjectExtent> changes = pool.List(OperationCode.ListChanges, BitConverter.GetBytes(snapshot));
        for (int at = 0; at < now.Length; at += Block)
        {
            Span<byte> block = now.AsSpan(at, Block);
            Assert.True(Names(extents, at) || !block.ContainsAnyExcept((byte)0), $"data at {at}");
            Assert.True(Names(changes, at) || block.SequenceEqual(then.AsSpan(at, Block)), $"a change at {at}");
        }

        static bool Names(List<Client.ObjectExtent> ranges, int at) =>
            ranges.Exists(range => range.Offset <= at && at < range.Offset + range.Length);
    }

    private static void AddStep(ObjectOperation operation, Random random, ulong snapshot)
    {
        int offset = random.Next(2) == 0 ? random.Next(Longest) : random.Next(Longest / Block) * Block;
        byte[] data = new byte[random.GetItems([0, 1, 700, Block, 3 * Block, (9 * Block) + 1], 1)[0]];
        random.NextBytes(data);
        _ = random.Next(18) switch
        {
            0 or 1 => operation.Add(OperationCode.Remove),
            2 or 3 => operation.Add(OperationCode.Truncate, random.Next(3) == 0 ? 0 : offset),
            4 or 5 => operation.Add(OperationCode.Zero, offset, random.Next(5) == 0 ? long.MaxValue : data.Length),
            6 or 7 when operation.Count == 0 => operation.Add(OperationCode.Rollback, (long)snapshot),
            8 => operation.AddData(OperationCode.WriteFull, 0, data),
            9 => operation.AddData(OperationCode.Append, 0, data),
            10 => operation.AddData(OperationCode.Fill, offset / Block * Block, data),
            11 => operation.Add(OperationCode.Own, offset, Block),
            12 => operation.Add(OperationCode.RemoveAttribute, key: "a"u8).Add(OperationCode.ClearOmap),
            13 => operation.Add(OperationCode.SetAttribute, key: "a"u8, value: "b"u8),
            _ => operation.AddData(OperationCode.Write, offset, data),
        };
    }

    private sealed class Pool
    {
        private readonly OsdCluster _cluster;

        public Pool(OsdCluster cluster)
        {
            (_cluster, Kit) = (cluster, new SnapshotKit(cluster));
            cluster.WaitClean();
        }

        public SnapshotKit Kit { get; }

        public ResultCode Change(int seed, ulong snapshot)
        {
            var random = new Random(seed);
            var operation = new ObjectOperation();
            for (int steps = 1 + random.Next(4); steps > 0; steps--)
            {
                AddStep(operation, random, snapshot);
            }

            return Kit.Run(Name, operation);
        }

        public string Describe(ulong? snapshot)
        {
            var read = new ObjectOperation().Add(OperationCode.Read, 0, long.MaxValue).Add(OperationCode.GetAttributes);
            using OperationResult result = Run(read, snapshot);
            return result.IsOk
                ? $"{result.DataOf(0).Length} {Convert.ToHexString(SHA256.HashData(result.DataOf(0).Span))} "
                    + Convert.ToHexString(result.InlineOf(1))
                : result.Result.ToString();
        }

        public byte[] ReadPadded(ulong? snapshot)
        {
            byte[] bytes = new byte[3 * Longest];
            using OperationResult result = Run(
                new ObjectOperation().Add(OperationCode.Read, 0, bytes.Length),
                snapshot
            );
            (result.IsOk ? result.DataOf(0).Span : default).CopyTo(bytes);
            return bytes;
        }

        public List<Client.ObjectExtent> List(OperationCode code, byte[] key)
        {
            List<Client.ObjectExtent> extents = [];
            using OperationResult result = Run(new ObjectOperation().Add(code, 0, long.MaxValue, key), null);
            if (result.IsOk)
            {
                result.ExtentsOf(0, extents);
            }

            return extents;
        }

        private OperationResult Run(ObjectOperation read, ulong? snapshot) =>
            _cluster.Loop.Run(
                () =>
                    _cluster
                        .Client.ExecuteAsync(OsdCluster.Pool, Name, read, new OperationContext(ReadSnapshot: snapshot))
                        .AsTask(),
                TimeSpan.FromSeconds(60)
            );
    }
}
