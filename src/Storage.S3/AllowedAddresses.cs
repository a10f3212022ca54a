namespace Storage.S3;

/// <summary>The addresses that the operator lets the gateway call; none by default, because a gateway may reach what
/// its users must not.</summary>
/// <param name="allowed">Addresses with commas. Each allows itself and what lies below its path.</param>
internal sealed class AllowedAddresses(string? allowed)
{
    private readonly Uri[] _allowed =
    [
        .. (allowed ?? "")
            .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(address => new Uri(address)),
    ];

    /// <summary>Reads an address that may be called.</summary>
    /// <returns>Null if it may not.</returns>
    internal Uri? Find(string address) =>
        Uri.TryCreate(address, UriKind.Absolute, out Uri? wanted)
        && wanted.UserInfo.Length == 0
        && Array.Exists(_allowed, one =>
            one.Scheme == wanted.Scheme && one.Authority == wanted.Authority && IsBelow(wanted, one)
        )
            ? wanted
            : null;

    private static bool IsBelow(Uri wanted, Uri allowed)
    {
        string folder = allowed.AbsolutePath.TrimEnd('/') + "/";
        string path = wanted.AbsolutePath;

        // Some servers take encoded dots and slashes for plain ones, and would leave the folder by them.
        return (folder == "/" || !path.Contains('%', StringComparison.Ordinal))
            && (path + "/").StartsWith(folder, StringComparison.Ordinal);
    }
}
