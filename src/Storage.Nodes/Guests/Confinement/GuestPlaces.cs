namespace Storage.Nodes.Guests;

/// <summary>The folders that guests have to reach.</summary>
/// <param name="SocketFolders">Those that hold <c>nbd.sock</c> and the vhost sockets.</param>
/// <param name="Certificates">That of the identity which QEMU reads; null for none.</param>
internal sealed record GuestPlaces(IReadOnlyList<string> SocketFolders, string? Certificates)
{
    /// <summary>The signs that are no syntax in a rule of either protection, or that the rules escape.</summary>
    public const string Signs = "/._-+:=";

    /// <summary>Both protections let QEMU read what lies below this folder.</summary>
    public const string UsualCertificates = "/etc/pki/qemu";

    /// <summary>The folder of the certificates if it needs a rule; else null.</summary>
    public string? UnusualCertificates => NeedsRule(Certificates) ? Certificates : null;

    /// <summary>Whether a rule can hold a path, and then means no other path.</summary>
    public static bool CanName(string path) =>
        path.Length is > 1 and < 1024
        && path.All(one => char.IsAsciiLetterOrDigit(one) || Signs.Contains(one, StringComparison.Ordinal));

    public static bool NeedsRule(string? certificates) =>
        certificates is not null && !$"{certificates}/".StartsWith($"{UsualCertificates}/", StringComparison.Ordinal);

    public static bool IsVhost(string socket) =>
        Path.GetFileName(socket).StartsWith("vhost-", StringComparison.Ordinal);
}
