using System.Net;
using Storage.Block;

namespace Storage.Volumes;

/// <summary>Reads and compares the names of nodes and initiators. Case does not matter, and a host name counts with and
/// without its domain. Two different domains are two nodes.</summary>
public static class NodeNames
{
    /// <summary>The most characters of a name: those of a host name in DNS.</summary>
    internal const int Longest = 253;

    // Identities and iSCSI or NVMe hosts have dots too, but no domain that could be left out.
    private static readonly string[] s_noHosts = ["node", "user", "mon", "nbd", "s3", "iqn", "nqn", "eui", "naa"];

    /// <summary>Checks a name that an operator has given, and writes an IPv6 address in its shortest form.</summary>
    /// <exception cref="VolumeException">The name is empty, too long, or has other characters than letters, digits and
    /// <c>. _ : @ -</c>.</exception>
    public static string Parse(string text)
    {
        if (text.Length is 0 or > Longest || !text.All(c => char.IsAsciiLetterOrDigit(c) || "._:@-".Contains(c)))
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"the name of a node or initiator has 1 to {Longest} letters, digits and '._:@-': give a host "
                    + "name, an IP address or the name of an identity"
            );
        }

        return text.Contains(':') && IPAddress.TryParse(text, out IPAddress? address) ? Of(address) : text;
    }

    /// <summary>The same for a new attachment. It refuses spellings of an address under which no client is known.
    /// Older releases took those, so <see cref="Parse"/> lets them be detached.</summary>
    /// <exception cref="VolumeException">It is no name, or an IPv4 address with a port or leading zeroes.</exception>
    public static string ParseNew(string text)
    {
        string name = Parse(text);
        string[] numbers = name.Split(':')[0].Split('.');
        bool isAddress = numbers.Length == 4 && numbers.All(one => one.Length > 0 && one.All(char.IsAsciiDigit));
        return !isAddress || (IPAddress.TryParse(name, out IPAddress? address) && Of(address) == name)
            ? name
            : throw new VolumeException(
                VolumeProblem.Invalid,
                $"no client is known as {name}: write an address without a port or leading zeroes, as in 10.0.0.7"
            );
    }

    /// <summary>The name of a client with this address.</summary>
    public static string Of(IPAddress address) =>
        (address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : new IPAddress(address.GetAddressBytes())).ToString();

    /// <summary>Whether two names are equal but for their case and the dot that may end a domain.</summary>
    internal static bool AreEqual(ReadOnlySpan<char> one, ReadOnlySpan<char> other) =>
        one.TrimEnd('.').Equals(other.TrimEnd('.'), StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether one name is a host name, and the other is that name with a domain.</summary>
    internal static bool AddsDomain(string full, string host) =>
        HostOf(full) is { IsEmpty: false } own && AreEqual(own, host);

    /// <summary>Whether a name is that of a client. A client that knows a domain of its own has no other.</summary>
    public static bool IsOf(string name, IReadOnlyList<string> client)
    {
        (bool hasHost, bool hasOtherDomain) = (false, false);
        ReadOnlySpan<char> host = HostOf(name);
        for (int i = 0; i < client.Count; i++)
        {
            if (AreEqual(name, client[i]))
            {
                return true;
            }

            hasHost |= !host.IsEmpty && AreEqual(host, client[i]);
            hasOtherDomain |= AreEqual(host, HostOf(client[i]));
        }

        return hasHost && !hasOtherDomain;
    }

    // The first label of a host name with a domain; empty for other names. A domain does not end in a number.
    private static ReadOnlySpan<char> HostOf(ReadOnlySpan<char> name)
    {
        name = name.TrimEnd('.');
        int dot = name.IndexOf('.');
        if (dot < 0 || name.ContainsAny(':', '@') || char.IsAsciiDigit(name[name.LastIndexOf('.') + 1]))
        {
            return [];
        }

        // With a second dot, "s3.example.com" is a host and "s3.gateway1" is a daemon. An IQN has a date there.
        bool mayBeOther = dot == name.LastIndexOf('.') || char.IsAsciiDigit(name[dot + 1]);
        foreach (string prefix in s_noHosts)
        {
            if (mayBeOther && AreEqual(name[..dot], prefix))
            {
                return [];
            }
        }

        return name[..dot];
    }
}
