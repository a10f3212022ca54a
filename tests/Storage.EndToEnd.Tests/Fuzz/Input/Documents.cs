using System.Text;
using System.Text.Json.Nodes;
using System.Xml.Linq;

namespace Storage.Fuzz.Tests.Input;

/// <summary>Turns valid XML and JSON documents into extreme ones: odd values, parts that are missing or repeated
/// thousands of times, great depth.</summary>
internal sealed class Documents(Extremes random)
{
    private const int LongestRepetition = 1 << 20; // characters

    /// <summary>Reads a short notation: <c>A(B=1 C(D=x))</c>.</summary>
    public static XElement Xml(string notation)
    {
        var top = new XElement("top");
        XElement open = top;
        foreach (
            string word in notation
                .Replace("(", "( ")
                .Replace(")", " )")
                .Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries)
        )
        {
            if (word == ")")
            {
                open = open.Parent!;
                continue;
            }

            string[] parts = word.TrimEnd('(').Split('=', 2);
            var element = new XElement(parts[0], parts.ElementAtOrDefault(1));
            open.Add(element);
            open = word.EndsWith('(') ? element : open;
        }

        return top.Elements().Single();
    }

    public byte[] Spoil(XElement document)
    {
        string text = Write(document, Choose(document.DescendantsAndSelf()));
        return random.Next(40) switch
        {
            0 => Encoding.UTF8.GetBytes(text)[..random.Next(text.Length + 1)],
            1 => [.. Encoding.Unicode.Preamble, .. Encoding.Unicode.GetBytes(text)],
            2 => Encoding.UTF8.GetBytes(
                $"<?xml version=\"1.0\" encoding=\"{random.Word("utf-7 utf-32 none")}\"?>{text}"
            ),
            3 => Encoding.UTF8.GetBytes($"<!DOCTYPE a [<!ENTITY a \"aaaaaaaa\"><!ENTITY b \"&a;&a;&a;&a;\">]>{text}"),
            _ => Encoding.UTF8.GetBytes(text),
        };
    }

    /// <param name="json">A valid document.</param>
    /// <param name="kept">Names of members that stay as they are.</param>
    public string Spoil(string json, params string[] kept)
    {
        JsonNode document = JsonNode.Parse(json)!;
        return Write(document, Choose(Parts(document)));

        IEnumerable<JsonNode> Parts(JsonNode? node) =>
            node switch
            {
                JsonObject members =>
                [
                    node,
                    .. members.Where(one => !kept.Contains(one.Key)).SelectMany(one => Parts(one.Value)),
                ],
                JsonArray items => [node, .. items.SelectMany(Parts)],
                _ => node is null ? [] : [node],
            };
    }

    private static string Quote(string text) => JsonValue.Create(text).ToJsonString();

    private static string Repeat(string text, int times) => string.Concat(Enumerable.Repeat(text, times));

    private HashSet<T> Choose<T>(IEnumerable<T> parts)
    {
        T[] all = [.. parts];
        return [.. Enumerable.Range(0, random.Next(3)).Select(_ => random.Pick(all))];
    }

    private int Repetitions(string text) => random.Length(Math.Max(1, LongestRepetition / (text.Length + 1)));

    private string Write(XElement element, HashSet<XElement> chosen)
    {
        XName name = element.Name;
        string content = element.HasElements
            ? string.Concat(element.Elements().Select(child => Write(child, chosen)))
            : System.Security.SecurityElement.Escape(
                chosen.Contains(element) ? random.Value(element.Value) : element.Value
            );
        string whole = $"<{name}{string.Concat(element.Attributes().Select(one => $" {one}"))}>{content}</{name}>";
        if (!chosen.Contains(element) || (!element.HasElements && !random.OneIn(4)))
        {
            return whole;
        }

        int depth = random.Length(100_000);
        return random.Next(5) switch
        {
            0 => "",
            1 => $"<{name}/>",
            2 => Repeat($"<{name}>", depth) + content + Repeat($"</{name}>", depth),
            _ => Repeat(whole, Repetitions(whole)),
        };
    }

    private string Write(JsonNode? node, HashSet<JsonNode> chosen)
    {
        string whole = node switch
        {
            JsonObject members =>
                $"{{{string.Join(',', members.Select(one => $"{Quote(one.Key)}:{Write(one.Value, chosen)}"))}}}",
            JsonArray items => $"[{string.Join(',', items.Select(item => Write(item, chosen)))}]",
            _ => node?.ToJsonString() ?? "null",
        };
        if (node is null || !chosen.Contains(node))
        {
            return whole;
        }

        int depth = random.Length(20_000);
        return random.Next(node is JsonValue ? 12 : 6) switch
        {
            0 => random.Word("null true {} [] [null] [[]] \"\" \"\\ud800\" {\"\\ud800\":1} {\"a\":1,\"a\":2}"),
            1 => Repeat("[", depth) + whole + Repeat("]", depth),
            2 => $"[{Repeat(whole + ",", Repetitions(whole) / 16)}{whole}]",
            3 => random.NumberText(),
            4 when node is JsonObject { Count: > 0 } => $"{whole[..^1]},{whole[1..]}", // each member twice
            5 when node is JsonObject => $"{{{Quote(random.Text())}:{whole}}}",
            _ => node is JsonValue value && value.TryGetValue(out long _)
                ? $"{random.Number()}"
                : Quote(random.Value(node is JsonValue ? node.ToString() : "")),
        };
    }
}
