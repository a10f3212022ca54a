using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// The gateway through which hosts should send a volume's I/O. It stands in the header, so that all gateways tell
/// their hosts the same. Attribute <c>path</c>: that gateway's lock owner, u64. It means nothing once no opener has
/// this owner, or the owner is fenced; so nobody has to clear it after a crash.
/// </summary>
/// <param name="volume">The volume, which has a lock.</param>
/// <param name="gateway">The gateway that has it open.</param>
public sealed class AnnouncedPath(Volume volume, VolumeGateway gateway)
{
    internal const string Attribute = "path";

    private const int MostTries = 4;

    /// <summary>Whether the header, as it was last read, names this gateway.</summary>
    public bool IsOwn => volume.Info.PathOwner == Owner;

    /// <summary>The name of the gateway that the header named when it was last read; null for none.</summary>
    public string? Gateway => GatewayOf(volume.Info, gateway.Client.Map);

    private ulong Owner => volume.Lock!.Owner;

    /// <summary>The name of the gateway that a header names; null for none, and for a snapshot.</summary>
    /// <param name="header">The header.</param>
    /// <param name="map">Says who is fenced; null if that is not known.</param>
    public static string? GatewayOf(VolumeInfo header, ClusterMap? map) =>
        header is { Snapshot: null, PathOwner: not 0 } && map?.Blocklist.ContainsKey(header.PathOwner) != true
            ? header.Openers.All.FirstOrDefault(opener => opener.LockOwner == header.PathOwner)?.Gateway
            : null;

    /// <summary>Names this gateway, reads the header again, and tells the other gateways.</summary>
    /// <exception cref="ObjectOperationException">The cluster refuses, or this gateway is fenced.</exception>
    /// <exception cref="VolumeException">The volume is lost.</exception>
    public ValueTask AnnounceAsync() => AnnounceAsync(Owner);

    /// <summary>The same for another gateway, by the <see cref="VolumeOpener.LockOwner"/> of its entry.</summary>
    public async ValueTask AnnounceAsync(ulong owner)
    {
        await ChangeAsync(
            new ObjectOperation()
                .Add(OperationCode.AssertExists)
                .AddAttribute(OperationCode.SetAttribute, Attribute, HeaderNumber.Encode(owner))
        );
        await gateway.Store.RefreshAsync(volume);
        gateway.Peers.TellOfChange(volume.Info);
    }

    /// <summary>Takes this gateway's name away if it still stands there, and tells the other gateways.</summary>
    /// <exception cref="ObjectOperationException">The cluster refuses, or this gateway is fenced.</exception>
    public async ValueTask WithdrawAsync()
    {
        await ChangeAsync(
            new ObjectOperation()
                .Add(OperationCode.AssertExists)
                .AddAttribute(OperationCode.CompareAttribute, Attribute, HeaderNumber.Encode(Owner))
                .AddAttribute(OperationCode.RemoveAttribute, Attribute)
        );
        gateway.Peers.TellOfChange(volume.Info);
    }

    /// <summary>Tells the other gateways which hosts are busy here, and learns theirs.</summary>
    /// <param name="hosts">The hosts' names, as their targets have them.</param>
    /// <returns>The gateways that all busy hosts can use, the best first.</returns>
    /// <exception cref="ObjectOperationException">The cluster refuses, or this gateway is fenced.</exception>
    /// <exception cref="VolumeException">The volume is lost.</exception>
    public async ValueTask<List<VolumeOpener>> ShareBusyHostsAsync(IReadOnlyCollection<string> hosts)
    {
        for (int tries = 1; ; tries++)
        {
            await gateway.Store.RefreshAsync(volume);
            VolumeInfo header = volume.Info;
            long now = gateway.Time.GetUtcNow().ToUnixTimeMilliseconds();
            SortedDictionary<ulong, long> busy = BusyHosts.Merge(header.PackedBusyHosts, hosts, now);
            ObjectOperation note = new ObjectOperation()
                .Add(OperationCode.AssertExists)
                .AddAttribute(OperationCode.CompareAttribute, BusyHosts.Attribute, header.PackedBusyHosts ?? [])
                .AddAttribute(OperationCode.SetAttribute, BusyHosts.Attribute, BusyHosts.Encode(busy));
            if (await ChangeAsync(note) || tries == MostTries)
            {
                return BusyHosts.FindCommon(header.Openers.All.Where(MayBeNamed), busy.Keys);
            }
        }

        bool MayBeNamed(VolumeOpener opener) =>
            opener is { Snapshot: 0, LockOwner: not 0 }
            && gateway.Client.Map?.Blocklist.ContainsKey(opener.LockOwner) != true;
    }

    // False if a guard has failed.
    private async ValueTask<bool> ChangeAsync(ObjectOperation operation)
    {
        using OperationResult result = await gateway.Client.ExecuteAsync(
            volume.Info.PoolId,
            volume.Info.HeaderObject,
            operation,
            new OperationContext(EvenIfFull: true, LockOwner: Owner) { IsRepeatable = true }
        );
        if (result.Result != ResultCode.GuardFailed)
        {
            result.ThrowIfFailed($"name the optimized path of volume {volume.Info.Name}");
        }

        return result.IsOk;
    }
}
