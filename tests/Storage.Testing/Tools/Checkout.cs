using System.Runtime.CompilerServices;

namespace Storage.Tests.Kit.Tools;

/// <summary>The checkout that the tests were built from.</summary>
internal static class Checkout
{
    public static string Root { get; } = Find();

    /// <summary>The full name of a file or folder, which is given from the root.</summary>
    public static string PathOf(string path) => Path.Combine(Root, path);

    private static string Find([CallerFilePath] string source = "") =>
        Path.GetFullPath(Path.Combine(Path.GetDirectoryName(source)!, "../../.."));
}
