using System.Reflection;
using System.Text;
using System.Text.RegularExpressions;
using Google.Protobuf.Reflection;

namespace Storage.Api.Description;

/// <summary>The text of the API's .proto files. The compiled descriptors lack their comments, so those are read from
/// here.</summary>
internal static partial class ProtoSources
{
    /// <summary>Each file's bytes, by its name.</summary>
    public static IReadOnlyDictionary<string, byte[]> All { get; } = Read(typeof(Contracts.Volume).Assembly);

    private static Dictionary<string, string> Comments => field ??= ReadComments();

    /// <summary>The comment above a service, method, message, enum or field; empty if it has none.</summary>
    public static string CommentOf(IDescriptor declared) =>
        Comments.GetValueOrDefault(declared.FullName[(declared.File.Package.Length + 1)..], "");

    private static Dictionary<string, byte[]> Read(Assembly contracts)
    {
        var files = new Dictionary<string, byte[]>();
        foreach (FileDescriptor file in ApiContract.Files)
        {
            using Stream? source = contracts.GetManifestResourceStream(file.Name);
            if (source is not null)
            {
                source.ReadExactly(files[file.Name] = new byte[source.Length]);
            }
        }

        return files;
    }

    // Our files have one declaration on a line, and indent by two spaces; a test holds them to that.
    private static Dictionary<string, string> ReadComments()
    {
        var comments = new Dictionary<string, string>();
        var scopes = new Stack<(int Indent, string Name)>();
        var pending = new List<string>();
        foreach (string line in All.Values.SelectMany(source => Encoding.UTF8.GetString(source).Split('\n')))
        {
            string text = line.TrimStart();
            if (text.StartsWith("//", StringComparison.Ordinal))
            {
                pending.Add(text[2..].Trim());
                continue;
            }

            if (Declaration().Match(text) is { Success: true } declaration)
            {
                int indent = line.Length - text.Length;
                while (scopes.TryPeek(out (int Indent, string Name) scope) && scope.Indent >= indent)
                {
                    scopes.Pop();
                }

                string name = (scopes.Count > 0 ? scopes.Peek().Name + "." : "") + declaration.Groups["name"].Value;
                comments[name] = string.Join(' ', [.. pending, declaration.Groups["behind"].Value]).Trim();
                scopes.Push((indent, name));
            }

            pending.Clear();
        }

        return comments;
    }

    [GeneratedRegex(
        @"^((service|message|enum|rpc) (?<name>\w+)|(?!option ).*?(?<name>\w+) = \d+.*?;)(\s*//(?<behind>.*))?"
    )]
    private static partial Regex Declaration();
}
