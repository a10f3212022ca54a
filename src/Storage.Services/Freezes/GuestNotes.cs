using Google.Protobuf;
using Storage.Block;
using Storage.Client;
using Storage.Contracts.Records;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Tells at which hypervisor a volume has last been the disk of a running guest. The omap of its header has a
/// <see cref="GuestRecord"/> under <c>guest</c>, which stays when the guest stops. Tenants can write their volumes'
/// headers, so this is only a hint: the agent that it names checks it against libvirt before a freeze.</summary>
internal static class GuestNotes
{
    private const string Key = "guest";

    /// <summary>Reads a volume's note; null if it has none, or one that no agent writes.</summary>
    public static async ValueTask<GuestRecord?> FindAsync(
        IObjectClient client,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        try
        {
            GuestRecord note = GuestRecord.Parser.ParseFrom(
                await HeaderOf(client, volume).ReadAsync(Key, cancellation) ?? []
            );
            return
                VolumeName.IsValidPart(note.Agent)
                && note.Name == FreezeResults.Printable(note.Name)
                && note.Disks.Count <= VolumeGroups.MostMembers
                && note.Disks.Contains(volume.Uuid.ToString())
                && note.Disks.Append(note.Uuid).All(text => Guid.TryParseExact(text, "D", out _))
                ? note
                : null;
        }
        catch (InvalidProtocolBufferException)
        {
            return null; // the guest's agent replaces it
        }
    }

    /// <summary>Reads a volume's note, and waits for it while an agent may be about to write the first one.</summary>
    public static async ValueTask<GuestRecord?> WaitAsync(
        VolumeStore store,
        FreezeOptions options,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        GuestRecord? note;
        while (
            (note = await FindAsync(store.Client, volume, cancellation)) is null
            && IsNewlyUsed(volume, store.Time, options)
        )
        {
            await Task.Delay(options.Survey / 3, store.Time, cancellation);
        }

        return note;
    }

    /// <summary>Whether clients have a volume itself open, not only its snapshots.</summary>
    public static bool IsInUse(VolumeInfo volume) => UsersOf(volume).Any();

    /// <summary>Whether a disk was opened so lately that no agent may have seen its guest yet.</summary>
    public static bool IsNewlyUsed(VolumeInfo volume, TimeProvider time, FreezeOptions options) =>
        !volume.IsShare
        && UsersOf(volume)
            .Any(opener =>
                Math.Abs(time.GetUtcNow().ToUnixTimeMilliseconds() - opener.SinceUnixMilliseconds)
                < options.Discovery.TotalMilliseconds
            );

    /// <summary>Stores a note. A removed volume gets none.</summary>
    public static async ValueTask WriteAsync(
        IObjectClient client,
        VolumeInfo volume,
        GuestRecord note,
        CancellationToken cancellation
    )
    {
        var changes = new RecordChanges();
        changes.Operation.Add(OperationCode.AssertExists);
        await HeaderOf(client, volume).TryChangeAsync(changes.Set(Key, note.ToByteArray()), cancellation);
    }

    /// <summary>Removes a note, unless it was replaced.</summary>
    public static async ValueTask ForgetAsync(
        IObjectClient client,
        VolumeInfo volume,
        GuestRecord note,
        CancellationToken cancellation
    ) =>
        await HeaderOf(client, volume)
            .TryChangeAsync(new RecordChanges().Expect(Key, note.ToByteArray()).Remove(Key), cancellation);

    private static IEnumerable<VolumeOpener> UsersOf(VolumeInfo volume) =>
        volume.Openers.All.Where(opener => opener.Snapshot == 0 && opener.ClientCount + opener.AbsentCount > 0);

    private static RecordObject HeaderOf(IObjectClient client, VolumeInfo volume) =>
        new(client, volume.PoolId, volume.HeaderObject);
}
