namespace Storage.Cluster;

/// <summary>How bad a check is.</summary>
public enum HealthLevel
{
    /// <summary>All is well.</summary>
    Ok = 1,

    /// <summary>Something wants attention; data and service are there.</summary>
    Warn = 2,

    /// <summary>Data or service is in danger or missing.</summary>
    Error = 3,
}

/// <summary>A kind of problem that the monitors report. <see cref="HealthCodes"/> declares all of them.</summary>
public sealed class HealthCode : Declaration
{
    internal HealthCode(string name, string group, HealthLevel level, string meaning, string remedy)
        : base(name, meaning) => (Group, Level, Remedy) = (group, level, new ManualText(remedy));

    /// <summary>The heading under which the manual lists it.</summary>
    public string Group { get; }

    /// <summary>How bad it usually is. A check may raise it as an error where its meaning says so.</summary>
    public HealthLevel Level { get; }

    /// <summary>What to do in general. A raised check adds the advice that fits its own case.</summary>
    public ManualText Remedy { get; }

    /// <summary>Its entry in the manual, and then the pages that its texts link to, below the manual's folder.
    /// </summary>
    public IEnumerable<string> Pages => Meaning.Links.Concat(Remedy.Links).Prepend(EntryOf(Name)).Distinct();

    /// <summary>Where the manual explains the code of a name, below the manual's folder.</summary>
    public static string EntryOf(string name) => $"reference/health.md#{name.ToLowerInvariant()}";
}
