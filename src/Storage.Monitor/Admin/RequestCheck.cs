using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Looks in requests for what this program does not know: a field or a value of a newer client. Protobuf would
/// pass it over, and the client would be told that all of its wish was carried out.</summary>
internal static class RequestCheck
{
    /// <summary>In bytes. It holds the CRUSH text of ten thousand OSDs several times over, and fits the message that
    /// takes a request to the leader.</summary>
    public const int LongestRequest = 16 << 20;

    /// <summary>Refuses a request that says more than this program understands.</summary>
    /// <exception cref="RefusedException">It does, or is malformed or too long.</exception>
    public static void RequireKnown(string method, ReadOnlyMemory<byte> body)
    {
        if (body.Length > LongestRequest)
        {
            throw new RefusedException(
                RefusalReason.LimitReached,
                $"the request for {method} has more than {LongestRequest >> 20} MiB, which is the limit"
            );
        }

        try
        {
            if (FindUnknown(method, body) is { } unknown)
            {
                throw new RefusedException(
                    RefusalReason.InvalidRequest,
                    $"this monitor does not know {unknown}: the client is of a newer release, or wrong. Nothing "
                        + "was done"
                );
            }
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"the request for {method} is malformed: {e.Message}"
            );
        }
    }

    /// <summary>Looks through a request.</summary>
    /// <param name="method">The method's name.</param>
    /// <param name="body">The encoded request.</param>
    /// <returns>The first thing that is not known, by name; null if there is none, or no such method.</returns>
    /// <exception cref="InvalidProtocolBufferException">The bytes are no message.</exception>
    public static string? FindUnknown(string method, ReadOnlyMemory<byte> body) =>
        AdminReflection.Descriptor.Services[0].FindMethodByName(method) is { } known
            ? FindUnknown(known.InputType, body.ToArray())
            : null;

    private static string? FindUnknown(MessageDescriptor type, byte[] bytes)
    {
        using var input = new CodedInputStream(bytes);
        for (uint tag = input.ReadTag(); tag != 0; tag = input.ReadTag())
        {
            FieldDescriptor? field = type.FindFieldByNumber((int)(tag >> 3));
            if (field is null)
            {
                return $"field {tag >> 3} of {type.Name}";
            }

            string? unknown = null;
            switch (field.FieldType)
            {
                case FieldType.Message:
                    unknown = FindUnknown(field.MessageType, input.ReadBytes().ToByteArray());
                    break;
                case FieldType.Enum when WireFormat.GetTagWireType(tag) == WireFormat.WireType.LengthDelimited:
                    using (var values = new CodedInputStream(input.ReadBytes().ToByteArray()))
                    {
                        while (!values.IsAtEnd && unknown is null)
                        {
                            unknown = FindUnknown(field, values.ReadEnum());
                        }
                    }

                    break;
                case FieldType.Enum:
                    unknown = FindUnknown(field, input.ReadEnum());
                    break;
                default:
                    input.SkipLastField();
                    break;
            }

            if (unknown is not null)
            {
                return unknown;
            }
        }

        return null;
    }

    private static string? FindUnknown(FieldDescriptor field, int value) =>
        field.EnumType.FindValueByNumber(value) is null ? $"{field.Name} {value} in {field.ContainingType.Name}" : null;
}
