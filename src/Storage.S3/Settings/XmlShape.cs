using System.Globalization;
using System.Xml.Linq;
using Storage.S3.Protocol;

namespace Storage.S3.Settings;

/// <summary>
/// What may stand in a document, written as text: <c>Tagging { TagSet { Tag* { Key Value } } }</c>. An element is there
/// once, or as often as <c>?</c>, <c>*</c> or <c>+</c> after its name say. One with <c>~</c> counts as empty if
/// it is left out, as MinIO's clients do. Without braces it holds text, which <c>=A|B</c> limits to some words and
/// <c>=int</c>, <c>=long</c>, <c>=bool</c> and <c>=time</c> to such values. The order is free.
/// </summary>
internal sealed class XmlShape
{
    private readonly string _name;
    private readonly char _count;
    private readonly string _values;
    private readonly List<XmlShape>? _children;

    private XmlShape(string token, Queue<string> rest)
    {
        int end = token.IndexOfAny(['?', '*', '+', '~', '=']);
        _name = end < 0 ? token : token[..end];
        _count = end < 0 || token[end] == '=' ? '1' : token[end];
        _values = token[(token.IndexOf('=', StringComparison.Ordinal) is >= 0 and var at ? at + 1 : token.Length)..];
        if (rest.TryPeek(out string? next) && next == "{")
        {
            rest.Dequeue();
            _children = [];
            while (rest.Dequeue() is var child && child != "}")
            {
                _children.Add(new XmlShape(child, rest));
            }
        }
    }

    /// <summary>Reads a shape.</summary>
    internal static XmlShape Of(string text)
    {
        var tokens = new Queue<string>(text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries));
        return new XmlShape(tokens.Dequeue(), tokens);
    }

    /// <summary>Checks a document.</summary>
    /// <returns>The same in S3's namespace, without what carries no meaning.</returns>
    /// <exception cref="S3Exception">It is not of this shape.</exception>
    internal XElement Check(XElement element)
    {
        if (element.Name.LocalName != _name)
        {
            throw Malformed($"{_name} is expected in place of {element.Name.LocalName}");
        }

        return _children is null ? CheckText(element) : CheckChildren(element, _children);
    }

    private XElement CheckText(XElement element)
    {
        if (element.HasElements)
        {
            throw Malformed($"{_name} holds text, and no elements");
        }

        string text = element.Value;
        bool valid = _values switch
        {
            "" => S3Xml.Printable(text) == text,
            "int" => int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out _),
            "long" => long.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out _),
            "bool" => text is "true" or "false" or "TRUE" or "FALSE" or "True" or "False",
            "time" => text.Contains('-', StringComparison.Ordinal)
                && DateTimeOffset.TryParse(text, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out _),
            _ => _values.Split('|').Contains(text, StringComparer.Ordinal),
        };
        return valid
            ? S3Xml.Element(_name, _values == "bool" ? text.ToLowerInvariant() : text)
            : throw Malformed($"{_name} cannot be '{text}'");
    }

    private XElement CheckChildren(XElement element, List<XmlShape> children)
    {
        var result = S3Xml.Element(_name);
        foreach (XElement child in element.Elements())
        {
            XmlShape shape = children.Find(one => one._name == child.Name.LocalName)
                ?? throw Malformed($"{child.Name.LocalName} does not belong into {_name}");
            result.Add(shape.Check(child));
        }

        foreach (XmlShape child in children)
        {
            int count = S3Xml.Children(result, child._name).Count();
            if ((count == 0 && child._count is '1' or '+') || (count > 1 && child._count is '1' or '?' or '~'))
            {
                throw Malformed($"{_name} has {count} elements {child._name}");
            }

            if (count == 0 && child._count == '~')
            {
                result.Add(S3Xml.Element(child._name, ""));
            }
        }

        return result;
    }

    private static S3Exception Malformed(string why) =>
        new(S3Error.MalformedXml, $"The XML is not of the published schema: {why}.");
}
