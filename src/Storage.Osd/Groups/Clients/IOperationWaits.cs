using Storage.Cluster;
using Storage.Messaging;

namespace Storage.Osd;

/// <summary>Where operations go that cannot be carried out now, or at all.</summary>
internal interface IOperationWaits
{
    /// <summary>Carries an operation out again once an object is at hand on all members and is not being
    /// copied.</summary>
    void WaitFor(ClientOperation operation, ObjectId wanted);

    /// <summary>Carries an operation out again once the disk has got back what was freed.</summary>
    /// <returns>False if that would not help, or takes too long.</returns>
    bool TryWaitForSpace(ClientOperation operation);

    /// <summary>Carries an operation out again, ahead of later ones on its object, once no rows of that are being
    /// gathered any more.</summary>
    void WaitForRows(ClientOperation operation);

    /// <summary>Decides anew what becomes of an operation.</summary>
    void Execute(ClientOperation operation);

    void Refuse(ClientOperation operation, ResultCode result);
}
