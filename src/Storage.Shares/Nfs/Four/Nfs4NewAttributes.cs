using System.Buffers.Text;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>Reads the attributes that a client sets.</summary>
internal static class Nfs4NewAttributes
{
    /// <summary>Reads fattr4.</summary>
    /// <param name="compound">Stands at the attributes.</param>
    /// <param name="named">Which attributes it has.</param>
    /// <param name="attributes">Their values, if the result is Ok.</param>
    public static NfsStatus Read(Compound compound, out AttributeSet named, out NewAttributes attributes)
    {
        (named, attributes) = (AttributeSet.Read(compound.Arguments), NewAttributes.None);
        var from = new XdrReader(compound.Arguments.ReadOpaque());
        if (!(named - AttributeSet.Settable).IsEmpty)
        {
            return (named - AttributeSet.SupportedBy(compound.MinorVersion)).IsEmpty
                ? NfsStatus.Invalid
                : NfsStatus.AttributeNotSupported;
        }

        for (AttributeSet left = named; !left.IsEmpty; left = left.Rest)
        {
            NewAttributes? next = left.First switch
            {
                Nfs4Attribute.Size => attributes with { Size = from.ReadOffset() },
                Nfs4Attribute.Mode => attributes with { Mode = (int)from.ReadUInt32() },
                Nfs4Attribute.User => ReadId(from) is { } user ? attributes with { User = user } : null,
                Nfs4Attribute.Group => ReadId(from) is { } group ? attributes with { Group = group } : null,
                Nfs4Attribute.SetAccessed => ReadTime(from) is { } accessed
                    ? attributes with
                    {
                        Accessed = accessed,
                    }
                    : null,
                Nfs4Attribute.Born => ReadInstant(from) is { } born ? attributes with { Born = born } : null,
                _ => ReadTime(from) is { } modified ? attributes with { Modified = modified } : null,
            };
            if (next is null)
            {
                return left.First is Nfs4Attribute.User or Nfs4Attribute.Group ? NfsStatus.BadOwner : NfsStatus.Invalid;
            }

            attributes = next;
        }

        return from.Position == from.Bytes.Length ? NfsStatus.Ok : NfsStatus.BadXdr;
    }

    // Owners are numbers, as they are in the credentials of AUTH_SYS.
    private static uint? ReadId(XdrReader from) =>
        from.ReadOpaque().Span is var text
        && Utf8Parser.TryParse(text, out uint id, out int used)
        && used == text.Length
            ? id
            : null;

    private static NewTime? ReadTime(XdrReader from) =>
        !from.ReadBoolean() ? new NewTime(null)
        : ReadInstant(from) is { } instant ? new NewTime(instant)
        : null;

    private static long? ReadInstant(XdrReader from) =>
        ((long)from.ReadUInt64(), from.ReadUInt32()) is var (seconds, nanoseconds)
        && nanoseconds < NfsValues.NanosecondsPerSecond
            ? NfsValues.Join(seconds, nanoseconds)
            : null;
}
