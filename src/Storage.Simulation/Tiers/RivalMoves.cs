using Storage.Cluster;
using Storage.Osd;
using Storage.Simulation.Clusters;
using Storage.Simulation.Tracing;
using Storage.Simulation.Workloads;

namespace Storage.Simulation.Tiers;

/// <summary>
/// Moves and settles objects with no regard for the OSDs' own movers, and gives up at any step. An OSD that has lost
/// its PGs without knowing it does the same, but seldom. Right after some steps a client reads, writes, removes or
/// rolls back the same object.
/// </summary>
/// <param name="node">An idle client that runs.</param>
internal sealed class RivalMoves(ClientNode node) : Workload(node.Loop!, node.Cluster.NextRandom())
{
    protected override int Lanes => node.Cluster.Scenario.RivalMovers;

    protected override async Task LaneAsync()
    {
        SimulatedCluster cluster = node.Cluster;
        var calls = new List<Task>();
        string name = "";
        var mover = new ObjectMover(node.Client!, Draws, step =>
        {
            cluster.Coverage.Count("rival." + Coverage.NameOf(step)["osd.".Length..]);
            if (Draws.Next(step is RarePath.MoveCopied or RarePath.MoveCaughtUp ? 2 : 8) == 0)
            {
                calls.Add(MeetAsync(name));
            }
        });
        while (!IsStopped)
        {
            await PauseAsync(cluster.Scenario.ThinkTime / 2);
            if (IsStopped || StoredStays.Read(cluster) is not { Count: > 0 } objects)
            {
                continue;
            }

            (ObjectId id, SortedDictionary<long, StoredStay> stays) = objects.ElementAt(Draws.Next(objects.Count));
            name = id.Name;
            long from = stays.FirstOrDefault(stay => stay.Value.Record.Generation != 0).Key;
            long[] others =
            [
                .. cluster.Groups.TiersIn(cluster.NewestMap).Select(tier => tier.Id).Where(tier => tier != from),
            ];
            TimeSpan limit =
                Draws.Next(4) == 0 ? cluster.Scenario.CommitLatency * Draws.Next(1, 20) : TimeSpan.FromSeconds(5);
            using var patience = new CancellationTokenSource(limit, Loop.TimeProvider);
            try
            {
                if (from == 0 || others.Length == 0 || Draws.Next(4) == 0)
                {
                    await mover.SettleAsync(cluster.Pool, name, patience.Token);
                }
                else
                {
                    long to = others[Draws.Next(others.Length)];
                    MoveResult move = await mover.MoveAsync(
                        cluster.Pool,
                        name,
                        from,
                        to,
                        new MoveClaim(MoveReason.Urgent),
                        patience.Token
                    );
                    cluster.Coverage.Count($"rival.{move.Outcome}");
                }
            }
            catch (OperationCanceledException) when (patience.IsCancellationRequested)
            {
                cluster.Coverage.Count("rival.abandoned");
            }
        }

        await Task.WhenAll(calls);
    }

    // Calls at drawn times seldom fall between two steps of a move, which are a millisecond apart.
    private async Task MeetAsync(string name)
    {
        int index = Enumerable
            .Range(0, node.Cluster.Scenario.Objects)
            .FirstOrDefault(i => ObjectWorkload.NameOf(i) == name, -1);
        if (index >= 0)
        {
            var due = new TaskCompletionSource();
            Loop.Schedule(TimeSpan.FromMilliseconds(Draws.NextDouble() * 1.5), _ => due.SetResult(), null);
            await due.Task;
            await node.Workload!.CallAnyAsync(index);
        }
    }
}
