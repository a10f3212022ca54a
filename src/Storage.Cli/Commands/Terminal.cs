using System.Text;
using Spectre.Console;

namespace Storage.Cli.Commands;

/// <summary>Consoles and tables as all verbs use them.</summary>
internal static class Terminal
{
    /// <summary>Lines are never cut or wrapped where a program reads them.</summary>
    private const int WidthForPrograms = 4000;

    public static IAnsiConsole Create(TextWriter writer, bool redirected)
    {
        IAnsiConsole console = AnsiConsole.Create(
            new AnsiConsoleSettings
            {
                Out = new AnsiConsoleOutput(writer),
                Ansi = redirected ? AnsiSupport.No : AnsiSupport.Detect,
                ColorSystem = redirected ? ColorSystemSupport.NoColors : ColorSystemSupport.Detect,
                Interactive = redirected ? InteractionSupport.No : InteractionSupport.Detect,
            }
        );
        if (redirected)
        {
            console.Profile.Width = WidthForPrograms;
        }

        return console;
    }

    /// <summary>A table without lines; columns whose name begins with '>' are aligned to the right, those with '~' give
    /// way in a narrow terminal.</summary>
    public static Table Table(params string[] columns)
    {
        var table = new Table { Border = TableBorder.None, ShowHeaders = true };
        foreach (string name in columns)
        {
            bool right = name.StartsWith('>');
            var column = new TableColumn(new Text(name.TrimStart('>', '~'), new Style(decoration: Decoration.Bold)))
            {
                NoWrap = !name.StartsWith('~'),
                Padding = new Padding(0, 0, 2, 0),
                Alignment = right ? Justify.Right : Justify.Left,
            };
            table.AddColumn(column);
        }

        return table;
    }

    /// <summary>Adds a row of plain text.</summary>
    public static Table Row(this Table table, params object[] cells) =>
        table.AddRow(
            cells.Select(cell =>
                cell as Spectre.Console.Rendering.IRenderable ?? new Text(FormattableString.Invariant($"{cell}"))
            )
        );

    /// <summary>Prints a page again and again, until interrupted. The old text is written over, so that nothing
    /// flickers.</summary>
    /// <param name="run">Whose standard output it is: a terminal.</param>
    /// <param name="interval">Between two pages.</param>
    /// <param name="print">Prints a page.</param>
    /// <param name="cancellation">Ends it.</param>
    public static async Task RedrawAsync(
        Invocation run,
        TimeSpan interval,
        Func<IAnsiConsole, Task> print,
        CancellationToken cancellation
    )
    {
        Console.Write("\u001b[2J");
        while (true)
        {
            using var text = new StringWriter();
            IAnsiConsole page = Create(text, redirected: false);
            page.Profile.Width = run.Out.Profile.Width;
            await print(page).ConfigureAwait(false);
            page.WriteLine();
            page.WriteLine($"{TimeProvider.System.GetLocalNow():HH:mm:ss}   (Ctrl-C ends)");
            Console.Write(
                "\u001b[H" + text.ToString().Replace("\n", "\u001b[K\n", StringComparison.Ordinal) + "\u001b[J"
            );
            await Task.Delay(interval, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Asks the person at the terminal, and waits for Enter. Ctrl-D gives an empty answer.</summary>
    /// <param name="prompt">Goes to standard error.</param>
    /// <param name="echoes">Whether what is typed is shown.</param>
    public static string Ask(string prompt, bool echoes)
    {
        Console.Error.Write(prompt);
        var text = new StringBuilder();
        while (Console.ReadKey(intercept: true) is { Key: not ConsoleKey.Enter } key)
        {
            if (key.KeyChar == '\x04')
            {
                text.Clear();
                break;
            }

            if (key.Key == ConsoleKey.Backspace && text.Length > 0)
            {
                text.Length--;
                Console.Error.Write(echoes ? "\b \b" : "");
            }
            else if (!char.IsControl(key.KeyChar))
            {
                text.Append(key.KeyChar);
                Console.Error.Write(echoes ? key.KeyChar.ToString() : "");
            }
        }

        Console.Error.WriteLine();
        return text.ToString();
    }

    /// <summary>Text in the colour of its meaning.</summary>
    public static Text Colored(string text, bool good) => new(text, new Style(good ? Color.Green : Color.Red));
}
