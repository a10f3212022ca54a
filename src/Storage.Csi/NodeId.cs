namespace Storage.Csi;

/// <summary>A node's id is <c>node/NAME</c>. The prefix tells the ids that this driver's nodes have given from any
/// other text, so that no volume is attached to a node that does not exist.</summary>
internal static class NodeId
{
    /// <summary>The most characters of a name; an id may have 256 bytes.</summary>
    public const int LongestName = 251;

    private const string Prefix = "node/";

    /// <summary>The id of the node to which volumes are attached under a name.</summary>
    public static string Of(string name) => Prefix + name;

    /// <summary>The name in an id; null if no node of this driver has given the id.</summary>
    public static string? NameOf(string id) =>
        id.StartsWith(Prefix, StringComparison.Ordinal)
        && id[Prefix.Length..] is { Length: > 0 and <= LongestName } name
        && name.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '_' or '-')
            ? name
            : null;
}
