using System.Globalization;
using System.Net;
using Storage.Block;
using Storage.Cluster;
using Storage.Coding;
using Storage.Contracts;
using Storage.Shares;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Describes shares, and writes the lines that mount them.</summary>
public static class ShareMessages
{
    /// <summary>A rule in words, as in <c>10.0.0.0/24 (read-only)</c>.</summary>
    public static string InWords(ShareAccess rule)
    {
        string anonymous =
            $"{(rule.HasAnonuid ? rule.Anonuid : ShareUsers.Nobody)}:"
            + $"{(rule.HasAnongid ? rule.Anongid : ShareUsers.Nobody)}";
        string?[] all =
        [
            rule.ReadOnly ? "read-only" : null,
            rule.NoRootSquash ? "root not squashed" : null,
            rule.AllSquash ? $"all users as {anonymous}"
            : rule.HasAnonuid || rule.HasAnongid ? $"anonymous as {anonymous}"
            : null,
            rule.ManageGids ? "groups looked up" : null,
        ];
        return string.Join(", ", all.OfType<string>()) is { Length: > 0 } words
            ? $"{rule.Network} ({words})"
            : rule.Network;
    }

    /// <summary>Whom a share admits, in words.</summary>
    public static string AdmittedTo(Share share) =>
        string.Join(", ", share.Rules.Select(InWords).DefaultIfEmpty("nobody"));

    /// <summary>What a command says of a share that it has made or changed: its size and rules, and how to mount it or
    /// why nobody can.</summary>
    public static string Tell(Share share) =>
        $"share {share.FullName} has {Amount.Bytes(share.Size)}"
        + (share.Rules.Count > 0 ? $", and admits {AdmittedTo(share)}" : "")
        + (share.Notice.Length > 0 ? $"\n{share.Notice}" : "")
        + string.Concat(share.PortProblems.Select(problem => $"\n{problem}"))
        + (share.Encrypted ? "\nit is encrypted, so its clients wait until the gateways have its passphrase" : "")
        + (share.Mount.Length > 0 ? $"\nmount it on an empty folder with:\n  {share.Mount}" : "");

    /// <summary>Whom rules admit, in words.</summary>
    internal static string AdmittedBy(IEnumerable<ShareRule> rules) =>
        AdmittedTo(new Share { Rules = { rules.Select(Describe) } });

    /// <summary>A share's record; null if it has none of its own.</summary>
    internal static ShareRecord? RecordOf(ClusterMap map, VolumeInfo info) =>
        ShareRecord.FindStored(map, info.Uuid) is { } record && VolumeShares.IsRecordOf(record, info) ? record : null;

    internal static async Task<Share> DescribeAsync(
        VolumeStore store,
        VolumeInfo info,
        CancellationToken cancellation,
        bool measures = false
    )
    {
        ShareMark? mark = await ShareFill.FindAsync(store, info, measures, cancellation);
        ClusterMap map = store.Client.Map!;
        ShareRecord? record = RecordOf(map, info);
        Contracts.Volume volume = VolumeMessages.Describe(info);
        var share = new Share
        {
            Name = volume.Name,
            Pool = volume.Pool,
            FullName = volume.FullName,
            Uuid = volume.Uuid,
            Size = volume.Size,
            Encrypted = volume.Encrypted,
            Created = volume.Created,
            State =
                volume.State != "ready" ? volume.State
                : volume.MirrorCopy ? "mirror_copy"
                : record is null ? "no_port"
                : record.IsPaused ? "paused"
                : mark is { Damage.Length: > 0 } ? "damaged"
                : "served",
            Port = record?.Port ?? 0,
            Rules = { record?.Rules.Select(Describe) ?? [] },
            Hosts = { HostsOf(map) },
            Openers = { volume.Openers },
        };
        if (volume.HasNamespace)
        {
            share.Namespace = volume.Namespace;
        }

        if (share.State == "served")
        {
            var reach = new ShareReach(map);
            share.PortProblems.Add(reach.FindProblems(share.Port));
            (share.CommonPort, share.Path) = reach.CommonPort is { } common
                ? (common, SharePaths.Of(map, info.Name))
                : (0, "");
            WriteLines(share, TimeoutOptionOf(map));
        }

        if (info.Openers.All.Count > 0)
        {
            share.Gateway = (await store.GetLockAsync(info.Name, cancellation).OrNullAsync())?.Holder ?? "";
        }

        share.Notice = NoticeOf(share, volume);
        if (share is { State: "served", Gateway: "" } && FindRefusals(map, info) is [_, ..] refusals)
        {
            (share.State, share.Notice) = ("unserved", $"its clients wait: {string.Join("; ", refusals)}");
        }

        ShareFill.Add(share, mark);
        return share;
    }

    // At its own port a share is the root. NFS 3 takes its name there too, and libnfs needs one.
    private static void WriteLines(Share share, string options)
    {
        const int PortOfNfs = 2049;
        if (share.Hosts is [var host, ..])
        {
            bool isByName = share.CommonPort != 0;
            string port = (isByName ? share.CommonPort : share.Port).ToString(CultureInfo.InvariantCulture);
            host = host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host;
            options += share.CommonPort == PortOfNfs ? "" : $",port={port}";
            string source = ShellWord.Quote($"{host}:{(isByName ? share.Path : "/")}");
            share.Mount = $"sudo mount -t nfs -o vers=4.2,hard{options} {source} /mnt/{share.Name}";
            share.Url =
                $"nfs://{host}{(isByName ? share.Path : $"/{share.Name}")}?version=3&nfsport={port}&mountport={port}";
        }
    }

    private static ShareAccess Describe(ShareRule rule)
    {
        var access = new ShareAccess
        {
            Network = rule.Network.ToString(),
            ReadOnly = rule.IsReadOnly,
            NoRootSquash = rule.AllowsRoot,
            AllSquash = rule.Users.SquashesAll,
            ManageGids = rule.Users.LooksUpGroups,
        };
        if (rule.Users is not { AnonymousUser: ShareUsers.Nobody, AnonymousGroup: ShareUsers.Nobody })
        {
            (access.Anonuid, access.Anongid) = (rule.Users.AnonymousUser, rule.Users.AnonymousGroup);
        }

        return access;
    }

    private static string NoticeOf(Share share, Contracts.Volume volume)
    {
        string allow = $"'storage share allow {share.FullName} NETWORK'";
        return share.State switch
        {
            "no_port" => $"it has no port yet, and is not served: {allow} gives it one",
            "paused" => $"it is not served, because its removal has begun: repeat that, or serve it again with {allow}",
            "mirror_copy" => "it is a mirror's copy, and waits for 'storage mirror promote'"
                + (share.Rules.Count == 0 ? $"; {allow} prepares it for its clients" : ""),
            not "served" => $"it is not served, because it is {VolumeMessages.StateInWords(volume)}",
            _ when share.Rules.Count == 0 => $"it admits nobody yet: {allow} admits hosts, as in 10.0.0.0/24",
            _ when share.Hosts.Count == 0 => "no block gateway is up to serve it: see 'storage gateway ls'",
            _ => "",
        };
    }

    // A gateway knows a share only by its UUID until it has opened it.
    private static string[] FindRefusals(ClusterMap map, VolumeInfo share) =>
        [
            .. from gateway in ServersOf(map)
            let reason = gateway.Portals?.WhyUnserved(share.Uuid.ToString())
                ?? gateway.Portals?.WhyUnserved(share.Name.ToString())
            where reason is not null
            select $"{gateway.Name} cannot serve it ({reason})",
        ];

    private static IEnumerable<GatewayRecord> ServersOf(ClusterMap map) =>
        GatewayRecord.AllOf(map).Where(gateway => gateway is { ServesShares: true, State: Cluster.GatewayState.Up });

    private static IEnumerable<string> SharedAddressesOf(ClusterMap map) =>
        ServersOf(map).SelectMany(gateway => gateway.SharedAddresses.Split(' ', StringSplitOptions.RemoveEmptyEntries));

    // A client whose server has vanished in the middle of a call learns of the new holder only when it sends
    // something, and Linux sends its keep-alive probes after this many tenths of a second.
    private static string TimeoutOptionOf(ClusterMap map) => SharedAddressesOf(map).Any() ? ",timeo=50" : "";

    // A shared address outlives each node, so it comes first. A loopback address is of use only on the gateway's own
    // machine, so it comes last.
    private static IEnumerable<string> HostsOf(ClusterMap map) =>
        SharedAddressesOf(map)
            .Concat(ServersOf(map).Select(HostOf))
            .Distinct()
            .OrderBy(host => IPAddress.TryParse(host, out IPAddress? address) && IPAddress.IsLoopback(address));

    // A gateway may listen at all addresses. Its portals then say at which one hosts reach it.
    private static string HostOf(GatewayRecord gateway) =>
        new[] { gateway.Portals?.Nvme, gateway.Portals?.Iscsi, gateway.Address }
            .Select(text => IPEndPoint.TryParse(text ?? "", out IPEndPoint? endPoint) ? endPoint.Address : null)
            .FirstOrDefault(address =>
                address is not null && !address.Equals(IPAddress.Any) && !address.Equals(IPAddress.IPv6Any)
            )
            ?.ToString()
        ?? gateway.Host;
}
