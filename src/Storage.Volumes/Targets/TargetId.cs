using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Storage.Block;

namespace Storage.Volumes;

/// <summary>What a target exports. The target's name spells this out, so nobody can choose or take over a name, and a
/// name leads to its record without a search.</summary>
/// <param name="Volume">The volume's lasting UUID.</param>
/// <param name="Snapshot">The snapshot's id; 0 for the volume itself.</param>
public readonly record struct TargetId(Guid Volume, ulong Snapshot)
{
    // The domain "internal" is reserved for private use, so these names collide with no vendor's.
    private const string Authority = ".2026-01.internal.storage:";

    /// <summary>The UUID that hosts see: the volume's own, or one that is derived for the snapshot.</summary>
    public Guid DiskUuid
    {
        get
        {
            if (Snapshot == 0)
            {
                return Volume;
            }

            byte[] bytes = SHA256.HashData(Encoding.ASCII.GetBytes(ToString()))[..16];
            bytes[6] = (byte)(0x80 | (bytes[6] & 0x0F)); // version 8
            bytes[8] = (byte)(0x80 | (bytes[8] & 0x3F)); // the variant of RFC 9562
            return new Guid(bytes, bigEndian: true);
        }
    }

    /// <summary>The id of a volume, or of the snapshot at which it was read.</summary>
    public static TargetId Of(VolumeInfo info) => new(info.Uuid, info.Snapshot?.Id ?? 0);

    /// <summary>Reads a target's name; null if no target can have it.</summary>
    public static TargetId? FromName(TargetProtocol protocol, string name)
    {
        string folded = HostNames.Fold(protocol, name);
        string prefix = PrefixOf(protocol);
        return folded.StartsWith(prefix, StringComparison.Ordinal) ? Parse(folded[prefix.Length..]) : null;
    }

    /// <summary>The target's IQN or NQN.</summary>
    public string NameFor(TargetProtocol protocol) => PrefixOf(protocol) + ToString();

    /// <summary>The UUID, and for a snapshot a dot and its id in hexadecimal.</summary>
    public override string ToString() =>
        Snapshot == 0 ? Volume.ToString() : string.Create(CultureInfo.InvariantCulture, $"{Volume}.{Snapshot:x}");

    /// <summary>Reads exactly what <see cref="ToString"/> writes; null for any other text.</summary>
    internal static TargetId? Parse(string text)
    {
        string[] parts = text.Split('.', 2);
        return
            Guid.TryParseExact(parts[0], "D", out Guid volume)
            && ulong.TryParse(
                parts.ElementAtOrDefault(1) ?? "0",
                NumberStyles.AllowHexSpecifier,
                CultureInfo.InvariantCulture,
                out ulong snapshot
            )
            && new TargetId(volume, snapshot) is var id
            && id.ToString() == text
            ? id
            : null;
    }

    private static string PrefixOf(TargetProtocol protocol) =>
        protocol == TargetProtocol.Iscsi ? "iqn" + Authority : "nqn" + Authority;
}
