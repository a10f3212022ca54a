using Storage.Fuzz.Tests.Input;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>One seeded session: where its input comes from, and what became of it.</summary>
internal sealed class Session(int seed) : IDisposable
{
    /// <summary>The outcome of a request that was carried out.</summary>
    public const string Served = "served";

    private const int LongestDetail = 1800;

    private readonly List<IDisposable> _open = [];

    public int Seed => seed;

    public Extremes Random { get; } = new(seed);

    /// <summary>What was sent last, for reports.</summary>
    public string Step { get; set; } = "";

    public Dictionary<string, int> Outcomes { get; } = [];

    public List<(string Kind, string Detail)> Findings { get; } = [];

    public void Count(string outcome) => Outcomes[outcome] = Outcomes.GetValueOrDefault(outcome) + 1;

    /// <summary>Notes a fault of the product.</summary>
    /// <param name="kind">The same for all instances of one fault.</param>
    /// <param name="detail">What was seen.</param>
    public void Report(string kind, string detail = "") =>
        Findings.Add((kind, $"after: {Shorten(Step, LongestDetail / 3)}\n{Shorten(detail, LongestDetail)}"));

    /// <summary>Leaves a connection open, perhaps in the middle of a request, until the bystander was served.</summary>
    public T Keep<T>(T connection)
        where T : IDisposable
    {
        _open.Add(connection);
        return connection;
    }

    public void Dispose() => _open.ForEach(connection => connection.Dispose());

    private static string Shorten(string text, int longest) =>
        string.Concat(text.Take(longest).Select(c => c is '\n' or (>= ' ' and <= '~') ? c : '?'));
}
