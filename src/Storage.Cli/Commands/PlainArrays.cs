using System.Text.Json;

namespace Storage.Cli.Commands;

/// <summary>Prints a result's repeated field of numbers or texts, for commands whose JSON is such an array.</summary>
internal static class PlainArrays
{
    public static void Print(IEnumerable<int> numbers) => Print(numbers, (json, one) => json.WriteNumberValue(one));

    public static void Print(IEnumerable<string> texts) => Print(texts, (json, one) => json.WriteStringValue(one));

    private static void Print<T>(IEnumerable<T> values, Action<Utf8JsonWriter, T> write) =>
        Console.Out.WriteLine(
            MessageJson.Write(json =>
            {
                json.WriteStartArray();
                foreach (T value in values)
                {
                    write(json, value);
                }

                json.WriteEndArray();
            })
        );
}
