using System.Buffers.Binary;
using Google.Protobuf;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Notifications;

/// <summary>
/// Reads and writes the records by which notifications outlive their leader:
/// <code>
/// receiver/NAME = Receiver
/// sent/NAME     = u64: the last notice that the receiver has taken
/// joined/NAME   = u64: the last notice before the receiver was added
/// open/CAUSE    = Notice: the last one of a cause that has not ended
/// notice/N      = Notice: the newest 200, with N as 20 digits
/// </code>
/// </summary>
/// <param name="Records">The monitors' records.</param>
public sealed record Outbox(MonitorRecords Records)
{
    /// <summary>The name under which the audit log's progress to syslog is kept. No receiver can have it.</summary>
    public const string Syslog = "(syslog)";

    private const int MostNotices = 200;

    /// <summary>All receivers with their secrets, by name.</summary>
    public IEnumerable<Receiver> Receivers => Records.Under("receiver/").Select(Receiver.Parser.ParseFrom);

    /// <summary>The last notice of each cause that has not ended.</summary>
    public IEnumerable<Notice> Open => Records.Under("open/").Select(Notice.Parser.ParseFrom);

    /// <summary>The notices that are kept, oldest first.</summary>
    public IEnumerable<Notice> Notices => Records.Under("notice/").Select(Notice.Parser.ParseFrom);

    /// <summary>The number of the newest notice; 0 before the first.</summary>
    public ulong Last =>
        Records.Under("notice/").LastOrDefault() is { } last ? Notice.Parser.ParseFrom(last).Sequence : 0;

    /// <summary>Null if there is no receiver of the name.</summary>
    public Receiver? Find(string name) =>
        Records.Find("receiver/" + name) is { } found ? Receiver.Parser.ParseFrom(found) : null;

    /// <summary>The number of the last notice that a receiver has taken, or of the last entry that syslog has.
    /// </summary>
    public ulong SentTo(string name) => NumberOf("sent/" + name);

    /// <summary>What a receiver has yet to get, oldest first. Of the time before it was added, and before the
    /// oldest notice that is kept, these are the causes that have not ended.</summary>
    /// <param name="receiver">The receiver.</param>
    /// <param name="sent">The last notice that it has taken.</param>
    public IEnumerable<Notice> DueFor(Receiver receiver, ulong sent)
    {
        ulong joined = Math.Max(NumberOf("joined/" + receiver.Name), Math.Max(Last, MostNotices) - MostNotices);
        return receiver.Kind == ReceiverRules.Heartbeat
            ? []
            : Open.Where(notice => notice.Sequence <= joined)
                .Concat(Notices.Where(notice => notice.Sequence > joined))
                .Where(notice => notice.Sequence > sent && ReceiverRules.Wants(receiver, notice))
                .OrderBy(notice => notice.Sequence);
    }

    /// <summary>The change by which the monitors remember how far a receiver has been served.</summary>
    public static MapChange NoteSent(string name, ulong sequence) =>
        new(
            (draft, _) =>
            {
                var outbox = new Outbox(draft.Private.Records);
                if (outbox.SentTo(name) >= sequence || (name != Syslog && outbox.Find(name) is null))
                {
                    return Verdict.NoChange;
                }

                SetNumber(draft, "sent/" + name, sequence);
                return Verdict.Drafted;
            }
        );

    /// <summary>The change that puts in the cluster's log that a receiver will not get a notice.</summary>
    public static MapChange NoteGivenUp(string name, Notice notice, string reason) =>
        new(
            (draft, _) =>
            {
                draft.Log(
                    EventLevel.Warn,
                    draft.Author,
                    $"receiver {name} has taken later messages, but not the one about {notice.Cause.Id}, which is "
                        + $"given up: {reason}"
                );
                return Verdict.Drafted;
            }
        );

    /// <summary>Adds or changes a receiver.</summary>
    internal static void Set(MapDraft draft, Receiver receiver)
    {
        var outbox = new Outbox(draft.Private.Records);
        if (outbox.Find(receiver.Name) is null or { Kind: ReceiverRules.Heartbeat })
        {
            SetNumber(draft, "joined/" + receiver.Name, outbox.Last);
        }

        draft.Private.Set("receiver/" + receiver.Name, receiver.ToByteArray());
    }

    /// <summary>Removes a receiver. Without any, open causes are forgotten, so that the next one is told of them.
    /// </summary>
    internal static void Remove(MapDraft draft, string name)
    {
        draft.Private.Set("receiver/" + name, null);
        draft.Private.Set("sent/" + name, null);
        draft.Private.Set("joined/" + name, null);
        var outbox = new Outbox(draft.Private.Records);
        foreach (Notice open in outbox.Receivers.Any() ? [] : outbox.Open)
        {
            draft.Private.Set("open/" + open.Cause.Id, null);
        }
    }

    /// <summary>Numbers a notice and keeps it, which opens or closes its cause.</summary>
    internal static void Post(MapDraft draft, Notice notice)
    {
        ulong sequence = new Outbox(draft.Private.Records).Last + 1;
        byte[] bytes = new Notice(notice) { Sequence = sequence, TimeUnixMs = draft.UnixMilliseconds }.ToByteArray();
        draft.Private.Set(KeyOf(sequence), bytes);
        draft.Private.Set(
            "open/" + notice.Cause.Id,
            notice.Kind is NoticeKind.Ended or NoticeKind.Replaced ? null : bytes
        );
        if (sequence > MostNotices)
        {
            draft.Private.Set(KeyOf(sequence - MostNotices), null);
        }
    }

    /// <summary>Changes what is remembered of an open cause, and tells nobody.</summary>
    internal static void Amend(MapDraft draft, Notice open) =>
        draft.Private.Set("open/" + open.Cause.Id, open.ToByteArray());

    private static string KeyOf(ulong sequence) => FormattableString.Invariant($"notice/{sequence:D20}");

    private static void SetNumber(MapDraft draft, string record, ulong sequence)
    {
        var bytes = new byte[8];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, sequence);
        draft.Private.Set(record, bytes);
    }

    private ulong NumberOf(string record) =>
        Records.Find(record) is { } bytes ? BinaryPrimitives.ReadUInt64LittleEndian(bytes) : 0;
}
