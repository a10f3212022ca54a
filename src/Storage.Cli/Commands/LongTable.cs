using System.Text;
using Spectre.Console;

namespace Storage.Cli.Commands;

/// <summary>A table of plain text that may have many thousands of rows. Laying out so many for a terminal takes
/// seconds, so a long one is printed with padded columns and no style.</summary>
/// <param name="columns">As for <see cref="Terminal.Table"/>.</param>
internal sealed class LongTable(params string[] columns)
{
    private const int MostStyledRows = 200;
    private const int Gap = 2;

    private readonly List<string[]> _rows = [];

    /// <summary>Whether the last column has long texts, to whose length no other line may be padded.</summary>
    public bool IsPlain { get; init; }

    /// <summary>Adds a row with a cell for each column.</summary>
    public void Row(params object[] cells) =>
        _rows.Add(Array.ConvertAll(cells, cell => cell as string ?? FormattableString.Invariant($"{cell}")));

    public void Print(IAnsiConsole console)
    {
        if (_rows.Count <= MostStyledRows && !IsPlain)
        {
            Table table = Terminal.Table(columns);
            _rows.ForEach(row => table.Row([.. row]));
            console.Write(table);
            return;
        }

        string[][] lines = [Array.ConvertAll(columns, name => name.TrimStart('>', '~')), .. _rows];
        int[] widths = [.. columns.Select((_, i) => lines.Max(line => line[i].Length))];
        var text = new StringBuilder();
        foreach (string[] line in lines)
        {
            for (int i = 0; i < columns.Length; i++)
            {
                int room = widths[i] - line[i].Length,
                    before = columns[i].StartsWith('>') ? room : 0;
                text.Append(' ', before).Append(line[i]).Append(' ', i + 1 < columns.Length ? room - before + Gap : 0);
            }

            text.Append('\n');
        }

        console.Profile.Out.Writer.Write(text.ToString());
    }
}
