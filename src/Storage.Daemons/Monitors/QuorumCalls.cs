using Google.Protobuf;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;

namespace Storage.Daemons.Monitors;

/// <summary>Tells receivers that this monitor has no quorum, and later that it has one again. Raft cannot remember
/// whom it has told, so a file for each receiver does. Safe for concurrent use with different receivers.</summary>
/// <param name="folder">The monitor's folder.</param>
internal sealed class QuorumCalls(string folder)
{
    private readonly System.Collections.Concurrent.ConcurrentDictionary<string, Notice?> _told = new();

    /// <summary>Sends what a receiver has not been told yet.</summary>
    /// <param name="receiver">Its name.</param>
    /// <param name="alarm">The monitor's alarm; null if it has none.</param>
    /// <param name="view">Knows whether the quorum is back.</param>
    /// <param name="send">Returns why the receiver has not taken a notice, or null.</param>
    /// <returns>The same.</returns>
    public async Task<string?> ServeAsync(
        string receiver,
        Notice? alarm,
        ClusterObserver view,
        Func<Notice, Task<string?>> send
    )
    {
        string file = Path.Combine(folder, $"alarm-{receiver}.pb");
        Notice? told = _told.GetOrAdd(receiver, _ => Load(file));
        Notice? next =
            told is null ? alarm
            : alarm is null
            && view is { HasLeader: true, LastPicture: { } picture }
            && DateTimeOffset.UtcNow - picture.Time < TimeSpan.FromSeconds(10)
            && picture.Time.ToUnixTimeMilliseconds() > told.TimeUnixMs
            && picture.Status.Quorum.AgeMs > 10_000
                ? new Notice(told)
                {
                    Kind = NoticeKind.Ended,
                    TimeUnixMs = picture.Time.ToUnixTimeMilliseconds(),
                    Headline = picture.Status.Headline,
                }
            : null;
        if (next is null)
        {
            return null;
        }

        if (await send(next) is { } problem)
        {
            return problem;
        }

        _told[receiver] = told is null ? next : null;
        if (told is null)
        {
            WholeFile.Replace(file, next.ToByteArray());
        }
        else
        {
            File.Delete(file);
        }

        return null;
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
}
