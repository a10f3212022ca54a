using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Services;

/// <summary>Names every volume, snapshot and clone that lacks the lost bytes of data objects.</summary>
/// <param name="context">What it takes from the process.</param>
/// <param name="patience">For all calls together, because clones may lie in PGs that do not serve.</param>
internal sealed class VolumeLosses(ServiceContext context, TimeSpan patience) : IDisposable
{
    private readonly RangeReaders _readers = new(context.Store);
    private readonly CancellationTokenSource _timeout = new(patience, context.Time);

    public void Dispose() => _timeout.Dispose();

    /// <summary>The rows for one reader. Guests count from the end of the encryption header.</summary>
    public static IEnumerable<Loss> RowsOf(StoredLoss stored, RangeReader reader)
    {
        Loss[] rows =
        [
            Row("encryption_header", reader.From, Math.Min(reader.To, reader.DataOffset)),
            Row("volume", Math.Max(0, reader.From - reader.DataOffset), reader.To - reader.DataOffset),
        ];
        return rows.Where(row => row.Length > 0);

        Loss Row(string kind, long from, long to) =>
            new(stored.AsObject())
            {
                Kind = kind,
                Volume = reader.Name.ToString(),
                Removed = reader.IsRemoved,
                Offset = from,
                Length = to - from,
            };
    }

    /// <summary>The rows for a range; none if no volume reads it. If some may be missing, the range's PG is added to
    /// <paramref name="incomplete"/>.</summary>
    public async Task<List<Loss>> NameAsync(
        StoredLoss stored,
        SortedSet<string> incomplete,
        CancellationToken cancellation
    )
    {
        var rows = new List<Loss>();
        if (!VolumeObjects.TryParse(stored.Name, out ulong id))
        {
            return rows;
        }

        using var limit = CancellationTokenSource.CreateLinkedTokenSource(_timeout.Token, cancellation);
        try
        {
            var place = new VolumePlace(stored.Pool.Id, VolumeObjects.IdOf(id));
            if (
                await _readers.FindAsync(place, limit.Token) is { } volume
                && LostRangeRepair.IndexOf(stored.Name, volume) is { } index
            )
            {
                long start = index * volume.ObjectSize;
                (long from, long to) = (start + stored.From, start + Math.Min(stored.To, volume.ObjectSize));
                await foreach (RangeReader reader in _readers.ListAsync(place, stored.Snapshots, from, to, limit.Token))
                {
                    rows.AddRange(RowsOf(stored, reader));
                }
            }
        }
        catch (Exception e)
            when (e
                    is OperationCanceledException
                        or ObjectOperationException
                        or MalformedDataException
                        or VolumeException
                && !cancellation.IsCancellationRequested
            )
        {
            incomplete.Add(stored.Pg);
        }

        return rows;
    }
}
