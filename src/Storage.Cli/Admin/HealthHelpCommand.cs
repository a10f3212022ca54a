using System.CommandLine;
using Spectre.Console;
using Storage.Cli.Commands;
using Storage.Cluster;
using Storage.Nodes.Results;

namespace Storage.Cli.Admin;

/// <summary><c>health explain</c>: explains health codes from their declarations, so it needs no cluster.</summary>
internal static class HealthHelpCommand
{
    public static Verb Build()
    {
        var verb = new Verb(
            "explain",
            "What health codes mean, and what to do about one.",
            "storage health explain",
            "storage health explain OSD_DOWN"
        );
        var code = verb.Argument<string>("CODE", "A check's code; default all.", byDefault: _ => "");
        return verb.Does(
            (run, _) =>
            {
                ExplainedHealthCode[] rows = Explain(run.Get(code));
                run.Print(rows, console => Print(console, rows));
                return Task.CompletedTask;
            }
        );
    }

    /// <summary>Explains the code of a name, which may be in lower case; all codes if the name is empty.</summary>
    /// <exception cref="OperatorException">There is no such code.</exception>
    internal static ExplainedHealthCode[] Explain(string name)
    {
        name = name.ToUpperInvariant();
        return name.Length == 0
            ? [.. HealthCodes.All.Select(Explain)]
            : [Explain(HealthCodes.Find(name) ?? throw new OperatorException(HealthCodes.Judge(name)!))];
    }

    private static ExplainedHealthCode Explain(HealthCode code) =>
        new()
        {
            Code = code.Name,
            Group = code.Group,
            Severity = code.Level == HealthLevel.Error ? "HEALTH_ERR" : "HEALTH_WARN",
            Meaning = code.Meaning.ToString(),
            Remedy = code.Remedy.ToString(),
            Manual = { code.Pages.Select(page => $"{OperatorCommands.Manual}/{page}") },
        };

    private static void Print(IAnsiConsole console, ExplainedHealthCode[] rows)
    {
        if (rows is [var only])
        {
            console.WriteLine($"{only.Code} ({only.Severity}): {only.Meaning}");
            console.WriteLine($"What to do: {only.Remedy}");
            foreach (string page in only.Manual)
            {
                console.WriteLine($"manual: {page}");
            }

            return;
        }

        Table table = Terminal.Table("CODE", "SEVERITY", "~MEANING");
        foreach (ExplainedHealthCode row in rows)
        {
            table.Row(row.Code, row.Severity, row.Meaning);
        }

        console.Write(table);
    }
}
