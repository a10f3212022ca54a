using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// What is being imported into a volume, and how far that has come. The header keeps it in the attribute
/// <c>import</c>: version u8, from, to, source (texts), size i64, reached i64 (-1 for null). It counts only while
/// <see cref="VolumeInfo.IsImporting"/>. Releases up to 1.3 neither write nor read it.
/// </summary>
/// <param name="From">The name of the snapshot that the stream builds on; empty if it has all data.</param>
/// <param name="To">The name of the snapshot that it holds; empty for none.</param>
/// <param name="Source">That snapshot's identity (<see cref="DiffNote.To"/>); empty if the stream tells none.
/// For an image it is the <see cref="IImportSource.Identity"/>, if there is one.</param>
/// <param name="Size">Bytes of the stream's volume; -1 for an image.</param>
public sealed record ImportRecord(string From, string To, string Source, long Size)
{
    private const string Attribute = "import";
    private const string OriginAttribute = "made_of";
    private const byte FormatVersion = 1;

    /// <summary>For whatever is no stream of changes.</summary>
    public static ImportRecord OfImage { get; } = new("", "", "", -1);

    /// <summary>The volume has all that the stream holds below this offset; null if the stream has to be repeated from
    /// its beginning.</summary>
    public long? Reached { get; init; }

    /// <returns>Null if the volume is whole, or no import has left a record.</returns>
    public static async ValueTask<ImportRecord?> ReadAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    )
    {
        return volume.IsImporting && await ReadAsync(store, volume, Attribute, cancellation) is { } bytes
            ? Decode(volume.Name, bytes)
            : null;
    }

    /// <summary>Whether a volume was made of a source, whatever was written to it since.</summary>
    public static async ValueTask<bool> IsMadeOfAsync(
        VolumeStore store,
        VolumeInfo volume,
        string identity,
        CancellationToken cancellation
    ) => await FindOriginAsync(store, volume, cancellation) == identity;

    /// <summary>The <see cref="IImportSource.Identity"/> of what a whole volume was made of; null if none is known.
    /// </summary>
    public static async ValueTask<string?> FindOriginAsync(
        VolumeStore store,
        VolumeInfo volume,
        CancellationToken cancellation
    ) =>
        volume is { IsImporting: false, IsRemoving: false, MovedTo: null }
        && await ReadAsync(store, volume, OriginAttribute, cancellation) is { } bytes
            ? Encoding.UTF8.GetString(bytes)
            : null;

    /// <summary>Removes the record of a locked volume.</summary>
    internal static ValueTask RemoveAsync(VolumeStore store, Volume volume, CancellationToken cancellation) =>
        PutAsync(store, volume, [(Attribute, [])], cancellation);

    /// <summary>Notes in the attribute <c>made_of</c> that a locked volume now has all of <see cref="Source"/>. That
    /// stays until another import begins.</summary>
    internal ValueTask WriteOriginAsync(VolumeStore store, Volume volume, CancellationToken cancellation) =>
        PutAsync(store, volume, [(OriginAttribute, Encoding.UTF8.GetBytes(Source))], cancellation);

    /// <summary>Makes this the record of a locked volume.</summary>
    internal ValueTask WriteAsync(VolumeStore store, Volume volume, CancellationToken cancellation)
    {
        var writer = new WireWriter(64);
        writer.WriteByte(FormatVersion);
        writer.WriteString(From);
        writer.WriteString(To);
        writer.WriteString(Source);
        writer.WriteInt64(Size);
        writer.WriteInt64(Reached ?? -1);
        return PutAsync(store, volume, [(Attribute, writer.ToArray()), (OriginAttribute, [])], cancellation);
    }

    private static async ValueTask<byte[]?> ReadAsync(
        VolumeStore store,
        VolumeInfo volume,
        string attribute,
        CancellationToken cancellation
    )
    {
        using OperationResult result = await store.Client.ExecuteAsync(
            volume.PoolId,
            volume.HeaderObject,
            new ObjectOperation().Add(OperationCode.GetAttributes),
            cancellation
        );
        result.ThrowIfFailed($"read the header of volume {volume.Name}");
        return result.AttributesOf(0).TryGetValue(attribute, out byte[]? bytes) ? bytes : null;
    }

    private static ImportRecord Decode(VolumeName volume, byte[] bytes)
    {
        var reader = new WireReader(bytes);
        reader.ReadVersion(FormatVersion, $"import of volume {volume}");
        return new ImportRecord(reader.ReadString(), reader.ReadString(), reader.ReadString(), reader.ReadInt64())
        {
            Reached = reader.ReadInt64() is >= 0 and long reached ? reached : null,
        };
    }

    private static async ValueTask PutAsync(
        VolumeStore store,
        Volume volume,
        (string Name, byte[] Value)[] attributes,
        CancellationToken cancellation
    )
    {
        ObjectOperation operation = new ObjectOperation().Add(OperationCode.AssertExists);
        foreach ((string name, byte[] value) in attributes)
        {
            VolumeHeaders.Put(operation, name, value);
        }

        await store.Headers.ChangeLockedHeaderAsync(volume, operation, cancellation);
    }
}
