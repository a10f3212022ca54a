namespace Storage.Cluster;

/// <summary>Declares the health codes that the manual lists under one heading.</summary>
internal sealed class HealthCodeGroup(string heading)
{
    private readonly List<HealthCode> _codes = [];

    /// <summary>The codes in the order of their declarations.</summary>
    internal IReadOnlyList<HealthCode> Codes => _codes;

    internal HealthCode Warning(string name, string meaning, string remedy) =>
        Declare(new HealthCode(name, heading, HealthLevel.Warn, meaning, remedy));

    internal HealthCode Error(string name, string meaning, string remedy) =>
        Declare(new HealthCode(name, heading, HealthLevel.Error, meaning, remedy));

    private HealthCode Declare(HealthCode code)
    {
        _codes.Add(code);
        return code;
    }
}
