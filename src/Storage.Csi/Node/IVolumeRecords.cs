using Storage.Contracts;

namespace Storage.Csi.Node;

/// <summary>What a node asks the cluster about a volume. Failures are those of the services.</summary>
internal interface IVolumeRecords
{
    Task<bool> IsEncryptedAsync(VolumeId volume, CancellationToken cancellation);

    /// <summary>The next ranges that may hold data, from an offset in bytes on. All other bytes are zero.</summary>
    Task<RangeBatch> ListAllocatedAsync(VolumeId volume, long offset, CancellationToken cancellation);

    /// <summary>Whether a node has begun to format the volume, and has not said that it has finished.</summary>
    Task<bool> IsFormattingAsync(VolumeId volume, CancellationToken cancellation);

    Task SetFormattingAsync(VolumeId volume, bool isFormatting, CancellationToken cancellation);
}

/// <summary>Asks the services. The mark of a format under way is a note in the volume's metadata, so that any node can
/// finish what another has begun.</summary>
internal sealed class VolumeRecords(ICsiCluster cluster) : IVolumeRecords
{
    // Its value is the volume's id, so that a copy of the note means nothing on another volume.
    private const string FormattingNote = "csi.formatting";

    public Task<bool> IsEncryptedAsync(VolumeId volume, CancellationToken cancellation) =>
        cluster.CallAsync(
            async (services, token) =>
                (await services.Volumes.GetAsync(new() { Volume = volume.Reference }, Caller.Self, token)).Encrypted,
            cancellation
        );

    public Task<RangeBatch> ListAllocatedAsync(VolumeId volume, long offset, CancellationToken cancellation) =>
        cluster.CallAsync(
            async (services, token) =>
                await services
                    .Ranges.ListAllocatedAsync(new() { Volume = volume.Reference, Offset = offset }, Caller.Self, token)
                    .FirstAsync(token),
            cancellation
        );

    public Task<bool> IsFormattingAsync(VolumeId volume, CancellationToken cancellation) =>
        cluster.CallAsync(
            async (services, token) =>
            {
                var request = new ListVolumeMetadataRequest { Volume = volume.Reference };
                do
                {
                    VolumeMetadataList page = await services.VolumeMetadata.ListAsync(request, Caller.Self, token);
                    if (page.Metadata.TryGetValue(FormattingNote, out string value))
                    {
                        return value == volume.ToString();
                    }

                    request.PageToken = page.NextPageToken;
                } while (request.PageToken.Length > 0);
                return false;
            },
            cancellation
        );

    public Task SetFormattingAsync(VolumeId volume, bool isFormatting, CancellationToken cancellation)
    {
        ChangeVolumeMetadataRequest request = isFormatting
            ? new() { Volume = volume.Reference, Set = { [FormattingNote] = volume.ToString() } }
            : new() { Volume = volume.Reference, Remove = { FormattingNote } };
        return cluster.CallAsync(
            (services, token) => services.VolumeMetadata.ChangeAsync(request, Caller.Self, token),
            cancellation
        );
    }
}
