using Google.Protobuf;
using Storage.Hosting.Flight;

namespace Storage.Hosting.Incidents;

/// <summary>Where a daemon of this machine has left its evidence. The daemon need not run.</summary>
/// <param name="Folder">Its folder; null if it has none.</param>
/// <param name="ReadLog">Reads the end of its log; null to leave the log out.</param>
public sealed record EvidenceSource(string? Folder, Func<string>? ReadLog)
{
    private const long Second = 1_000_000;

    // The disk that hangs may be the very incident.
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(3);

    /// <summary>The recorder of a daemon that reads its own evidence. It has what the file lacks.</summary>
    public FlightRecorder? Recorder { get; init; }

    /// <summary>Reads what is there from a time on, and lists what it could not read as problems.</summary>
    public async Task<DaemonEvidence> ReadAsync(long sinceUnixMicroseconds, CancellationToken cancellation)
    {
        var evidence = new DaemonEvidence();
        byte[]? file = Folder is null ? null : await TryAsync("its flight records", () => FlightFile.Load(Folder));
        List<FlightRecord> records = FlightFile.Decode(file, out int damaged);
        if (damaged > 0)
        {
            evidence.Problems.Add($"{damaged} of its flight records are damaged");
        }

        if (Recorder is not null)
        {
            records.AddRange([.. Recorder.Recent().Except(records)]);
        }

        evidence.Records = ByteString.CopyFrom(FlightFile.Encode(Select(records, sinceUnixMicroseconds)));
        if (ReadLog is not null && await TryAsync("its log", ReadLog) is { } log)
        {
            evidence.Log.Add(LogExcerpt.Parse(log, sinceUnixMicroseconds));
        }

        return evidence;

        async Task<T?> TryAsync<T>(string what, Func<T> read)
            where T : class
        {
            try
            {
                return await Task.Run(read, cancellation).WaitAsync(s_patience, cancellation);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or TimeoutException)
            {
                evidence.Problems.Add($"{what} cannot be read: {e.Message}");
                return null;
            }
        }
    }

    // A sign of life matters only if nothing of the same life follows it soon. The last record before the time is kept,
    // since it tells whether the daemon was running then.
    private static List<FlightRecord> Select(List<FlightRecord> records, long since) =>
        [
            .. records.Where(
                (record, i) =>
                    i + 1 == records.Count
                    || (
                        records[i + 1] is var next
                        && next.UnixMicroseconds >= since
                        && (
                            record.Kind != FlightKind.Alive
                            || next.Kind == FlightKind.Started
                            || next.UnixMicroseconds - record.UnixMicroseconds > 2 * Second
                        )
                    )
            ),
        ];
}
