using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// The iSCSI and NVMe hosts that have sent requests while a volume's lock went round. Each gateway sees only its own
/// requests, so all of them note their hosts in the header. Attribute <c>busy_hosts</c>: version u8, and for each host
/// the hash of its name u64, and when it was last noted, in milliseconds since 1970 i64. Entries expire, so nobody has
/// to clear them.
/// </summary>
internal static class BusyHosts
{
    public const string Attribute = "busy_hosts";

    private const byte FormatVersion = 1;
    private const long LifeMilliseconds = 10_000;

    /// <summary>The entries of an attribute that have not expired, and new ones for some hosts.</summary>
    public static SortedDictionary<ulong, long> Merge(byte[]? packed, IEnumerable<string> hosts, long now)
    {
        var busy = new SortedDictionary<ulong, long>();
        var reader = new WireReader(packed is [FormatVersion, ..] ? packed.AsSpan(1) : []);
        while (reader.Remaining >= 2 * sizeof(long))
        {
            (ulong host, long noted) = (reader.ReadUInt64(), reader.ReadInt64());
            if (noted > now - LifeMilliseconds && noted < now + LifeMilliseconds)
            {
                busy[host] = noted;
            }
        }

        foreach (string host in hosts)
        {
            busy[HostNames.HashOf(host)] = now;
        }

        return busy;
    }

    public static byte[] Encode(SortedDictionary<ulong, long> busy)
    {
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        foreach ((ulong host, long noted) in busy)
        {
            writer.WriteUInt64(host);
            writer.WriteInt64(noted);
        }

        return writer.ToArray();
    }

    /// <summary>The gateways at which all busy hosts have a session. Those with more hosts come first, and every
    /// gateway finds the same order. A host that has no session anywhere does not count.</summary>
    public static List<VolumeOpener> FindCommon(IEnumerable<VolumeOpener> openers, IEnumerable<ulong> busy)
    {
        List<(VolumeOpener Opener, HashSet<ulong> Hosts)> all = [.. openers.Select(one => (one, HostsOf(one)))];
        ulong[] needed = [.. busy.Where(host => all.Exists(one => one.Hosts.Contains(host)))];
        return
        [
            .. all.Where(one => one.Hosts.IsSupersetOf(needed))
                .OrderByDescending(one => one.Hosts.Count)
                .ThenBy(one => one.Opener.Gateway, StringComparer.Ordinal)
                .Select(one => one.Opener),
        ];
    }

    private static HashSet<ulong> HostsOf(VolumeOpener opener) =>
        [
            .. opener.ClientNames.SelectMany(names => names).Where(HostNames.IsOfHost).Select(HostNames.HashOf),
            .. opener.UnlistedHosts,
        ];
}
