namespace Storage.Files;

/// <summary>Counts problems, and keeps the first ones.</summary>
internal sealed class ProblemList
{
    private const int MostKept = 1000;

    public List<string> First { get; } = [];

    public long Count { get; private set; }

    public void Add(string problem)
    {
        if (Count++ < MostKept)
        {
            First.Add(problem);
        }
    }

    public void Expect(bool holds, Func<string> problem)
    {
        if (!holds)
        {
            Add(problem());
        }
    }
}
