using System.Text.RegularExpressions;
using Grpc.Core;
using Storage.Rpc.Admin;

namespace Storage.Faults.Running;

/// <summary>Collects the first lines of health while faults last, as an operator would have read them.</summary>
internal sealed class HeadlineWatch(AdminClient admin)
{
    /// <summary>Stands for the first line while no monitor answers.</summary>
    public const string NoAnswer = "the monitors do not answer";

    private const int MostKept = 100;
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_oneAnswer = TimeSpan.FromSeconds(2);

    private readonly List<string> _seen = [];

    /// <summary>The lines in the order in which they first came; of those that differ only in figures, the first.
    /// </summary>
    public IReadOnlyList<string> Seen => _seen;

    /// <summary>Reads what a scenario expects.</summary>
    /// <param name="pattern">See <see cref="Scenarios.ExpectationFile.Headline"/>.</param>
    /// <param name="targets">The daemons that faults have hit.</param>
    public static Regex Compile(string pattern, IEnumerable<string> targets)
    {
        string any = $"(?:{string.Join('|', targets.Select(Regex.Escape))})";
        return new Regex(
            $"^(?:{pattern.Replace("TARGET", any, StringComparison.Ordinal)})",
            RegexOptions.NonBacktracking
        );
    }

    /// <summary>Whether health has said what a scenario expects.</summary>
    public bool HasSeen(string pattern, IEnumerable<string> targets) =>
        pattern.Length == 0 ? _seen.Count == 0 : _seen.Exists(Compile(pattern, targets).IsMatch);

    /// <summary>Asks the monitors until some work has ended.</summary>
    public async Task FollowAsync(Task work)
    {
        while (!work.IsCompleted)
        {
            if (
                await AskAsync() is [_, ..] line
                && _seen.Count < MostKept
                && !_seen.Exists(old => GistOf(old) == GistOf(line))
            )
            {
                _seen.Add(line);
            }

            await Task.WhenAny(work, Task.Delay(s_poll));
        }
    }

    // A number that begins a word is a count or a time, and any other is part of a name.
    private static string GistOf(string line) =>
        string.Join(' ', line.Split(' ').Where(word => word is not [>= '0' and <= '9', ..]));

    private async Task<string> AskAsync()
    {
        using var patience = new CancellationTokenSource(s_oneAnswer);
        try
        {
            return (await admin.HealthAsync(new HealthRequest(), cancellationToken: patience.Token)).Headline;
        }
        catch (Exception e) when (e is RpcException or OperationCanceledException)
        {
            return NoAnswer;
        }
    }
}
