using Storage.ObjectStore.Device;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Opens the journal device of a store that has one, and makes sure that it is this store's.</summary>
internal static class SeparateJournal
{
    private const string Advice =
        "The store is left as it is. Attach its own journal device. If that device is lost, the OSD is lost with "
        + "it: make the OSD anew and let it be filled from the other copies.";

    /// <summary>Opens the device that the superblock asks for.</summary>
    /// <returns>Null if the journal lies on the data device.</returns>
    /// <exception cref="MalformedDataException">The device holds something else.</exception>
    /// <exception cref="IOException">The device is missing, or refuses.</exception>
    public static async Task<IBlockDevice?> OpenAsync(Superblock super, DiskStoreOptions options)
    {
        if (super.JournalId is null)
        {
            return null;
        }

        IBlockDevice device;
        try
        {
            device = options.OpenJournal?.Invoke() ?? throw new IOException("none was given");
        }
        catch (IOException error)
        {
            throw new IOException(
                $"store {super.Store} has its journal on another device, which cannot be opened "
                    + $"({error.Message}). {Advice}",
                error
            );
        }

        try
        {
            await CheckAsync(device, super, options.Pool);
            return device;
        }
        catch
        {
            device.Dispose();
            throw;
        }
    }

    private static async Task CheckAsync(IBlockDevice device, Superblock super, BufferPool pool)
    {
        JournalLabel? label = await ReadLabelAsync(device, pool);
        long needed = super.RingOffset + super.RingLength;
        string? problem =
            label is null ? "holds no journal"
            : label.Store != super.Store ? $"holds the journal of store {label.Store}"
            : label.Journal != super.JournalId ? "holds the journal of an earlier store with the same id"
            : device.Length < needed ? $"has {device.Length} bytes, but the journal was made with {needed}"
            : null;
        if (problem is not null)
        {
            throw new MalformedDataException($"the journal device given to store {super.Store} {problem}. {Advice}");
        }
    }

    private static async Task<JournalLabel?> ReadLabelAsync(IBlockDevice device, BufferPool pool)
    {
        const int Length = 2 * StoreLimits.BlockSize;
        if (device.Length < Length)
        {
            return null;
        }

        PageBuffer page = pool.Rent(Length);
        try
        {
            var io = new AwaitableCompletion();
            device.Read(0, page.Slice(0, Length), io);
            DeviceResult.Check(await io.Task, Length, "read of the journal device's label");
            return JournalLabel.Find(page.Span[..Length]);
        }
        finally
        {
            page.Release();
        }
    }
}
