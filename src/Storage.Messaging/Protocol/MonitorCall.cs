using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;
using Storage.Wire;

namespace Storage.Messaging;

/// <summary>A call of the admin API over a client's session with a monitor, or its answer. It spares a command the
/// start of a second connection. Body: version u8, and the fields in their order.</summary>
/// <param name="Number">The client's number for the call.</param>
/// <param name="Method">The method's name; empty in the answer to a call that has failed.</param>
/// <param name="Body">The encoded request or reply.</param>
[Experimental(NoPromise.Id)]
public sealed record MonitorCall(ulong Number, string Method, ReadOnlyMemory<byte> Body)
{
    private const byte FormatVersion = 1;

    /// <summary>Returns the body of the message.</summary>
    public byte[] Encode()
    {
        var writer = new WireWriter(64 + Body.Length);
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(Number);
        writer.WriteString(Method);
        writer.WriteBytes(Body.Span);
        return writer.ToArray();
    }

    /// <summary>Reads the body of a message; the result has its own copy.</summary>
    /// <exception cref="MalformedDataException">The bytes are no such message.</exception>
    public static MonitorCall Decode(ReadOnlySpan<byte> body)
    {
        var reader = new WireReader(body);
        reader.ReadVersion(FormatVersion, "call of a monitor");
        return new MonitorCall(reader.ReadUInt64(), reader.ReadString(), reader.ReadBytes().ToArray());
    }
}
