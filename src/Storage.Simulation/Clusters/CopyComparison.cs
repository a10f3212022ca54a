using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Simulation.Processes;
using Storage.Simulation.Running;

namespace Storage.Simulation.Clusters;

/// <summary>Compares all copies of all objects on the disks themselves, past the daemons.</summary>
internal static class CopyComparison
{
    /// <summary>Compares the members' copies of each PG, which must be clean.</summary>
    /// <exception cref="SimulationFailedException">Two copies differ, a copy is missing, or one fails its
    /// checksum.</exception>
    public static void Compare(SimulatedCluster cluster)
    {
        ClusterMap map = cluster.NewestMap!;
        foreach (PgId group in cluster.Groups.In(map))
        {
            PgMapping mapping = map.Locate(group);
            OsdNode first = cluster.Osds[mapping.Primary.Value];
            OsdNode[] others = [.. mapping.Acting.Skip(1).Select(id => cluster.Osds[id.Value])];
            AwaitWrites(cluster, first, group);
            List<ObjectId> expected = List(first, group);
            cluster.Coverage.Count("check.objects", expected.Count);
            foreach (OsdNode other in others)
            {
                List<ObjectId> found = List(other, group);
                if (!expected.SequenceEqual(found))
                {
                    throw new SimulationFailedException(
                        $"pg {group}: {first.Name} has [{string.Join(' ', expected)}], {other.Name} has "
                            + $"[{string.Join(' ', found)}]"
                    );
                }
            }

            foreach (OsdNode other in others)
            {
                foreach (ObjectId name in expected)
                {
                    AwaitWrites(cluster, first, group);
                    CompareObject(cluster, group, name, first, other);
                }
            }

            // What is left on others is no harm, but space.
            cluster.Coverage.Count(
                "check.strays",
                cluster.Osds.Count(o => Array.IndexOf(mapping.Acting, o.Id) < 0 && List(o, group).Count > 0)
            );
        }
    }

    // Time passes while copies are read, and gateways go on writing their own records. Copies may differ until such a
    // write is acknowledged, so whatever is compared is asked of both stores at one moment without any.
    private static void AwaitWrites(SimulatedCluster cluster, OsdNode primary, PgId group) =>
        cluster.Await(
            () => primary.FindGroup(group) is not { HasWritesInFlight: true },
            TimeSpan.FromSeconds(30),
            $"pg {group}: {primary.Name} does not end its writes"
        );

    private static List<ObjectId> List(OsdNode osd, PgId group)
    {
        var objects = new List<ObjectId>();
        if (osd.Store!.ListCollections().Contains(new CollectionId(group)))
        {
            osd.Store.ListObjects(new CollectionId(group), null, int.MaxValue, objects);
        }

        // The PG's own record differs. Undo objects go after a while, which LeakCheck and RestCheck see to.
        objects.RemoveAll(id =>
            id.Name.Length == 0 || (osd.Cluster.Groups.LayoutOf(group.Pool) is not null && !StoredGroups.IsContent(id))
        );
        return objects;
    }

    private static void CompareObject(SimulatedCluster cluster, PgId group, ObjectId id, OsdNode first, OsdNode other)
    {
        var collection = new CollectionId(group);
        NodeStore left = first.Store!;
        NodeStore right = other.Store!;
        left.TryStat(collection, id, out long leftSize);
        right.TryStat(collection, id, out long rightSize);
        bool areShards = cluster.Groups.LayoutOf(group.Pool) is not null;
        if (leftSize != rightSize && !areShards)
        {
            throw Differs($"{leftSize} and {rightSize} bytes");
        }

        IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> leftAttributes = left.GetAttributes(collection, id);
        IReadOnlyList<KeyValuePair<string, ReadOnlyMemory<byte>>> rightAttributes = right.GetAttributes(collection, id);
        if (!leftAttributes.Select(Text).SequenceEqual(rightAttributes.Select(Text)))
        {
            throw Differs(
                $"attributes [{string.Join(' ', leftAttributes.Select(Text))}] and "
                    + $"[{string.Join(' ', rightAttributes.Select(Text))}]"
            );
        }

        if (!Omap(left).SequenceEqual(Omap(right)))
        {
            throw Differs($"omap [{string.Join(' ', Omap(left))}] and [{string.Join(' ', Omap(right))}]");
        }

        if (areShards)
        {
            return; // DecodeCheck looks at their data
        }

        var leftRead = PendingRead.Begin(first, collection, id, (int)leftSize);
        var rightRead = PendingRead.Begin(other, collection, id, (int)rightSize);
        byte[] leftData = leftRead.AwaitData();
        byte[] rightData = rightRead.AwaitData();
        if (!leftData.AsSpan().SequenceEqual(rightData))
        {
            throw Differs($"data, first at byte {leftData.AsSpan().CommonPrefixLength(rightData)} of {leftSize}");
        }

        SimulationFailedException Differs(string how) =>
            new($"pg {group}, {id}: {first.Name} and {other.Name} differ: {how}");

        IEnumerable<string> Omap(NodeStore store)
        {
            var entries = new List<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>>();
            store.ListOmap(collection, id, default, int.MaxValue, entries);
            return entries.Select(e => $"{Convert.ToHexString(e.Key.Span)}={Convert.ToHexString(e.Value.Span)}");
        }

        static string Text(KeyValuePair<string, ReadOnlyMemory<byte>> attribute) =>
            $"{attribute.Key}={Convert.ToHexString(StoredGroups.SharedValueOf(attribute.Key, attribute.Value.Span))}";
    }

    private sealed class PendingRead(OsdNode osd, CollectionId collection, ObjectId id) : IReadCompletion
    {
        private ReadStatus? _status;
        private byte[] _data = [];

        public static PendingRead Begin(OsdNode osd, CollectionId collection, ObjectId id, int length)
        {
            var read = new PendingRead(osd, collection, id);
            osd.Store!.Read(collection, id, 0, length, read, 0);
            return read;
        }

        public byte[] AwaitData()
        {
            osd.Cluster.Await(() => _status is not null, TimeSpan.FromSeconds(5), $"{osd.Name} does not answer a read");
            return _status == ReadStatus.Ok
                ? _data
                : throw new SimulationFailedException($"{osd.Name}, pg {collection}, {id}: {_status}");
        }

        public void OnRead(ulong token, ReadStatus status, Reactor.BufferSegment data)
        {
            _data = data.Span.ToArray();
            data.Buffer?.Release();
            _status = status;
        }
    }
}
