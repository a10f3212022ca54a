using System.Text;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Tcp;
using Storage.Wire;

namespace Storage.Fuzz.Tests.Input;

/// <summary>One client's operations on a few objects of one pool.</summary>
internal sealed class Operations(Extremes random, ClusterMap map, PoolInfo pool, ulong client)
{
    private static readonly OperationCode[] s_codes = Enum.GetValues<OperationCode>();

    private readonly (byte[] Name, uint Hash)[] _objects =
    [
        ("a"u8.ToArray(), Placement.HashName("a")),
        ("b"u8.ToArray(), random.OneIn(4) ? (uint)random.Number() : Placement.HashName("b")),
        NameOf(random) is var name && random.OneIn(4)
            ? (name, (uint)random.Number())
            : (name, Crush.CrushHash.StringHash(name)),
    ];

    /// <summary>The number of the last operation.</summary>
    public ulong Sequence { get; private set; }

    /// <summary>The next operation, and the OSD that it belongs to.</summary>
    /// <returns>With <c>MayWait</c> if it may never be answered, as when it names a map that does not exist.</returns>
    public (PeerMessage Message, OsdId Primary, bool MayWait) Next()
    {
        (byte[] name, uint hash) = random.Pick(_objects);
        var steps = new WireWriter();
        var note = new StringBuilder();
        bool writes = random.OneIn(2);
        int count = 0;
        long data = 0;
        for (int kinds = random.Pick(1, 1, 1, 2, 3, 6); kinds > 0; kinds--)
        {
            count += AddSteps(steps, writes, ref data, note, OperationRequest.MostSteps - count);
        }

        uint epoch = (uint)random.Mostly(map.Epoch.Value, 60);
        OperationFlags flags =
            (writes ? OperationFlags.Write : 0) | (OperationFlags)(random.OneIn(2) ? random.Next(64) & ~1 : 0);
        var snapshots = new WireWriter();
        for (long id = (long)pool.SnapshotSequence; id > 0; id -= random.Next(1, 3))
        {
            snapshots.WriteInt64(random.Mostly(id, 40));
        }

        var body = new WireWriter();
        new OperationRequest
        {
            Id = new OperationId(client, Sequence = random.OneIn(20) ? (ulong)random.Number() : Sequence + 1),
            MapEpoch = new Epoch(epoch),
            Pool = random.OneIn(60) ? random.Pick(-1, 0, long.MaxValue, long.MinValue) : pool.Id,
            Hash = hash,
            Flags = (OperationFlags)random.Mostly((long)flags, 60),
            ReadSnapshot = (ulong)
                random.Mostly(random.OneIn(4) ? random.Next(4) : unchecked((long)ObjectId.NoSnapshot), 20),
            SnapshotBarrier = (ulong)random.Mostly((long)pool.SnapshotBarrier, 20),
            Snapshots = snapshots.WrittenSpan,
            LockOwner = (ulong)random.Number(),
            Name = random.OneIn(40) ? [] : name,
            StepCount = count,
            Steps = steps.WrittenSpan,
        }.Encode(body);
        bool isDamaged = random.OneIn(40);
        byte[] bytes = isDamaged ? random.Damage(body.ToArray(), kept: 31) : body.ToArray(); // not its pool
        var message = new PeerMessage(MessageType.Operation, bytes[..Math.Min(bytes.Length, FrameHeader.LongestBody)])
        {
            Data = random.Bytes(
                (int)Math.Clamp(data + (random.OneIn(30) ? random.Next(-2, 3) : 0), 0, FrameHeader.LongestData)
            ),
            Note = note.ToString(),
        };
        return (message, PrimaryOf(hash), isDamaged || epoch > map.Epoch.Value);
    }

    /// <summary>Operations that remove the objects again.</summary>
    public IEnumerable<(PeerMessage Message, OsdId Primary)> Removals() =>
        _objects.Select(one => (Removal(one.Name, one.Hash), PrimaryOf(one.Hash)));

    private static byte[] NameOf(Extremes random) =>
        random.OneIn(4) ? random.Bytes(random.Pick(1, ObjectId.LongestName, random.Length(ObjectId.LongestName)))
        : random.OneIn(2) ? Encoding.UTF8.GetBytes(new string('n', ObjectId.LongestName))
        : Encoding.UTF8.GetBytes(random.Text(ObjectId.LongestName));

    private OsdId PrimaryOf(uint hash) => map.Locate(ClusterMap.GroupOf(pool, hash)).Primary;

    private PeerMessage Removal(byte[] name, uint hash) =>
        PeerMessage.Of(MessageType.Operation, body => new OperationRequest
            {
                Id = new OperationId(client, ++Sequence),
                MapEpoch = map.Epoch,
                Pool = pool.Id,
                Hash = hash,
                Flags = OperationFlags.Write | OperationFlags.FullTry,
                ReadSnapshot = ObjectId.NoSnapshot,
                Name = name,
                StepCount = 1,
                Steps = new ObjectOperation().Add(OperationCode.Remove).EncodedSteps,
            }.Encode(body));

    // One step, or a run of like ones; returns their number.
    private int AddSteps(WireWriter steps, bool writes, ref long data, StringBuilder note, int room)
    {
        OperationCode code;
        do
        {
            code = random.Pick(s_codes);
        } while (OperationStep.Changes(code) != writes && !random.OneIn(6));

        bool isLarge = random.OneIn(12);
        byte[] key = KeyFor(code, isLarge);
        byte[] value = random.Bytes(random.OneIn(3) ? 0 : Size(isLarge, FrameHeader.LongestBody - 1000));
        if (code == OperationCode.AddToOmap && !random.OneIn(4))
        {
            value = random.Bytes(sizeof(long) * random.Pick(1, 1, 2, 16, 17)); // few other lengths are accepted
        }

        long offset = random.Mostly(random.Length(1 << 20) & (random.OneIn(2) ? -1 : ~4095), 4);
        long length = OperationStep.CarriesData(code)
            ? random.Mostly(Size(isLarge, FrameHeader.LongestData), 30)
            : random.Mostly(random.Length(1 << 24), 4);
        int fitting = Math.Max(1, (FrameHeader.LongestBody - steps.Length - 200) / (27 + key.Length + value.Length));
        int times = Math.Min(
            Math.Min(room, fitting),
            random.OneIn(8) ? 1 + random.Length(OperationRequest.MostSteps) : 1
        );
        long stride = random.Pick(0, 0, 1, 8192);
        for (int i = 0; i < times; i++)
        {
            steps.WriteByte((byte)code);
            steps.WriteInt64(offset + (i * stride));
            steps.WriteInt64(length);
            steps.WriteBytes(stride == 0 || i == 0 ? key : [.. key, (byte)(i >> 7), (byte)(i & 127)]);
            steps.WriteBytes(value);
        }

        long carried = length is > 0 and <= FrameHeader.LongestData ? length * times : 0;
        data += OperationStep.CarriesData(code) && carried <= FrameHeader.LongestData ? carried : 0;
        note.Append(null, $"{times}*{code}({offset}+{stride}i, {length}, key {key.Length}, value {value.Length}) ");
        return times;
    }

    private int Size(bool isLarge, int largest) =>
        isLarge ? largest >> random.Pick(0, 0, 1, 2, 4, 6, 8) : random.Length(20_000);

    private byte[] KeyFor(OperationCode code, bool isLarge)
    {
        var writer = new WireWriter();
        if (code is OperationCode.ListObjects or OperationCode.ListStored && !random.OneIn(4))
        {
            new ObjectId(random.Text(1100), (uint)random.Mostly(0, 2), (ulong)random.Number()).Encode(writer);
        }
        else if (code == OperationCode.ListChanges && !random.OneIn(8))
        {
            writer.WriteInt64(random.Mostly(random.Next(4), 3));
        }
        else
        {
            writer.WriteRaw(
                random.OneIn(5)
                    ? random.Bytes(Size(isLarge, 2 << 20))
                    : Encoding.UTF8.GetBytes(random.Pick("", "k", "k", "l", "m", OwnBlocks.Attribute))
            );
        }

        return writer.ToArray();
    }
}
