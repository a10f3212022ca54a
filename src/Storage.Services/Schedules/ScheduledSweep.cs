using Storage.Block;
using Storage.Contracts.Records;
using Storage.Invariants;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>One run of a schedule that takes snapshots of all volumes of a pool or namespace. It goes through them by
/// name, several at a time. The record notes how far it has come, so that another gateway goes on from there.</summary>
/// <param name="context">The process, with a store that can be fenced.</param>
/// <param name="record">The schedule.</param>
/// <param name="newSnapshots">Makes the work for one volume.</param>
/// <param name="unfrozen">Counts the freezes that fail.</param>
/// <param name="patience">How long one volume may take.</param>
internal sealed class ScheduledSweep(
    ServiceContext context,
    ScheduleRecord record,
    Func<ScheduledSnapshots> newSnapshots,
    UnfrozenVolumes unfrozen,
    TimeSpan patience
)
{
    private const int AtOnce = 4;
    private const int BetweenNotes = 128;

    private readonly HashSet<VolumePlace> _done = [];
    private readonly HashSet<string> _busyGuests = [];
    private readonly SweepRecord _progress = record.Sweep?.Clone() ?? new();
    private bool _mayHaveStragglers;

    private VolumeStore Store => context.Store;

    /// <summary>Acts for the volumes of a place whose rights were checked.</summary>
    /// <param name="place">The pool, with a name that is empty or a namespace and a slash.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ServiceException">Some volumes have failed; the others have their snapshots.</exception>
    /// <exception cref="TimeoutException">The same, and operations may still be under way.</exception>
    public async Task RunAsync(VolumeName place, CancellationToken cancellation)
    {
        record.Sweep = _progress.Clone();
        (unfrozen.Count, unfrozen.First) = (_progress.Unfrozen, _progress.FirstUnfrozen);
        IReadOnlyList<VolumeName> names = await Store.Listing.ListBeginningWithAsync(
            place.Pool,
            place.Name,
            cancellation
        );
        foreach (
            VolumeName[] some in names
                .Where(name => string.CompareOrdinal(name.Name, record.Sweep.After) > 0)
                .ToArray()
                .Chunk(BetweenNotes)
        )
        {
            var waiting = new Queue<VolumeName>(some);
            await Task.WhenAll(Enumerable.Range(0, AtOnce).Select(_ => WorkAsync(waiting, cancellation)));
            (_progress.After, _progress.Unfrozen, _progress.FirstUnfrozen) = (
                some[^1].Name,
                unfrozen.Count,
                unfrozen.First
            );
            record.Sweep = _progress.Clone();
        }

        if (_progress.Failed > 0)
        {
            record.FailedRounds++;
            string text = $"{_progress.Failed} of {names.Count} volumes have failed, the first {_progress.FirstFailed}";
            throw _mayHaveStragglers ? new TimeoutException(text) : new ServiceException(ErrorCode.Refused, text);
        }
    }

    private async Task WorkAsync(Queue<VolumeName> waiting, CancellationToken cancellation)
    {
        while (waiting.TryDequeue(out VolumeName? name))
        {
            using var limit = new CancellationTokenSource(patience, context.Time);
            using var giveUp = CancellationTokenSource.CreateLinkedTokenSource(cancellation, limit.Token);
            try
            {
                await TakeAsync(name, giveUp.Token);
            }
            catch (Exception e)
                when (e is not (ObjectDisposedException or InvariantException) && !cancellation.IsCancellationRequested)
            {
                _mayHaveStragglers |= e is not (VolumeException or ServiceException);
                if (_progress.Failed++ == 0)
                {
                    _progress.FirstFailed = limit.IsCancellationRequested
                        ? $"{name}: it took longer than {patience.TotalSeconds} s"
                        : $"{name}: {JobStates.ErrorOf(e).Message}";
                }
            }
        }
    }

    private async Task TakeAsync(VolumeName name, CancellationToken cancellation)
    {
        if (await WholePlaces.TryReadAsync(Store, name, cancellation) is not { } volume)
        {
            return;
        }

        // The first disk of a guest brings the others along.
        string? guest = record.Schedule.Freeze
            ? (await GuestNotes.WaitAsync(Store, context.Freezes, volume, cancellation))?.Uuid
            : null;
        while (guest is not null && !_busyGuests.Add(guest))
        {
            await Task.Delay(context.Freezes.Poll, context.Time, cancellation);
        }

        try
        {
            if (_done.Add(volume.Place))
            {
                _done.UnionWith((await newSnapshots().RunAsync(volume, cancellation)).Select(disk => disk.Place));
            }
        }
        catch (VolumeException)
        {
            if (!await WholePlaces.IsGoneAsync(Store, volume.Place, cancellation))
            {
                throw;
            }
        }
        finally
        {
            _busyGuests.Remove(guest ?? "");
        }
    }
}
