namespace Storage.Services;

/// <summary>Asks for a volume's raw image.</summary>
/// <param name="Volume">The volume, or <c>VOLUME@SNAPSHOT</c>.</param>
/// <param name="To">Receives the image. Holes are skipped if it can seek and stands at its end.</param>
public sealed record ImageExport(string Volume, Stream To)
{
    /// <summary>Refuse the old name of a volume that was moved to another pool.</summary>
    public bool NoFollow { get; init; }

    /// <summary>Told the image's bytes before the first one is written; it may throw to refuse them.</summary>
    public Action<long>? Announce { get; init; }
}

/// <summary>Asks for a volume's changes, in the format of <c>rbd export-diff</c> with a checksum.</summary>
/// <param name="Volume">The volume, or <c>VOLUME@SNAPSHOT</c>.</param>
/// <param name="To">Receives the changes.</param>
/// <param name="Since">The snapshot since which changes are written; null for all data.</param>
/// <param name="Start">The volume's byte at which to begin, to go on with a stream that was cut off; else 0.</param>
public sealed record ChangesExport(string Volume, Stream To, string? Since, long Start);

/// <summary>Asks for a volume with an image's content.</summary>
/// <param name="Volume">The new volume.</param>
/// <param name="From">The image. Unless it is a file or a disk, a format that needs converting is copied to a temporary
/// file first.</param>
/// <param name="SourceName">What errors call the image.</param>
public sealed record ImageImport(string Volume, Stream From, string SourceName)
{
    /// <summary>What <see cref="Format"/> may be.</summary>
    public static IReadOnlyList<string> Formats => ImageFormat.Names;

    /// <summary>The image's format; null to go by its content. <c>raw</c> takes the bytes as they are.</summary>
    public string? Format { get; init; }

    /// <summary>Bytes that the stream must have; null if they are not known.</summary>
    public long? Size { get; init; }

    /// <summary>The most bytes that unpacking or converting may give; null for the largest volume's.</summary>
    public long? MostUnpacked { get; init; }

    /// <summary>The disk's serial number; empty for one that derives from its UUID.</summary>
    public string Serial { get; init; } = "";
}

/// <summary>Asks to apply a stream of changes.</summary>
/// <param name="Volume">The volume; it is made if the stream has all data.</param>
/// <param name="From">The stream.</param>
/// <param name="SameBase">The volume's snapshot equals the one that the stream builds on, although it was copied from
/// elsewhere. Samples are compared all the same.</param>
public sealed record ChangesImport(string Volume, Stream From, bool SameBase);

/// <summary>The result of an image's import.</summary>
/// <param name="Volume">The new volume.</param>
/// <param name="Formats">The formats that were undone, from the outside in.</param>
public sealed record ImportedImage(Contracts.Volume Volume, IReadOnlyList<string> Formats);

/// <summary>The result of applying changes.</summary>
/// <param name="Volume">The volume, at the snapshot that the stream ends with if it names one.</param>
/// <param name="Doubts">A sentence for each thing that could not be compared with the source.</param>
public sealed record ImportedChanges(Contracts.Volume Volume, IReadOnlyList<string> Doubts);
