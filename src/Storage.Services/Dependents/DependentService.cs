using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Carries out the rules of <see cref="DependencyTable"/> around a change: finds what depends on the subject,
/// refuses or lets it follow, and tells the caller. The service of each change asks here. Monitors remove pools and
/// identities, so the faces of those changes do.</summary>
/// <param name="context">What it takes from the process.</param>
public sealed class DependentService(ServiceContext context)
{
    /// <summary>Has a pool removed, unless something outside of it would lose its data or its protection.</summary>
    /// <param name="pool">The pool's name.</param>
    /// <param name="waiver">What the operator accepts.</param>
    /// <param name="now">The pool skips the trash.</param>
    /// <param name="remove">Asks the monitors, and tells them whether the dependents were checked, and the pool's ties
    /// to others. They check for a process that may not read the pools, and refuse a pool that does not
    /// exist.</param>
    /// <param name="caller">Who asks.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="ServiceException">Something depends on the pool, or a pool that cannot be read may.</exception>
    public async Task<T> RemovePoolAsync<T>(
        string pool,
        Waiver waiver,
        bool now,
        Func<bool, PoolTies, Task<T>> remove,
        Caller caller,
        CancellationToken cancellation
    )
    {
        if (await PlanRemovalAsync(pool, waiver, now, caller, cancellation) is not { } change)
        {
            return await remove(waiver == Waiver.Dependents, PoolTies.None);
        }

        ulong removal = context.Store.NewNumber();
        using var inquiry = new Inquiry(context, change, caller, cancellation);
        var departures = new PoolDepartures(inquiry.Store);
        try
        {
            await inquiry.TryAsync(inquiry.Pool, () => departures.CloseAsync(inquiry.Pool, removal, cancellation));
            await context.Client.ConfirmMapAsync(cancellation); // a clone may lie in a pool that is newer than the map

            // Without a trash the ties serve nothing, and a monitor of release 1.4 would refuse their fields.
            var ties = new PoolTies(inquiry.NeededBy, inquiry.ReadsFrom);
            return await ChangeAsync(inquiry, () =>
                remove(true, inquiry.Map.Level < FormatLevel.PoolTrash ? PoolTies.None : ties)
            );
        }
        catch
        {
            await inquiry.TryAsync(inquiry.Pool, () => departures.ReopenAsync(inquiry.Pool.Id, removal, default));
            throw;
        }
    }

    /// <summary>Refuses as <see cref="RemovePoolAsync"/> would, and tells the caller what would follow. It changes
    /// nothing.</summary>
    /// <exception cref="ServiceException">The removal would be refused.</exception>
    public async Task CheckPoolRemovalAsync(
        string pool,
        Waiver waiver,
        bool now,
        Caller caller,
        CancellationToken cancellation
    )
    {
        if (await PlanRemovalAsync(pool, waiver, now, caller, cancellation) is { } change)
        {
            (ServiceException? refusal, List<string> notices) = await ForeseeAsync(change, caller, cancellation);
            (refusal is null ? notices : throw refusal).ForEach(notice => caller.Warn($"after the removal, {notice}"));
        }
    }

    /// <summary>Has a pool renamed, and lets what knows it by its name follow.</summary>
    /// <exception cref="ServiceException">Something cannot follow.</exception>
    public async Task<T> RenamePoolAsync<T>(
        string pool,
        string newName,
        Func<Task<T>> rename,
        Caller caller,
        CancellationToken cancellation
    )
    {
        if (pool == newName || (await context.Client.ConfirmMapAsync(cancellation)).FindPool(pool) is not { } found)
        {
            return await rename();
        }

        var change = new PlannedChange(ChangeKind.RenamePool, pool, found) { NewName = newName };
        return await ChangeAsync(change, rename, caller, cancellation);
    }

    /// <summary>Names what stops with an identity, or what refers to that of a node. It changes nothing. A withdrawal
    /// must wait for nothing, so this may come afterwards.</summary>
    /// <returns>The sentences for the operator.</returns>
    public async Task<List<string>> ListLeftByIdentityAsync(
        string identity,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await context.Client.WaitForMapAsync(Epoch.None, cancellation);
        ChangeKind kind = Entity.IsOfNode(identity) ? ChangeKind.RemoveNode : ChangeKind.RemoveIdentity;
        return (await ForeseeAsync(new(kind, identity), caller, cancellation)).Notices;
    }

    /// <summary>Has a volume removed, and names what loses it. The old name of a moved volume protects nothing.
    /// </summary>
    internal async Task<T> RemoveVolumeAsync<T>(
        VolumeName name,
        ChangeKind kind,
        Func<Task<T>> remove,
        Caller caller,
        CancellationToken cancellation
    ) =>
        name.Snapshot is null
        && await context.Store.GetAsync(name, cancellation).OrNullAsync() is { MovedTo: null, IsRemoving: false } volume
            ? await ChangeAsync(PlannedChange.Of(kind, volume), remove, caller, cancellation)
            : await remove();

    /// <summary>Says what would become of a change and its dependents, and changes nothing.</summary>
    internal async Task<(ServiceException? Refusal, List<string> Notices)> ForeseeAsync(
        PlannedChange change,
        Caller caller,
        CancellationToken cancellation
    )
    {
        using var inquiry = new Inquiry(context, change, caller, cancellation);
        await inquiry.RunAsync();
        return (InquiryVerdict.RefusalOf(inquiry), [.. InquiryVerdict.NoticesOf(inquiry, [])]);
    }

    /// <summary>Makes a change whose rights the caller has, unless a dependent stands against it.</summary>
    /// <exception cref="ServiceException">One does.</exception>
    internal async Task<T> ChangeAsync<T>(
        PlannedChange change,
        Func<Task<T>> make,
        Caller caller,
        CancellationToken cancellation
    )
    {
        await (
            change.NeedsAnswers
                ? context.Client.ConfirmMapAsync(cancellation)
                : context.Client.WaitForMapAsync(Epoch.None, cancellation)
        );
        using var inquiry = new Inquiry(context, change, caller, cancellation);
        return await ChangeAsync(inquiry, make);
    }

    /// <summary>The same for a change that is made right before or right after this call.</summary>
    internal Task SettleAsync(PlannedChange change, Caller caller, CancellationToken cancellation) =>
        ChangeAsync(change, () => Task.FromResult(true), caller, cancellation);

    // A removal settles its dependents first, so that nothing is left under a free name if the process dies in between.
    // The other changes may still be refused by their own guards, and settle afterwards.
    private static async Task<T> ChangeAsync<T>(Inquiry inquiry, Func<Task<T>> make)
    {
        await inquiry.RunAsync();
        if (InquiryVerdict.RefusalOf(inquiry) is { } refusal)
        {
            throw refusal;
        }

        List<FoundDependent> unsettled = inquiry.Change.NeedsAnswers ? await SettleEachAsync(inquiry) : [];
        T result;
        try
        {
            result = await make();
        }
        catch when (inquiry.Change.Kind == ChangeKind.RemovePool)
        {
            foreach (string notice in InquiryVerdict.EndingsOf(inquiry, unsettled))
            {
                inquiry.Caller.Warn($"although the removal has failed, {notice}");
            }

            throw;
        }

        unsettled = inquiry.Change.NeedsAnswers ? unsettled : await SettleEachAsync(inquiry);
        foreach (string notice in InquiryVerdict.NoticesOf(inquiry, unsettled))
        {
            inquiry.Caller.Warn(notice);
        }

        return result;
    }

    private static async Task<List<FoundDependent>> SettleEachAsync(Inquiry inquiry)
    {
        var unsettled = new List<FoundDependent>();
        PlannedChange change = inquiry.Change;
        foreach (FoundDependent dependent in inquiry.Found.Where(one => one.Settle is not null).ToArray())
        {
            try
            {
                await dependent.Settle!();
            }
            catch (Exception e) when (e is IOException or SilentPoolException)
            {
                // A pool's removal fails only for what would lose data or protection.
                bool canWait = change.Kind == ChangeKind.RemovePool && dependent.Fate == DependentFate.Ends;
                if (change.NeedsAnswers && !canWait && change.Waiver is null or Waiver.None)
                {
                    throw new ServiceException(
                        ErrorCode.Unavailable,
                        $"{change.Denial}: {e.Message}. Try again"
                            + (change.Waiver is null ? "" : ", or add --skip-unreadable"),
                        e
                    );
                }

                string left =
                    InquiryVerdict.MayKnow(inquiry, dependent) && dependent.Text is { } text
                        ? $"this has not come about: {text}"
                        : "a dependent is left as it was";
                inquiry.Caller.Warn($"{e.Message}, so {left}");
                unsettled.Add(dependent);
            }
        }

        return unsettled;
    }

    // Null if the monitors are to judge by themselves. Nothing is settled for a caller whom they will refuse.
    private async Task<PlannedChange?> PlanRemovalAsync(
        string pool,
        Waiver waiver,
        bool now,
        Caller caller,
        CancellationToken cancellation
    )
    {
        ClusterMap map = await context.Client.ConfirmMapAsync(cancellation);
        Capabilities own = context.Identity?.RightsIn(map) ?? Capabilities.Everything;
        Capabilities? asking = caller.Principal == Principal.Inside ? own : caller.Principal.RightsIn(map);
        return own.IsOperator && asking?.Cluster == Access.All && map.FindPool(pool) is { } found
            ? new PlannedChange(ChangeKind.RemovePool, pool, found) { Waiver = waiver, SkipsTrash = now }
            : null;
    }
}
