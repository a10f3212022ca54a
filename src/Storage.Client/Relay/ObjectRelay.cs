using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Reactor;

namespace Storage.Client;

/// <summary>
/// Lets the clients of other loops, its helpers, carry out operations for one loop, their home. It is used on the home
/// loop, and its operations complete there, inline. Four rules make the clients act as one:
/// <list type="bullet">
/// <item>An object changes its client only while none of its operations is under way (<see cref="ObjectSlots"/>).
/// </item>
/// <item>A write that has begun ignores its cancellation, and ends with its answer. So no later write, flush or
/// hand-over of a lock can pass a write that was given up.</item>
/// <item>Each write names the owner of a lock. A fence is on that owner, and so holds for all clients.</item>
/// <item>A helper knows the home's map and fences before it sends (<see cref="HelperLink"/>).</item>
/// </list>
/// </summary>
/// <param name="loop">The home loop.</param>
/// <param name="own">The home loop's client.</param>
/// <param name="choose">Gets an operation's key and whether its sender waits for each answer. It names a helper, or
/// null for the own client, and is obeyed if the order allows that.</param>
[Experimental(NoPromise.Id)]
public sealed class ObjectRelay(IEventLoop loop, IObjectClient own, Func<int, bool, HelperLink?> choose)
{
    private const int Home = 0;

    private readonly ObjectSlots _slots = new();
    private readonly List<HelperLink> _links = []; // the first has the number 1

    /// <summary>The reads that helpers have been given.</summary>
    public long Reads { get; private set; }

    /// <summary>The writes that helpers have been given.</summary>
    public long Writes { get; private set; }

    /// <summary>Makes another loop known, of at most 127. It gets operations once it is chosen.</summary>
    /// <param name="helper">The loop.</param>
    /// <param name="client">The client that lives on it.</param>
    public HelperLink Add(IEventLoop helper, IObjectClient client)
    {
        _links.Add(new HelperLink(_links.Count + 1, loop, own.ClientId, helper, client));
        return _links[^1];
    }

    /// <summary>Carries out an operation. The caller calls <see cref="End"/> when the task has completed.</summary>
    /// <param name="key">The same for all operations on the object.</param>
    /// <param name="isAlone">Its sender has lately had one operation under way at a time.</param>
    /// <param name="request">The operation. A write names a <see cref="OperationContext.LockOwner"/>.</param>
    /// <param name="cancellation">Gives up a read, and a write that has not begun.</param>
    /// <returns>As <see cref="IObjectClient.ExecuteAsync"/>.</returns>
    public ValueTask<OperationResult> ExecuteAsync(
        int key,
        bool isAlone,
        in ObjectRequest request,
        CancellationToken cancellation
    )
    {
        bool isWrite = request.Operation.IsWrite;
        Invariant.Holds(!isWrite || request.Context.LockOwner != 0);
        int number = _slots.Enter(key, choose(key, isAlone) is { IsUsable: true } wanted ? wanted.Number : Home);
        if (cancellation.IsCancellationRequested)
        {
            return ValueTask.FromCanceled<OperationResult>(cancellation);
        }

        cancellation = isWrite ? CancellationToken.None : cancellation;
        if (number == Home)
        {
            return request.SendAsync(own, cancellation);
        }

        // The helper may never have heard of a fence that has ended since.
        if (own.MayBeFenced(request.Context.LockOwner, own.Map!.Epoch))
        {
            return new(OperationResult.Create(ResultCode.Blocklisted));
        }

        Reads += isWrite ? 0 : 1;
        Writes += isWrite ? 1 : 0;
        return _links[number - 1].ExecuteAsync(in request, own.Map, cancellation);
    }

    /// <summary>An operation with this key has ended.</summary>
    public void End(int key) => _slots.Leave(key);
}
