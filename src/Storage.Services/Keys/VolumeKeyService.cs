using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Luks;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>The passphrases of encrypted volumes.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class VolumeKeyService(ServiceContext context)
{
    /// <summary>Lists the key slots that are in use.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it is not encrypted.</exception>
    public async Task<ListKeySlotsReply> ListAsync(
        ListKeySlotsRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await RequireAsync(request.Volume, Access.Read, caller, cancellation);
        return await context.Passphrases.InTurnAsync(caller, async () =>
            new ListKeySlotsReply { Slots = { (await ReadAsync(name, caller, cancellation)).Header.Slots } }
        );
    }

    /// <summary>Whether a passphrase opens a volume or snapshot. The caller needs to read its namespace.</summary>
    /// <exception cref="VolumeException">There is no such volume, or it is not encrypted.</exception>
    public async Task<bool> OpensAsync(
        string volume,
        ByteString passphrase,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await RequireAsync(volume, Access.Read, caller, cancellation);
        return await context.Passphrases.OpenAsync(
            () => ReadAsync(name, caller, cancellation),
            passphrase,
            (slots, known) => slots.Find(known) is not null,
            caller,
            cancellation
        );
    }

    /// <summary>Adds or replaces a passphrase. Wherever this is cut off, the passphrases are all as before or all as
    /// after it.</summary>
    /// <exception cref="VolumeException">The known passphrase opens no slot.</exception>
    /// <exception cref="LuksException">All slots are in use.</exception>
    public async Task<KeyChange> AddAsync(AddKeyRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeName name = await RequireAsync(request.Volume, Access.All, caller, cancellation);
        VolumeGuards.RefuseSnapshot(name);
        Passphrases.Check(request.NewPassphrase, "new_passphrase");
        (KeySlotChange? change, int? present) = await context.Passphrases.OpenAsync(
            () => ReadAsync(name, caller, cancellation),
            request.Passphrase,
            (slots, known) => Prepare(request, slots, known),
            caller,
            cancellation
        );
        KeyChange result = await ApplyAsync(request.Volume, name, change, caller, cancellation);
        result.AddedSlot ??= present;
        return result;
    }

    /// <summary>Removes a passphrase, or empties a slot.</summary>
    /// <exception cref="LuksException">No slot would be left.</exception>
    public async Task<KeyChange> RemoveAsync(RemoveKeyRequest request, Caller caller, CancellationToken cancellation)
    {
        VolumeName name = await RequireAsync(request.Volume, Access.All, caller, cancellation);
        VolumeGuards.RefuseSnapshot(name);
        if (request.HasSlot == !request.Passphrase.IsEmpty || request.Slot is < 0 or >= LuksHeader.MostSlots)
        {
            throw new ServiceException(
                ErrorCode.Invalid,
                $"give either a passphrase or a slot from 0 to {LuksHeader.MostSlots - 1}"
            );
        }

        KeySlotChange? change;
        if (request.HasSlot)
        {
            KeySlots slots = await context.Passphrases.InTurnAsync(caller, () =>
                ReadAsync(name, caller, cancellation).AsTask()
            );
            change =
                request.MustExist || slots.Header.Slots.Contains(request.Slot)
                    ? slots.PrepareRemoval(request.Slot)
                    : null;
        }
        else
        {
            change = await context.Passphrases.OpenAsync(
                () => ReadAsync(name, caller, cancellation),
                request.Passphrase,
                (slots, known) =>
                    request.MustExist || slots.Find(known) is not null ? slots.PrepareRemoval(known) : null,
                caller,
                cancellation
            );
        }

        return await ApplyAsync(request.Volume, name, change, caller, cancellation);
    }

    /// <summary>Declares that a volume holds a LUKS2 container.</summary>
    /// <exception cref="VolumeException">There is no such volume, or somebody has it open.</exception>
    /// <exception cref="LuksException">It holds no container that can be used.</exception>
    public async Task<Contracts.Volume> AdoptAsync(
        AdoptContainerRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await RequireAsync(request.Volume, Access.All, caller, cancellation);
        try
        {
            return VolumeMessages.Describe(
                await context.Passphrases.InTurnAsync(caller, () =>
                    context.Store.Containers.AdoptContainerAsync(name, CheckAsync, cancellation).AsTask()
                )
            );
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Exists && !request.Exclusive)
        {
            return VolumeMessages.Describe(await context.Store.GetAsync(name, cancellation));
        }

        // A quota does not count a container's header, so a tenant could hide any amount of data in a long one.
        ValueTask CheckAsync(VolumeInfo volume, LuksHeader header) =>
            context.Rights.RequireAsync(
                caller,
                volume.Name.Pool,
                header.DataOffset > LuksHeader.DefaultDataOffset ? null : volume.Name.Namespace,
                Access.All,
                cancellation
            );
    }

    // Off the loop. Gives no change, but the slot, if an earlier call has done what the request asks.
    private static (KeySlotChange? Change, int? Present) Prepare(AddKeyRequest request, KeySlots slots, byte[] known)
    {
        if (!request.Duplicate && slots.Find(request.NewPassphrase.Span) is { } present)
        {
            bool stillOpens = slots.Find(known) is not null;
            if (stillOpens != request.Replace)
            {
                return (null, present);
            }
        }

        return (slots.PrepareAddition(known, request.NewPassphrase.ToByteArray, request.Replace), null);
    }

    private Task<VolumeName> RequireAsync(
        string volume,
        Access access,
        Caller caller,
        CancellationToken cancellation
    ) => ReadableVolumes.RequireFollowingMovesAsync(context, caller, volume, access, cancellation);

    // The volume may have moved while the request waited for its turn.
    private async ValueTask<KeySlots> ReadAsync(VolumeName name, Caller caller, CancellationToken cancellation)
    {
        KeySlots slots = await context.Store.Passphrases.ReadAsync(name, null, cancellation);
        await context.Rights.RequireAsync(caller, slots.Name.Pool, slots.Name.Namespace, Access.Read, cancellation);
        return slots;
    }

    private async Task<KeyChange> ApplyAsync(
        string volume,
        VolumeName found,
        KeySlotChange? change,
        Caller caller,
        CancellationToken cancellation
    )
    {
        var result = new KeyChange
        {
            Volume = (CallerRights.IsIdentifier(volume) ? found : VolumeName.Parse(volume)).ToString(),
        };
        if (change is not null)
        {
            VolumeName name = change.Volume.Name;
            await context.Rights.RequireAsync(caller, name.Pool, name.Namespace, Access.All, cancellation);

            // Read first: a failure afterwards would tell the caller that the former passphrase still holds.
            string? warning = await FormerPassphrases.FindRemovalWarningAsync(
                context.Store,
                change.Volume,
                cancellation
            );
            (result.AddedSlot, IReadOnlyList<int> removed) = await context.Passphrases.InTurnAsync(caller, () =>
                context.Store.Passphrases.ApplyAsync(change, cancellation).AsTask()
            );
            result.RemovedSlots.Add(removed);
            if (removed.Count > 0 && warning is not null)
            {
                caller.Warn(warning);
            }
        }

        return result;
    }
}
