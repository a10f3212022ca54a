using System.Security.Cryptography;
using System.Text;
using Storage.Reactor.Files;

namespace Storage.Observability;

/// <summary>The folder that <c>monitoring export</c> writes to. It may be that of a Prometheus that exists, so only
/// files are replaced that an export has written and nobody has changed since. A hidden file in the folder lists their
/// SHA-256.</summary>
/// <param name="folder">The folder; it is made if it is missing.</param>
public sealed class ExportFolder(string folder)
{
    private const string ListName = ".storage-export";

    // Release 1.3 kept no list. Its other files have not changed since.
    private const string RulesOfRelease13 = "8d82982003bca3e953717b82b691d5490846d4d72472640b9a40bd97d916a125";

    /// <summary>Writes all files, or none if one of them would replace somebody's work.</summary>
    /// <param name="files">Paths below the folder, and their contents.</param>
    /// <param name="force">Replace such files too, and keep a copy of each.</param>
    /// <returns>The paths of those copies.</returns>
    /// <exception cref="IOException">A file is in the way, or cannot be written.</exception>
    public IReadOnlyList<string> Write(IReadOnlyList<(string Name, string Text)> files, bool force)
    {
        string list = Path.Combine(folder, ListName);
        (string Path, byte[] Bytes)[] wanted =
        [
            .. files.Select(file => (Path.Combine(folder, file.Name), Encoding.UTF8.GetBytes(file.Text))),
        ];
        SortedSet<string> own = new(StringComparer.Ordinal) { RulesOfRelease13 };
        own.UnionWith(File.Exists(list) ? File.ReadLines(list) : []);
        own.UnionWith(wanted.Select(file => Convert.ToHexStringLower(SHA256.HashData(file.Bytes))));
        string[] foreign =
        [
            .. wanted.Select(file => file.Path).Where(path => File.Exists(path) && !own.Contains(HashOf(path))),
        ];
        if (foreign.Length > 0 && !force)
        {
            throw new IOException(
                $"nothing was written: the export would replace {string.Join(", ", foreign)}, which it has not written "
                    + "or which was changed since. To add the cluster to a Prometheus that exists, export to another "
                    + "folder, copy the two jobs of its prometheus.yml, and add its alerts.yml to rule_files. Or give "
                    + "--force, which keeps a copy of what it replaces."
            );
        }

        string[] copies = [.. foreign.Select(KeepCopy)];
        Array.ForEach(wanted, file => Directory.CreateDirectory(Path.GetDirectoryName(file.Path)!));

        // The list comes first: after an interruption it knows both the old files and the new ones.
        WholeFile.Replace(list, Encoding.ASCII.GetBytes(string.Join('\n', own) + "\n"));
        Array.ForEach(wanted, file => WholeFile.Replace(file.Path, file.Bytes));
        return copies;
    }

    private static string HashOf(string path)
    {
        using FileStream file = File.OpenRead(path);
        return Convert.ToHexStringLower(SHA256.HashData(file));
    }

    private static string KeepCopy(string path)
    {
        string copy = Enumerable.Range(1, int.MaxValue).Select(n => $"{path}.{n}.bak").First(one => !Path.Exists(one));
        File.Copy(path, copy);
        return copy;
    }
}
