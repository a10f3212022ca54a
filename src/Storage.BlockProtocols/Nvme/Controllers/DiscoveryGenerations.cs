using System.Security.Cryptography;
using System.Text;
using Storage.Gateway;

namespace Storage.Nvme;

/// <summary>The generation counter of each host's discovery log at this gateway. It grows when the host's log changes,
/// and tells nothing of the changes of other hosts.</summary>
internal sealed class DiscoveryGenerations
{
    private readonly Dictionary<string, (byte[] Hash, ulong Generation)> _hosts = [];

    /// <summary>The generation of a log with this content.</summary>
    public ulong Of(string host, IReadOnlyList<Target> targets, TargetPortal[] portals, TimeProvider time)
    {
        // Anybody can ask under any name, so only hosts that some target has allowed are remembered.
        if (!_hosts.TryGetValue(host, out (byte[] Hash, ulong Generation) known) && targets.Count == 0)
        {
            return 0;
        }

        IEnumerable<string> lines = targets
            .Select(target => $"{target.Name} {target.FindHost(host)?.TlsKey is null}")
            .Concat(portals.Select(portal => $"{portal.Id} {portal.EndPoint}"));
        byte[] hash = SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', lines)));
        if (!hash.AsSpan().SequenceEqual(known.Hash))
        {
            // The first one comes from the clock, so that the counter does not go back when the gateway restarts.
            ulong next = known.Hash is null ? (ulong)time.GetUtcNow().ToUnixTimeMilliseconds() : known.Generation + 1;
            _hosts[host] = known = (hash, next);
        }

        return known.Generation;
    }
}
