namespace Storage.Osd;

/// <summary>How often a primary began what an operator's flags can forbid.</summary>
public record struct Beginnings
{
    /// <summary>Objects that members lacked and no client waited for.</summary>
    public long Recoveries { get; internal set; }

    /// <summary>Objects copied to OSDs that are being filled.</summary>
    public long Backfills { get; internal set; }

    /// <summary>Writes of clients.</summary>
    public long ClientWrites { get; internal set; }

    /// <summary>Scrubs that nobody had asked for, but for deep ones.</summary>
    public long Scrubs { get; internal set; }

    /// <summary>Deep scrubs that nobody had asked for.</summary>
    public long DeepScrubs { get; internal set; }
}
