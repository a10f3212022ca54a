using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;

namespace Storage.Client;

/// <summary>Spares a poller the reads of an object that nobody writes. Give it to one read as
/// <see cref="OperationContext.Watch"/>, and ask it after that read was carried out. It holds nothing that has to be
/// released. Any thread may ask it then; off the client's loop, the answer may be a moment old.</summary>
[Experimental(NoPromise.Id)]
public sealed class ObjectWatch
{
    // A repair can change an object without any client's write.
    private static readonly TimeSpan s_life = TimeSpan.FromMinutes(1);

    private (ObjectClient Client, OsdSession Session, long Round, Epoch Epoch, TimeSpan At)? _sent;

    /// <summary>Whether nothing suggests that the object has changed since the read. That ends a moment after a write
    /// to any object that this client watches at the same OSD, with a new map, with the connection, and after a minute.
    /// It is never true below <see cref="FormatLevel.Watches"/>. It is a hint, and no guard for a write.</summary>
    public bool IsQuiet =>
        _sent is { } sent
        && sent.Session.WatchRound == sent.Round
        && sent.Client.Map!.Epoch == sent.Epoch
        && sent.Client.Loop.Now - sent.At < s_life;

    // It begins with each sending and not with the answer, which the news of a later write may overtake.
    internal void OnSent(ObjectClient client, OsdSession session) =>
        _sent = (client, session, session.WatchRound, client.Map!.Epoch, client.Loop.Now);
}
