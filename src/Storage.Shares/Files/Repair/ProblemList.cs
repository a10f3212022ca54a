namespace Storage.Files;

/// <summary>Counts problems, and keeps the first ones.</summary>
internal sealed class ProblemList
{
    private const int MostKept = 1000;

    private readonly List<(int Index, ulong File, string Problem)> _ofFiles = [];

    public List<string> First { get; } = [];

    public long Count { get; private set; }

    public void Add(string problem)
    {
        if (Count++ < MostKept)
        {
            First.Add(problem);
        }
    }

    /// <summary>Adds a problem whose sentence begins with a file.</summary>
    public void Add(ulong file, string problem)
    {
        if (Count < MostKept)
        {
            _ofFiles.Add((First.Count, file, problem));
        }

        Add($"file {file} {problem}");
    }

    /// <summary>Puts the paths of files into the problems that were kept, and returns those paths.</summary>
    /// <exception cref="ShareDamagedException">The tree cannot be read.</exception>
    public async Task<List<string>> NameFilesAsync(MetadataStore store, CancellationToken cancellation)
    {
        // The search meets the damaged pages again, which are counted already.
        (long count, int kept) = (Count, First.Count);
        Dictionary<ulong, string> paths = await FilePaths.FindAsync(
            store,
            _ofFiles.Select(one => one.File),
            cancellation
        );
        Count = count;
        First.RemoveRange(kept, First.Count - kept);
        foreach ((int index, ulong file, string problem) in _ofFiles.Where(one => paths.ContainsKey(one.File)))
        {
            First[index] = $"file {file} ({paths[file]}) {problem}";
        }

        return [.. paths.Values.Order(StringComparer.Ordinal)];
    }

    public void Expect(bool holds, Func<string> problem)
    {
        if (!holds)
        {
            Add(problem());
        }
    }
}
