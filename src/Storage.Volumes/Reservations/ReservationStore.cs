using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Wire;

namespace Storage.Volumes;

/// <summary>
/// Reads and writes the reservations in volumes' headers. Every write compares the record that it replaces. A change
/// that takes access from a host is made by the owner of the volume's lock, in that owner's name. Clearing takes access
/// from nobody, so it needs no lock.
/// </summary>
public sealed class ReservationStore(VolumeStore store)
{
    /// <summary>The reservations that a header had when it was read. A snapshot has none.</summary>
    /// <exception cref="MalformedDataException">The record is damaged.</exception>
    public static ReservationState Of(VolumeInfo volume) =>
        volume.Snapshot is null ? ReservationRecord.Decode(volume.PackedReservations.Span) : ReservationState.None;

    /// <summary>Reads a volume's current reservations.</summary>
    /// <exception cref="VolumeException">The volume is gone.</exception>
    /// <exception cref="MalformedDataException">The record is damaged; <see cref="ClearAsync"/> replaces it.
    /// </exception>
    public async ValueTask<ReservationState> ReadAsync(VolumeInfo volume, CancellationToken cancellation = default) =>
        volume.Snapshot is null ? Of(await store.Headers.RereadAsync(volume, cancellation)) : ReservationState.None;

    /// <summary>Removes all registrations and reservations for an operator, and tells the gateways, which tell the
    /// hosts. It follows a volume that is being moved.</summary>
    /// <exception cref="VolumeException">The volume is gone, or a command is changing it as a whole.</exception>
    public async ValueTask ClearAsync(VolumeInfo volume, CancellationToken cancellation = default)
    {
        if (volume.Snapshot is not null)
        {
            return;
        }

        // A move that is under way may have copied the reservations already.
        await ClearHeaderAsync(volume, cancellation);
        await store.Openers.WaitForCommandAsync(new VolumeLockSteps(store.Client, volume), volume.Name, cancellation);
        if (
            (await store.Headers.RereadAsync(volume, cancellation)).MovedTo is { } place
            && await store.Moved.ReadAsync(place, cancellation) is { } moved
        )
        {
            await ClearAsync(moved, cancellation);
        }
    }

    /// <summary>Puts one state in place of another. False if that is not the stored one any more.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="before">The state that was read.</param>
    /// <param name="after">The new state.</param>
    /// <param name="lockOwner">The owner of the volume's lock; 0 for a change that takes access from nobody.</param>
    /// <exception cref="VolumeException">The volume is gone, or the cluster's upgrade is not finished.</exception>
    /// <exception cref="ObjectOperationException">The owner was fenced, or the header cannot be written.</exception>
    public ValueTask<bool> TryReplaceAsync(
        VolumeInfo volume,
        ReservationState before,
        ReservationState after,
        ulong lockOwner
    )
    {
        // Some hosts reserve the whole unit around each of their commands. That ends with their connection, which does
        // not outlive a lost header, so it need not wait for the header's second place.
        bool isPassing = after with { Revision = before.Revision, UnitHolder = before.UnitHolder } == before;
        return TryReplaceAsync(
            isPassing ? SecondPlaceClient.Behind(store.Client) : store.Client,
            volume,
            ReservationRecord.Encode(before),
            ReservationRecord.Encode(after),
            lockOwner,
            default
        );
    }

    private async ValueTask ClearHeaderAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        while (true)
        {
            volume = await store.Headers.RereadAsync(volume, cancellation);
            byte[] before = volume.PackedReservations.ToArray();
            byte[] after = ReservationRecord.Encode(Cleared(volume));
            if (before.AsSpan().SequenceEqual(after))
            {
                return;
            }

            if (await TryReplaceAsync(store.Client, volume, before, after, lockOwner: 0, cancellation))
            {
                await store.Openers.AnnounceChangeAsync(volume, cancellation);
                return;
            }
        }
    }

    private ReservationState Cleared(VolumeInfo volume)
    {
        try
        {
            return ReservationMachine.ClearAll(Of(volume));
        }
        catch (MalformedDataException)
        {
            // Gateways ignore revisions below the one they know, which is lost. No count has ever reached the clock.
            return new ReservationState { Revision = (ulong)store.Time.GetUtcNow().UtcTicks };
        }
    }

    private async ValueTask<bool> TryReplaceAsync(
        IObjectClient client,
        VolumeInfo volume,
        byte[] before,
        byte[] after,
        ulong lockOwner,
        CancellationToken cancellation
    )
    {
        await store.Guards.ExpectLevelAsync(FormatLevel.Reservations, cancellation);
        ObjectOperation operation = new ObjectOperation()
            .Add(OperationCode.AssertExists)
            .AddAttribute(OperationCode.CompareAttribute, ReservationRecord.Attribute, before)
            .AddAttribute(OperationCode.SetAttribute, ReservationRecord.Attribute, after);
        using OperationResult result = await client.ExecuteAsync(
            volume.PoolId,
            volume.HeaderObject,
            operation,
            new OperationContext(EvenIfFull: true, LockOwner: lockOwner),
            cancellation
        );
        if (result.Result == ResultCode.NotFound)
        {
            throw new VolumeException(VolumeProblem.NotFound, $"volume {volume.Name} is gone");
        }

        if (result.Result != ResultCode.GuardFailed)
        {
            result.ThrowIfFailed($"change the reservations of volume {volume.Name}");
        }

        return result.IsOk;
    }
}
