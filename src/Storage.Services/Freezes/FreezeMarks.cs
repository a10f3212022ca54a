using System.Globalization;
using Google.Protobuf;
using Storage.Block;
using Storage.Client;
using Storage.Contracts;
using Storage.Contracts.Records;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>What became of the freezes for one volume's snapshots. The omap of its header has a
/// <see cref="FreezeMarkRecord"/> under <c>freeze/SNAPSHOT-ID</c>. A mark is written after the thaw, so the snapshot of
/// a caller that died before has none, and does not count as frozen.</summary>
internal sealed class FreezeMarks
{
    private const string Keys = "freeze/";
    private const int MostRead = 2048;
    private const int RemovedAtOnce = 32;

    private readonly Dictionary<string, byte[]> _marks;

    private FreezeMarks(Dictionary<string, byte[]> marks) => _marks = marks;

    public static async ValueTask<FreezeMarks> ReadAsync(
        IObjectClient client,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        new(
            volume.Snapshots.All.Count == 0
                ? []
                : (await HeaderOf(client, volume).ListAsync(Keys, cancellation, MostRead)).ToDictionary()
        );

    /// <summary>Reads the mark of one snapshot; null if it has none.</summary>
    public static async ValueTask<FreezeResult?> FindAsync(
        IObjectClient client,
        VolumeInfo volume,
        VolumeSnapshot snapshot,
        CancellationToken cancellation
    ) => Decode(await HeaderOf(client, volume).ReadAsync(KeyOf(snapshot), cancellation), snapshot);

    /// <summary>Marks a snapshot, and forgets some marks of removed ones.</summary>
    public static async ValueTask WriteAsync(
        VolumeStore store,
        VolumeInfo part,
        FreezeResult result,
        CancellationToken cancellation
    )
    {
        // The marks are read first. A snapshot that has one was taken before, so the header lists it unless it is gone.
        FreezeMarks known = await ReadAsync(store.Client, part, cancellation);
        VolumeInfo now = await store.Headers.RereadAsync(part, cancellation);
        var changes = new RecordChanges();
        changes.Operation.Add(OperationCode.AssertExists);
        foreach (string key in known._marks.Keys.Except(now.Snapshots.All.Select(KeyOf)).Take(RemovedAtOnce))
        {
            changes.Remove(key);
        }

        var mark = new FreezeMarkRecord { Created = part.Snapshot!.CreatedUnixMilliseconds, Result = result };
        changes.Set(KeyOf(part.Snapshot), mark.ToByteArray());
        await HeaderOf(store.Client, part).TryChangeAsync(changes, cancellation);
    }

    /// <summary>Describes a snapshot with its mark.</summary>
    public Snapshot Describe(VolumeSnapshot snapshot)
    {
        Snapshot shown = VolumeMessages.Describe(snapshot);
        shown.Freeze = Decode(_marks.GetValueOrDefault(KeyOf(snapshot)), snapshot);
        shown.Frozen = shown.Freeze?.State == FreezeResults.Frozen;
        return shown;
    }

    /// <summary>Puts the marks into the description of their volume.</summary>
    public Contracts.Volume AddTo(Contracts.Volume shown, VolumeInfo volume)
    {
        shown.Snapshots.Clear();
        shown.Snapshots.AddRange(volume.Snapshots.Visible.Select(Describe));
        return shown;
    }

    private static RecordObject HeaderOf(IObjectClient client, VolumeInfo volume) =>
        new(client, volume.PoolId, volume.HeaderObject);

    private static string KeyOf(VolumeSnapshot snapshot) =>
        string.Create(CultureInfo.InvariantCulture, $"{Keys}{snapshot.Id:x16}");

    private static FreezeResult? Decode(byte[]? bytes, VolumeSnapshot snapshot)
    {
        try
        {
            return
                FreezeMarkRecord.Parser.ParseFrom(bytes ?? []) is { Result: { } result } mark
                && mark.Created == snapshot.CreatedUnixMilliseconds
                ? FreezeResults.Of(result.State, result.Guest, result.Reason)
                : null;
        }
        catch (InvalidProtocolBufferException)
        {
            return FreezeResults.Of(FreezeResults.Failed, reason: "the record of the freeze is damaged");
        }
    }
}
