using System.Globalization;

namespace Storage.Volumes;

/// <summary>Says that a volume belongs to a mirror. The header's attribute is a u64: twice the id, and 1 for a
/// copy.</summary>
/// <param name="Id">The mirror's; 0 for none.</param>
/// <param name="IsCopy">Only the mirror may open or change it.</param>
internal readonly record struct MirrorMark(uint Id, bool IsCopy)
{
    public const string Attribute = "mirror";

    public bool IsSome => Id != 0;

    /// <summary>How the names of the mirror's snapshots begin.</summary>
    public string Prefix => string.Create(CultureInfo.InvariantCulture, $"mirror.{Id:x8}.");

    public static MirrorMark Decode(IReadOnlyDictionary<string, byte[]> attributes)
    {
        ulong packed = HeaderNumber.Decode(attributes.GetValueOrDefault(Attribute));
        return new MirrorMark((uint)(packed >> 1), (packed & 1) != 0);
    }

    public byte[] Encode() => HeaderNumber.Encode(((ulong)Id << 1) | (IsCopy ? 1UL : 0));

    public bool Owns(string snapshot) => IsSome && snapshot.StartsWith(Prefix, StringComparison.Ordinal);
}
