namespace Storage.Cluster;

/// <summary>What a capability is about.</summary>
public enum CapabilityKind
{
    /// <summary>The cluster's state, map and settings; no identities and no data.</summary>
    Cluster,

    /// <summary>Volumes and their snapshots.</summary>
    Volumes,

    /// <summary>Objects of pools, but not those of S3, which hold its secrets.</summary>
    Objects,

    /// <summary>The pools of S3, as a gateway uses them.</summary>
    S3,

    /// <summary>A machine with OSDs and gateways: all data, and the care of OSDs.</summary>
    Node,

    /// <summary>Everything that a client can do.</summary>
    Admin,

    /// <summary>A machine with a monitor: everything.</summary>
    Monitor,

    /// <summary>One OSD, whose number is in the identity's name. As a client it may only move objects between
    /// tiers.</summary>
    Osd,

    /// <summary>A node's gateway: all data, and reading the cluster's state.</summary>
    Gateway,
}

/// <summary>One thing that an entity may do, as in <c>volumes rw pool=vms namespace=acme</c>.</summary>
/// <param name="Kind">With what.</param>
/// <param name="Access">What.</param>
/// <param name="Pool">In this pool only; null for all.</param>
/// <param name="Namespace">With volumes of this namespace only; null for all.</param>
public sealed record Capability(
    CapabilityKind Kind,
    Access Access = Access.All,
    string? Pool = null,
    string? Namespace = null
)
{
    private const int Longest = 400;
    private const string Grammar =
        "there are 'cluster r|rw', 'volumes r|rw [pool=P [namespace=N]]', 'objects r|rw [pool=P]', 's3 rw', "
        + "'admin', 'node' and 'monitor'";

    /// <summary>Reads one, also as Ceph's <c>profile rbd</c> and <c>profile rbd-read-only</c>.</summary>
    /// <param name="text">At most 400 characters.</param>
    /// <returns>The capability.</returns>
    /// <exception cref="FormatException">A word is not known or out of place; the message names it.</exception>
    public static Capability Parse(string text)
    {
        if (text.Length > Longest)
        {
            throw new FormatException($"a capability has at most {Longest} characters, not {text.Length}");
        }

        string[] words = text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        Capability capability = words switch
        {
            ["admin"] or ["allow", "*"] => new(CapabilityKind.Admin),
            ["node"] => new(CapabilityKind.Node),
            ["monitor"] => new(CapabilityKind.Monitor),
            ["osd"] => new(CapabilityKind.Osd),
            ["gateway"] => new(CapabilityKind.Gateway),
            ["profile", "rbd", ..] => new(CapabilityKind.Volumes),
            ["profile", "rbd-read-only", ..] => new(CapabilityKind.Volumes, Access.Read),
            ["cluster", var access, ..] => new(CapabilityKind.Cluster, AccessOf(access)),
            ["volumes", var access, ..] => new(CapabilityKind.Volumes, AccessOf(access)),
            ["objects", var access, ..] => new(CapabilityKind.Objects, AccessOf(access)),
            ["s3", "rw"] => new(CapabilityKind.S3),
            ["s3", ..] => throw new FormatException(
                $"'{text}' is no capability: 's3 rw' is for gateways; rights to buckets are given to S3 users "
                    + "(storage s3 policy)"
            ),
            _ => throw new FormatException($"'{text}' is no capability; {Grammar}"),
        };
        capability = words.Skip(2).Aggregate(capability, Narrow);
        return capability is { Namespace: not null, Pool: null }
            ? throw new FormatException($"'{text}': a namespace belongs to a pool; add pool=NAME")
            : capability;
    }

    /// <summary>As <see cref="Parse"/> reads it.</summary>
    /// <returns>The text.</returns>
    public override string ToString() =>
        Kind.ToString().ToLowerInvariant()
        + (
            Kind >= CapabilityKind.Node ? ""
            : Access == Access.All ? " rw"
            : " r"
        )
        + (Pool is null ? "" : $" pool={Pool}")
        + (Namespace is null ? "" : $" namespace={Namespace}");

    internal bool Covers(PoolInfo pool)
    {
        bool isS3 = ProtectedPools.IsOfS3(pool);
        return Kind switch
        {
            CapabilityKind.Cluster or CapabilityKind.Osd => false,
            < CapabilityKind.Node when pool.Application == PoolInfo.MirrorApplication => false, // peers' secrets

            CapabilityKind.S3 => isS3,
            CapabilityKind.Volumes when Pool is null => !isS3
                && (pool.Application == "block" || pool.Name == "volumes"),
            CapabilityKind.Volumes or CapabilityKind.Objects => !isS3 && (Pool is null || Pool == pool.Name),
            _ => true,
        };
    }

    private static Capability Narrow(Capability wide, string word) =>
        (word.Split('='), wide) switch
        {
            (["pool", var pool], { Kind: CapabilityKind.Volumes or CapabilityKind.Objects, Pool: null })
                when IsName(pool) => wide with
            {
                Pool = pool,
            },
            (["namespace", var inside], { Kind: CapabilityKind.Volumes, Namespace: null }) when IsName(inside) =>
                wide with
                {
                    Namespace = inside,
                },
            _ => throw new FormatException($"'{word}' means nothing after '{wide}'; {Grammar}"),
        };

    private static bool IsName(string text) =>
        text.Length is > 0 and <= 128 && text.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.');

    private static Access AccessOf(string word) =>
        word switch
        {
            "r" => Access.Read,
            "rw" => Access.All,
            _ => throw new FormatException($"'{word}' is neither r nor rw; {Grammar}"),
        };
}
