namespace Storage.Reactor.Files;

/// <summary>What a check of the files that a daemon needs for its next start has found, in words for people.</summary>
public sealed class FileFindings
{
    /// <summary>What was damaged, and has been written anew.</summary>
    public List<string> Mended { get; } = [];

    /// <summary>What is still damaged.</summary>
    public List<string> Damaged { get; } = [];

    /// <summary>The damage in one line; empty if there is none.</summary>
    public string Summary =>
        Damaged.Count > 1 ? $"{Damaged[0]} (and {Damaged.Count - 1} more)" : Damaged.FirstOrDefault("");

    /// <summary>Looks for damage, tries to mend what it finds, and looks again.</summary>
    /// <param name="what">Names the file.</param>
    /// <param name="find">Describes the damage, or returns null. A file that cannot be read is damaged too.</param>
    /// <param name="mend">Writes the file anew; null if that is not possible.</param>
    public void Check(string what, Func<string?> find, Action? mend = null)
    {
        if (Try(find) is not { } damage)
        {
            return;
        }

        bool isMended =
            mend is not null
            && Try(() =>
            {
                mend();
                return find();
            })
                is null;
        (isMended ? Mended : Damaged).Add($"{what}: {damage}");
    }

    /// <summary>Checks that the disk has of a small file what the page cache has, and else writes it again.</summary>
    public void CheckAgainstCache(string path) =>
        Check(
            Path.GetFileName(path),
            () =>
                UncachedFile.ReadAll(path).AsSpan().SequenceEqual(ReadCached(path)) ? null : "the disk has changed it",
            () => UncachedFile.RewriteFromCache(path)
        );

    private static byte[] ReadCached(string path)
    {
        using var file = new UncachedFile(path, usesCache: true);
        return file.Read(0, checked((int)file.Length)).ToArray();
    }

    private static string? Try(Func<string?> work)
    {
        try
        {
            return work();
        }
        catch (Exception error)
            when (error is IOException or UnauthorizedAccessException or Wire.MalformedDataException)
        {
            return error.Message;
        }
    }
}
