using System.Globalization;

namespace Storage.Volumes;

/// <summary>Says that a volume belongs to a mirror. The header's attribute is a u64: twice the id, and 1 for a
/// copy.</summary>
/// <param name="Id">The mirror's; 0 for none.</param>
/// <param name="IsCopy">Only the mirror may open or change it.</param>
public readonly record struct MirrorMark(uint Id, bool IsCopy)
{
    internal const string Attribute = "mirror";

    /// <summary>Whether the volume belongs to a mirror at all.</summary>
    public bool IsSome => Id != 0;

    /// <summary>How the names of the mirror's snapshots begin.</summary>
    public string Prefix => string.Create(CultureInfo.InvariantCulture, $"mirror.{Id:x8}.");

    internal static MirrorMark Decode(IReadOnlyDictionary<string, byte[]> attributes)
    {
        ulong packed = HeaderNumber.Decode(attributes.GetValueOrDefault(Attribute));
        return new MirrorMark((uint)(packed >> 1), (packed & 1) != 0);
    }

    internal byte[] Encode() => HeaderNumber.Encode(((ulong)Id << 1) | (IsCopy ? 1UL : 0));

    /// <summary>Whether a snapshot of this name is the mirror's own.</summary>
    public bool Owns(string snapshot) => IsSome && snapshot.StartsWith(Prefix, StringComparison.Ordinal);
}
