using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.ObjectStore.Disk;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>One object with a hole and many snapshots on three OSDs, and what each snapshot has to show.</summary>
internal sealed class SnapshotHistory : IDisposable
{
    public const int Block = 4096;
    public const int Length = (300 * Block) + 100;
    private const string Name = "object";

    private readonly DiskStores? _disks;
    private readonly SnapshotKit _snapshots;
    private readonly Random _random = new(7);
    private readonly Dictionary<ulong, byte[]> _shown = [];
    private readonly bool _isCompressed;
    private byte[] _live = new byte[Length];

    /// <param name="kind">Any of the words <c>coded</c>, <c>disk</c>, <c>lz4</c> and <c>backfill</c>.</param>
    /// <param name="level">The map's format level.</param>
    public SnapshotHistory(string kind, byte level = FormatLevel.Newest)
    {
        string[] words = kind.Split(' ');
        _disks = words.Contains("disk") ? new DiskStores(3) : null;
        _isCompressed = words.Contains("lz4");
        Cluster = new OsdCluster(
            3,
            configure: options =>
                options with
                {
                    LogEntries = words.Contains("backfill") ? 4 : 1000,
                    BackfillBatchObjects = 8,
                },
            level: level,
            layout: words.Contains("coded") ? new StripeLayout(2, 1, 16 * Block) : null,
            openStore: _disks is null
                ? null
                : (loop, osd) => _disks.All[osd] is null ? _disks.Create(loop, osd) : _disks.Open(loop, osd)
        );
        Cluster.WaitClean();
        _snapshots = new SnapshotKit(Cluster);
        _snapshots.Change(pool =>
            pool with
            {
                Compression = _isCompressed ? PoolCompression.Lz4 : PoolCompression.None,
            }
        );
        Cluster.RunFor(1);
        Members = Array.ConvertAll(Cluster.Monitor.Map.Locate(Cluster.Group).Acting, osd => osd.Value);
    }

    public static ObjectId Head => Placement.ObjectOf(Name);

    public OsdCluster Cluster { get; }

    /// <summary>The OSDs, the primary first.</summary>
    public int[] Members { get; }

    public CollectionId Collection => new(Cluster.Group);

    public long SentBytes => Members.Sum(osd => Cluster.Daemon(osd).Host.Counters.RecoveryBytes);

    public long ResharedBytes => Members.Sum(osd => Cluster.Daemon(osd).Host.Counters.ResharedBytes);

    public void Dispose() => _disks?.Dispose();

    public IObjectStore Store(int osd) => _disks?.All[osd] ?? (IObjectStore)Cluster.Store(osd);

    public long UsedBytes(int osd)
    {
        Cluster.RunFor(1);
        Checkpoint();
        return Store(osd).GetUse(Collection).DiskBytes;
    }

    public void Fill()
    {
        Write(0, 128 * Block, _isCompressed);
        Write(192 * Block, Length - (192 * Block), _isCompressed);
    }

    /// <summary>Takes twelve snapshots with small writes between them. A large write among them is rolled back, and
    /// so two versions share blocks that those between them lack.</summary>
    public void Age()
    {
        for (int turn = 1; turn <= 12; turn++)
        {
            Checkpoint();
            _shown[_snapshots.Take()] = [.. _live];
            if (turn == 9)
            {
                Run(new ObjectOperation().Add(OperationCode.Rollback, 4));
                _live = [.. _shown[4]];
            }

            Write(turn == 6 ? 0 : turn * 23 * Block, turn == 6 ? 64 * Block : Block, compressible: false);
        }

        Checkpoint();
    }

    public void Trim(params ulong[] snapshots)
    {
        _snapshots.Remove(snapshots);
        Array.ForEach(snapshots, snapshot => _shown.Remove(snapshot));
        Cluster.RunUntil(
            () => snapshots.All(id => !Store(Members[0]).TryStat(Collection, Head.WithSnapshot(id), out _)),
            "trimmed"
        );
    }

    public void Write(int offset, int length, bool compressible)
    {
        Span<byte> bytes = _live.AsSpan(offset, length);
        _random.NextBytes(bytes);
        for (int at = 0; compressible && at + Block <= length; at += Block)
        {
            bytes.Slice(at, Block * 3 / 4).Fill((byte)'a');
        }

        Run(new ObjectOperation().AddData(OperationCode.Write, offset, bytes));
    }

    public void Crash(int osd)
    {
        Cluster.Crash(osd);
        _disks?.All[osd].Abandon();
        Cluster.RunUntil(() => !Cluster.Monitor.Map.IsUp(new OsdId(osd)), "it is down");
    }

    public void Heal(int osd)
    {
        Cluster.Start(osd);
        Cluster.WaitClean();
    }

    /// <summary>What the primary lists as changed since each snapshot.</summary>
    public List<Client.ObjectExtent> ListChanges() =>
        [
            .. _shown.Keys.SelectMany(since =>
            {
                var extents = new List<Client.ObjectExtent>();
                using OperationResult result = Cluster.Execute(
                    Name,
                    new ObjectOperation().Add(OperationCode.ListChanges, 0, Length, BitConverter.GetBytes(since))
                );
                result.ExtentsOf(0, extents);
                return extents;
            }),
        ];

    /// <summary>A deep scrub finds nothing to repair, and each version reads as it was written.</summary>
    public void AssertSound()
    {
        long sent = SentBytes;
        ScrubTests.Scrub(Cluster, deep: true);
        Assert.Equal(("active+clean", sent), (Cluster.StateOf(Cluster.Group), SentBytes));
        AssertShows(null, _live);
        foreach ((ulong snapshot, byte[] bytes) in _shown)
        {
            AssertShows(snapshot, bytes);
        }
    }

    public void AssertShows(ulong snapshot) => AssertShows(snapshot, _shown[snapshot]);

    private void AssertShows(ulong? snapshot, byte[] bytes)
    {
        using OperationResult read = Cluster.Execute(
            Name,
            new ObjectOperation().Add(OperationCode.Read, 0, Length + 1),
            new OperationContext(ReadSnapshot: snapshot)
        );
        Assert.True(read.DataOf(0).Span.SequenceEqual(bytes), $"snapshot {snapshot} differs");
    }

    private void Run(ObjectOperation operation) => Assert.Equal(ResultCode.Ok, _snapshots.Run(Name, operation));

    private void Checkpoint()
    {
        foreach (DiskObjectStore store in Members.Where(Cluster.IsAlive).Select(Store).OfType<DiskObjectStore>())
        {
            Cluster.Loop.Run(store.CheckpointAsync, TimeSpan.FromSeconds(60));
        }
    }
}
