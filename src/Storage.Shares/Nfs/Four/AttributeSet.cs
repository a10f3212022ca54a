namespace Storage.Nfs;

/// <summary>A set of attributes (bitmap4). Those from 128 on count as attribute 127, which no server has.</summary>
internal readonly record struct AttributeSet(UInt128 Bits)
{
    public static AttributeSet Settable { get; } =
        Of(
            Nfs4Attribute.Size,
            Nfs4Attribute.Mode,
            Nfs4Attribute.User,
            Nfs4Attribute.Group,
            Nfs4Attribute.SetAccessed,
            Nfs4Attribute.Born, // macOS sets it on new files if the server has it
            Nfs4Attribute.SetModified
        );

    public static AttributeSet WriteOnly { get; } = Of(Nfs4Attribute.SetAccessed, Nfs4Attribute.SetModified);

    /// <summary>Those that need the share's counters.</summary>
    public static AttributeSet OfUsage { get; } =
        Of(
            Nfs4Attribute.AvailableFiles,
            Nfs4Attribute.FreeFiles,
            Nfs4Attribute.TotalFiles,
            Nfs4Attribute.AvailableSpace,
            Nfs4Attribute.FreeSpace,
            Nfs4Attribute.TotalSpace
        );

    public bool IsEmpty => Bits == 0;

    /// <summary>The attribute with the lowest number.</summary>
    public Nfs4Attribute First => (Nfs4Attribute)(int)UInt128.TrailingZeroCount(Bits);

    public AttributeSet Rest => new(Bits & (Bits - 1));

    private static AttributeSet All { get; } = Of(Enum.GetValues<Nfs4Attribute>());

    public static AttributeSet operator &(AttributeSet left, AttributeSet right) => new(left.Bits & right.Bits);

    public static AttributeSet operator -(AttributeSet left, AttributeSet right) => new(left.Bits & ~right.Bits);

    public static AttributeSet Of(params ReadOnlySpan<Nfs4Attribute> attributes)
    {
        UInt128 bits = 0;
        foreach (Nfs4Attribute attribute in attributes)
        {
            bits |= UInt128.One << (int)attribute;
        }

        return new(bits);
    }

    public static AttributeSet SupportedBy(int minorVersion) =>
        minorVersion == 1 ? All - Of(Nfs4Attribute.HasExtendedAttributes) : All;

    public static AttributeSet Read(XdrReader from)
    {
        const int MostWords = 64;
        UInt128 bits = 0;
        for (int word = 0, words = from.ReadAtMost(MostWords); word < words; word++)
        {
            UInt128 some = from.ReadUInt32();
            bits |= word < 4 ? some << (32 * word) : UInt128.Min(some, 1) << 127;
        }

        return new(bits);
    }

    public XdrWriter Write(XdrWriter to)
    {
        int words = (128 - (int)UInt128.LeadingZeroCount(Bits) + 31) / 32;
        to.Write(words);
        for (int word = 0; word < words; word++)
        {
            to.Write((uint)(Bits >> (32 * word)));
        }

        return to;
    }
}
