using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>The checkout that these tests were built from.</summary>
internal static class Repository
{
    private static readonly string[] s_generated = ["bin", "obj", "out", "artifacts", ".git", "node_modules"];

    internal static string Root => Checkout.Root;

    internal static string Read(string path) => File.ReadAllText(Path.Combine(Root, path));

    /// <summary>The files whose names end in one of the given ways, as paths below the root; nothing that a build
    /// makes.</summary>
    internal static IEnumerable<string> Files(params string[] endings) => Files(Root, endings);

    /// <summary>Files of the shell and of Python, whose names mostly have no ending.</summary>
    internal static IEnumerable<string> Scripts() =>
        Files("").Where(file => Path.GetExtension(file) is ".py" or ".sh" or "" && StartsAsScript(file));

    /// <summary>Fails with all of them, a line each, unless there are none.</summary>
    internal static void ExpectNone(IEnumerable<string> faults)
    {
        string[] all = [.. faults];
        Assert.True(all.Length == 0, string.Join('\n', all));
    }

    private static bool StartsAsScript(string path)
    {
        using FileStream file = File.OpenRead(Path.Combine(Root, path));
        return file.ReadByte() == '#' && file.ReadByte() == '!';
    }

    private static IEnumerable<string> Files(string folder, string[] endings) =>
        Directory
            .EnumerateFiles(folder)
            .Where(file => endings.Any(file.EndsWith))
            .Select(file => Path.GetRelativePath(Root, file))
            .Concat(
                Directory
                    .EnumerateDirectories(folder)
                    .Where(inner => !s_generated.Contains(Path.GetFileName(inner)))
                    .SelectMany(inner => Files(inner, endings))
            );
}
