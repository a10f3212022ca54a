using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Brings pages of the space map into memory before they are needed, so that the loop does not wait for
/// them. Called on the loop.</summary>
/// <param name="loop">The store's loop.</param>
/// <param name="database">Has the pages.</param>
/// <param name="thread">Reads them, in order.</param>
/// <param name="pages">Gets them.</param>
/// <param name="health">Learns of a read that fails.</param>
internal sealed class SpacePageFetcher(
    IEventLoop loop,
    MetadataDatabase database,
    DatabaseThread thread,
    SpacePages pages,
    StoreHealth health
)
{
    /// <summary>Reads those of some pages that are not at hand. A full cache may let them go again, so whoever needs
    /// one afterwards may still have to wait for it.</summary>
    /// <param name="wanted">The pages; the same may be named twice.</param>
    /// <param name="done">Called on the loop, later, when they have come; not if the store stops first. May be
    /// null.</param>
    public void Fetch(ReadOnlySpan<int> wanted, Action? done)
    {
        var missing = new List<int>();
        foreach (int page in wanted)
        {
            if (!pages.IsAtHand(page) && pages.BeginFetch(page))
            {
                missing.Add(page);
            }
        }

        // Also with none: an earlier fetch may be bringing them, and this one ends behind it.
        if (missing.Count > 0 || done is not null)
        {
            thread.Run(() => Read(missing, done));
        }
    }

    private void Read(List<int> missing, Action? done)
    {
        var key = new WireWriter();
        var values = new List<byte[]?>(missing.Count);
        try
        {
            foreach (int page in missing)
            {
                MetadataKeys.WriteSpace(key, SpaceRecord.Page, page);
                values.Add(database.Get(key.WrittenSpan));
            }

            loop.Post(_ => Install(missing, values, done), null);
        }
        catch (IOException error)
        {
            loop.Post(_ => Fail(error), null);
        }
    }

    private void Install(List<int> missing, List<byte[]?> values, Action? done)
    {
        if (!health.IsRunning)
        {
            return;
        }

        try
        {
            for (int i = 0; i < missing.Count; i++)
            {
                pages.EndFetch(missing[i], values[i]);
            }
        }
        catch (MalformedDataException error)
        {
            Fail(error);
            return;
        }

        done?.Invoke();
    }

    private void Fail(Exception error)
    {
        if (health.IsRunning)
        {
            health.Fail(error);
        }
    }
}
