using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Messaging;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Services;

/// <summary>Something that depends on the subject of a change.</summary>
/// <param name="Kind">What it is.</param>
/// <param name="Fate">What the change does to it.</param>
/// <param name="Text">A clause that names it and its fate; that of a refusal names the way out too. Null if it is not
/// worth a word.</param>
/// <param name="Home">Its pool and namespace, whose readers may learn its name; null for operators only.</param>
/// <param name="Settle">Brings its fate about, and can be repeated; null if that takes no step.</param>
internal sealed record FoundDependent(
    DependentKind Kind,
    DependentFate Fate,
    string? Text,
    VolumeName? Home = null,
    Func<Task>? Settle = null
);

/// <summary>One search for what depends on the subject of a change. It changes nothing, and waits for no pool for more
/// than some seconds.</summary>
internal sealed class Inquiry(
    ServiceContext context,
    PlannedChange change,
    Caller caller,
    CancellationToken cancellation
) : IDisposable
{
    private readonly PoolRound _round = new(context.Store);
    private readonly List<FoundDependent> _found = [];
    private readonly List<(string Pool, string Why, bool Matters)> _gaps = [];
    private bool _gapsMatter = true;

    public ServiceContext Context => context;

    public PlannedChange Change => change;

    public Caller Caller => caller;

    public CancellationToken Cancellation => cancellation;

    /// <summary>The volumes; its operations throw <see cref="SilentPoolException"/> in place of waiting.</summary>
    public VolumeStore Store => _round.Store;

    public ClusterMap Map => context.Client.Map!;

    /// <summary>The pool that the subject is, or lies in.</summary>
    public PoolInfo Pool => change.Pool!;

    /// <summary>The subject of a change of a volume.</summary>
    public VolumeInfo Volume => change.Volume!;

    /// <summary>The pools that may have volumes, groups, schedules and jobs.</summary>
    public IEnumerable<PoolInfo> VolumePools => Map.VisiblePools.Where(ProtectedPools.TakesVolumes);

    /// <summary>Those pools without the subject's.</summary>
    public IEnumerable<PoolInfo> OtherPools => VolumePools.Where(pool => pool.Id != Pool.Id);

    public IReadOnlyList<FoundDependent> Found => _found;

    /// <summary>The ids of the pools in the trash whose volumes read from a pool that is removed.</summary>
    public HashSet<long> NeededBy { get; } = [];

    /// <summary>The ids of the pools from which the volumes of a pool that is removed read.</summary>
    public HashSet<long> ReadsFrom { get; } = [];

    /// <summary>The pools that could not be read, and whether a dependent there could have been harmed.</summary>
    public IReadOnlyList<(string Pool, string Why, bool Matters)> Gaps => _gaps;

    /// <summary>Whether OSDs have refused this process's own identity some of the records.</summary>
    public bool WasForbidden { get; private set; }

    /// <summary>Runs the finders that <see cref="DependencyTable"/> has for the change.</summary>
    public async Task RunAsync()
    {
        foreach (
            IGrouping<Func<Inquiry, Task>, DependencyRule> rules in DependencyTable
                .Of(change.Kind)
                .Where(rule => rule.Find is not null)
                .GroupBy(rule => rule.Find!)
        )
        {
            _gapsMatter = rules.Any(rule => rule.Fate != DependentFate.Stays);
            await rules.Key(this);
        }
    }

    public void Add(FoundDependent dependent)
    {
        Invariant.Holds(
            DependencyTable.Of(change.Kind).Any(rule => (rule.Kind, rule.Fate) == (dependent.Kind, dependent.Fate))
        );
        _found.Add(dependent);
    }

    /// <summary>Does work in each of some pools, side by side.</summary>
    public Task InEachAsync(IEnumerable<PoolInfo> pools, Func<PoolInfo, Task> work) =>
        Task.WhenAll([.. pools.Select(pool => TryAsync(pool, () => work(pool)))]);

    /// <summary>Does work for each of some things of a pool, several at a time. A failure stops no other.</summary>
    public async Task ForEachAsync<T>(PoolInfo pool, IEnumerable<T> things, Func<T, Task> work) =>
        await VolumeListing.EachAsync(things, thing => TryAsync(pool, () => work(thing)));

    /// <summary>Does work in a pool. What cannot be read goes into <see cref="Gaps"/>.</summary>
    /// <param name="pool">The pool.</param>
    /// <param name="work">The work.</param>
    /// <param name="matters">False if no dependent is harmed when the work fails.</param>
    /// <returns>False if the work was not finished.</returns>
    public async Task<bool> TryAsync(PoolInfo pool, Func<Task> work, bool matters = true)
    {
        try
        {
            await work();
            return true;
        }
        catch (SilentPoolException e)
        {
            AddGap(e.Pool, $"pool {e.Pool} does not answer", matters);
        }
        catch (IOException e) when (ServiceException.CodeOf(e) == ErrorCode.NotPermitted)
        {
            WasForbidden = true;
        }
        catch (IOException e)
            when (e is ObjectOperationException { Result: ResultCode.NoSuchPool } || Map.FindPool(pool.Id) is null)
        {
            return true; // The pool was removed, and nothing there depends on anything any more.
        }
        catch (Exception e) when (e is IOException or MalformedDataException)
        {
            AddGap(pool.Name, $"a record of pool {pool.Name} cannot be read ({e.Message})", matters);
        }

        return false;
    }

    public void AddGap(string pool, string why, bool matters = true)
    {
        matters &= _gapsMatter;
        if (!_gaps.Exists(gap => gap.Pool == pool && gap.Matters == matters))
        {
            _gaps.Add((pool, why, matters));
        }
    }

    public void Dispose() => _round.Dispose();
}
