using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Gateways;

/// <summary>A request to replace a share's record. It names the record that it replaces, so the caller's rights to
/// both can be judged before the change is drafted.</summary>
/// <param name="Volume">The volume's UUID.</param>
/// <param name="Before">The record that the caller has seen; null for none.</param>
/// <param name="After">The new record, whose port may be 0; null removes it.</param>
internal sealed record ShareChange(Guid Volume, ShareRecord? Before, ShareRecord? After)
{
    /// <summary>The pools and ids that the caller must be allowed to write. A new record needs the place in the UUID
    /// too, or anybody could take the UUID of another's volume before its owner does.</summary>
    public IEnumerable<(long Pool, ulong Id)> Places =>
        new[] { Before?.Place ?? VolumeObjects.OriginOf(Volume), After?.Place }.OfType<(long, ulong)>();

    /// <summary>Reads a request; null if it is malformed.</summary>
    public static ShareChange? Read(ShareSetRequest request)
    {
        if (!Guid.TryParse(request.Volume, out Guid volume) || VolumeObjects.OriginOf(volume) is null)
        {
            return null;
        }

        ShareRecord? before = ShareRecord.Decode(volume, request.Expected);
        ShareRecord? after = ShareRecord.Decode(volume, request.Record);
        return (before is null && request.Expected.Length > 0) || (after is null && request.Record.Length > 0)
            ? null
            : new ShareChange(volume, before, after);
    }
}
