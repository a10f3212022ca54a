using Storage.Wire;

namespace Storage.Cluster;

/// <summary>
/// For which volumes a pool's snapshot barrier was moved lately, so that OSDs refuse only the writers of those. The
/// list is bounded: what leaves it raises <see cref="Floor"/>, which holds for all volumes. Immutable.
/// <code>floor u64, count i32, count times (volume u64, barrier u64), ascending by barrier</code>
/// </summary>
public sealed class VolumeBarriers : IEquatable<VolumeBarriers>
{
    /// <summary>Volumes that the monitors keep in the list: twice as many as the largest group has.</summary>
    public const int MostVolumes = 512;

    private readonly ulong[] _volumes;
    private readonly ulong[] _barriers;

    private VolumeBarriers(ulong floor, ulong[] volumes, ulong[] barriers)
    {
        Floor = floor;
        _volumes = volumes;
        _barriers = barriers;
    }

    /// <summary>No barrier was moved for single volumes yet.</summary>
    public static VolumeBarriers None { get; } = new(0, [], []);

    /// <summary>The newest barrier of which it is not known which volumes it was for.</summary>
    public ulong Floor { get; }

    /// <summary>The newest barrier that the list accounts for. If the pool's barrier is newer, it was moved for all
    /// volumes.</summary>
    internal ulong Newest => _barriers.Length == 0 ? Floor : _barriers[^1];

    private IEnumerable<(ulong Volume, ulong Barrier)> Entries => _volumes.Zip(_barriers);

    /// <inheritdoc/>
    public bool Equals(VolumeBarriers? other) =>
        other is not null
        && Floor == other.Floor
        && _volumes.AsSpan().SequenceEqual(other._volumes)
        && _barriers.AsSpan().SequenceEqual(other._barriers);

    /// <inheritdoc/>
    public override bool Equals(object? obj) => Equals(obj as VolumeBarriers);

    /// <inheritdoc/>
    public override int GetHashCode() => (int)(Floor ^ Newest);

    /// <summary>The newest barrier up to <see cref="Newest"/> that may have been for a volume.</summary>
    internal ulong Of(ulong volume) => _volumes.AsSpan().LastIndexOf(volume) is >= 0 and int at ? _barriers[at] : Floor;

    /// <summary>The list after the pool's barrier has moved on by one, for some volumes.</summary>
    internal VolumeBarriers Add(ulong barrier, IReadOnlyCollection<ulong> volumes, int mostVolumes)
    {
        ulong floor = Newest == barrier - 1 ? Floor : barrier - 1;
        VolumeBarriers all = Make(floor, volumes.Distinct().Select(volume => (volume, barrier))).After(this);
        int excess = all._volumes.Length - mostVolumes;
        return excess <= 0 ? all : Make(all._barriers[excess - 1], all.Entries);
    }

    /// <summary>What an increment has to carry for a reader who knows the list up to a barrier.</summary>
    internal VolumeBarriers Since(ulong barrier) => Make(Floor, Entries.Where(entry => entry.Barrier > barrier));

    /// <summary>Completes what <see cref="Since"/> made with the list of the map before.</summary>
    internal VolumeBarriers After(VolumeBarriers before)
    {
        if (_volumes.Length == 0 && Floor == before.Floor)
        {
            return before;
        }

        HashSet<ulong> moved = [.. _volumes];
        return Make(Floor, before.Entries.Where(entry => !moved.Contains(entry.Volume)).Concat(Entries));
    }

    internal void Encode(WireWriter writer)
    {
        writer.WriteUInt64(Floor);
        writer.WriteInt32(_volumes.Length);
        for (int i = 0; i < _volumes.Length; i++)
        {
            writer.WriteUInt64(_volumes[i]);
            writer.WriteUInt64(_barriers[i]);
        }
    }

    internal static VolumeBarriers Decode(ref WireReader reader)
    {
        ulong floor = reader.ReadUInt64();
        var volumes = new ulong[reader.ReadCount(16)];
        var barriers = new ulong[volumes.Length];
        for (int i = 0; i < volumes.Length; i++)
        {
            (volumes[i], barriers[i]) = (reader.ReadUInt64(), reader.ReadUInt64());
            if (barriers[i] <= floor || (i > 0 && barriers[i] < barriers[i - 1]))
            {
                throw new MalformedDataException(
                    $"snapshot barrier {barriers[i]} of volume {VolumeObjects.IdOf(volumes[i])} is out of order"
                );
            }
        }

        return new VolumeBarriers(floor, volumes, barriers);
    }

    private static VolumeBarriers Make(ulong floor, IEnumerable<(ulong Volume, ulong Barrier)> entries)
    {
        (ulong Volume, ulong Barrier)[] kept = [.. entries.Where(entry => entry.Barrier > floor)];
        return new VolumeBarriers(
            floor,
            Array.ConvertAll(kept, entry => entry.Volume),
            Array.ConvertAll(kept, entry => entry.Barrier)
        );
    }
}
