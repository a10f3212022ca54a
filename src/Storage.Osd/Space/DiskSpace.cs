using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Storage.Cluster;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Who has room. An OSD says itself that it is full, to other OSDs as to the monitors, so that there is one meaning of
/// it. Shares of the disk, as they are unless the cluster's ratio is lower:
/// <code>
///   0 ............ 90 % ............ 95 % ............... 97 % ............... 98 % ............ 100 %
///     everything   only clients      overwriting, and     what was on its      the store's own
///     is taken     add data          what deletions need  way already
/// </code>
/// OSDs tell each other with every heartbeat; between two of them a primary counts what it sends. So a write that would
/// not fit on some member is refused before any member has it.
/// </summary>
internal sealed class DiskSpace(OsdState state, DatabaseRoom database) : IDiskRoom
{
    private const int ReserveParts = 50; // of the disk: 2 %
    private const int UnderWayParts = 100;
    private const int LeastRoomParts = 200;
    private const long MostLeastRoom = 64 << 20;

    private readonly Dictionary<OsdId, DiskRoom> _others = [];
    private readonly Dictionary<OsdId, (long Used, long Total)> _uses = [];
    private readonly Dictionary<OsdId, ColdestObjects> _coldest = [];
    private readonly Dictionary<OsdId, long> _clientsOnly = [];
    private bool _isFull;
    private bool _toldFull;

    /// <summary>It is full because its metadata has no room.</summary>
    public bool LacksMetadataRoom { get; private set; }

    /// <summary>What this OSD tells the others.</summary>
    public ColdestObjects OwnColdest { get; set; } = ColdestObjects.None;

    // It is counted back from the clients' limit, because only that figure includes what was sent since the heartbeat.
    public long BackgroundRoomOf(OsdId osd)
    {
        long growth = RoomOf(osd).Growth;
        long clientsOnly = osd == state.Id ? ClientsOnly(OwnUse(), growth) : _clientsOnly.GetValueOrDefault(osd);
        return growth - clientsOnly;
    }

    public DiskRoom RoomOf(OsdId osd) =>
        osd == state.Id ? OwnRoom()
        : _others.TryGetValue(osd, out DiskRoom room) ? room
        : DiskRoom.Unlimited;

    /// <summary>The used share of a disk, if some bytes were added or removed; 0 while it is not known.</summary>
    public double FillOf(OsdId osd, long added)
    {
        (long used, long total) = osd == state.Id ? OwnUse() : _uses.GetValueOrDefault(osd);
        return total > 0 ? ((double)used + added) / total : 0;
    }

    /// <summary>What another OSD has told last.</summary>
    public ColdestObjects ColdestOf(OsdId osd) => _coldest.GetValueOrDefault(osd, ColdestObjects.None);

    public void Spend(OsdId osd, long bytes)
    {
        ref DiskRoom room = ref CollectionsMarshal.GetValueRefOrNullRef(_others, osd);
        if (!Unsafe.IsNullRef(ref room) && room != DiskRoom.Unlimited)
        {
            room = room with { Growth = room.Growth - bytes, Reserve = room.Reserve - bytes };
        }
    }

    /// <summary>What this disk still takes. Once full, it takes more only when there is room for some time: else each
    /// deletion would let a few writes through and stop the next.</summary>
    public DiskRoom OwnRoom()
    {
        StoreUsage usage = state.Store.Usage;
        if (usage.TotalBytes is <= 0 or long.MaxValue)
        {
            return DiskRoom.Unlimited;
        }

        long reserveEnd = usage.LimitBytes - (usage.TotalBytes / UnderWayParts);
        long fullAt = Math.Min(
            (long)(usage.TotalBytes * state.Options.FullRatio),
            reserveEnd - (usage.TotalBytes / ReserveParts)
        );
        long room = fullAt - usage.UsedBytes;
        LacksMetadataRoom = database.RefusesData(in usage);
        _isFull =
            room <= 0
            || LacksMetadataRoom
            || (_isFull && room < Math.Min(MostLeastRoom, usage.TotalBytes / LeastRoomParts));
        return new DiskRoom(
            _isFull ? Math.Min(room, 0) : room,
            reserveEnd - usage.UsedBytes,
            !database.RefusesNotes(in usage)
        );
    }

    /// <summary>Looks at the disk.</summary>
    /// <returns>Whether others have to learn at once that this disk is full, or is no longer: until then they send it
    /// what it may have no room for.</returns>
    public bool Tick()
    {
        OwnRoom();
        if (_isFull == _toldFull || !state.IsUp)
        {
            return false;
        }

        _toldFull = _isFull;
        return true;
    }

    /// <summary>Writes what this disk still takes into a ping.</summary>
    public void Encode(WireWriter writer)
    {
        DiskRoom room = OwnRoom();
        writer.WriteInt64(room.Growth);
        writer.WriteInt64(room.Reserve);
        writer.WriteBoolean(room.TakesNotes);
        (long used, long total) = OwnUse(); // older OSDs do not read on
        writer.WriteInt64(used);
        writer.WriteInt64(total);
        OwnColdest.Encode(writer);
    }

    /// <summary>Reads what another OSD's disk takes.</summary>
    public void Take(OsdId osd, ref WireReader reader)
    {
        long growth = reader.ReadInt64();
        _others[osd] =
            reader.Remaining == 0
                ? new DiskRoom(growth, growth, true) // an older OSD has no reserve
                : new DiskRoom(growth, reader.ReadInt64(), reader.ReadBoolean());
        _uses[osd] = reader.Remaining > 0 ? (reader.ReadInt64(), reader.ReadInt64()) : default;
        _clientsOnly[osd] = ClientsOnly(_uses[osd], growth);
        _coldest[osd] = reader.Remaining > 0 ? ColdestObjects.Decode(ref reader) : ColdestObjects.None;
    }

    // The bytes between the limit for background work and the clients' limit. Some are left whatever the ratios say,
    // or background work could make a disk full.
    private long ClientsOnly((long Used, long Total) use, long growth) =>
        use.Total is <= 0 or long.MaxValue
            ? 0
            : Math.Max(
                use.Used + growth - (long)(use.Total * state.Options.BackfillFullRatio),
                use.Total / LeastRoomParts
            );

    private (long Used, long Total) OwnUse()
    {
        StoreUsage usage = state.Store.Usage;
        return (usage.UsedBytes, usage.TotalBytes);
    }
}
