namespace Storage.Coding;

/// <summary>Writes words of commands that a user copies into a POSIX shell.</summary>
public static class ShellWord
{
    /// <summary>The word as it is if no character of it means anything to a shell, and else in single quotes.</summary>
    public static string Quote(string word) =>
        word.Length > 0 && word.All(c => char.IsAsciiLetterOrDigit(c) || "-_./@+=:,".Contains(c))
            ? word
            : $"'{word.Replace("'", @"'\''", StringComparison.Ordinal)}'";
}
