using System.Text;
using Storage.Block;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>A volume as a group knows it: it may be renamed.</summary>
/// <param name="PoolId">Its pool.</param>
/// <param name="VolumeId">Its id.</param>
public readonly record struct VolumeGroupMember(long PoolId, string VolumeId);

/// <summary>A snapshot of a group: one of each volume that was in it, all of the same name and the same
/// instant.</summary>
/// <param name="Name">The snapshots' name.</param>
/// <param name="CreatedUnixMilliseconds">When it was taken.</param>
/// <param name="IsWhole">False while it is being taken or removed, or if that was interrupted.</param>
/// <param name="Parts">The volumes' snapshots by their ids.</param>
public sealed record VolumeGroupSnapshot(
    string Name,
    long CreatedUnixMilliseconds,
    bool IsWhole,
    IReadOnlyList<(VolumeGroupMember Volume, ulong SnapshotId)> Parts
)
{
    internal bool SaysTheSameAs(VolumeGroupSnapshot? other) =>
        other is not null && this == other with { Parts = Parts } && Parts.SequenceEqual(other.Parts);
}

/// <summary>
/// Volumes that belong together, such as a guest's disks. The pool's directory has the group under <c>.group/NAME</c>:
/// version u8, count i32 and per volume pool i64 and id; count i32 and per snapshot, oldest first, name, created i64,
/// whole (bool), count i32 and per part pool i64, id, snapshot u64. Immutable.
/// </summary>
/// <param name="Name">Its name.</param>
/// <param name="Members">Its volumes, which may be in several pools.</param>
/// <param name="Snapshots">Its snapshots, oldest first.</param>
public sealed record VolumeGroup(
    VolumeName Name,
    IReadOnlyList<VolumeGroupMember> Members,
    IReadOnlyList<VolumeGroupSnapshot> Snapshots
)
{
    /// <summary>How the keys of all groups begin.</summary>
    public const string Keys = ".group/";

    /// <summary>How the names of the groups begin that the CSI driver makes for one snapshot each. They come and go
    /// with those snapshots, and do not say that their volumes belong together.</summary>
    public const string OfOneSnapshot = "csi.snapshot.";

    private const byte FormatVersion = 1;

    internal static byte[] KeyOf(VolumeName group) => Encoding.UTF8.GetBytes(Keys + group.Name);

    /// <summary>Its snapshot of this name; null if there is none.</summary>
    public VolumeGroupSnapshot? Find(string snapshot) => Snapshots.FirstOrDefault(one => one.Name == snapshot);

    /// <summary>With a snapshot, in the place of one of that name.</summary>
    internal VolumeGroup With(VolumeGroupSnapshot snapshot) =>
        this with
        {
            Snapshots = Find(snapshot.Name) is null
                ? [.. Snapshots, snapshot]
                : [.. Snapshots.Select(one => one.Name == snapshot.Name ? snapshot : one)],
        };

    internal VolumeGroup Without(string snapshot) =>
        this with
        {
            Snapshots = [.. Snapshots.Where(one => one.Name != snapshot)],
        };

    internal byte[] Encode()
    {
        var writer = new WireWriter(256);
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(Members.Count);
        foreach (VolumeGroupMember member in Members)
        {
            Write(writer, member);
        }

        writer.WriteInt32(Snapshots.Count);
        foreach (VolumeGroupSnapshot snapshot in Snapshots)
        {
            writer.WriteString(snapshot.Name);
            writer.WriteInt64(snapshot.CreatedUnixMilliseconds);
            writer.WriteBoolean(snapshot.IsWhole);
            writer.WriteInt32(snapshot.Parts.Count);
            foreach ((VolumeGroupMember volume, ulong id) in snapshot.Parts)
            {
                Write(writer, volume);
                writer.WriteUInt64(id);
            }
        }

        return writer.ToArray();
    }

    /// <summary>Reads a group from its entry in the directory.</summary>
    public static VolumeGroup Decode(VolumeName name, ReadOnlySpan<byte> packed)
    {
        const int SmallestMember = 12;
        const int SmallestSnapshot = 17;
        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"volume group {name}");
        var members = new VolumeGroupMember[reader.ReadCount(SmallestMember)];
        for (int i = 0; i < members.Length; i++)
        {
            members[i] = ReadMember(ref reader);
        }

        var snapshots = new VolumeGroupSnapshot[reader.ReadCount(SmallestSnapshot)];
        for (int i = 0; i < snapshots.Length; i++)
        {
            string snapshot = reader.ReadString();
            long created = reader.ReadInt64();
            bool isWhole = reader.ReadBoolean();
            var parts = new (VolumeGroupMember, ulong)[reader.ReadCount(SmallestMember + sizeof(ulong))];
            for (int part = 0; part < parts.Length; part++)
            {
                parts[part] = (ReadMember(ref reader), reader.ReadUInt64());
            }

            snapshots[i] = new VolumeGroupSnapshot(snapshot, created, isWhole, parts);
        }

        reader.ExpectEnd();
        return new VolumeGroup(name, members, snapshots);
    }

    private static void Write(WireWriter writer, VolumeGroupMember member)
    {
        writer.WriteInt64(member.PoolId);
        writer.WriteString(member.VolumeId);
    }

    private static VolumeGroupMember ReadMember(ref WireReader reader) => new(reader.ReadInt64(), reader.ReadString());
}
