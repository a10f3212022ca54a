using System.Collections.Concurrent;
using Google.Protobuf;
using Storage.Cluster;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Monitors;

/// <summary>Tells receivers that this monitor has no quorum, when clients begin or cease to wait, that it lasts after
/// each day, and that it is over. Raft cannot remember whom it has told, so a file for each receiver does. Safe for
/// concurrent use with different receivers.</summary>
/// <param name="folder">The monitor's folder.</param>
internal sealed class QuorumCalls(string folder)
{
    private readonly ConcurrentDictionary<string, Notice?> _told = new();

    // The receivers that have not taken the end of the last alarm. The next alarm is news to them all the same.
    private readonly ConcurrentDictionary<string, bool> _missedEnd = new();

    /// <summary>Whether a receiver has been told of an alarm, and not of its end.</summary>
    public bool IsOpen(string receiver) => ToldTo(receiver) is not null;

    /// <summary>Sends what a receiver has not been told yet.</summary>
    /// <param name="receiver">Its name.</param>
    /// <param name="alarm">The monitor's alarm; null if it has none.</param>
    /// <param name="headline">What is to be said of the cluster's health if the alarm is over; null while it is too
    /// early to say that.</param>
    /// <param name="now">The cluster's time in milliseconds since 1970.</param>
    /// <param name="send">Returns why the receiver has not taken a notice, or null.</param>
    /// <returns>The same.</returns>
    public async Task<string?> ServeAsync(
        string receiver,
        Notice? alarm,
        string? headline,
        long now,
        Func<Notice, Task<string?>> send
    )
    {
        Notice? told = ToldTo(receiver);
        Notice? next =
            told is null || (alarm is not null && _missedEnd.ContainsKey(receiver)) ? alarm
            : alarm is not null ? Follow(told, alarm, now)
            : headline is null ? null
            : new Notice(told)
            {
                Kind = NoticeKind.Ended,
                TimeUnixMs = now,
                Headline = headline,
            };
        if (next is null)
        {
            return null;
        }

        bool isOver = next.Kind is NoticeKind.Ended or NoticeKind.Replaced;
        if (await send(next) is { } problem)
        {
            if (isOver)
            {
                _missedEnd[receiver] = true;
            }

            return problem;
        }

        _missedEnd.TryRemove(receiver, out _);
        _told[receiver] = isOver ? null : next;
        if (isOver)
        {
            File.Delete(FileOf(receiver));
        }
        else
        {
            WholeFile.Replace(FileOf(receiver), next.ToByteArray());
        }

        return null;
    }

    private static Notice? Follow(Notice told, Notice alarm, long now)
    {
        // Monitors that come back from old copies have a quorum again, and that is no change for the better.
        if (alarm.Cause.Id != told.Cause.Id)
        {
            return new Notice(told) { Kind = NoticeKind.Replaced, TimeUnixMs = now };
        }

        DataState was = DataStates.Parse(told.Cause.Harm),
            present = DataStates.Parse(alarm.Cause.Harm);
        NoticeKind? kind =
            present > was ? NoticeKind.Worse
            : present < was ? NoticeKind.Better
            : Math.Abs(now - told.TimeUnixMs) >= TimeSpan.MillisecondsPerDay ? NoticeKind.Reminder
            : null;
        return kind is null
            ? null
            : new Notice(alarm)
            {
                Kind = kind.Value,
                TimeUnixMs = now,
                BeganUnixMs = told.BeganUnixMs,
                Earlier = told.Cause,
            };
    }

    // A damaged file costs the message of the alarm's end, and must not hold up the receiver's other messages.
    private static Notice? Load(string file)
    {
        try
        {
            return File.Exists(file) && Notice.Parser.ParseFrom(File.ReadAllBytes(file)) is { Cause: not null } told
                ? told
                : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private string FileOf(string receiver) => Path.Combine(folder, $"alarm-{receiver}.pb");

    private Notice? ToldTo(string receiver) => _told.GetOrAdd(receiver, name => Load(FileOf(name)));
}
