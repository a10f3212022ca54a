namespace Storage.Machine;

/// <summary>Where this process stands towards its terminal.</summary>
public static class JobControl
{
    /// <summary>Whether somebody has typed this command: it leads the terminal's foreground job. The commands of a
    /// script are in that job too, but the script leads it.</summary>
    public static bool WasTyped() => WasTyped("self", ReadStat);

    /// <summary>The same of any process.</summary>
    /// <param name="id">Its folder in <c>/proc</c>.</param>
    /// <param name="statOf">Gives a process's file <c>stat</c>, or null.</param>
    internal static bool WasTyped(string id, Func<string, string?> statOf)
    {
        // The kernel stops a job in the background that reads the terminal.
        if (Parse(statOf(id)) is not { IsInForeground: true } typed)
        {
            return false;
        }

        // sudo stays the parent, and may give its command a terminal of its own, so it counts how sudo was started.
        while (Parse(statOf(typed.Parent)) is { Name: "sudo" } sudo)
        {
            typed = sudo;
        }

        return typed is { IsInForeground: true, IsLeader: true };
    }

    private static string? ReadStat(string id)
    {
        try
        {
            return File.ReadAllText($"/proc/{id}/stat");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // it has ended, or is hidden from this user
        }
    }

    // The fields are: id, (name), state, parent, process group, session, terminal, the terminal's group.
    private static Standing? Parse(string? stat) =>
        stat?.Split(" (", 2) is [var id, var rest]
        && rest.LastIndexOf(") ", StringComparison.Ordinal) is >= 0 and var end
        && rest[(end + 2)..].Split(' ') is [_, var parent, var group, _, _, var foreground, ..]
            ? new Standing(rest[..end], parent, id == group, group == foreground)
            : null;

    private sealed record Standing(string Name, string Parent, bool IsLeader, bool IsInForeground);
}
