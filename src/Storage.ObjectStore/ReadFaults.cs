using Storage.Cluster;
using Storage.Reactor;

namespace Storage.ObjectStore;

/// <summary>The reads that have failed in a period.</summary>
/// <param name="Failed">Those that a device has refused, without those of places that were known to be bad.</param>
/// <param name="Relapsed">Those that failed at a place which had failed before, and was written anew since.</param>
/// <param name="Seen">All, also those of known places and those with wrong checksums.</param>
/// <param name="Device">The device of the last one.</param>
/// <param name="Last">The last one, for people.</param>
public readonly record struct ReadFaultFigures(long Failed, long Relapsed, long Seen, DeviceRole Device, string? Last);

/// <summary>
/// Tells a disk that fails from one that has a bad spot. A bad spot fails at every read until it is repaired, so it
/// counts once. If it fails again after it was written anew, the repair has not held. Loop only.
/// </summary>
/// <param name="loop">The store's loop.</param>
public sealed class ReadFaults(IEventLoop loop)
{
    private const int MostPlaces = 1024;
    private const int BlockSize = StoreLimits.BlockSize;
    private static readonly TimeSpan s_remembered = TimeSpan.FromMinutes(10);

    private readonly Dictionary<(CollectionId, ObjectId), Place> _places = []; // the newest one of each object
    private ReadFaultFigures _figures;

    /// <summary>Returns what has failed since the last call.</summary>
    public ReadFaultFigures Take()
    {
        foreach (((CollectionId, ObjectId) key, Place place) in _places)
        {
            if (loop.Now - place.At > s_remembered)
            {
                _places.Remove(key);
            }
        }

        ReadFaultFigures figures = _figures;
        _figures = default;
        return figures;
    }

    /// <summary>A read of an object has failed somewhere in a range of its bytes.</summary>
    internal void OnFailed(CollectionId collection, ObjectId id, long offset, long length, ReadStatus status)
    {
        var place = new Place(offset / BlockSize * BlockSize, offset + length, loop.Now);
        Place? known = _places.GetValueOrDefault((collection, id));
        bool isKnown = known is not null && known.From < place.To && place.From < known.To,
            isRelapse = isKnown && known!.SoundTo >= Math.Max(known.To, place.To) && known.SoundFrom <= place.From;
        _figures = new ReadFaultFigures(
            _figures.Failed + (status == ReadStatus.IoError && (isRelapse || !isKnown) ? 1 : 0),
            _figures.Relapsed + (isRelapse ? 1 : 0),
            _figures.Seen + 1,
            DeviceRole.Data,
            $"{(status == ReadStatus.IoError ? "an I/O error" : "a wrong checksum")} at byte {offset} of {id} in pg "
                + collection.Group
        );
        if (_places.Count >= MostPlaces)
        {
            _places.Clear();
        }

        _places[(collection, id)] = place;
    }

    /// <summary>A read has failed that was only to probe a device.</summary>
    internal void OnProbeFailed(DeviceRole device) =>
        _figures = new(_figures.Failed + 1, _figures.Relapsed, _figures.Seen + 1, device, "an I/O error at a probe");

    /// <summary>Notes which of the known places a transaction writes anew.</summary>
    internal void OnSubmitted(Transaction transaction)
    {
        if (_places.Count == 0)
        {
            return;
        }

        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            if (step.Code is TransactionCode.Clone or TransactionCode.CloneRange)
            {
                _places.Remove((step.Collection, step.Destination!)); // it may share a bad block from now on
            }
            else if (step.Code is TransactionCode.Remove or TransactionCode.Move)
            {
                (CollectionId, ObjectId) replaced =
                    step.Code == TransactionCode.Move
                        ? (step.DestinationCollection, step.Destination!)
                        : (step.Collection, step.Object!);
                _places.GetValueOrDefault(replaced)?.OnWritten(0, long.MaxValue);
            }
            else if (step.Code == TransactionCode.Write)
            {
                _places
                    .GetValueOrDefault((step.Collection, step.Object!))
                    ?.OnWritten(step.Offset, step.Offset + step.Length);
            }
        }
    }

    private sealed record Place(long From, long To, TimeSpan At)
    {
        /// <summary>Where the bytes begin that were written since, and cover the place's beginning.</summary>
        public long SoundFrom { get; private set; } = From;

        /// <summary>Where they end.</summary>
        public long SoundTo { get; private set; } = From;

        public void OnWritten(long from, long to)
        {
            if (from <= SoundTo && to > SoundTo)
            {
                (SoundFrom, SoundTo) = (Math.Min(SoundFrom, from), to);
            }
        }
    }
}
