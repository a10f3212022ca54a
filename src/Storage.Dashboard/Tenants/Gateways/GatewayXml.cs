using System.Xml.Linq;

namespace Storage.Dashboard.Tenants;

/// <summary>Reads a gateway's documents, whatever their namespace.</summary>
internal static class GatewayXml
{
    /// <summary>The elements of some names at any depth, in the document's order.</summary>
    public static IEnumerable<XElement> Named(this XElement parent, params string[] names) =>
        parent.Descendants().Where(one => names.Contains(one.Name.LocalName));

    /// <summary>The text of the first element of a name; empty if there is none.</summary>
    public static string TextOf(this XElement parent, string name) => parent.Named(name).FirstOrDefault()?.Value ?? "";

    /// <summary>The same for a key in a listing with <c>encoding-type=url</c>.</summary>
    public static string KeyOf(this XElement parent, string name) => Uri.UnescapeDataString(parent.TextOf(name));
}
