using System.Buffers.Binary;
using System.Text;

namespace Storage.Files;

/// <summary>Finds the paths of files by their numbers. Only directories know their parents, so this reads the whole
/// tree. Its memory grows only with the files that are asked for.</summary>
internal static class FilePaths
{
    private const int LongestPath = 1000;

    /// <summary>Adds a name to a path for people, who must not get control characters or endless lines.</summary>
    public static string Below(string path, byte[] name) =>
        (path.Length < LongestPath ? path : "…" + path[^(LongestPath / 2)..])
        + "/"
        + string.Concat(Encoding.UTF8.GetString(name).Select(c => char.IsControl(c) ? '?' : c));

    /// <summary>Finds one path of each file that has a name. A path begins with <c>…</c> if the name of a directory
    /// above is lost.</summary>
    /// <exception cref="ShareDamagedException">The tree cannot be read.</exception>
    public static async Task<Dictionary<ulong, string>> FindAsync(
        MetadataStore store,
        IEnumerable<ulong> files,
        CancellationToken cancellation
    )
    {
        var names = new Dictionary<ulong, (ulong Directory, byte[] Name)>();
        HashSet<ulong> asked = [.. files];
        HashSet<ulong> wanted = [.. asked];
        for (
            List<byte[]> prefixes =
                asked.Count == 0
                    ? []
                    :
                    [
                        [],
                    ];
            prefixes.Count > 0;

        )
        {
            foreach (byte[] prefix in prefixes)
            {
                await foreach ((byte[] key, byte[]? value) in store.ScanAsync(prefix))
                {
                    cancellation.ThrowIfCancellationRequested();
                    if (
                        TreeKeys.KindOf(key) == KeyKind.Name
                        && BinaryPrimitives.TryReadUInt64LittleEndian(value, out ulong file)
                        && file != Inode.RootNumber
                        && wanted.Contains(file)
                    )
                    {
                        names.TryAdd(file, (TreeKeys.OwnerOf(key), TreeKeys.SuffixOf(key).ToArray()));
                    }
                }
            }

            // The next round lists the parents of the directories that this one has led to.
            var parents = new SortedSet<ulong>();
            foreach (ulong directory in names.Values.Select(name => name.Directory).Where(wanted.Add))
            {
                FileResult<Inode?> found = await store.RunAsync<Inode?>(tree => InodeTable.FindStored(tree, directory));
                if (directory != Inode.RootNumber && found.Value is { Parent: var parent })
                {
                    parents.Add(parent);
                }
            }

            prefixes = [.. parents.Select(parent => TreeKeys.Of(parent, KeyKind.Name))];
        }

        return asked
            .Where(file => file == Inode.RootNumber || names.ContainsKey(file))
            .ToDictionary(file => file, PathOf);

        // Damaged directories may lead in a circle.
        string PathOf(ulong file)
        {
            var below = new Stack<byte[]>();
            for (
                ;
                below.Count < names.Count && names.TryGetValue(file, out (ulong Directory, byte[] Name) name);
                file = name.Directory
            )
            {
                below.Push(name.Name);
            }

            return below.Count == 0 ? "/" : below.Aggregate(file == Inode.RootNumber ? "" : "…", Below);
        }
    }
}
