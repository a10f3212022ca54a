namespace Storage.Cluster;

/// <summary>Something that operators know by name, such as a setting or a health code. It is declared once, and the
/// help of commands, the dashboard and a page of the manual's reference are made from that declaration.</summary>
/// <param name="name">As operators write it.</param>
/// <param name="meaning">In the Markdown of a <see cref="ManualText"/>.</param>
public abstract class Declaration(string name, string meaning)
{
    /// <summary>As in <c>osd_max_backfills</c> or <c>OSD_DOWN</c>. Messages and JSON carry this.</summary>
    public string Name => name;

    /// <summary>What it means: one line for a setting, some sentences for a health code.</summary>
    public ManualText Meaning => new(meaning);

    /// <summary>The name.</summary>
    public sealed override string ToString() => name;
}
