using System.Xml;
using System.Xml.Linq;

namespace Storage.S3Client;

/// <summary>Reads the XML documents of other stores, whatever their namespace.</summary>
internal static class StoreXml
{
    private const int DeepestLevel = 32;

    private static readonly XmlReaderSettings s_settings = new()
    {
        DtdProcessing = DtdProcessing.Prohibit,
        CheckCharacters = false, // keys may hold control characters
    };

    /// <summary>Parses a document; null if the bytes are none, or one with more than 32 levels.</summary>
    internal static XElement? TryParse(byte[] data)
    {
        if (data.Length == 0)
        {
            return null;
        }

        try
        {
            // Building the tree costs the square of its depth, so the depth is checked first.
            using (var scan = XmlReader.Create(new MemoryStream(data), s_settings))
            {
                while (scan.Read())
                {
                    if (scan.Depth > DeepestLevel)
                    {
                        return null;
                    }
                }
            }

            using var reader = XmlReader.Create(new MemoryStream(data), s_settings);
            return XDocument.Load(reader, LoadOptions.PreserveWhitespace).Root;
        }
        catch (XmlException)
        {
            return null; // the caller says what it had expected
        }
    }

    /// <summary>The text of a child, or null if there is no such child.</summary>
    internal static string? Text(this XElement parent, string name) =>
        parent.Elements().FirstOrDefault(child => child.Name.LocalName == name)?.Value;
}
