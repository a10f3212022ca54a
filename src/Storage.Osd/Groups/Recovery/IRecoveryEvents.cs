using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What the copying of single objects means for the group's other duties.</summary>
internal interface IRecoveryEvents
{
    /// <summary>A member lacks an object that nobody knew of.</summary>
    void OnMissing(ObjectId id);

    /// <summary>An object is needed at once: its copy here turned out to be damaged.</summary>
    void OnWanted(ObjectId id);

    /// <summary>An object can be read again, and perhaps written.</summary>
    void OnReady(ObjectId id);

    /// <summary>Nobody who can be asked has an object whole.</summary>
    void OnUnfound(ObjectId id);

    /// <summary>An OSD that is being filled has no room.</summary>
    void OnTargetFull();

    /// <summary>The copying of an object has ended.</summary>
    /// <param name="goesOn">Others may begin now; not after a refusal, or where the next one is being chosen.</param>
    void OnEnded(bool goesOn);

    /// <summary>A lane has found nothing to do.</summary>
    void OnIdle();

    /// <summary>An object is about to be copied.</summary>
    void OnCopying(ObjectId id, ReceiptCause cause);
}
