using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// A gateway's dealings with the other gateways that have the same volumes open: it measures their silence, and tells
/// them of changed headers. The cost follows the number of gateways, not that of the volumes. Used on the client's
/// loop.
/// </summary>
public sealed class PeerGateways
{
    // Written to a silent gateway's object; its value means nothing.
    private const string ProbeAttribute = "probed";

    private readonly VolumeGateway _own;
    private readonly Dictionary<(long Pool, string Gateway, ulong Instance), Peer> _watched = [];
    private readonly Dictionary<(long Pool, string Gateway), List<string>> _untold = [];

    internal PeerGateways(VolumeGateway own) => _own = own;

    /// <summary>The calls to them.</summary>
    internal PeerCalls Calls { get; } = new();

    private VolumeLockTimes Times => _own.Store.LockTimes;

    /// <summary>Watches the other gateways of a volume for the next <see cref="VolumeLockTimes.PathSilence"/>, so that
    /// the silence of the lock's owner is counted from its beginning, and not from when a host notices it.</summary>
    public void Watch(VolumeInfo volume)
    {
        for (int i = 0; i < volume.Openers.All.Count; i++)
        {
            if (volume.Openers.All[i] is var opener && IsPeer(opener))
            {
                Watch(volume.PoolId, opener);
            }
        }
    }

    /// <summary>Has the other gateways of a volume read its header again with their next sign of life. Nobody waits
    /// for that, and a gateway that cannot be told is left to find out by itself.</summary>
    public void TellOfChange(VolumeInfo volume)
    {
        foreach (VolumeOpener opener in volume.Openers.All.Where(IsPeer))
        {
            if (_untold.TryGetValue((volume.PoolId, opener.Gateway), out List<string>? volumes))
            {
                volumes.Add(volume.Id);
            }
            else
            {
                _untold.Add((volume.PoolId, opener.Gateway), volumes = [volume.Id]);
                TellAsync(volume.PoolId, opener.Gateway, volumes).Watch();
            }
        }
    }

    /// <summary>For how long one life of a gateway has not shown itself, as far as it was watched.</summary>
    internal async ValueTask<TimeSpan> SilenceOfAsync(long pool, VolumeOpener opener)
    {
        Peer peer = Watch(pool, opener);
        if (peer.Silence >= Times.PathSilence)
        {
            await LookAsync(peer); // it may have come back since the last look
        }

        return peer.Silence;
    }

    /// <summary>How many signs of life a gateway has shown since it is watched, and for how long it has shown none.
    /// Null if they cannot be read.</summary>
    internal (long Count, TimeSpan Silence)? BeatsOf(long pool, VolumeOpener opener) =>
        Watch(pool, opener) is { IsUnreadable: false } peer ? (peer.Beats, peer.Silence) : null;

    /// <summary>Whether one life of a gateway has certainly ended, as <see cref="GatewayWatch.HasEndedAsync"/> judges.
    /// One volume at a time finds that out for all, and the others get the last answer.</summary>
    internal async ValueTask<bool> HasEndedAsync(VolumeInfo volume, VolumeOpener opener)
    {
        Peer peer = Watch(volume.PoolId, opener);
        if (
            _own.Store.CallGateway is not { } call
            || peer.IsBeingJudged
            || (peer.JudgedAt is { } judged && _own.Time.GetElapsedTime(judged) < Times.Beat / 2)
        )
        {
            return peer.HasEnded;
        }

        (peer.IsBeingJudged, peer.JudgedAt) = (true, _own.Time.GetTimestamp());
        try
        {
            peer.Lives ??= new GatewayWatch(_own.Client, peer.Pool, _own.Time, Times);
            return peer.HasEnded = await peer.Lives.HasEndedAsync(peer.Gateway, volume.Name, call, default);
        }
        finally
        {
            peer.IsBeingJudged = false;
        }
    }

    private bool IsPeer(VolumeOpener opener) => opener.Snapshot == 0 && opener.Gateway != _own.Name;

    private Peer Watch(long pool, VolumeOpener opener)
    {
        bool isNew = !_watched.TryGetValue((pool, opener.Gateway, opener.Instance), out Peer? peer);
        peer ??= new Peer(pool, opener.Gateway, opener.Instance);
        peer.WantedAt = _own.Time.GetTimestamp();
        if (isNew)
        {
            _watched.Add((pool, opener.Gateway, opener.Instance), peer);
            WatchAsync(peer).Watch();
        }

        return peer;
    }

    private async Task WatchAsync(Peer peer)
    {
        try
        {
            while (_own.Time.GetElapsedTime(peer.WantedAt) < Times.PathSilence)
            {
                await LookAsync(peer);
                await Task.Delay(Times.Beat, _own.Time);
            }
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The client is closed or fenced, or the pool is gone. Whoever still cares begins a new watch.
        }
        finally
        {
            _watched.Remove((peer.Pool, peer.Gateway, peer.Instance));
        }
    }

    // Silence counts only while the peer could have spoken. So a look at a peer that seems silent writes to the object
    // that the peer writes to: an OSD that holds up the peer holds up the look, and a late answer counts for little.
    private async ValueTask LookAsync(Peer peer)
    {
        // A tenant may only list the signs of life of other gateways.
        bool isTenant = _own.Store.Tenant.IsConfined(peer.Pool, Access.Write);
        byte[] key = GatewayLife.KeyOf(peer.Instance);
        string name = GatewayLife.ObjectOf(peer.Gateway);
        ObjectOperation operation = isTenant
            ? new ObjectOperation().Add(OperationCode.ListOmap, length: 1, key: key, value: key)
            : new ObjectOperation().Add(OperationCode.GetOmap, key: key);
        if (!isTenant && peer.Silence > TimeSpan.Zero && peer.Silence < Times.PathSilence)
        {
            operation.AddAttribute(OperationCode.SetAttribute, ProbeAttribute, [1]);
        }

        using OperationResult result = await _own.Client.ExecuteAsync(
            peer.Pool,
            name,
            operation,
            new OperationContext(EvenIfFull: true) { IsRepeatable = true }
        );
        TimeSpan passed = _own.Time.GetElapsedTime(peer.AnsweredAt);
        peer.AnsweredAt = _own.Time.GetTimestamp();
        peer.IsUnreadable = result.Result is not (ResultCode.Ok or ResultCode.NotFound);
        if (peer.IsUnreadable || (isTenant && WriteOutage.Affects(_own.Client, peer.Pool, name)))
        {
            peer.Silence = TimeSpan.Zero; // nothing is known of it
            return;
        }

        ReadOnlySpan<byte> life = result.IsOk ? result.InlineOf(0) : [];
        if (peer.Life is null || !life.SequenceEqual(peer.Life))
        {
            peer.Beats += peer.Life is null ? 0 : 1;
            (peer.Life, peer.Silence, peer.HasEnded) = (life.ToArray(), TimeSpan.Zero, false);
        }
        else
        {
            peer.Silence += passed < 2 * Times.Beat ? passed : 2 * Times.Beat;
        }
    }

    // One change of the gateway's requests carries all volumes that have gathered during the one before.
    private async Task TellAsync(long pool, string gateway, List<string> untold)
    {
        try
        {
            while (untold.Count > 0)
            {
                string[] volumes = [.. untold];
                untold.Clear();
                await GatewayRequests.AddAsync(_own.Client, pool, gateway, GatewayRequest.Look, volumes, default);
            }
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The other gateway reads the header when it next takes the lock, and from time to time.
        }
        finally
        {
            _untold.Remove((pool, gateway));
        }
    }

    private sealed record Peer(long Pool, string Gateway, ulong Instance)
    {
        public long WantedAt { get; set; }

        public long AnsweredAt { get; set; }

        /// <summary>Its last sign of life; empty if it has none, and null before the first look.</summary>
        public byte[]? Life { get; set; }

        public TimeSpan Silence { get; set; }

        /// <summary>How often <see cref="Life"/> was seen to change.</summary>
        public long Beats { get; set; }

        public bool IsUnreadable { get; set; }

        public GatewayWatch? Lives { get; set; }

        public bool IsBeingJudged { get; set; }

        public long? JudgedAt { get; set; }

        public bool HasEnded { get; set; }
    }
}
