using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Contracts;
using Storage.Services;
using VolumeName = Storage.Block.VolumeName;

namespace Storage.Cli.Volumes;

/// <summary><c>volume ls</c> and <c>volume info</c>.</summary>
internal static class VolumeQueryCommands
{
    public static Verb List()
    {
        var verb = new Verb(
            "ls",
            "The volumes of a pool, or of all.",
            "storage volume ls --all",
            "storage volume ls fast --json"
        );
        var pool = verb.Argument<string?>(
            "POOL",
            $"The pool, or POOL/NAMESPACE; default '{VolumeName.DefaultPool}'.",
            ArgumentArity.ZeroOrOne
        );
        var protection = verb.Option<bool>(
            "--protection",
            "Show each volume's last snapshot, backup and mirrored moment, and what has lapsed."
        );
        var all = verb.Option<bool>("--all", "List all pools in which you may read volumes.");
        return verb.Does(
            async (run, cancellation) =>
            {
                if (run.Get(all) && run.Get(pool) is not null)
                {
                    throw new OperatorException("name a pool or give --all, but not both.");
                }

                string[] readable = [];
                List<VolumeList> pages = await run.CallAsync(
                    async (services, caller) =>
                    {
                        readable = await services.Volumes.ListPoolsAsync(caller, cancellation);
                        List<VolumeList> found = [];
                        foreach (string place in run.Get(all) ? readable : [run.Get(pool) ?? VolumeName.DefaultPool])
                        {
                            found.AddRange(await ListAsync(services, caller, place, run.Get(protection), cancellation));
                        }

                        return found;
                    },
                    cancellation
                );
                Volume[] volumes = [.. pages.SelectMany(page => page.Volumes)];
                run.Print(volumes, console =>
                    (run.Get(protection) ? VolumeProtectionCommands.Show(volumes) : Show(volumes)).Print(console)
                );
                bool hasOthers = readable.Any(name => name != VolumeName.DefaultPool);
                if (hasOthers && !run.Json && run.Get(pool) is null && !run.Get(all))
                {
                    ServiceCalls.Warn($"this is only the pool '{VolumeName.DefaultPool}'; --all lists the others too");
                }

                FailForDamaged(pages.SelectMany(page => page.Damaged));
            }
        );
    }

    /// <summary>Names the volumes that a listing has left out, and ends the command if there are any.</summary>
    public static void FailForDamaged(IEnumerable<string> sentences)
    {
        string[] damaged = [.. sentences];
        Array.ForEach(damaged, ServiceCalls.Warn);
        if (damaged.Length > 0)
        {
            throw new OperatorException($"{damaged.Length} volumes are not listed: their headers cannot be read.");
        }
    }

    public static Verb Info()
    {
        var verb = new Verb("info", "What is known of a volume.", "storage volume info demo");
        var name = verb.Takes(VolumeOutput.Name());
        return verb.Does(
            async (run, cancellation) =>
            {
                var request = new GetVolumeRequest { Volume = run.Get(name), MeasureTiers = true };
                Volume volume = await run.CallAsync(
                    (services, caller) => services.Volumes.GetAsync(request, caller, cancellation),
                    cancellation
                );
                run.Print(volume, string.Join('\n', Describe(volume)));
            }
        );
    }

    private static Task<List<VolumeList>> ListAsync(
        ClusterServices services,
        Caller caller,
        string place,
        bool findsProtection,
        CancellationToken cancellation
    )
    {
        string[] parts = place.Split('/', 2);
        return Pages.AllAsync(
            token =>
                services.Volumes.ListAsync(
                    new ListVolumesRequest
                    {
                        Pool = parts[0],
                        Namespace = parts.ElementAtOrDefault(1) ?? "",
                        PageSize = Pages.Largest,
                        PageToken = token,
                        FindProtection = findsProtection,
                    },
                    caller,
                    cancellation
                ),
            page => page.NextPageToken
        );
    }

    private static LongTable Show(Volume[] volumes)
    {
        var table = new LongTable("NAME", ">SIZE", ">OBJECT", "CREATED", "ID", ">CLIENTS", "HEALTH");
        foreach (Volume volume in volumes)
        {
            table.Row(
                volume.FullName
                    + (volume.IsShare ? " (share)" : "")
                    + (VolumeMessages.StateInWords(volume) is { } state ? $" ({state})" : ""),
                Amount.Bytes(volume.Size),
                Amount.Bytes(volume.ObjectSize),
                volume.Created,
                volume.Id,
                volume.Openers.Sum(opener => opener.ClientCount),
                volume.Health
            );
        }

        return table;
    }

    private static IEnumerable<string> Describe(Volume volume)
    {
        yield return $"volume {volume.FullName}:";
        yield return $"  size:         {Amount.Bytes(volume.Size)} ({volume.Size} bytes)"
            + (volume.Encrypted ? ", encrypted" : "");
        yield return $"  object size:  {Amount.Bytes(volume.ObjectSize)}, at most {Amount.Count(volume.ObjectCount)} "
            + "objects";
        yield return $"  pool:         {volume.Pool} (id {volume.PoolId})";
        yield return $"  health:       {volume.Health}";
        if (volume.Tiers.Count > 0)
        {
            yield return "  stored:       "
                + string.Join(", ", volume.Tiers.Select(tier => $"{Amount.Bytes(tier.Bytes)} in {tier.Name}"))
                + (volume.TiersIncomplete ? " (incomplete: see 'storage health')" : "");
        }

        yield return $"  id:           {volume.Id} (data objects volume_data.{volume.Id}.*)";
        yield return $"  uuid:         {volume.Uuid}";
        if (volume.Serial.Length > 0)
        {
            yield return $"  serial:       {volume.Serial}";
        }

        yield return $"  created:      {volume.Created}";
        if (volume.HasTierWish)
        {
            yield return $"  prefers tier: {VolumeSetCommand.Describe(volume)}";
        }

        if (volume.HasParent)
        {
            yield return $"  clone of:     {volume.Parent}{(volume.ParentRemoved ? " (removed)" : "")}";
        }

        if (volume.MoveUnfinished)
        {
            yield return "  move:         not finished; it still needs its old pool (see 'storage job ls')";
        }

        string? state =
            volume.HasMovedTo ? $"moved to:     {volume.MovedTo}"
            : volume is { MirrorCopy: true, Removing: false } ? "a mirror's copy"
            : VolumeMessages.StateInWords(volume);
        if (state is not null)
        {
            yield return $"  {state}";
        }

        IEnumerable<string> snapshots = volume.Snapshots.Select(one => one.Name + VolumeOutput.SnapshotNote(one.State));
        yield return $"  snapshots:    {string.Join(", ", snapshots.DefaultIfEmpty("none"))}";
        if (volume.Attachments.Count > 0)
        {
            yield return $"  attached to:  {AttachmentCommands.Describe(volume.Attachments)}";
        }

        if (volume.IsShare)
        {
            yield return "  share:        clients mount it by NFS (see 'storage share info')";
        }

        if (volume.Exported)
        {
            yield return "  exported:     by iSCSI or NVMe/TCP (see 'storage target info')";
        }

        IEnumerable<string> openers = volume.Openers.Select(opener => Describe(opener, volume));
        yield return $"  open for:     {string.Join("\n                ", openers.DefaultIfEmpty("nobody"))}";
        if (volume.SeveralWriters)
        {
            yield return "  warning: several clients write to it by turns; a file system that is not made for sharing "
                + "gets damaged";
        }
    }

    private static string Describe(Opener opener, Volume volume)
    {
        string what =
            volume.Snapshots.FirstOrDefault(snapshot => snapshot.Id == opener.SnapshotId) is { } shown
                ? $", snapshot {shown.Name}"
            : opener.Writes ? ", writing"
            : "";
        string gateway =
            opener.GatewayEnded ? "; the gateway has ended"
            : opener.GatewaySilent ? $"; the gateway is silent since {opener.GatewayLastSeen}"
            : "";
        string kinds = opener.Kinds.Count > 0 ? $" ({string.Join(", ", opener.Kinds)})" : "";
        return $"{opener.Description}{kinds}{what}, since {opener.Since}{gateway}";
    }
}
