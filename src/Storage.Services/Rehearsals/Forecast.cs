using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Core;
using Storage.Monitor.Trials;
using ClusterFiguresReply = Storage.Rpc.Admin.ClusterFiguresReply;

namespace Storage.Services;

/// <summary>The core of a rehearsal: it makes a change on a copy of the map, and adds up what happens to the PGs. It
/// does no I/O, and takes time in proportion to the number of PGs.</summary>
public sealed class Forecast
{
    private readonly TrialChange _change;

    private Forecast(TrialChange change, string text)
    {
        _change = change;
        Result = new Rehearsal
        {
            Change = text,
            Epoch = change.Before.Epoch.Value,
            Lost = new(),
            Unavailable = new(),
            ReadOnly = new(),
            Degraded = new(),
        };
    }

    /// <summary>All that follows from the map; it names no volumes and no buckets.</summary>
    public Rehearsal Result { get; }

    /// <summary>What happens to each PG.</summary>
    public IReadOnlyList<GroupFate> Groups { get; private set; } = [];

    /// <summary>The cluster's map.</summary>
    public ClusterMap Before => _change.Before;

    /// <summary>The map in which the cluster would come to rest.</summary>
    public ClusterMap After => _change.After;

    internal bool HasQuorum => _change.HasQuorum;

    /// <summary>Rehearses a change.</summary>
    /// <param name="figures">From <see cref="ClusterFigureReader"/>.</param>
    /// <param name="request">The change.</param>
    /// <param name="quorum">The names of the monitors that are in the quorum now; null stands for all.</param>
    /// <exception cref="ServiceException">The text is no change, or the monitors would refuse the change also when it
    /// is confirmed.</exception>
    /// <exception cref="Coding.OperatorException">A number or a size cannot be read.</exception>
    public static Forecast Make(
        ClusterFiguresReply figures,
        RehearseRequest request,
        IEnumerable<string>? quorum = null
    )
    {
        ArgumentNullException.ThrowIfNull(request);
        string[][] steps = ChangeScript.Split(request.Change);
        var change = new TrialChange(figures, quorum);
        var forecast = new Forecast(change, string.Join("; ", steps.Select(words => string.Join(' ', words))));
        bool isUpgrade = steps is [["upgrade"]];
        if (!isUpgrade)
        {
            Array.ForEach(steps, new ChangeScript(change, request.CrushMap).Apply);
        }

        change.Finish();
        forecast.Groups = [.. GroupFate.AllOf(change)];
        forecast.AddUp();
        if (isUpgrade)
        {
            UpgradeForecast.Judge(change, forecast.Result);
        }

        RehearsalText.Summarize(forecast);
        return forecast;
    }

    private void AddUp()
    {
        var loads = new OsdLoads(_change);
        var promises = new PromiseCheck(_change, Result);
        var rows = new Dictionary<long, RehearsedPool>();
        ILookup<long, GroupFate> byPool = Groups.ToLookup(fate => fate.Pool.Id);
        foreach (IGrouping<long, GroupFate> fates in byPool)
        {
            PoolInfo pool = fates.First().Pool;
            RehearsedPool row = rows[pool.Id] = new RehearsedPool
            {
                Name = MapTrial.LabelOf(After.FindPool(pool.Id) is null ? Before : After, pool),
                Redundancy = pool.Redundancy,
                Lost = new(),
                Unavailable = new(),
                ReadOnly = new(),
                Degraded = new(),
            };
            foreach (GroupFate fate in fates)
            {
                Count(fate, row, loads);
            }

            promises.JudgePool(row, pool, fates);
        }

        foreach (GroupFate fate in Groups.Where(fate => fate.Names.Length > 0))
        {
            CountNameless(fate, rows[fate.Pool.DirectoryId]);
        }

        foreach (PoolInfo pool in After.Pools)
        {
            if (MapTrial.FindDrainTarget(After, pool) is { } target)
            {
                CountDrain(pool, byPool[pool.Id], target, rows[target.Id], loads);
            }
        }

        Result.Pools.Add(
            rows.Values.Where(row =>
                row.BytesMoved + row.Lost.Pgs + row.Unavailable.Pgs + row.ReadOnly.Pgs + row.Degraded.Pgs > 0
            )
        );
        Result.BytesMoved = Result.Pools.Sum(row => row.BytesMoved);
        Result.WaitSeconds = Result.BytesMoved > 0 ? _change.Wait.TotalSeconds : 0;
        Result.Refusal = _change.Refusal;
        loads.Conclude(Result);
        promises.JudgeCluster(loads);
        AddNotes();
    }

    private void Count(GroupFate fate, RehearsedPool row, OsdLoads loads)
    {
        OsdId[] receivers = fate.Receivers;
        loads.Move(fate, receivers);
        row.BytesMoved += fate.MemberBytes * receivers.Length;
        Result.ObjectsMoved += fate.Objects * receivers.Length;
        Result.PgsMoved += receivers.Length > 0 ? 1 : 0;
        (HarmedData? ofPool, HarmedData? ofAll) = fate.Worst switch
        {
            Harm.Lost => (row.Lost, Result.Lost),
            Harm.Unavailable => (row.Unavailable, Result.Unavailable),
            Harm.ReadOnly => (row.ReadOnly, Result.ReadOnly),
            Harm.Degraded => (row.Degraded, Result.Degraded),
            _ => default((HarmedData?, HarmedData?)),
        };
        Add(ofPool);
        Add(ofAll);

        void Add(HarmedData? harmed)
        {
            if (harmed is not null)
            {
                harmed.Pgs++;
                harmed.Bytes += (long)(fate.Bytes * fate.ShareOf(fate.Worst));
                harmed.LastingPgs += fate.Lasting == fate.Worst ? 1 : 0;
            }
        }
    }

    // Data that cannot be found without its names counts with the PGs that keep those.
    private void CountNameless(GroupFate fate, RehearsedPool directory)
    {
        Add(Harm.Lost, directory.Lost, Result.Lost);
        Add(Harm.Unavailable, directory.Unavailable, Result.Unavailable);

        void Add(Harm harm, HarmedData ofPool, HarmedData ofAll)
        {
            long bytes = harm > fate.Worst ? (long)(fate.Bytes * fate.ShareOf(harm)) : 0;
            ofPool.Bytes += bytes;
            ofAll.Bytes += bytes;
        }
    }

    private void CountDrain(
        PoolInfo source,
        IEnumerable<GroupFate> fates,
        PoolInfo target,
        RehearsedPool row,
        OsdLoads loads
    )
    {
        long objects = 0;
        foreach (GroupFate fate in fates.Where(fate => fate.Lasting <= Harm.Degraded && fate.Places.Length > 0))
        {
            loads.DrainFrom(fate);
            objects += fate.Objects;
            PgId[] parts = [.. fate.FindGroupsIn(target)];
            long memberBytes = fate.Bytes / parts.Length / (target.Layout?.DataShards ?? 1);
            foreach (OsdId osd in parts.SelectMany(part => After.Locate(part).Up))
            {
                loads.DrainTo(osd, source, memberBytes);
                row.BytesMoved += memberBytes;
            }
        }

        Result.ObjectsMoved += objects * target.Size;
        Result.PgsMoved += objects > 0 ? target.PgCount : 0;
    }

    private void AddNotes()
    {
        Result.Notes.Add(_change.Notes);
        int unclean = _change.Figures.Pools.Sum(pool => pool.Unclean.Count);
        int silent = _change.Figures.Pools.Sum(pool => pool.Unclean.Values.Count(group => group.State == "unknown"));
        Note(
            unclean > 0,
            $"{unclean} PGs are not clean now. The figures include their present state and moves, and count copies on "
                + "OSDs that are down as missing."
        );
        Note(
            Groups.Any(fate => fate.Bytes > 0 && fate.ShareOf(fate.Worst) < 1),
            "A tier that keeps the names of its pool's objects is hit. Its figures include the data in other tiers "
                + "that could not be found without these names."
        );
        Note(silent > 0, $"{silent} PGs have not reported their size, and count as empty. Try again in a few seconds.");
        Note(
            _change.Stopped.Except(_change.Destroyed).Any() && HasQuorum,
            "The monitors mark an OSD out after mon_osd_down_out_interval, and its data then moves. For a longer stop, "
                + "run 'storage osd set noout' first."
        );
        Note(
            Before.Stretch?.Lost is null && After.Stretch?.Lost is not null && _change.HasQuorum,
            $"The cluster goes on at site {After.Stretch?.Ahead} alone. I/O waits until the monitors decide so."
        );
        Note(
            _change.StoppedMonitors.Count > 0 && _change.HasQuorum,
            $"These monitors stop, and the others keep their quorum: {string.Join(", ", _change.StoppedMonitors)}."
        );
        Note(
            Before.TrashedPools.Any(),
            "The pools in the trash are not judged, and count as used space. The monitors purge them when an OSD needs "
                + "their room."
        );
        const ClusterFlags Holding = ClusterFlags.NoBackfill | ClusterFlags.NoRebalance | ClusterFlags.NoRecover;
        Note(
            Result.BytesMoved > 0 && (After.Flags & Holding) != 0,
            $"Moves may wait while these flags are set: {string.Join(", ", FlagNames.Of(After.Flags & Holding))}."
        );
        Note(
            Result.BytesMoved > 0 && _change.Trial.Policy.Balances,
            "The balancer is on. It may move more data afterwards, to even out the OSDs."
        );

        void Note(bool applies, string text)
        {
            if (applies)
            {
                Result.Notes.Add(text);
            }
        }
    }
}
