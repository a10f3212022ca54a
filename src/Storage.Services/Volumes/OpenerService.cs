using System.Globalization;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Deals with the gateways that have a volume open, and with its exclusive lock.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class OpenerService(ServiceContext context)
{
    /// <summary>Says who holds a volume's lock.</summary>
    /// <exception cref="VolumeException">There is no such volume.</exception>
    public async Task<LockState> GetLockAsync(
        GetVolumeLockRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.Read, cancellation);
        return Describe(await context.Store.GetLockAsync(name, cancellation));
    }

    /// <summary>Fences the owner of a volume's lock and frees the lock.</summary>
    /// <returns>What the lock was before.</returns>
    /// <exception cref="ServiceException">Somebody holds it, and the request is not confirmed.</exception>
    public async Task<LockState> BreakLockAsync(
        BreakVolumeLockRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        if (request.YesIReallyMeanIt)
        {
            return Describe(await context.Store.BreakLockAsync(name, cancellation));
        }

        if (await context.Store.GetLockAsync(name, cancellation) is not { } held)
        {
            return Describe(null);
        }

        VolumeInfo volume = await context.Store.GetAsync(name, cancellation);
        IEnumerable<VolumeOpener> holders = volume.Openers.All.Where(one =>
            one.Snapshot == 0 && one.Gateway == held.Holder
        );
        string harm = VolumeUse.Join(VolumeUse.Of(volume, holders), use => use.WhenFenced) ?? "its writes would fail";
        throw new ServiceException(
            ErrorCode.InUse,
            $"volume {name} is written to by {held.Holder}: {harm}. Say --yes-i-really-mean-it to do it."
        );
    }

    /// <summary>Has gateways end the connections of a volume's clients, so that these come back.</summary>
    /// <returns>The gateways that had such clients. Clients that see a new size by themselves stay connected.</returns>
    /// <exception cref="VolumeException">There is no such volume, or a living gateway does not react.</exception>
    public async Task<OpenerList> ReconnectAsync(
        ReconnectVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        await caller.BeforeReconnectAsync(context.Store, name, cancellation);
        IReadOnlyList<VolumeOpener> asked = await context.Store.Openers.ReconnectAsync(name, cancellation);
        VolumeInfo volume = await context.Store.GetAsync(name, cancellation);
        ILookup<bool, VolumeOpener> reconnects = asked.ToLookup(one =>
            VolumeUse.Of(volume, [one]).Any(use => use.Reconnects)
        );
        foreach (VolumeOpener opener in reconnects[false])
        {
            caller.Warn($"{opener.Describe()} needs no reconnect to see a new size, and stays connected");
        }

        return new OpenerList { Openers = { reconnects[true].Select(VolumeMessages.Describe) } };
    }

    /// <summary>Has gateways forget the clients of a volume that are not connected.</summary>
    /// <exception cref="VolumeException">There is no such volume, or a living gateway does not react.</exception>
    public async Task<OpenerList> DisconnectAsync(
        DisconnectVolumeRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        VolumeName name = await context.Rights.RequireAsync(caller, request.Volume, Access.All, cancellation);
        IReadOnlyList<VolumeOpener> asked = await context.Store.Openers.ForgetAbsentAsync(name, cancellation);
        return new OpenerList { Openers = { asked.Where(one => one.AbsentCount > 0).Select(VolumeMessages.Describe) } };
    }

    private static LockState Describe(VolumeLockRecord? held) =>
        held is null
            ? new LockState()
            : new LockState
            {
                Locked = true,
                Holder = held.Holder,
                Owner = held.Owner.ToString("x", CultureInfo.InvariantCulture),
                Since = Times.Text(held.SinceUnixMilliseconds),
            };
}
