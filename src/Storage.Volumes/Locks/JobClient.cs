using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Sends all operations in the name of one attempt at a job, which also owns the locks that it takes. One
/// entry of the blocklist then stops all that the attempt does, and frees its locks at once.</summary>
internal sealed class JobClient : ForwardingClient
{
    /// <summary>Creates the client.</summary>
    /// <param name="client">The process's client.</param>
    /// <param name="owner">The attempt's number.</param>
    /// <param name="holder">How others see the attempt's locks.</param>
    public JobClient(IObjectClient client, ulong owner, string holder)
        : base(client) => (Inner, Owner, Holder) = (client, owner, holder);

    /// <summary>The process's client, which goes on when the attempt is fenced.</summary>
    public IObjectClient Inner { get; }

    /// <summary>The attempt's number.</summary>
    public ulong Owner { get; }

    /// <summary>How others see the attempt's locks.</summary>
    public string Holder { get; }

    /// <inheritdoc/>
    public override ValueTask<OperationResult> ExecuteAsync(
        long pool,
        string objectName,
        ObjectOperation operation,
        OperationContext context,
        CancellationToken cancellation = default
    ) =>
        Inner.ExecuteAsync(
            pool,
            objectName,
            operation,
            context.LockOwner == 0 ? context with { LockOwner = Owner } : context,
            cancellation
        );
}
