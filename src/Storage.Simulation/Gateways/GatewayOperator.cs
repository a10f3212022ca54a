using Storage.Block;
using Storage.Simulation.Clusters;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;
using Storage.Volumes;

namespace Storage.Simulation.Gateways;

/// <summary>The operator of the volume that the gateways serve. It attaches, detaches and resizes the volume with
/// commands that die at any step, and repeats each command until it has an answer.</summary>
/// <param name="node">The process of its commands.</param>
/// <param name="model">What guests may see.</param>
internal sealed class GatewayOperator(ClientNode node, DiskModel model)
    : Workload(node.Loop!, node.Cluster.NextRandom())
{
    // A data object is as long as a window of read-ahead.
    private const int ObjectOrder = 19;
    private const int Growth = 4096;

    private readonly VolumeStore _store = GatewayNode.NewStore(node, model);

    /// <summary>The volume.</summary>
    public static VolumeName Volume { get; } = new(SimulatedCluster.PoolName, "served");

    private Coverage Coverage => node.Cluster.Coverage;

    /// <summary>Creates the volume. The seed decides whether it is encrypted, has a cache, and has limits.</summary>
    public async Task CreateAsync()
    {
        bool isEncrypted = Draws.Next(2) == 0;
        long secondObject = (1L << ObjectOrder) - (isEncrypted ? TinyContainer.Content.Header.DataOffset : 0);
        model.FirstCellAt = secondObject - (GatewayGuests.CellsInFirstObject * GatewayGuests.CellBytes);
        VolumeInfo info = await (
            isEncrypted
                ? _store.Containers.CreateEncryptedAsync(Volume, secondObject + 1, ObjectOrder, TinyContainer.Content)
                : _store.CreateAsync(Volume, secondObject + (4 * GatewayGuests.CellBytes), ObjectOrder)
        );
        model.Size = info.UsableSize;
        Coverage.Count(isEncrypted ? "core.encrypted" : "core.plain");
        if (Draws.Next(4) > 0)
        {
            await _store.Settings.SetCacheAsync(Volume, 1 << 20);
        }

        if (Draws.Next(3) == 0)
        {
            await _store.Settings.ChangeLimitsAsync(Volume, none => none.With(LimitKind.Operations, new RateLimit(40)));
        }
    }

    /// <summary>When the guests have ended: takes the volume back, checks all of it, and removes it.</summary>
    public async Task FinishAsync()
    {
        foreach (string name in model.Attached.ToArray())
        {
            await DetachAsync(name, force: true);
        }

        await UnfenceAsync();
        await _store.Openers.ForgetAbsentAsync(Volume);
        while ((await _store.GetAsync(Volume)).UnflushedBy != 0)
        {
            await GiveUpCacheAsync();
        }

        await new GatewayGuests(node, GatewayNode.NewCore(node, model), model).ReadAllAsync();
        while (!await TryAsync("rm", store => store.RemoveAsync(Volume), dies: false))
        {
            await _store.Openers.ForgetAbsentAsync(Volume);
        }
    }

    protected override async Task LaneAsync()
    {
        while (!IsStopped)
        {
            await PauseAsync(node.Cluster.Scenario.ThinkTime * 5, TimeSpan.FromSeconds(2));
            string any = GatewayGuests.Nodes[Draws.Next(GatewayGuests.Nodes.Count)];
            string attached =
                model.Attached.Count == 0 ? any : model.Attached.ElementAt(Draws.Next(model.Attached.Count));
            await (
                Draws.Next(12) switch
                {
                    10 => StartGuestAsync(attached),
                    11 when model.Attached.Count > 0 => StopGuestAsync(attached),
                    < 4 when model.NeedsOperator => GiveUpCacheAsync(),
                    0 => GrowAsync(),
                    1 when model.Fenced.Count > 0 => UnfenceAsync(),
                    _ when model.Attached.Count == 0 => AttachAsync(any, isMigration: false),
                    2 => AttachAsync(any, isMigration: true),
                    3 or 4 => DetachAsync(attached, force: false),
                    < 8 => DetachAsync(attached, force: true),
                    _ => Task.CompletedTask,
                }
            );
        }
    }

    private async Task AttachAsync(string name, bool isMigration)
    {
        model.BeginChange();
        if (
            await TryAsync($"attach {name}", async store =>
                await store.Attacher.AttachAsync(Volume, name, false, isMigration)
            )
        )
        {
            model.Attached.Add(name);
            model.Fenced.Remove(name);
            Coverage.Count(model.Attached.Count == 1 ? "core.attached" : "core.migrating");
        }

        model.EndChange(null);
    }

    private async Task DetachAsync(string name, bool force)
    {
        model.BeginChange();
        bool isDetached;
        if (force)
        {
            model.WereForced.Add(name);
            model.NextCacheEra();
            isDetached = await TryAsync($"force {name}", async store =>
                await store.Attacher.DetachByForceAsync(Volume, name)
            );
            model.NextCacheEra();
            model.Fenced.Add(name);
        }
        else
        {
            isDetached = await TryAsync($"detach {name}", async store =>
                await store.Attacher.DetachAsync(Volume, name)
            );
        }

        if (isDetached)
        {
            model.Attached.Remove(name);
            Coverage.Count(force ? "core.detached_by_force" : "core.detached");
        }

        model.EndChange(isDetached ? name : null);
    }

    // As a hypervisor does it, which may find its own attachment from before a power cut, or that of a migration.
    private async Task StartGuestAsync(string name)
    {
        bool hadLeftover = model.Attached.Count > 0;
        if (
            await TryAsHypervisorAsync($"start at {name}", (attacher, dropsCache) =>
                attacher.StartAsync(Volume, name, false, dropsCache, default)
            )
        )
        {
            model.Attached.Clear();
            model.Attached.Add(name);
            model.Fenced.Remove(name);
            Coverage.Count(hadLeftover ? "core.started_again" : "core.attached");
        }
        else if ((await _store.GetAsync(Volume)).Attachments.Active.Count == 0)
        {
            model.Attached.Clear(); // another guest has come between its two steps
        }

        model.EndChange(null);
    }

    private async Task StopGuestAsync(string name)
    {
        bool isDetached = await TryAsHypervisorAsync($"stop at {name}", (attacher, dropsCache) =>
            attacher.StopAsync(Volume, name, dropsCache, default)
        );
        if (isDetached)
        {
            model.Attached.Remove(name);
            Coverage.Count("core.stopped");
        }

        model.EndChange(isDetached ? name : null);
    }

    // Begins a change, which the caller ends. Only a cache that is known to be dead may be given up.
    private async Task<bool> TryAsHypervisorAsync(string what, Func<GuestAttacher, bool, ValueTask> step)
    {
        bool dropsCache = model.NeedsOperator;
        model.BeginChange();
        NextEra();
        try
        {
            return await TryAsync(what, store => step(new GuestAttacher(store), dropsCache));
        }
        catch (VolumeException e) when (e.Problem == VolumeProblem.Interrupted)
        {
            model.NeedsOperator = true;
            return false;
        }
        finally
        {
            NextEra();
        }

        void NextEra()
        {
            if (dropsCache)
            {
                model.NextCacheEra();
            }
        }
    }

    private async Task UnfenceAsync()
    {
        model.BeginChange();
        await TryAsync("unfence", async store => await store.Attacher.UnfenceAsync(Volume, null));
        model.Fenced.Clear();
        model.EndChange(null);
    }

    private async Task GrowAsync()
    {
        VolumeInfo info = await _store.GetAsync(Volume);
        if (await TryAsync("resize", async store => await store.ResizeAsync(Volume, info.Size + Growth)))
        {
            model.Size = info.UsableSize + Growth;
        }
    }

    private async Task GiveUpCacheAsync()
    {
        model.NextCacheEra();
        model.NeedsOperator = !await TryAsync("guest-stopped", store => store.Settings.ForgetUnflushedAsync(Volume));
        model.NextCacheEra();
    }

    // False if the command was refused.
    private async Task<bool> TryAsync(string what, Func<VolumeStore, ValueTask> command, bool dies = true)
    {
        while (true)
        {
            try
            {
                Trace($"begins {what}");
                await command(dies && Draws.Next(3) == 0 ? GatewayNode.NewStore(node, model, Draws.Next(40)) : _store);
                Trace($"has done {what}");
                return true;
            }
            catch (Exception e)
                when (e
                        is ObjectDisposedException
                            or Client.ObjectOperationException { Result: Messaging.ResultCode.InDoubt }
                )
            {
                Coverage.Count("core.command_died");
                await PauseAsync(node.Cluster.Scenario.ThinkTime);
            }
            catch (VolumeException e) when (e.Problem == VolumeProblem.InUse)
            {
                Trace($"is refused: {e.Message}");
                Coverage.Count("core.command_refused");
                return false;
            }
        }
    }

    private void Trace(string text) => node.Cluster.Trace.Add(TraceKind.Complete, node.Name, Loop.TrueNow, text);
}
