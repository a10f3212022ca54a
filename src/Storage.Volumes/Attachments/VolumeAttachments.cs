using Storage.Block;
using Storage.Cluster;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// Who may open a volume. Attribute <c>attachments</c> of the header object, missing if there is no record: version u8,
/// count i32, and for each record: name (string), state u8, flags u8 (1: read-only), since i64. Immutable.
/// </summary>
public sealed class VolumeAttachments
{
    /// <summary>The header's attribute.</summary>
    internal const string Attribute = "attachments";

    /// <summary>The most attachments at once if one may write: the source and the target of a live migration.</summary>
    internal const int MostActive = 2;

    /// <summary>The most attachments at once if all are read-only.</summary>
    internal const int MostReaders = 256;

    /// <summary>The most fenced names that a volume remembers; beyond that it forgets the oldest.</summary>
    internal const int MostFenced = 64;

    private const byte FormatVersion = 1;
    private const byte ReadOnlyFlag = 1;

    private VolumeAttachments(VolumeAttachment[] all, byte[] packed)
    {
        All = all;
        Active = [.. all.Where(record => record.State != AttachmentState.Fenced)];
        Packed = packed;
    }

    /// <summary>No record: everybody with the right to the volume may open it.</summary>
    internal static VolumeAttachments None { get; } = new([], []);

    /// <summary>All records, from the one that changed longest ago to the newest.</summary>
    public IReadOnlyList<VolumeAttachment> All { get; }

    /// <summary>The attachments whose clients may still be using the volume.</summary>
    public IReadOnlyList<VolumeAttachment> Active { get; }

    /// <summary>Whether there is any record.</summary>
    internal bool Any => Packed.Length > 0;

    /// <summary>The attribute as it was read, or is to be written.</summary>
    internal byte[] Packed { get; }

    /// <summary>Finds the record with a name; null if there is none.</summary>
    internal VolumeAttachment? Find(string name) => All.FirstOrDefault(record => record.HasName(name));

    /// <summary>Finds the record that somebody means by a name: the one with this name, or else the one whose name
    /// differs only by having or lacking a domain.</summary>
    /// <returns>Null if there is none.</returns>
    /// <exception cref="VolumeException">There are several, in different domains.</exception>
    internal VolumeAttachment? Resolve(string name) =>
        Find(name)
        ?? All.Where(one => NodeNames.AddsDomain(one.Name, name) || NodeNames.AddsDomain(name, one.Name))
            .ToArray() switch
        {
            [] => null,
            [var only] => only,
            var several => throw new VolumeException(
                VolumeProblem.Invalid,
                $"{name} may be {string.Join(" or ", several.Select(one => one.Name))}: give the name with its domain"
            ),
        };

    /// <summary>What a client with these names may do. One fenced name outweighs every attached one.</summary>
    public Access AccessOf(IReadOnlyList<string> names)
    {
        Access access = Active.Count == 0 ? Access.All : Access.None;
        foreach (VolumeAttachment record in All.Where(record => record.Matches(names)))
        {
            if (record.State != AttachmentState.Attached)
            {
                return Access.None;
            }

            access |= record.IsReadOnly ? Access.Read : Access.All;
        }

        return access;
    }

    /// <summary>Explains to a client why <see cref="AccessOf"/> gives it nothing.</summary>
    public VolumeException Refusal(VolumeName volume, IReadOnlyList<string> names) =>
        new(
            VolumeProblem.InUse,
            All.FirstOrDefault(record => record.State != AttachmentState.Attached && record.Matches(names)) is { } ended
                ? $"volume {volume} was detached from {ended.Name} by force: stop its guest there, or unmount and "
                    + $"disconnect the disk. Then say 'storage volume attach {volume} --to {ended.Name}' if it is to "
                    + "have the volume again"
                : $"volume {volume} is attached to {ActiveNames()}, and this client is "
                    + $"{(names.Count == 0 ? "not known by a name" : "known as " + string.Join(" and ", names))}: "
                    + $"see 'storage volume attachments {volume}'"
        );

    /// <summary>The refusal of what cannot be done to an attached volume.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="ending">How to end its use, without which the detach would be refused; null if it is not open.
    /// </param>
    internal VolumeException InUse(VolumeName volume, string? ending = null) =>
        new(
            VolumeProblem.InUse,
            $"volume {volume} is attached to {ActiveNames()}: "
                + (ending is null ? "detach it first" : $"first {ending}. Then detach it if it is still attached")
                + $" ('storage volume detach {volume}')"
        );

    /// <summary>Adds a record as the newest, in place of one with the same name.</summary>
    internal VolumeAttachments With(VolumeAttachment record)
    {
        List<VolumeAttachment> all = [.. All.Where(other => !other.HasName(record.Name)), record];
        if (all.Count(other => other.State == AttachmentState.Fenced) > MostFenced)
        {
            all.RemoveAt(all.FindIndex(other => other.State == AttachmentState.Fenced));
        }

        return Pack([.. all]);
    }

    /// <summary>Leaves some records out.</summary>
    internal VolumeAttachments Without(IReadOnlyCollection<VolumeAttachment> records) =>
        Pack([.. All.Where(record => !records.Contains(record))]);

    /// <summary>Reads the attribute.</summary>
    /// <param name="volume">For messages.</param>
    /// <param name="packed">Its value; null or empty if it is missing.</param>
    /// <exception cref="MalformedDataException">It is damaged, or of a later version.</exception>
    internal static VolumeAttachments Decode(VolumeName volume, byte[]? packed)
    {
        if (packed is null or [])
        {
            return None;
        }

        var reader = new WireReader(packed);
        reader.ReadVersion(FormatVersion, $"attachments of volume {volume}");
        var all = new VolumeAttachment[reader.ReadCount(14)];
        for (int i = 0; i < all.Length; i++)
        {
            string name = reader.ReadString();
            var state = (AttachmentState)reader.ReadByte();
            bool isReadOnly = (reader.ReadByte() & ReadOnlyFlag) != 0;
            long since = reader.ReadInt64();
            all[i] =
                Enum.IsDefined(state) && UnixTime.IsValid(since)
                    ? new VolumeAttachment(name, state, isReadOnly, since)
                    : throw new MalformedDataException(
                        $"an attachment of volume {volume} has the state {(byte)state} since {since}"
                    );
        }

        reader.ExpectEnd();
        return new VolumeAttachments(all, packed);
    }

    private static VolumeAttachments Pack(VolumeAttachment[] all)
    {
        if (all.Length == 0)
        {
            return None;
        }

        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteInt32(all.Length);
        foreach (VolumeAttachment record in all)
        {
            writer.WriteString(record.Name);
            writer.WriteByte((byte)record.State);
            writer.WriteByte(record.IsReadOnly ? ReadOnlyFlag : (byte)0);
            writer.WriteInt64(record.SinceUnixMilliseconds);
        }

        return new VolumeAttachments(all, writer.ToArray());
    }

    /// <summary>The names of <see cref="Active"/>, for a message.</summary>
    internal string ActiveNames() => string.Join(" and ", Active.Select(record => record.Name));
}
