using Storage.Contracts;
using Storage.Security;
using Storage.Security.Nvme;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>A checked request to add hosts to a target. No refusal repeats a secret.</summary>
internal sealed class TargetAddition
{
    private readonly AddTargetRequest _request;
    private readonly Cluster.Entity? _addedBy;
    private readonly TargetHost _given;

    /// <param name="request">The request.</param>
    /// <param name="addedBy">The caller's identity; null for an operator.</param>
    /// <exception cref="ServiceException">A field is not valid.</exception>
    /// <exception cref="Block.VolumeException">A host's name is not valid.</exception>
    public TargetAddition(AddTargetRequest request, Cluster.Entity? addedBy)
    {
        (_request, _addedBy) = (request, addedBy);
        Protocol = TargetMessages.ParseProtocol(request.Protocol);
        Require(
            request.Hosts.Count is > 0 and <= TargetRecord.MostHosts,
            $"name 1 to {TargetRecord.MostHosts} hosts that may use the target: nothing is exported to everybody"
        );
        Require(
            request.BlockSize is 0 or 512 or 4096,
            $"the block size is {request.BlockSize}; 512 or 4096 are allowed"
        );
        Require(!IsIscsi || !WantsTls, "iSCSI has no TLS: use NVMe, or a network that only the hosts can reach");
        Require(
            IsIscsi || request is { ChapUser: "", TargetUser: "" },
            "NVMe has no CHAP names: a host is known by its NQN"
        );
        Hosts = [.. request.Hosts.Select(host => HostNames.ParseNew(Protocol, host)).Distinct()];
        _given = new TargetHost(
            "",
            ReadUser(request.ChapUser),
            ReadSecret(request.Secret),
            ReadUser(request.TargetUser),
            ReadSecret(request.TargetSecret),
            ReadKey(request.TlsKey, text => NvmeTlsKey.Parse(text).Text)
        );
    }

    public TargetProtocol Protocol { get; }

    /// <summary>The hosts' names, folded.</summary>
    public IReadOnlyList<string> Hosts { get; }

    private bool IsIscsi => Protocol == TargetProtocol.Iscsi;

    private bool WantsMutual => _request is not { Mutual: false, TargetSecret: "", TargetUser: "" };

    private bool WantsSecret => WantsMutual || _request is not { Authenticate: false, Secret: "", ChapUser: "" };

    private bool WantsTls => _request is not { Tls: false, TlsKey: "" };

    /// <summary>Makes the record that a target has afterwards.</summary>
    /// <param name="volume">The volume or snapshot.</param>
    /// <param name="before">Its record; null if it has no target.</param>
    /// <exception cref="ServiceException">The target is not what the request says.</exception>
    public TargetRecord ApplyTo(Block.VolumeInfo volume, TargetRecord? before)
    {
        bool isReadOnly = _request.ReadOnly || volume.Snapshot is not null;
        TargetRecord record = before ?? new(Protocol, Math.Max(512, _request.BlockSize), isReadOnly, []);
        string? difference =
            record.Protocol != Protocol ? $"by {TargetMessages.TitleOf(record.Protocol)}"
            : _request.BlockSize != 0 && _request.BlockSize != record.BlockSize
                ? $"with blocks of {record.BlockSize} bytes"
            : record.IsReadOnly == isReadOnly ? null
            : record.IsReadOnly ? "read-only"
            : "for writing";
        if (difference is not null)
        {
            throw new ServiceException(
                ErrorCode.Exists,
                $"{volume.Name} is exported {difference}, and all its hosts share that: ask for the same, or remove "
                    + $"its target first ('storage target rm {volume.Name}')"
            );
        }

        Require(
            volume.UsableSize >= record.BlockSize,
            $"{volume.Name} is smaller than one block of {record.BlockSize} bytes: 'storage volume resize' enlarges it"
        );
        return record with
        {
            Hosts =
            [
                .. record
                    .Hosts.Where(host => !Hosts.Contains(host.Name))
                    .Concat(Hosts.Select(name => Allow(name, record.Hosts.FirstOrDefault(host => host.Name == name))))
                    .OrderBy(host => host.Name, StringComparer.Ordinal),
            ],
        };
    }

    /// <summary>The hosts of a target whose present secrets or keys would no longer do. Those that the caller may not
    /// change are left out, since <see cref="ApplyTo"/> refuses them.</summary>
    public IEnumerable<string> FindChangedHosts(TargetRecord before) =>
        from known in before.Hosts
        where Hosts.Contains(known.Name) && (_addedBy is null || known.WasAddedBy(_addedBy))
        where Allow(known.Name, known) with { AddedBy = known.AddedBy, AdderCreated = known.AdderCreated } != known
        select known.Name;

    /// <summary>Says what the hosts still need whose secrets or keys a change has replaced.</summary>
    public IEnumerable<string> AdviseOnNewSecrets(TargetRecord? before, TargetRecord after) =>
        from known in before?.Hosts ?? []
        join now in after.Hosts on known.Name equals now.Name
        where now with { AddedBy = known.AddedBy, AdderCreated = known.AdderCreated } != known
        let isAtRisk = !IsIscsi && RejectsByItself(known, now)
        select $"host {now.Name} keeps the paths that it has. Give it the new secrets now, as \"Changing a secret\" in "
            + "the manual's use/attach.md shows: until then, "
            + (isAtRisk ? "Linux may give a path up for good if it has to reconnect" : "a path that breaks waits");

    // A gateway tells an NVMe host with an old key to try again. It has no say if the host is the one that refuses.
    private static bool RejectsByItself(TargetHost known, TargetHost now) =>
        known.Secret is null
            ? now.Secret is not null
            : known.Secret == now.Secret && known.TargetSecret is not null && known.TargetSecret != now.TargetSecret;

    private static void Require(bool condition, string refusal)
    {
        if (!condition)
        {
            throw new ServiceException(ErrorCode.Invalid, refusal);
        }
    }

    private static bool IsChapText(string text, int shortest) =>
        text.Length >= shortest && text.Length <= ChapSecret.Longest && text.All(c => c is > ' ' and <= '~');

    private static string? ReadUser(string text)
    {
        Require(
            IsChapText(text, 0),
            $"a CHAP name has up to {ChapSecret.Longest} printable ASCII characters, without spaces"
        );
        return text.Length == 0 ? null : text;
    }

    private static string? ReadKey(string text, Func<string, string> parse)
    {
        try
        {
            return text.Length == 0 ? null : parse(text);
        }
        catch (FormatException e)
        {
            throw new ServiceException(ErrorCode.Invalid, e.Message);
        }
    }

    private string? ReadSecret(string text)
    {
        Require(
            !IsIscsi || text.Length == 0 || IsChapText(text, ChapSecret.Shortest),
            $"a CHAP secret has {ChapSecret.Shortest} to {ChapSecret.Longest} printable ASCII characters, without "
                + $"spaces; Windows takes at most {ChapSecret.LongestForWindows}"
        );
        return ReadKey(text, key => IsIscsi ? key : DhChapKey.Parse(key).Text);
    }

    private string NewSecret() => IsIscsi ? ChapSecret.Generate() : DhChapKey.Generate().Text;

    private TargetHost Allow(string name, TargetHost? known)
    {
        // Otherwise a tenant would be shown the secrets that somebody else has given to this host.
        if (known is not null && _addedBy is not null && !known.WasAddedBy(_addedBy))
        {
            throw new ServiceException(
                ErrorCode.Exists,
                $"{known.AddedBy ?? "an administrator"} has added host {name} already: remove it first to add it anew"
            );
        }

        string? secret = _given.Secret ?? known?.Secret ?? (WantsSecret ? NewSecret() : null);
        string? targetSecret = _given.TargetSecret ?? known?.TargetSecret ?? (WantsMutual ? NewSecret() : null);
        Require(
            secret is null || secret != targetSecret,
            "the host and the target need different secrets: with the same one, each could pass for the other"
        );
        return new TargetHost(
            name,
            IsIscsi && secret is not null ? _given.ChapUser ?? known?.ChapUser ?? "initiator" : null,
            secret,
            IsIscsi && targetSecret is not null ? _given.TargetUser ?? known?.TargetUser ?? "target" : null,
            targetSecret,
            _given.TlsKey ?? known?.TlsKey ?? (WantsTls ? NvmeTlsKey.Generate().Text : null)
        )
        {
            AddedBy = _addedBy?.Name,
            AdderCreated = _addedBy?.Created ?? Cluster.Epoch.None,
        };
    }
}
