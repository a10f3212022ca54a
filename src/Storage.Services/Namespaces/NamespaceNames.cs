using Storage.Block;

namespace Storage.Services;

/// <summary>Reads the names of namespaces in requests.</summary>
internal static class NamespaceNames
{
    /// <summary>Reads POOL/NAMESPACE, or NAMESPACE in the default pool.</summary>
    /// <exception cref="VolumeException">It is neither.</exception>
    public static (string Pool, string Name) Parse(string text) =>
        VolumeName.Parse(text) is { Namespace: null, Snapshot: null } name // a volume's name has the same form
            ? (name.Pool, name.Name)
            : throw new VolumeException($"'{text}' names no namespace: write POOL/NAMESPACE.");
}
