using Storage.Rpc.Admin;

namespace Storage.Hosting;

/// <summary>Holds a daemon's entries for the audit log until the monitors have them. No request waits for that. Safe
/// for concurrent use.</summary>
/// <param name="time">The clock.</param>
public sealed class AuditSpool(TimeProvider time)
{
    private const int MostWaiting = 10_000;
    private const int MostSent = 50;
    private const int MostKindsPerAddress = 20;
    private const int MostKinds = 500;
    private static readonly TimeSpan s_window = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Queue<AuditEntry> _waiting = new();

    // The refusals of the present window, each with how often it has come again.
    private readonly Dictionary<AuditEntry, uint> _refusals = [];
    private readonly Dictionary<string, int> _kindsByAddress = [];
    private TaskCompletionSource _work = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _windowBegan;
    private uint _dropped;

    /// <summary>Takes an entry. Refusals and failures cost their callers nothing, so equal ones are counted for a
    /// minute.</summary>
    public void Add(AuditEntry entry)
    {
        AuditEntry clean = AuditText.Clean(entry);
        lock (_lock)
        {
            if (clean.Result == AuditResults.Ok || IsFirstOfItsKind(clean))
            {
                Enqueue(clean);
            }

            _work.TrySetResult();
        }
    }

    /// <summary>Takes a refused login.</summary>
    /// <param name="face">Where, as in <c>iscsi</c>.</param>
    /// <param name="who">Whom the caller has claimed to be; empty if that is not known.</param>
    /// <param name="from">The caller's IP address.</param>
    /// <param name="reason">Why it was refused.</param>
    public void AddRefusedLogin(string face, string who, string from, string reason) =>
        Add(
            new AuditEntry
            {
                Face = face,
                Action = AuditText.Login,
                Who = who,
                From = from,
                Result = AuditResults.Refused,
                Reason = reason,
            }
        );

    /// <summary>Sends entries as they come, and tries once more at the end.</summary>
    /// <param name="send">Returns whether the monitors have taken a report. It must end by itself.</param>
    /// <param name="ending">Ends the task, which then completes normally.</param>
    /// <returns>How many entries were left.</returns>
    public async Task<int> RunAsync(Func<AuditReportRequest, Task<bool>> send, CancellationToken ending)
    {
        while (true)
        {
            bool isLast = ending.IsCancellationRequested;
            (AuditEntry[] next, Task idle) = Peek(isLast, ending);
            bool isTaken = next.Length > 0 && await send(new AuditReportRequest { Entries = { next } });
            lock (_lock)
            {
                for (int i = 0; isTaken && i < next.Length; i++)
                {
                    _waiting.Dequeue();
                }

                if (isLast && !isTaken)
                {
                    return _waiting.Count;
                }
            }

            Task pause =
                isTaken ? Task.CompletedTask
                : next.Length > 0 ? Task.Delay(TimeSpan.FromSeconds(2), time, ending)
                : idle;
            await pause.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private (AuditEntry[] Next, Task Idle) Peek(bool isLast, CancellationToken ending)
    {
        lock (_lock)
        {
            if (isLast || time.GetElapsedTime(_windowBegan) >= s_window)
            {
                EndWindow();
            }

            if (_dropped > 0 && _waiting.Count < MostWaiting)
            {
                Enqueue(
                    new AuditEntry
                    {
                        Face = "daemon",
                        Action = "audit",
                        Result = AuditResults.Failed,
                        Reason = $"{_dropped} entries were lost while the monitors took none",
                    }
                );
                _dropped = 0;
            }

            _work = new(TaskCreationOptions.RunContinuationsAsynchronously);
            return _waiting.Count > 0
                ? ([.. _waiting.Take(MostSent)], Task.CompletedTask)
                : ([], _work.Task.WaitAsync(_refusals.Count > 0 ? s_window : Timeout.InfiniteTimeSpan, time, ending));
        }
    }

    private bool IsFirstOfItsKind(AuditEntry refusal)
    {
        if (_refusals.Count == 0)
        {
            _windowBegan = time.GetTimestamp();
        }

        // One caller must not use up the room for the others.
        int kinds = _kindsByAddress.GetValueOrDefault(refusal.From);
        if (_refusals.Count < MostKinds && kinds < MostKindsPerAddress && _refusals.TryAdd(refusal, 0))
        {
            _kindsByAddress[refusal.From] = kinds + 1;
            return true;
        }

        AuditEntry kind = _refusals.ContainsKey(refusal)
            ? refusal
            : new AuditEntry
            {
                Face = refusal.Face,
                Action = refusal.Action == AuditText.Login ? AuditText.Login : "(several)",
                Who = "(several)",
                From = kinds > 0 ? refusal.From : "",
                Result = refusal.Result,
                Reason = "too many different ones to record each",
            };
        _refusals[kind] = _refusals.GetValueOrDefault(kind) + 1;
        return false;
    }

    private void EndWindow()
    {
        foreach ((AuditEntry refusal, uint repeats) in _refusals.Where(refusal => refusal.Value > 0))
        {
            Enqueue(new AuditEntry(refusal) { Count = repeats });
        }

        _refusals.Clear();
        _kindsByAddress.Clear();
    }

    private void Enqueue(AuditEntry entry)
    {
        if (_waiting.Count < MostWaiting)
        {
            _waiting.Enqueue(
                new AuditEntry(entry)
                {
                    Id = ClientSession.RandomId(),
                    TimeUnixMs = time.GetUtcNow().ToUnixTimeMilliseconds(),
                }
            );
        }
        else
        {
            _dropped++;
        }
    }
}
