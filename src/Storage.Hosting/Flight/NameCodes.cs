using System.Text;
using Storage.Coding;

namespace Storage.Hosting.Flight;

/// <summary>Numbers under which records store the members of an enum. A code is the CRC-32C of the member's name, so
/// it stays when another release puts the members in another order.</summary>
/// <typeparam name="T">An enum whose members count up from 0.</typeparam>
public sealed class NameCodes<T>
    where T : struct, Enum
{
    private readonly uint[] _codes = [.. Enum.GetNames<T>().Select(n => Crc32C.Compute(Encoding.ASCII.GetBytes(n)))];

    /// <summary>The code of the member with a number.</summary>
    public uint this[int member] => _codes[member];

    /// <summary>The member with a code; null if this release has none.</summary>
    public T? Find(long code) =>
        Array.IndexOf(_codes, unchecked((uint)code)) is >= 0 and int member ? (T)(object)member : null;
}
