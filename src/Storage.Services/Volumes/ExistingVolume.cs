using Google.Protobuf.Collections;
using Storage.Block;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The volume that has the name which a request wants for a new one. Tells a repeated request from a
/// conflict.</summary>
/// <param name="context">What it takes from the process.</param>
/// <param name="info">The volume.</param>
internal sealed class ExistingVolume(ServiceContext context, VolumeInfo info)
{
    public VolumeInfo Info => info;

    /// <summary>Sets the serial number of a request, unless that is done. It is the last step of making a volume.
    /// </summary>
    /// <exception cref="ServiceException">Another one was set.</exception>
    public ValueTask<VolumeInfo> ExpectSerialAsync(string serial, CancellationToken cancellation) =>
        serial.Length == 0 || serial == (VolumeSerials.ChosenFor(Info) ?? serial)
            ? new VolumeSerials(context.Store).SetAsync(Info, serial, cancellation)
            : throw new ServiceException(ErrorCode.Exists, $"volume {Info.Name} exists with another serial number");

    /// <summary>Refuses unless the volume is what a request would create.</summary>
    public async Task ExpectCreatedByAsync(
        CreateVolumeRequest request,
        int objectOrder,
        Caller caller,
        CancellationToken cancellation,
        bool isShare = false
    )
    {
        ExpectReady();
        Expect(info.IsShare == isShare, $", and is {(isShare ? "no" : "a")} share: choose another name.");
        bool isEncrypted = info.DataOffset > 0;
        Expect(
            isEncrypted || !request.HasPassphrase,
            ", and is not encrypted; 'storage volume copy --encrypt' makes one that is."
        );
        Expect(
            info.UsableSize == request.Size || info.Size == info.SizeFor(VolumeSizes.WholeSectors(request.Size)),
            $" with {info.UsableSize} bytes, not {request.Size}; 'storage volume resize' changes that."
        );
        if (request.IfNotExists)
        {
            return;
        }

        Expect(info.Parent is not { IsOwnCopy: false }, ", and is a clone: choose another name.");
        Expect(isEncrypted == request.HasPassphrase, ", and is encrypted: choose another name.");
        Expect(info.ObjectOrder == objectOrder, $" with object order {info.ObjectOrder}: choose another name.");
        await ExpectMetadataAsync(request.Metadata, cancellation);
        if (isEncrypted)
        {
            Expect(
                await context.Passphrases.OpenAsync(
                    () => context.Store.Passphrases.ReadAsync(info.Name, null, cancellation),
                    request.Passphrase,
                    Opens,
                    caller,
                    cancellation
                ),
                " with another passphrase: choose another name."
            );
        }
    }

    /// <summary>Refuses unless the volume is what a request would clone.</summary>
    public async Task ExpectClonedByAsync(CloneVolumeRequest request, VolumeName source, CancellationToken cancellation)
    {
        ExpectReady();
        VolumeInfo origin = await context.Store.GetAsync(source, cancellation);
        Expect(
            info.Parent is { } parent
                && (parent.PoolId, parent.VolumeId, parent.SnapshotId)
                    == (origin.PoolId, origin.Id, origin.Snapshot!.Id),
            $", and is no clone of {source}: choose another name."
        );
        await ExpectMetadataAsync(request.Metadata, cancellation);
    }

    /// <summary>Refuses unless the volume is ready and has some notes.</summary>
    public Task ExpectReadyWithAsync(MapField<string, string> metadata, CancellationToken cancellation)
    {
        ExpectReady();
        return ExpectMetadataAsync(metadata, cancellation);
    }

    private static bool Opens(KeySlots slots, byte[] passphrase)
    {
        try
        {
            Array.Clear(slots.Unlock(passphrase));
            return true;
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Invalid)
        {
            return false;
        }
    }

    private void ExpectReady()
    {
        string? state = VolumeMessages.StateInWords(VolumeMessages.Describe(info));
        Expect(state is null, $", but is {state}.", info.IsRemoving ? ErrorCode.Removing : ErrorCode.Exists);
    }

    // Notes that were added since do not make it another volume.
    private async Task ExpectMetadataAsync(MapField<string, string> wanted, CancellationToken cancellation)
    {
        if (wanted.Count > 0)
        {
            (List<KeyValuePair<string, string>> notes, _) = await context.Store.Metadata.ReadPageAsync(
                info,
                "",
                int.MaxValue,
                cancellation
            );
            Expect(
                notes.Count(note => wanted.GetValueOrDefault(note.Key) == note.Value) == wanted.Count,
                " with other metadata: choose another name."
            );
        }
    }

    private void Expect(bool isSame, string difference, ErrorCode code = ErrorCode.Exists)
    {
        if (!isSame)
        {
            throw new ServiceException(code, $"volume {info.Name} exists{difference}");
        }
    }
}
