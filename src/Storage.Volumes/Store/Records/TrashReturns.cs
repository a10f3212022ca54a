using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Lets a volume's header remember its last return from the trash. If disks come back older, the directory may have the
/// volume in the trash again, and past its time. The attribute <c>left_trash</c> has the date of the removal that was
/// undone, in milliseconds since 1970 (<see cref="HeaderNumber"/>).
/// </summary>
/// <param name="client">Reaches the headers.</param>
internal sealed class TrashReturns(IObjectClient client)
{
    private const string Attribute = "left_trash";

    /// <summary>Notes that a volume has its name back.</summary>
    public async ValueTask NoteAsync(long pool, TrashedVolume volume, CancellationToken cancellation)
    {
        ObjectOperation note = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.SetAttribute, Attribute, DateOf(volume));
        string header = VolumeInfo.HeaderObjectOf(volume.Id);
        ResultCode result = await client.TryRunAsync(pool, header, note, cancellation, evenIfFull: true);

        // OSDs of release 1.5 do not let a tenant write this attribute, and its restore has to work all the same.
        bool isDone = result is ResultCode.Ok or ResultCode.NotFound or ResultCode.NotPermitted;
        ObjectCalls.ThrowUnless(isDone, result, $"restore {volume.Name}");
    }

    /// <summary>Whether a volume has returned from this very removal.</summary>
    public async ValueTask<bool> HasNotedAsync(long pool, TrashedVolume volume, CancellationToken cancellation)
    {
        using OperationResult header = await client.ExecuteAsync(
            pool,
            VolumeInfo.HeaderObjectOf(volume.Id),
            new ObjectOperation().Add(OperationCode.GetAttributes),
            cancellation
        );
        if (header.Result == ResultCode.NotFound)
        {
            return false;
        }

        header.ThrowIfFailed($"read the header of volume {volume.Name}");
        return header.AttributesOf(0).TryGetValue(Attribute, out byte[]? undone)
            && undone.SequenceEqual(DateOf(volume));
    }

    private static byte[] DateOf(TrashedVolume volume) =>
        HeaderNumber.Encode((ulong)volume.Removed.ToUnixTimeMilliseconds());
}
