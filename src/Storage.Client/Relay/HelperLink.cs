using System.Diagnostics.CodeAnalysis;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

/// <summary>The way from an <see cref="ObjectRelay"/> to one helper and back. Operations and answers cross in batches,
/// and nothing is allocated or copied for them. Its public members are for the home loop.</summary>
[Experimental(NoPromise.Id)]
public sealed class HelperLink
{
    private readonly ulong _homeClient;
    private readonly Spares<RelayedCall> _spares = new();
    private readonly LoopCrossing _there;
    private readonly LoopCrossing _back;
    private long _sentAtLastCheck;
    private volatile bool _isShutOut;

    internal HelperLink(int number, IEventLoop home, ulong homeClient, IEventLoop helper, IObjectClient client)
    {
        (Number, _homeClient, Client) = (number, homeClient, client);
        _there = new LoopCrossing(home, helper, static call => call.Start());
        _back = new LoopCrossing(helper, home, static call => call.Complete());
    }

    /// <summary>False for good once the helper's client has turned out to be fenced, or to follow another history of
    /// the cluster than the home's client.</summary>
    public bool IsUsable => !_isShutOut;

    internal int Number { get; }

    /// <summary>The helper's client; for the helper's loop.</summary>
    internal IObjectClient Client { get; }

    /// <summary>Whether the helper has begun with all that was sent to it before the previous call of this method.
    /// </summary>
    public bool HasKeptUp()
    {
        (long due, _sentAtLastCheck) = (_sentAtLastCheck, _there.Sent);
        return _there.Arrived >= due;
    }

    internal ValueTask<OperationResult> ExecuteAsync(
        in ObjectRequest request,
        ClusterMap map,
        CancellationToken cancellation
    )
    {
        RelayedCall call = _spares.Take() ?? new RelayedCall(this);
        ValueTask<OperationResult> task = call.Prepare(in request, map, cancellation);
        _there.Add(call);
        return task;
    }

    /// <summary>Decides whether the helper may send an operation; on the helper's loop.</summary>
    /// <param name="home">The map that the home had when it handed the operation over.</param>
    /// <param name="owner">The operation's lock owner, or 0.</param>
    /// <returns>Ok, or the operation's result.</returns>
    internal ResultCode Admit(ClusterMap home, ulong owner)
    {
        // The home has fenced the lock's former owner, and relies on its own map to make each OSD learn that. By an
        // older map, an OSD would carry out this operation first, and a late write of the former owner after it.
        if (!(Client.Map?.Epoch >= home.Epoch))
        {
            Client.Seed(home);
        }

        if (Client.Map is not { } own || own.Epoch < home.Epoch)
        {
            _isShutOut = true;
            return ResultCode.IoError;
        }

        // The operation may have waited here for longer than a fence lasts, and OSDs would take it by the new map.
        return
            Client.MayBeFenced(owner, home.Epoch) || (own.Epoch > home.Epoch && own.Blocklist.ContainsKey(_homeClient))
            ? ResultCode.Blocklisted
            : ResultCode.Ok;
    }

    /// <summary>Sends a call back; on the helper's loop.</summary>
    internal void Answer(RelayedCall call, bool isFenced)
    {
        if (isFenced && Client.MayBeFenced(0, Epoch.None))
        {
            _isShutOut = true;
        }

        _back.Add(call);
    }

    /// <summary>Takes a call that has ended; on the home loop.</summary>
    internal void Recycle(RelayedCall call) => _spares.Return(call);
}
