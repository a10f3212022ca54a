using Storage.Block;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// Says in a volume's header what is exported, so that commands can refuse to remove or rewrite it. Everything else is
/// in the <see cref="TargetRecord"/>, which counts only while the header has a mark with its token. The attribute
/// <c>targets</c> is missing if there is no mark: version u8, count i32, and for each mark the snapshot's id u64 (0 for
/// the volume itself) and the token u64. Immutable.
/// </summary>
public sealed class TargetMarks
{
    /// <summary>The header's attribute.</summary>
    internal const string Attribute = "targets";

    private const byte FormatVersion = 1;

    private readonly (ulong Snapshot, ulong Token)[] _marks;

    private TargetMarks((ulong, ulong)[] marks, byte[] packed) => (_marks, Packed) = (marks, packed);

    /// <summary>The ids of the exported snapshots, and 0 if the volume itself is exported.</summary>
    public IEnumerable<ulong> Snapshots => _marks.Select(mark => mark.Snapshot);

    /// <summary>Nothing is exported.</summary>
    internal static TargetMarks None { get; } = new([], []);

    /// <summary>Whether there is any mark.</summary>
    internal bool Any => Packed.Length > 0;

    /// <summary>The attribute as it was read, or is to be written.</summary>
    internal byte[] Packed { get; }

    /// <summary>Whether a snapshot is exported; 0 stands for the volume itself.</summary>
    public bool Contains(ulong snapshot) => TokenOf(snapshot) != 0;

    /// <summary>Refuses the removal of a volume while it or one of its snapshots is exported. What a move has left
    /// behind may go: its marks only serve to undo the move.</summary>
    internal static void RefuseAnyOf(VolumeInfo volume)
    {
        if (volume.MovedTo is null)
        {
            volume.Targets.RefuseExported(volume.Name, 0);
            foreach (VolumeSnapshot snapshot in volume.Snapshots.Visible)
            {
                volume.Targets.RefuseExported(volume.Name with { Snapshot = snapshot.Name }, snapshot.Id);
            }
        }
    }

    /// <summary>Refuses to change a volume as a whole, or to remove a snapshot, while it is exported. A host may have
    /// it mounted even while it has no connection.</summary>
    internal void RefuseExported(VolumeName name, ulong snapshot)
    {
        if (Contains(snapshot))
        {
            throw new VolumeException(
                VolumeProblem.InUse,
                $"{(snapshot == 0 ? "volume" : "snapshot")} {name} is exported by iSCSI or NVMe: disconnect its hosts, "
                    + $"and remove its target first ('storage target rm {name}'). On a host that has mapped it, "
                    + $"'storage volume unmap {name}' does both"
            );
        }
    }

    /// <summary>The token of a mark; 0 if there is none.</summary>
    internal ulong TokenOf(ulong snapshot) => Array.Find(_marks, mark => mark.Snapshot == snapshot).Token;

    /// <summary>Sets a mark, or removes it if the token is 0.</summary>
    internal TargetMarks With(ulong snapshot, ulong token)
    {
        (ulong Snapshot, ulong Token)[] marks =
        [
            .. _marks.Where(mark => mark.Snapshot != snapshot).Append((snapshot, token)).Where(mark => mark.Item2 != 0),
        ];
        if (marks.Length == 0)
        {
            return None;
        }

        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(marks.Length);
        foreach ((ulong Snapshot, ulong Token) mark in marks)
        {
            writer.WriteUInt64(mark.Snapshot);
            writer.WriteUInt64(mark.Token);
        }

        return new TargetMarks(marks, writer.ToArray());
    }

    /// <summary>Reads the attribute, which may be missing.</summary>
    /// <exception cref="MalformedDataException">It is damaged, or of a later version.</exception>
    internal static TargetMarks Decode(VolumeName volume, byte[]? packed)
    {
        if (packed is null or [])
        {
            return None;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"targets of volume {volume}");
        var marks = new (ulong, ulong)[reader.ReadCount(2 * sizeof(ulong))];
        for (int i = 0; i < marks.Length; i++)
        {
            marks[i] = (reader.ReadUInt64(), reader.ReadUInt64());
        }

        reader.ExpectEnd();
        return new TargetMarks(marks, packed);
    }
}
