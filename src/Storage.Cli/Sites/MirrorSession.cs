using Storage.Block;
using Storage.Cli.Commands;
using Storage.Cli.Data;
using Storage.Client;
using Storage.Cluster;
using Storage.Mirror;
using Storage.MirrorTransport;
using PoolCreateRequest = Storage.Rpc.Admin.PoolCreateRequest;

namespace Storage.Cli.Sites;

/// <summary>The cluster as a site of mirrors, for one command.</summary>
internal static class MirrorSession
{
    private const string NoPeer = "this cluster has no peer: begin with 'storage mirror peer create'.";

    /// <summary>Runs a function on the client's loop; it gets null if the cluster never had a peer.</summary>
    public static async Task LookAsync(
        Invocation run,
        Func<MirrorSite?, Task> work,
        CancellationToken cancellation,
        bool prepares = false
    )
    {
        await using ClientSession session = await DataSession.OpenAsync(run, cancellation);
        using var links = new PeerLinks();
        long? pool = MirrorSite.PoolIn(session.Client.Map)
            ?? MirrorSite.PoolIn(await session.Client.ConfirmMapAsync(cancellation));
        pool ??= prepares ? await CreatePoolAsync(run, session.Client, cancellation) : null;
        await session.Thread.InvokeAsync(() =>
            work(pool is { } id ? links.SiteOf(session.Inner, id, () => run.Admin) : null)
        );
    }

    public static Task RunAsync(
        Invocation run,
        Func<MirrorSite, Task> work,
        CancellationToken cancellation,
        bool prepares = false
    ) => LookAsync(run, site => work(site ?? throw new OperatorException(NoPeer)), cancellation, prepares);

    /// <summary>By name or cluster id; with null, the only one.</summary>
    public static async Task<MirrorPeer> FindPeerAsync(MirrorSite site, string? name, CancellationToken cancellation)
    {
        MirrorPeer[] all = [.. (await site.Peers.ListAsync(cancellation)).Values];
        return
            Array.FindAll(all, one => name is null || name == one.Site.Name || name == one.Site.Fsid.ToString())
                is [var peer]
            ? peer
            : throw new OperatorException(
                all.Length == 0
                    ? NoPeer
                    : $"name one of the peers: {string.Join(", ", all.Select(one => one.Site.Name))}."
            );
    }

    /// <summary>Refuses to take volumes, or with none all, out of a group that is mirrored.</summary>
    public static async Task RefuseLeavingAsync(
        IObjectClient client,
        VolumeName group,
        VolumeName[] volumes,
        CancellationToken cancellation
    )
    {
        var store = new VolumeStore(client, TimeProvider.System, ClientSession.NewRandom());
        VolumeInfo[] marked =
        [
            .. (
                await store.Groups.ReadGroupAsync(await store.Groups.GetGroupAsync(group, cancellation), cancellation)
            ).Where(one => one.Mirror.IsSome && (volumes.Length == 0 || volumes.Contains(one.Name))),
        ];
        if (
            marked.Length > 0
            && MirrorSite.PoolIn(client.Map) is { } pool
            && await MirrorSite.MirrorsOf(client, pool).FindAsync(group.ToString(), cancellation)
                is { IsGroup: true } mirror
            && marked.Any(one => one.Mirror.Id == mirror.Id)
        )
        {
            throw new OperatorException(
                $"group {group} is mirrored, and can only grow: run 'storage mirror disable {group}' first."
            );
        }
    }

    // Placed as volumes are.
    private static async Task<long> CreatePoolAsync(
        Invocation run,
        LoopObjectClient client,
        CancellationToken cancellation
    )
    {
        ClusterMap map = client.Map!;
        PoolInfo like =
            map.Level < FormatLevel.Sites
                ? throw new OperatorException(
                    "the cluster still writes the formats of an older release: run 'storage upgrade finish' first."
                )
                : map.Pools.Where(VolumeName.MayHoldVolumes).MaxBy(pool => pool.Size)
                    ?? throw new OperatorException("this cluster has no pool for volumes.");
        var request = new PoolCreateRequest
        {
            Name = ".mirror",
            Application = PoolInfo.MirrorApplication,
            PgNum = 1,
            Size = (uint)like.Size,
            MinSize = (uint)like.MinSize,
            Rule = map.Crush.GetRuleName(like.RuleId),
            IfNotExists = true,
            Confirmed = true,
        };
        uint epoch = (await run.Admin.PoolCreateAsync(request, cancellationToken: cancellation)).Epoch;
        return MirrorSite.PoolIn(await client.WaitForMapAsync(new Epoch(epoch), cancellation))
            ?? throw new OperatorException($"the pool {request.Name} serves something else: rename it.");
    }
}
