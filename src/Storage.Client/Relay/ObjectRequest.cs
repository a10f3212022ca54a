using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;
using Storage.Messaging;

namespace Storage.Client;

/// <summary>An operation with all that a loop needs to carry it out.</summary>
/// <param name="Pool">The pool's id.</param>
/// <param name="Name">The object's name.</param>
/// <param name="Operation">The steps.</param>
/// <param name="Context">Snapshots, and how to treat the operation.</param>
/// <param name="Work">What remains to be done with its data; null for nothing.</param>
[Experimental(NoPromise.Id)]
public readonly record struct ObjectRequest(
    long Pool,
    string Name,
    ObjectOperation Operation,
    OperationContext Context,
    IDataWork? Work = null
)
{
    /// <summary>Fills its buffers and gives it to a client, on that client's loop.</summary>
    /// <returns>As <see cref="IObjectClient.ExecuteAsync"/>.</returns>
    public ValueTask<OperationResult> SendAsync(IObjectClient client, CancellationToken cancellation)
    {
        Work?.BeforeSending();
        return client.ExecuteAsync(Pool, Name, Operation, Context, cancellation);
    }
}
