using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>What all duties of a group look at: this OSD, the time, its disk.</summary>
internal interface IGroupEnvironment
{
    OsdId Self { get; }

    OsdOptions Options { get; }

    /// <summary>Entries that a PG's log keeps, now (<see cref="LogLengths"/>).</summary>
    int LogEntries { get; }

    /// <summary>Monotonic time.</summary>
    TimeSpan Now { get; }

    /// <summary>When this process began; promises from before it are forgotten.</summary>
    TimeSpan StartedAt { get; }

    /// <summary>The wall clock, in milliseconds since the Unix epoch; only schedules and what operators see may depend
    /// on it.</summary>
    long UnixMilliseconds { get; }

    /// <summary>Whether the local time lies in <see cref="OsdOptions.ScrubWindow"/>.</summary>
    bool IsScrubTime { get; }

    /// <summary>The epoch from which on the OSD was first up with this disk: it was in no interval that began before.
    /// None if it never was.</summary>
    Epoch DiskSince { get; }

    /// <summary>For which intervals this disk cannot vouch.</summary>
    DiskTrust DiskTrust { get; }

    /// <summary>The store, for metadata and reads; transactions go through
    /// <see cref="IPlacementGroupHost.Submit"/>.</summary>
    IObjectStore Store { get; }

    OsdCounters Counters { get; }

    GroupPools Pools { get; }

    /// <summary>Counts that a rare path was taken.</summary>
    void Reached(RarePath path);

    /// <summary>A scratch writer, empty; good until the next call of any host method.</summary>
    WireWriter Scratch();

    /// <summary>The state that operators see has changed.</summary>
    void StateChanged();
}
