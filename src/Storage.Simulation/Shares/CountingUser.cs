using Storage.Nfs;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Shares;

/// <summary>Counts in a file under a lock. Now and then it falls silent while it holds the lock, and only then may it
/// lose the lock. The operator evicts it in some of these silences. It must never write once another client has had
/// the lock.</summary>
internal sealed class CountingUser(ClientNode node, ShareModel model, string name, bool usesCommonPort)
    : ShareUser(node, model, name, usesCommonPort)
{
    public const string FileName = "count";

    private bool _wasSilent;

    protected override async Task UseAsync()
    {
        while (!IsStopped)
        {
            MountedFile file = await Mount.OpenAsync(null, FileName);
            try
            {
                while (!IsStopped)
                {
                    await CountAsync(file);
                    await PauseAsync(Cluster.Scenario.ThinkTime);
                }
            }
            catch (Nfs4Exception e) when (e.Status == NfsStatus.BadStateId && file.IsLost)
            {
                if (!_wasSilent)
                {
                    throw new SimulationFailedException(
                        $"{Name} has lost its open or its lock, although it was never silent"
                    );
                }

                Cluster.Coverage.Count("share.lock_expired");
            }
        }
    }

    private async Task CountAsync(MountedFile file)
    {
        if (!await Mount.TryLockAsync(file))
        {
            return;
        }

        var bytes = new byte[sizeof(long)];
        await Mount.ReadAsync(file, 0, bytes);
        _wasSilent = false;
        long count = BitConverter.ToInt64(bytes);
        int turn = Model.BeginTurn(Name, count);
        if (!Model.IsCalm && Draws.Next(12) == 0)
        {
            _wasSilent = true;
            Silence = Task.Delay(ShareModel.Lease * (0.5 + (2.5 * Draws.NextDouble())), Loop.TimeProvider);
            Silence = Draws.Next(3) == 0 ? Task.WhenAll(Silence, Model.Evict(Name)) : Silence;
        }

        await PauseAsync(Cluster.Scenario.ThinkTime);
        await Mount.WriteAsync(file, 0, BitConverter.GetBytes(count + 1));
        Model.EndTurn(Name, turn);
        Cluster.Coverage.Count("share.counted");
        await Mount.UnlockAsync(file);
    }
}
