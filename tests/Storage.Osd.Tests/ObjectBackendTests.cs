using System.Text;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd.Protocol;
using Storage.Reactor;
using Storage.Tests.Kit.Osd;
using Storage.Wire;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>Groups whose members do not keep plain copies. The simulator runs one that keeps other bytes on each
/// member.</summary>
public sealed class ObjectBackendTests
{
    // The primary dies with a write that nobody else has, and comes back while the others serve.
    [Theory]
    [InlineData(true, 0)]
    [InlineData(false, 1)]
    public void AWriteThatTheLogLacksIsTakenBackWhereTheMemberKeptWhatItReplaced(bool keeps, int sent)
    {
        OsdCluster? cluster = null;
        cluster = new OsdCluster(3, configure: options =>
            options with
            {
                ScrubInterval = TimeSpan.Zero,
                DeepScrubInterval = TimeSpan.Zero,
                Backend = keeps ? copy => new KeepingBackend(copy, () => cluster!.Store(copy.Self.Value)) : null,
            }
        );
        cluster.WaitClean();
        Assert.Equal(ResultCode.Ok, cluster.Write("object", Encoding.UTF8.GetBytes("agreed")));
        OsdId[] acting = [.. cluster.Monitor.Map.Locate(cluster.Group).Acting];
        int primary = acting[0].Value;
        string[] others = [$"host{acting[1].Value}", $"host{acting[2].Value}"];
        ObjectClient client = cluster.NewClient(9);
        cluster.Loop.Run(() => OsdCluster.ReadAsync(client, "object"), TimeSpan.FromSeconds(10));
        cluster.Network.Partition([$"host{primary}", "client9"], others);
        Task<ResultCode> write = cluster.Loop.Invoke(() =>
            OsdCluster.WriteAsync(client, "object", Encoding.UTF8.GetBytes("alone"))
        );
        cluster.RunFor(0.3);
        Assert.False(write.IsCompleted);
        cluster.Network.Partition(["client9"], [$"host{primary}", "mon"]);
        cluster.Crash(primary);
        cluster.Monitor.MarkDown(acting[0]);
        cluster.RunUntil(
            () =>
                cluster.Primary(cluster.Group) != primary
                && cluster.StateOf(cluster.Group).StartsWith("active", StringComparison.Ordinal),
            "the others serve"
        );
        foreach (string other in others)
        {
            cluster.Network.Heal($"host{primary}", other);
        }

        cluster.Start(primary);
        cluster.WaitClean();
        Assert.True(cluster.Reached(primary, RarePath.DivergentRolledBack) > 0);
        Assert.Equal(sent, cluster.Reached(primary, RarePath.DivergentObjectMissing));
        Assert.Equal("agreed", Encoding.UTF8.GetString(cluster.Read("object")!));
        cluster.AssertCopiesEqual(cluster.Group, ["object"]);
    }

    // Whole copies; each write leaves the version before it beside the object.
    private sealed class KeepingBackend(BackendContext copy, Func<IObjectStore> store) : IObjectBackend
    {
        private readonly ReplicatedBackend _copies = new((StoreReads)copy.Reads);

        public bool IsSameForAll => false;

        public void Read(IReadOwner owner, int index, ObjectId id, long offset, int length) =>
            _copies.Read(owner, index, id, offset, length);

        public void Write(Transaction write, OsdId member, Transaction to)
        {
            ObjectId id = write.Steps[0].Object!;
            if (member == copy.Self && store().TryStat(new CollectionId(copy.Group), id, out _))
            {
                to.Clone(new CollectionId(copy.Group), id, StoredIds.ReceivingOf(id));
            }

            _copies.Write(write, member, to);
        }

        public BufferSegment Recover(BufferSegment content, OsdId member) => _copies.Recover(content, member);

        public uint Describe(BufferSegment stored, uint digest) => _copies.Describe(stored, digest);

        public bool TryRollBack(ObjectId id, PgVersion to, Transaction steps)
        {
            ObjectId kept = StoredIds.ReceivingOf(id);
            if (
                !store()
                    .TryGetAttribute(
                        new CollectionId(copy.Group),
                        kept,
                        GroupStore.VersionAttribute,
                        out ReadOnlyMemory<byte> version
                    )
            )
            {
                return false;
            }

            var reader = new WireReader(version.Span[1..]);
            Assert.Equal(to, reader.ReadPgVersion());
            steps.Move(new CollectionId(copy.Group), kept, new CollectionId(copy.Group), id);
            return true;
        }
    }
}
