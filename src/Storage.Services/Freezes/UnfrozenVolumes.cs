using Storage.Contracts;

namespace Storage.Services;

/// <summary>Counts the volumes of a job or run whose freezes have failed.</summary>
internal sealed class UnfrozenVolumes
{
    /// <summary>How many there are.</summary>
    public int Count { get; set; }

    /// <summary>The first one's name and reason.</summary>
    public string First { get; set; } = "";

    /// <summary>One sentence for all; null if there is none.</summary>
    public string? Summary =>
        Count switch
        {
            0 => null,
            1 => First,
            _ => $"{First} (and {Count - 1} more volumes)",
        };

    /// <summary>Counts a volume if its freeze has failed.</summary>
    public void Note(string volume, FreezeResult? result)
    {
        if (result?.State == FreezeResults.Failed && Count++ == 0)
        {
            First = $"{volume}: {result.Reason}";
        }
    }
}
