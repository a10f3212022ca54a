using Storage.Observability;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Monitors;

/// <summary>Decides which notice one receiver gets next. Notices go in their order, but one that the receiver does not
/// take is overtaken. It is given up only after the receiver has taken a later one, so nothing is lost while the
/// receiver takes nothing at all.</summary>
/// <param name="served">Told the number up to which all notices are taken or given up, whenever it grows.</param>
/// <param name="givenUp">Told of a notice that will not be tried again, and why.</param>
internal sealed class ReceiverQueue(Action<ulong> served, Action<Notice, string> givenUp)
{
    // If it is unclear whose fault a failure is: the tries before others may overtake, and before it is given up.
    private const int TriesInOrder = 2;
    private const int MostTries = 20;

    // A receiver that hangs costs its time limit for each.
    private const int FailuresPerRound = 2;

    private Dictionary<ulong, Entry> _entries = [];

    /// <summary>The last number that was given to <c>served</c>, which the monitors may not have stored yet.</summary>
    public ulong Served { get; private set; }

    /// <summary>Makes one round.</summary>
    /// <param name="due">The notices after <see cref="Served"/>, oldest first.</param>
    /// <param name="send">Tries one.</param>
    /// <returns>Why a notice still waits; null if none does.</returns>
    public async Task<string?> ServeAsync(IEnumerable<Notice> due, Func<Notice, Task<DeliveryFailure?>> send)
    {
        Entry[] all = [.. due.Select(notice => _entries.GetValueOrDefault(notice.Sequence) ?? new Entry(notice))];
        _entries = all.ToDictionary(entry => entry.Notice.Sequence);
        List<Entry> waiting = [.. all.Where(entry => !entry.IsDone)];
        for (int failures = 0; waiting.Count > 0 && failures < FailuresPerRound; NoteProgress(all))
        {
            // After a failure the others take turns, so that each is reached however many are refused.
            Entry next = failures == 0 ? waiting[0] : waiting.MinBy(entry => entry.Tries)!;
            waiting.Remove(next);
            if (await send(next.Notice) is not { } failure)
            {
                (next.IsDone, failures) = (true, 0);
                Overtake(all, next);
                waiting.RemoveAll(entry => entry.IsDone);
                continue;
            }

            (next.Failure, next.Tries) = (failure, next.Tries + (failure.Blame == Blame.Receiver ? 0 : 1));
            if (failure.Blame == Blame.Receiver || (failure.Blame == Blame.Unclear && next.Tries < TriesInOrder))
            {
                break;
            }

            if (next.IsOvertaken && (failure.Blame == Blame.Message || next.Tries >= MostTries))
            {
                GiveUp(next, failure.Reason);
            }
            else
            {
                failures++;
            }
        }

        NoteProgress(all);
        return Array.Find(all, entry => entry is { IsDone: false, Failure: not null })?.Failure!.Reason;
    }

    // After its cause's end, the message of a beginning would be a false alarm.
    private void Overtake(Entry[] all, Entry taken)
    {
        foreach (Entry earlier in all.TakeWhile(entry => entry != taken).Where(entry => !entry.IsDone))
        {
            earlier.IsOvertaken = true;
            if (earlier.Notice.Cause.Id == taken.Notice.Cause.Id)
            {
                GiveUp(earlier, earlier.Failure?.Reason ?? "it has taken a newer one about the same cause");
            }
        }
    }

    private void GiveUp(Entry entry, string reason)
    {
        entry.IsDone = true;
        givenUp(entry.Notice, reason);
    }

    private void NoteProgress(Entry[] all)
    {
        if (all.TakeWhile(entry => entry.IsDone).LastOrDefault() is { } last && last.Notice.Sequence > Served)
        {
            served(Served = last.Notice.Sequence);
        }
    }

    private sealed class Entry(Notice notice)
    {
        public Notice Notice => notice;

        public bool IsDone { get; set; }

        public bool IsOvertaken { get; set; }

        /// <summary>The failures that may be this notice's fault.</summary>
        public int Tries { get; set; }

        public DeliveryFailure? Failure { get; set; }
    }
}
