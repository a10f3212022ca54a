using Microsoft.Extensions.Logging;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;

namespace Storage.Osd;

/// <summary>
/// Judges the room of the metadata database. An OSD that refuses new data stops all writes to its PGs, although the
/// other copies have room. So an OSD whose database is exhausted first tells the monitors, who mark it down if the
/// others can go on. It refuses only if it is still up some seconds later. In a small file system all limits are shares
/// of its size.
/// </summary>
internal sealed partial class DatabaseRoom(OsdState state)
{
    private const long WarnBelow = 3L << 30;
    private const long ExhaustedBelow = 512 << 20;

    // For a report to reach the monitors, or a new leader, and for the map to come back.
    private static readonly TimeSpan s_grace = TimeSpan.FromSeconds(10);
    private DatabaseState _state;
    private TimeSpan? _exhaustedSince; // while it is up

    /// <summary>What monitors are told.</summary>
    public DatabaseSpace Space
    {
        get
        {
            StoreUsage usage = state.Store.Usage;
            return new DatabaseSpace(usage.MetadataTotalBytes, usage.MetadataUsedBytes, usage.MetadataRoomBytes, _state)
            {
                IsReadCacheFailing = state.Store is IReadCachingStore { ReadCache.IsSuspended: true },
            };
        }
    }

    /// <summary>True if the database was exhausted at some time since this OSD was last up with room. Monitors that
    /// keep it down for that reason need its reports to let it back.</summary>
    public bool MayBeAside { get; private set; }

    private bool IsGraceOver => _exhaustedSince is { } since && state.Now - since >= s_grace;

    /// <summary>True if nothing that needs new space is taken.</summary>
    public bool RefusesData(in StoreUsage usage) => IsGraceOver && usage.MetadataRoomBytes < Limit(in usage);

    /// <summary>True if not even the notes of a deletion are taken: the last room is for removing.</summary>
    public bool RefusesNotes(in StoreUsage usage) => IsGraceOver && usage.MetadataRoomBytes < Limit(in usage) / 4;

    /// <summary>Judges anew.</summary>
    /// <returns>True if the state has changed.</returns>
    public bool Tick()
    {
        StoreUsage usage = state.Store.Usage;
        DatabaseState before = _state;

        // Half as much again ends it: the recovery after its return takes room too.
        long least = before == DatabaseState.Exhausted ? Limit(in usage) / 2 * 3 : Limit(in usage);
        long wanted = Capped(Math.Max(WarnBelow, usage.MetadataUsedBytes / 4), in usage, parts: 4);
        _state =
            usage.MetadataRoomBytes < least ? DatabaseState.Exhausted
            : usage.MetadataRoomBytes < wanted ? DatabaseState.Low
            : DatabaseState.Ample;
        bool isExhausted = _state == DatabaseState.Exhausted;
        _exhaustedSince = isExhausted && state.IsUp ? _exhaustedSince ?? state.Now : null;
        MayBeAside = isExhausted || (MayBeAside && !state.IsUp);
        if (isExhausted && before != DatabaseState.Exhausted)
        {
            Log.Exhausted(state.Logger, state.Id, usage.MetadataRoomBytes >> 20);
        }

        return _state != before;
    }

    private static long Limit(in StoreUsage usage) => Capped(ExhaustedBelow, in usage, parts: 8);

    private static long Capped(long bytes, in StoreUsage usage, int parts) =>
        usage.MetadataTotalBytes > 0 ? Math.Min(bytes, usage.MetadataTotalBytes / parts) : bytes;

    private static partial class Log
    {
        [LoggerMessage(
            20,
            LogLevel.Warning,
            "{Osd} has {MiB} MiB left for its database: it goes down if the other copies can go on, until there is "
                + "room in the file system of its folder 'db'"
        )]
        public static partial void Exhausted(ILogger logger, OsdId osd, long miB);
    }
}
