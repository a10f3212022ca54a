using System.CommandLine;
using Storage.Cli.Commands;
using Storage.Faults.Incidents;
using Storage.Hosting.Incidents;

namespace Storage.Cli.Faults;

/// <summary><c>incident save</c> and <c>incident show</c>.</summary>
internal static class IncidentCommands
{
    private const int LongestShortLine = 300;

    public static Command Build() =>
        StorageCommand.Group(
            "incident",
            "What the daemons' flight recorders have kept of the last minutes.",
            Save(),
            Show()
        );

    private static Verb Save()
    {
        var verb = new Verb(
            "save",
            "Gathers all daemons' flight records and logs, the map and the settings into one file. Needs no quorum.",
            "storage incident save outage.incident",
            "storage incident save --since 2h --no-logs"
        );
        var file = verb.Argument<string?>(
            "FILE",
            "The file to write. Default: storage-TIME.incident in this folder.",
            ArgumentArity.ZeroOrOne
        );
        var since = verb.Option<string>(
            "--since",
            "How far back the incident goes, from 1s to 7d.",
            "TIME",
            byDefault: _ => "30m"
        );
        var noLogs = verb.Option<bool>(
            "--no-logs",
            "Leave the logs out. They may name volumes, buckets, objects and identities."
        );
        return verb.Does(
            async (run, cancellation) =>
            {
                TimeSpan period = Durations.Parse(
                    run.Get(since)!,
                    TimeSpan.FromSeconds(1),
                    TimeSpan.FromDays(7),
                    warn: ServiceCalls.Warn
                );
                string path = run.Get(file) ?? $"storage-{DateTime.UtcNow:yyyyMMdd'T'HHmmss}.incident";
                Incident incident = await new IncidentCollector(run.Cluster, period, !run.Get(noLogs)).CollectAsync(
                    cancellation
                );
                byte[] bytes = IncidentFile.Encode(incident);
                UserOutputStream.WriteAll(path, bytes, ownerOnly: true);
                var saved = new SavedIncident
                {
                    File = path,
                    Bytes = bytes.Length,
                    Daemons = { incident.Recorded.Select(daemon => daemon.Name) },
                    Missing = { incident.Header.Missing },
                };
                string[] lines =
                [
                    $"saved the records of {saved.Daemons.Count} daemons in {path}",
                    .. saved.Missing.Select(what => $"missing: {Plain(what)}"),
                    $"'storage incident show {path}' tells what happened",
                ];
                run.Print(saved, string.Join('\n', lines));
            }
        );
    }

    private static Verb Show()
    {
        var verb = new Verb(
            "show",
            "Tells what happened in an incident, in order of time, and which faults that points to.",
            "storage incident show outage.incident",
            "storage incident show outage.incident --all --json"
        );
        var file = verb.Argument<string>("FILE", "A file of 'incident save'.");
        var all = verb.Option<bool>(
            "--all",
            "Every record and log line: also the load, each PG, and lines that are no warnings."
        );
        return verb.Does(
            (run, _) =>
            {
                IncidentStory story = StoryTeller.Tell(IncidentFile.Load(run.Get(file)), run.Get(all));
                int longest = run.Get(all) ? int.MaxValue : LongestShortLine;
                run.Print(story, run.Json ? "" : string.Join('\n', Lines(story).Select(line => Plain(line, longest))));
                return Task.CompletedTask;
            }
        );
    }

    private static IEnumerable<string> Lines(IncidentStory story)
    {
        DateTime saved = TimeOf(story.SavedUnixUs);
        yield return $"cluster {story.Fsid}, saved {saved:yyyy-MM-dd HH:mm:ss} UTC by {story.Build}";
        yield return $"records of {story.Daemons.Count} daemons; health: "
            + string.Join(' ', story.Health.DefaultIfEmpty("unknown"));
        foreach (string what in story.Missing)
        {
            yield return $"missing: {what}";
        }

        DateTime? day = null;
        int width = story
            .Daemons.Concat(story.Faults.Select(fault => fault.Subject))
            .Append("cluster")
            .Max(name => name.Length);
        foreach (StoryEvent one in story.Events)
        {
            DateTime time = TimeOf(one.UnixUs);
            if (time.Date != day)
            {
                day = time.Date;
                yield return "";
                yield return $"{time:yyyy-MM-dd} (UTC)";
            }

            string text = one.Kind == "log" ? $"log: {one.Text}" : one.Text;
            yield return $"{time:HH:mm:ss.fff}  {one.Daemon.PadRight(width)}  {text}";
        }

        yield return "";
        yield return story.Faults.Count == 0 ? "The records point to no fault." : "The records point to these faults:";
        foreach (StoryFault fault in story.Faults)
        {
            yield return $"{TimeOf(fault.UnixUs):HH:mm:ss.fff}  {fault.Subject.PadRight(width)}  "
                + (fault.Kind == StoryTeller.PowerCutKind ? "lost power" : fault.Kind)
                + (fault.Peer.Length > 0 ? $" towards {fault.Peer}" : "")
                + $" for {fault.Seconds:0.0} s{(fault.Lasts ? " so far" : "")}"
                + (fault.Daemons.Count > 0 ? $" ({string.Join(", ", fault.Daemons)})" : "");
        }
    }

    private static DateTime TimeOf(long unixMicroseconds) =>
        DateTime.UnixEpoch.AddTicks(unixMicroseconds * TimeSpan.TicksPerMicrosecond);

    // The file may come from anybody, and a terminal obeys control characters.
    private static string Plain(string line, int longest = int.MaxValue) =>
        string.Concat(line.Take(longest).Select(c => char.IsControl(c) ? ' ' : c))
        + (line.Length > longest ? " ..." : "");
}
