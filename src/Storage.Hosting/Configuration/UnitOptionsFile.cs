using System.Text;
using Storage.Coding;

namespace Storage.Hosting.Configuration;

/// <summary><c>storage.conf</c>, with the options of a node's daemons. It is systemd that reads it, and systemd passes
/// over what it does not understand.</summary>
public static class UnitOptionsFile
{
    private const string Name = "storage.conf";
    private const int Longest = 1 << 20;

    /// <summary>Says which options have no effect because of how the file was saved, and how to mend that.</summary>
    /// <param name="folder">The node's folder.</param>
    /// <returns>Null if there are none, or if this user may not read the file.</returns>
    public static string? FindFault(string folder)
    {
        string path = NodeFile.OperatorsFile(folder, Name);
        byte[] saved;
        try
        {
            saved = File.Exists(path) ? UserText.ReadFile(path, Longest) : [];
        }
        catch (UnauthorizedAccessException)
        {
            return null; // systemd reads it as root
        }
        catch (IOException e)
        {
            return e.Message;
        }

        ReadOnlySpan<byte> text = UserText.ToUtf8(saved).Span;
        string first = Encoding.UTF8.GetString(text).Split('\n')[0].Trim();
        return text.SequenceEqual(saved) ? null
            : !saved.AsSpan().StartsWith(Encoding.UTF8.Preamble)
                ? $"{path} is saved as UTF-16, so systemd gives the daemons none of its options: save it as UTF-8 "
                    + "without a byte-order mark, and restart them"
            : first is [] or ['#' or ';', ..] ? null
            : $"{path} begins with a byte-order mark, so systemd ignores its first line ({first.Split('=')[0]}): put "
                + "an empty line before that one, and restart the daemons";
    }
}
