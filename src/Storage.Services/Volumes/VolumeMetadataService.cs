using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Mirror;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Keeps users' notes about volumes.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class VolumeMetadataService(ServiceContext context)
{
    // 1000 notes of the largest size would exceed the 4 MiB that gRPC clients take by default.
    private const int MostOnPage = 500;

    /// <summary>Lists a page of the notes about a volume.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<VolumeMetadataList> ListAsync(
        ListVolumeMetadataRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        (List<KeyValuePair<string, string>> notes, bool more) = await context.Store.Metadata.ReadPageAsync(
            await context.Store.GetAsync(name with { Snapshot = null }, cancellation),
            Pages.KeyOf(request.PageToken),
            Math.Min(Pages.SizeOf(request.PageSize), MostOnPage),
            cancellation
        );
        var page = new VolumeMetadataList { NextPageToken = more ? Pages.TokenOf(notes[^1].Key) : "" };
        notes.ForEach(note => page.Metadata[note.Key] = note.Value);
        return page;
    }

    /// <summary>Sets and removes notes in one step.</summary>
    /// <exception cref="VolumeException">There is no such volume, or a limit would be exceeded.</exception>
    public async Task<VolumeMetadataResult> ChangeAsync(
        ChangeVolumeMetadataRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        if (request.Set.Any(PoolMirrors.IsOffNote))
        {
            VolumeInfo volume = await context.Store.GetAsync(name with { Snapshot = null }, cancellation);
            await MirrorAdvice.WarnOfIdleNoteAsync(context, caller, volume, cancellation);
        }

        CloneService.WarnOfUselessNote(request.Set, caller);
        await context.Store.Metadata.ChangeAsync(name, request.Set, request.Remove, cancellation);
        return new VolumeMetadataResult();
    }
}
