using System.Diagnostics.CodeAnalysis;
using Storage.Client;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;

namespace Storage.Block;

// Exclusive locks of volumes.
public sealed partial class VolumeStore
{
    /// <summary>Says who holds a volume's exclusive lock.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The owner, which may be dead; null if nobody holds it.</returns>
    /// <exception cref="VolumeException">No such volume.</exception>
    public async ValueTask<VolumeLockRecord?> GetLockAsync(VolumeName name, CancellationToken cancellation = default)
    {
        VolumeInfo info = await GetAsync(name with { Snapshot = null }, cancellation);
        return (await new VolumeLockSteps(_client, info).ReadAsync(cancellation)).Lock;
    }

    /// <summary>Takes a volume's lock away from its owner, who is fenced first: of what it writes from then on nothing
    /// takes effect.</summary>
    /// <param name="name">The volume.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The owner that was; null if nobody held it.</returns>
    /// <exception cref="VolumeException">No such volume.</exception>
    public async ValueTask<VolumeLockRecord?> BreakLockAsync(VolumeName name, CancellationToken cancellation = default)
    {
        VolumeInfo info = await GetAsync(name with { Snapshot = null }, cancellation);
        var steps = new VolumeLockSteps(_client, info);
        while (true)
        {
            VolumeLockRecord? held = (await steps.ReadAsync(cancellation)).Lock;
            if (held is null)
            {
                return null;
            }

            await steps.FenceAsync(Authority, held, cancellation);
            if (await steps.TryReplaceAsync(held, null, cancellation))
            {
                return held;
            }
        }
    }

    /// <summary>A store for one attempt at a job; see <see cref="JobClient"/>.</summary>
    /// <param name="owner">The attempt's number.</param>
    /// <param name="holder">How others see the attempt's locks.</param>
    /// <param name="waiting">Told whom the attempt waits for.</param>
    [Experimental(NoPromise.Id)]
    public VolumeStore ForJob(ulong owner, string holder, Action<string> waiting) =>
        new(new JobClient(_client, owner, holder), _time, _random, _authority)
        {
            LockTimes = LockTimes,
            Waiting = waiting,
        };

    /// <summary>Gives up a lock that an earlier life of this process left behind, if somebody wants it.</summary>
    /// <param name="info">The volume.</param>
    /// <param name="holder">The process's name.</param>
    /// <param name="isOurs">Whether an owner belongs to its present life.</param>
    /// <returns>When it is done, or could not be done: whoever wants the lock then waits for as long as for any dead
    /// owner.</returns>
    [Experimental(NoPromise.Id)]
    public async Task GiveUpLeftLockAsync(VolumeInfo info, string holder, Func<ulong, bool> isOurs)
    {
        try
        {
            var steps = new VolumeLockSteps(_client, info);
            VolumeHead head = await steps.ReadAsync(default);
            if (head.IsWanted && head.Lock is { } held && held.Holder == holder && !isOurs(held.Owner))
            {
                await steps.FenceAsync(Authority, held, default);
                await steps.TryReplaceAsync(held, null, default);
            }
        }
#pragma warning disable CA1031 // nobody waits for it; whoever wants the lock is no worse off than after any death
        catch (Exception)
        {
            // It stays.
        }
#pragma warning restore CA1031
    }

    // What a command may do to a volume as a whole it does as the lock's owner, while nobody has the volume open.
    // Without monitors who fence there are no locks. An attached or exported volume is refused, unless the work keeps
    // everything that its hosts rely on.
    internal async ValueTask RunLockedAsync(
        Volume volume,
        Func<ValueTask> work,
        CancellationToken cancellation,
        bool evenIfAttached = false,
        bool evenIfExported = false
    )
    {
        Mirrors.RefuseCopy(volume.Info);
        if (_authority is null)
        {
            await work();
            return;
        }

        MaintenanceLock held = await MaintenanceLock.TakeAsync(
            new VolumeLockSteps(_client, volume.Info),
            volume.Info,
            _authority,
            _time,
            LockTimes,
            MirrorOwner != 0 ? MirrorOwner : (_client as JobClient)?.Owner ?? Tags.NewOwner(volume.Info),
            Waiting,
            evenIfAttached,
            evenIfExported,
            cancellation
        );
        volume.Maintenance = held;
        try
        {
            await ExpectNameAsync(volume.Info, cancellation);
            await work();
        }
        catch (ObjectOperationException e) when (e.Result == ResultCode.Blocklisted && MirrorOwner == 0)
        {
            throw new ObjectOperationException(
                e.Result,
                $"{e.Message}. This command seemed dead, so another one has taken over volume {volume.Info.Name}: "
                    + "look at the volume, and repeat this one if it is still needed"
            );
        }
        finally
        {
            volume.Maintenance = null;
            held.HasStrays |= cancellation.IsCancellationRequested;
            await held.EndAsync();
        }
    }

    // A command finds a volume by its name and then waits for the lock. Meanwhile another command may rename the volume
    // or restore it from the trash. Without this check the first one would then remove a volume that has another name,
    // or change the volume that has taken over the old name. Under the lock the name stays as it is.
    private async ValueTask ExpectNameAsync(VolumeInfo info, CancellationToken cancellation)
    {
        if (DecodeEntry(info.Name, await FindEntryAsync(info.PoolId, info.Name, cancellation)) != info.Id)
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                $"{info.Name} is another volume than when this command began: nothing was changed"
            );
        }
    }

    // Who has read the header before this has to read it again before the next operation on the volume: whoever was
    // shut out, or is no gateway and has the volume open unseen, finds out instead of taking removed objects for holes.
    internal async ValueTask MakeAllLookAsync(Volume volume, CancellationToken cancellation)
    {
        if (_authority is not null)
        {
            await MoveBarrierAsync([volume.Info], cancellation);
        }
    }

    /// <summary>A number that nobody else draws.</summary>
    [Experimental(NoPromise.Id)]
    public ulong NewNumber() => (ulong)_random.NextInt64(1, long.MaxValue);
}
