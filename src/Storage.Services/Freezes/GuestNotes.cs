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

    private static RecordObject HeaderOf(IObjectClient client, VolumeInfo volume) =>
        new(client, volume.PoolId, volume.HeaderObject);
}
