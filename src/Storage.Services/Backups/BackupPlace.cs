using Storage.Block;

namespace Storage.Services;

/// <summary>A pool, or a namespace in it: the unit in which rights to backups are given.</summary>
/// <param name="Pool">The pool's name.</param>
/// <param name="Namespace">The namespace; null for the whole pool.</param>
internal sealed record BackupPlace(string Pool, string? Namespace)
{
    /// <summary>Where a volume lies.</summary>
    public static BackupPlace Of(VolumeName volume) => new(volume.Pool, volume.Namespace);

    /// <summary>Reads <c>POOL</c> or <c>POOL/NAMESPACE</c>.</summary>
    /// <exception cref="ServiceException">The text is neither.</exception>
    public static BackupPlace Parse(string text) =>
        text.Split('/') is { Length: <= 2 } parts && Array.TrueForAll(parts, VolumeName.IsValidPart)
            ? new BackupPlace(parts[0], parts.ElementAtOrDefault(1))
            : throw new ServiceException(
                ErrorCode.Invalid,
                $"'{(text.Length > 300 ? text[..300] : text)}' is neither a POOL nor a POOL/NAMESPACE"
            );

    /// <summary>Where the volume of a backup lay. The name comes from a bucket, so it may be anything.</summary>
    public static BackupPlace OfBackedUp(string volume) =>
        volume.Split('/') switch
        {
            [_] => new BackupPlace(VolumeName.DefaultPool, null),
            [string pool, string inside, _] => new BackupPlace(pool, inside),
            var parts => new BackupPlace(parts[0], null),
        };

    /// <summary>Whether another place is this one, or a namespace of this pool.</summary>
    public bool Includes(BackupPlace other) =>
        other.Pool == Pool && (Namespace is null || other.Namespace == Namespace);

    /// <inheritdoc/>
    public override string ToString() => Namespace is null ? Pool : $"{Pool}/{Namespace}";
}
