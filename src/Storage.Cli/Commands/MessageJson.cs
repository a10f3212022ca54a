using System.Collections;
using System.Text;
using System.Text.Json;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using Storage.Contracts;

namespace Storage.Cli.Commands;

/// <summary>
/// Replies as JSON for scripts: names as in the .proto file, every field present, numbers as numbers (also 64-bit ones,
/// which protobuf's own mapping makes strings), enums as their short names in lower case. An optional field without a
/// value is left out, and a wrapper such as <c>StringValue</c> without one is null.
/// </summary>
internal static class MessageJson
{
    public static string Write(IMessage message) => Write(writer => WriteMessage(writer, message));

    /// <summary>An array of messages.</summary>
    public static string Write(IEnumerable<IMessage> messages) => WriteArray(messages, WriteMessage);

    /// <summary>A map of texts, as an object.</summary>
    public static string Write(IEnumerable<KeyValuePair<string, string>> map) =>
        Write(writer =>
        {
            writer.WriteStartObject();
            foreach ((string key, string value) in map)
            {
                writer.WriteString(key, value);
            }

            writer.WriteEndObject();
        });

    /// <summary>An object whose values are JSON documents that users wrote, exactly as they wrote them.</summary>
    public static string WriteDocuments(IEnumerable<(string Name, string Json)> documents) =>
        Write(writer =>
        {
            writer.WriteStartObject();
            foreach ((string name, string json) in documents)
            {
                writer.WritePropertyName(name);
                writer.WriteRawValue(json);
            }

            writer.WriteEndObject();
        });

    /// <summary>An array of strings.</summary>
    public static string Write(IEnumerable<string> strings) =>
        WriteArray(strings, (writer, text) => writer.WriteStringValue(text));

    /// <summary>An array of numbers.</summary>
    public static string Write(IEnumerable<int> numbers) =>
        WriteArray(numbers, (writer, number) => writer.WriteNumberValue(number));

    /// <summary>Indented JSON made by a function.</summary>
    public static string Write(Action<Utf8JsonWriter> write)
    {
        using var stream = new MemoryStream();
        using (
            var writer = new Utf8JsonWriter(
                stream,
                new JsonWriterOptions
                {
                    Indented = true,
                    Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
                }
            )
        )
        {
            write(writer);
        }

        return Encoding.UTF8.GetString(stream.ToArray());
    }

    /// <summary>The short name of an enum value: HEALTH_STATUS_OK becomes HEALTH_OK, as operators know it; others lose
    /// their prefix.</summary>
    public static string ShortName(EnumDescriptor type, int number)
    {
        string name = type.FindValueByNumber(number)?.Name
            ?? number.ToString(System.Globalization.CultureInfo.InvariantCulture);
        if (type.Name == "HealthStatus")
        {
            return name.Replace("HEALTH_STATUS_", "HEALTH_", StringComparison.Ordinal);
        }

        string prefix = Prefix(type.Name);
        return (name.StartsWith(prefix, StringComparison.Ordinal) ? name[prefix.Length..] : name).ToLowerInvariant();
    }

    private static string WriteArray<T>(IEnumerable<T> values, Action<Utf8JsonWriter, T> write) =>
        Write(writer =>
        {
            writer.WriteStartArray();
            foreach (T value in values)
            {
                write(writer, value);
            }

            writer.WriteEndArray();
        });

    private static void WriteMessage(Utf8JsonWriter writer, IMessage message)
    {
        writer.WriteStartObject();
        foreach (FieldDescriptor field in message.Descriptor.Fields.InDeclarationOrder())
        {
            if (field.HasPresence && !IsNullable(field) && !field.Accessor.HasValue(message))
            {
                // Scripts tell a gateway that has ended (null) from one that was not looked at (no field).
                if (message is Opener { GatewayEnded: true } && field.FieldNumber == Opener.GatewayLastSeenFieldNumber)
                {
                    writer.WriteNull(field.Name);
                }

                continue;
            }

            writer.WritePropertyName(field.Name);
            object? value = field.Accessor.GetValue(message);
            if (field.IsMap)
            {
                writer.WriteStartObject();
                FieldDescriptor valueField = field.MessageType.FindFieldByNumber(2);
                foreach (DictionaryEntry entry in (IDictionary)value)
                {
                    writer.WritePropertyName(FormattableString.Invariant($"{entry.Key}"));
                    WriteValue(writer, valueField, entry.Value!);
                }

                writer.WriteEndObject();
            }
            else if (field.IsRepeated)
            {
                writer.WriteStartArray();
                foreach (object item in (IEnumerable)value)
                {
                    WriteValue(writer, field, item);
                }

                writer.WriteEndArray();
            }
            else
            {
                WriteValue(writer, field, value);
            }
        }

        writer.WriteEndObject();
    }

    private static bool IsNullable(FieldDescriptor field) =>
        field.FieldType == FieldType.Message && field.MessageType.File.Name == "google/protobuf/wrappers.proto";

    private static void WriteValue(Utf8JsonWriter writer, FieldDescriptor field, object? value)
    {
        switch (value)
        {
            case null:
                writer.WriteNullValue();
                break;
            case IMessage message:
                WriteMessage(writer, message);
                break;
            case string text:
                writer.WriteStringValue(text);
                break;
            case bool flag:
                writer.WriteBooleanValue(flag);
                break;
            case int number:
                writer.WriteNumberValue(number);
                break;
            case uint number:
                writer.WriteNumberValue(number);
                break;
            case long number:
                writer.WriteNumberValue(number);
                break;
            case ulong number:
                writer.WriteNumberValue(number);
                break;
            case double number when double.IsFinite(number):
                writer.WriteNumberValue(number);
                break;
            case double or float:
                writer.WriteNullValue();
                break;
            case ByteString bytes:
                writer.WriteStringValue(bytes.ToBase64());
                break;
            case Enum:
                writer.WriteStringValue(
                    ShortName(field.EnumType, Convert.ToInt32(value, System.Globalization.CultureInfo.InvariantCulture))
                );
                break;
            default:
                throw new InvalidOperationException(
                    $"{field.FullName} is a {value.GetType()}, for which there is no JSON form."
                );
        }
    }

    private static string Prefix(string typeName)
    {
        var prefix = new StringBuilder();
        foreach (char c in typeName)
        {
            if (char.IsUpper(c) && prefix.Length > 0)
            {
                prefix.Append('_');
            }

            prefix.Append(char.ToUpperInvariant(c));
        }

        return prefix.Append('_').ToString();
    }
}
