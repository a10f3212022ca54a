using Storage.Cluster;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What peering means for the group's other duties.</summary>
internal interface IPeeringEvents
{
    /// <summary>Asks for a tick after a delay.</summary>
    void Wake(TimeSpan delay);

    /// <summary>All members have started the interval.</summary>
    /// <param name="askedAt">When they were asked to.</param>
    void OnActive(TimeSpan askedAt);

    /// <summary>The members know it: clients are served, and what members lack is copied.</summary>
    void OnServing();

    /// <summary>One more OSD has told what it has.</summary>
    void OnSourceFound();

    /// <summary>All copies are whole.</summary>
    void OnClean();

    /// <summary>A member has started the interval; the rest of its answer is for other duties.</summary>
    void OnMemberStarted(OsdId member, ref WireReader rest);
}
