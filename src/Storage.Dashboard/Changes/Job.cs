using System.Security.Cryptography;

namespace Storage.Dashboard;

/// <summary>A command that an operator has asked for, and what it has printed. Safe for concurrent use.</summary>
/// <param name="User">Who; nobody else sees it, for it may print a secret.</param>
/// <param name="Change">What.</param>
/// <param name="Back">The page that shows it.</param>
internal sealed record Job(Visitor User, Change Change, string Back)
{
    private const int LongestOutput = 16 << 10;

    private readonly Lock _lock = new();

    public string Id { get; } = RandomNumberGenerator.GetHexString(16, lowercase: true);

    /// <summary>Whether it succeeded.</summary>
    public Task<bool> Ended { get; set; } = Task.FromResult(false);

    /// <summary>Its last lines.</summary>
    public string Output { get; private set; } = "";

    public void Print(string line)
    {
        lock (_lock)
        {
            Output = $"{Output[Math.Max(0, Output.Length - LongestOutput)..]}{line.TrimEnd()}\n";
        }
    }
}
