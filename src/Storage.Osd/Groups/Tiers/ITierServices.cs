using Storage.Cluster;

namespace Storage.Osd;

/// <summary>What the PGs of tiered pools need of their OSD.</summary>
internal interface ITierServices
{
    /// <summary>Decides where objects belong.</summary>
    TierPolicy Policy { get; }

    /// <summary>Moves an object for which a client waits, or sets up its place if it does not exist yet.</summary>
    /// <param name="from">The tier that has it, or the directory.</param>
    /// <param name="id">The object.</param>
    /// <param name="to">The pool of the other tier.</param>
    /// <param name="newBytes">For a missing object, the data for which its place must have room; else null.</param>
    /// <param name="done">Called later, whatever has come of it, and within seconds; with true if the other tier
    /// has refused the object.</param>
    void MoveNow(PoolInfo from, ObjectId id, long to, long? newBytes, Action<bool> done);

    /// <summary>Settles an object for which a client waits.</summary>
    /// <param name="pool">One of its tiers.</param>
    /// <param name="id">The object.</param>
    /// <param name="done">Called later, and within seconds, with whether the object is at rest.</param>
    void SettleNow(PoolInfo pool, ObjectId id, Action<bool> done);

    /// <summary>Ends the background move of an object that cannot be read now, so that others get its turn.</summary>
    void GiveWay(PoolInfo pool, ObjectId id);
}
