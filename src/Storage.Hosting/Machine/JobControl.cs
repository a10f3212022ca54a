namespace Storage.Machine;

/// <summary>Where this process stands towards its terminal.</summary>
public static class JobControl
{
    /// <summary>Whether it is the terminal's foreground job. The kernel stops any other job that reads the
    /// terminal.</summary>
    public static bool IsInForeground() =>
        // After the program's name come: state, parent, process group, session, terminal, the terminal's group.
        File.ReadAllText("/proc/self/stat").Split(") ")[^1].Split(' ')
            is [_, _, var own, _, _, var foreground, ..]
        && own == foreground;
}
