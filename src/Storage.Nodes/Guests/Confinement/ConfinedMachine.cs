using System.Text;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.Nodes.Guests;

/// <summary>The files and the tools of a machine's protections.</summary>
/// <param name="root">The folder that stands for <c>/</c>.</param>
/// <param name="run">Runs a program and returns its output; throws an <see cref="OperatorException"/> if it fails.
/// </param>
internal sealed class ConfinedMachine(string root, Func<string, string[], string> run)
{
    public string PathOf(string path) => Path.Join(root.TrimEnd('/'), path);

    public bool Has(string path) => Path.Exists(PathOf(path));

    /// <summary>A file's text; empty if there is none that this user may see.</summary>
    public string Read(string path) => File.Exists(PathOf(path)) ? UserText.ReadText(PathOf(path)) : "";

    public void Write(string path, string text)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(PathOf(path))!);
        WholeFile.Publish(PathOf(path), Encoding.UTF8.GetBytes(text));
    }

    public void Move(string path, string to) => File.Move(PathOf(path), PathOf(to), overwrite: true);

    public void Delete(string path) => File.Delete(PathOf(path));

    /// <summary>The paths of the files in a folder, which may be missing, that match a pattern with <c>*</c>.</summary>
    public IEnumerable<string> List(string folder, string pattern) =>
        Directory.Exists(PathOf(folder))
            ? Directory
                .GetFiles(PathOf(folder), pattern)
                .Select(file => Path.Combine(folder, Path.GetFileName(file)))
                .Order(StringComparer.Ordinal)
            : [];

    public string Run(string program, params string[] arguments) => run(program, arguments);
}
