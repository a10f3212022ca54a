using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;

namespace Storage.Block;

/// <summary>A volume as users name it: <c>NAME</c>, <c>POOL/NAME</c> or <c>POOL/NAMESPACE/NAME</c>, and each with
/// <c>@SNAPSHOT</c>.</summary>
/// <param name="Pool">The pool; <see cref="DefaultPool"/> if none was given.</param>
/// <param name="Name">The volume in its pool: <c>NAME</c>, or <c>NAMESPACE/NAME</c>.</param>
/// <param name="Snapshot">The snapshot, or null for the volume itself.</param>
public sealed record VolumeName(string Pool, string Name, string? Snapshot = null)
{
    /// <summary>The pool of volumes that are named without one.</summary>
    public const string DefaultPool = "volumes";

    /// <summary>Whether volumes belong into a pool: the default one, and those for block devices. The hidden
    /// pools that store their tiers are not among them.</summary>
    [Experimental(NoPromise.Id)]
    public static bool MayHoldVolumes(PoolInfo pool) =>
        pool.TierOf == 0 && (pool.Name == DefaultPool || pool.Application == "block");

    /// <summary>Whether lists of volumes look into a pool: volumes belong there, or it has no application, so that
    /// users may have put some there.</summary>
    [Experimental(NoPromise.Id)]
    public static bool IsListed(PoolInfo pool) => MayHoldVolumes(pool) || pool is { Application: "", TierOf: 0 };

    /// <summary>The longest name of a pool, volume or snapshot, in characters.</summary>
    public const int LongestPart = 128;

    /// <summary>The namespace; null for a volume that is in none.</summary>
    [Experimental(NoPromise.Id)]
    public string? Namespace => Slash < 0 ? null : Name[..Slash];

    /// <summary>The name within the namespace.</summary>
    [Experimental(NoPromise.Id)]
    public string ShortName => Name[(Slash + 1)..];

    /// <summary>Who is billed for it: POOL/NAMESPACE, or its pool.</summary>
    [Experimental(NoPromise.Id)]
    public string Tenant => Namespace is { } inside ? $"{Pool}/{inside}" : Pool;

    /// <summary>The labels of its metrics, the last one under a given name.</summary>
    [Experimental(NoPromise.Id)]
    public (string, string)[] Labels(string last) =>
        [("pool", Pool), ("namespace", Namespace ?? ""), (last, ShortName)];

    // What begins with a dot is no volume's name, and has slashes of its own.
    private int Slash => Name.StartsWith('.') ? -1 : Name.IndexOf('/', StringComparison.Ordinal);

    /// <inheritdoc/>
    public override string ToString() =>
        (Pool == DefaultPool && Slash < 0 ? Name : Pool + "/" + Name) + (Snapshot is null ? "" : "@" + Snapshot);

    /// <summary>Reads a name that stands for one in the same pool and namespace, unless it says otherwise.</summary>
    /// <exception cref="VolumeException">The text is no name.</exception>
    [Experimental(NoPromise.Id)]
    public VolumeName ParseBeside(string text) =>
        Parse(text.Contains('/', StringComparison.Ordinal) ? text : $"{Pool}/{Name[..(Slash + 1)]}{text}");

    /// <summary>Whether the name in the pool may be that of a volume.</summary>
    internal bool IsValid => Name.Split('/') is { Length: <= 2 } parts && Array.TrueForAll(parts, IsValidPart);

    /// <summary>Whether a text may be the name of a volume or snapshot: 1 to <see cref="LongestPart"/> letters, digits,
    /// dots, hyphens and underscores (ASCII), not beginning with a dot or hyphen.</summary>
    /// <param name="text">The text.</param>
    /// <returns>True if so.</returns>
    public static bool IsValidPart([NotNullWhen(true)] string? text)
    {
        if (string.IsNullOrEmpty(text) || text.Length > LongestPart || text[0] is '.' or '-')
        {
            return false;
        }

        foreach (char c in text)
        {
            if (!char.IsAsciiLetterOrDigit(c) && c is not ('.' or '-' or '_'))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Reads a name.</summary>
    /// <param name="text">The text.</param>
    /// <returns>The name.</returns>
    /// <exception cref="VolumeException">The text is no name; says which part is wrong.</exception>
    public static VolumeName Parse(string text)
    {
        int at = text.IndexOf('@', StringComparison.Ordinal);
        string[] path = (at < 0 ? text : text[..at]).Split('/');
        string? snapshot = at < 0 ? null : text[(at + 1)..];
        if (path.Length > 3)
        {
            throw new VolumeException(
                VolumeProblem.Invalid,
                "a volume's name has at most three parts: POOL/NAMESPACE/NAME"
            );
        }

        if (path.Length > 1)
        {
            Check("pool", path[0], text);
        }

        if (path.Length == 3)
        {
            Check("namespace", path[1], text);
        }

        Check("volume", path[^1], text);
        if (snapshot is not null)
        {
            Check("snapshot", snapshot, text);
        }

        return new VolumeName(
            path.Length == 1 ? DefaultPool : path[0],
            path.Length == 3 ? path[1] + "/" + path[2] : path[^1],
            snapshot
        );
    }

    private static void Check(string what, string part, string text)
    {
        if (!IsValidPart(part))
        {
            string shown = part.Length > LongestPart ? $"of {part.Length} characters" : $"'{part}'";
            throw new VolumeException(
                VolumeProblem.Invalid,
                $"{what} name {shown} in '{(text.Length > 400 ? text[..400] : text)}' is not valid: 1 to "
                    + $"{LongestPart} letters, digits, '.', '-' or '_', not beginning with '.' or '-'"
            );
        }
    }
}
