using Storage.Coding;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>Tells the repetition of a call from another call that has the same number. Clients begin their numbers anew
/// when they start, and one that is interrupted may give a number to its next call.</summary>
/// <param name="User">Who calls.</param>
/// <param name="Group">That user's primary group.</param>
/// <param name="Length">Of the arguments, in bytes.</param>
/// <param name="Checksum">Of all arguments, with the data of a write.</param>
internal readonly record struct CallDigest(uint User, uint Group, int Length, uint Checksum)
{
    /// <summary>Of the arguments that have not been read yet.</summary>
    public static CallDigest Of(FileCaller caller, XdrReader arguments)
    {
        ReadOnlySpan<byte> rest = arguments.Bytes.Span[arguments.Position..];
        return new CallDigest(caller.User, caller.Group, rest.Length, Crc32C.Compute(rest));
    }

    /// <summary>The key of a call with this content.</summary>
    public CallKey ToKey(ulong sender, ulong number) =>
        new(sender, number, ((ulong)User << 32) | Group, ((ulong)Length << 32) | Checksum);
}
