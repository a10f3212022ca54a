using System.Globalization;
using System.Net;
using System.Net.Sockets;

namespace Storage.Cluster;

/// <summary>Admits the hosts of a network to a share.</summary>
/// <param name="Network">Their addresses.</param>
/// <param name="IsReadOnly">They may change nothing.</param>
/// <param name="AllowsRoot">Their root is root in the share too; otherwise it counts as the anonymous user.</param>
public sealed record ShareRule(IPNetwork Network, bool IsReadOnly, bool AllowsRoot)
{
    private const int MappedPrefixBits = 96;

    /// <summary>Who their users are in the share.</summary>
    public ShareUsers Users { get; init; } = ShareUsers.Usual;

    /// <summary>Reads a network such as <c>10.0.0.0/24</c>, or an address, which stands for that one host.</summary>
    /// <returns>Null for anything else. That includes forms that would admit other hosts than they seem to: short or
    /// octal IPv4 addresses (<c>10.1</c>, <c>010.0.0.1</c>), and addresses with bits beyond the prefix.</returns>
    public static IPNetwork? ParseNetwork(string text)
    {
        string[] parts = text.Split('/');
        if (
            parts.Length > 2
            || text.AsSpan().ContainsAny('%', '[')
            || !IPAddress.TryParse(parts[0], out IPAddress? address)
            || (address.AddressFamily == AddressFamily.InterNetwork && address.ToString() != parts[0])
        )
        {
            return null;
        }

        int bits = address.GetAddressBytes().Length * 8;
        int prefix = bits;
        if (parts.Length == 2 && !int.TryParse(parts[1], NumberStyles.None, CultureInfo.InvariantCulture, out prefix))
        {
            return null;
        }

        if (prefix > bits || !new IPNetwork(address, prefix).BaseAddress.Equals(address))
        {
            return null;
        }

        return address.IsIPv4MappedToIPv6
            ? new IPNetwork(address.MapToIPv4(), prefix - MappedPrefixBits)
            : new IPNetwork(address, prefix);
    }

    internal static ShareRule? Decode(string text) =>
        text.Split(',') is [var network, ("ro" or "rw") and var access, ("root" or "squash") and var root, .. var rest]
        && ParseNetwork(network) is { } parsed
        && ShareUsers.Decode(rest) is { } users
            ? new ShareRule(parsed, access == "ro", root == "root") { Users = users }
            : null;

    internal string Encode() =>
        $"{Network},{(IsReadOnly ? "ro" : "rw")},{(AllowsRoot ? "root" : "squash")}{Users.Encode()}";
}
