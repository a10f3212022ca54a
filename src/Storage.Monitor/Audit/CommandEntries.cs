using Storage.Rpc.Admin;

namespace Storage.Monitor.Audit;

/// <summary>Shows the entries of one command as one. Nothing that the monitors have seen is dropped, since the words
/// and the result are only what the command says of itself.</summary>
internal static class CommandEntries
{
    /// <summary>The command's own entry with all others as its calls. It has the number of the newest of them, so a
    /// caller cannot bury a change under the id of an old command.</summary>
    /// <param name="parts">The entries of one identity and command id, oldest first; at least one.</param>
    public static AuditEntry Fold(IReadOnlyList<AuditEntry> parts)
    {
        AuditEntry last = parts[^1];
        AuditEntry? reported = parts.LastOrDefault(part => part.Reporter.Length > 0);
        AuditEntry whole = reported?.Clone() ?? Unreported(last, parts);
        whole.Sequence = last.Sequence;
        whole.From = whole.From.Length > 0 ? whole.From : parts[0].From; // a report may come by a Unix socket
        whole.Calls.AddRange(parts.Where(part => !ReferenceEquals(part, reported)));
        return whole;
    }

    private static AuditEntry Unreported(AuditEntry last, IReadOnlyList<AuditEntry> parts)
    {
        // An identity that was withdrawn cannot report its end either.
        bool isRefused = parts.All(part => part.Result == AuditResults.Refused);
        return new AuditEntry
        {
            TimeUnixMs = last.TimeUnixMs,
            Who = last.Who,
            Login = last.Login,
            From = last.From,
            Face = AuditText.CommandFace,
            Action = last.Command,
            Result = isRefused ? AuditResults.Refused : AuditResults.Unfinished,
            Reason = isRefused ? last.Reason : "it still runs, or has not reported its end",
            CommandId = last.CommandId,
        };
    }
}
