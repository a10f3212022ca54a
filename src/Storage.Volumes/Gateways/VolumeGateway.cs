using System.Collections.Concurrent;
using Storage.Block;
using Storage.Client;
using Storage.Reactor;

namespace Storage.Volumes;

/// <summary>
/// A process that opens volumes for others, such as a gateway, as it is known to the cluster: each volume's header
/// names it for as long as it has the volume open, so that nobody removes, shrinks or rolls back what a guest uses.
/// Lives on the client's loop; made by
/// <see cref="OpenerCalls.CreateGateway"/>.
/// </summary>
public sealed class VolumeGateway
{
    private readonly Dictionary<long, GatewayPresence> _presences = [];
    private readonly Dictionary<long, ActivityReport> _reports = [];
    private readonly Dictionary<long, GuaranteeKeeper> _keepers = [];
    private readonly List<VolumeRegistration> _registrations = [];

    /// <summary>What <see cref="CacheBytes"/> is unless it is set.</summary>
    public const long DefaultCacheBytes = CacheMemory.OfGateway;

    private readonly VolumeStore _store;
    private readonly IObjectClient _client;
    private readonly TimeProvider _time;
    private readonly string _address;
    private readonly List<GatewayBranch> _branches = []; // on the first loop: the others that have opened a volume
    private GatewayBranch? _branch; // on a further loop: its tie to the first

    // By pool: the removal of what earlier lives have reported. All loops share it, so none removes another's report.
    private ConcurrentDictionary<long, Task> _clearings = [];

    internal VolumeGateway(
        VolumeStore store,
        IObjectClient client,
        TimeProvider time,
        ulong instance,
        string name,
        string address
    )
    {
        _store = store;
        _client = client;
        _time = time;
        _address = address;
        Instance = instance;
        Name = name;
        Peers = new PeerGateways(this);
        Polls = new PollBudget(time);
    }

    /// <summary>The other gateways that have its volumes open.</summary>
    public PeerGateways Peers { get; }

    /// <summary>Its name, the same at each start.</summary>
    public string Name { get; }

    /// <summary>Told the id of a volume whose clients are to come back, so that they see its new size.</summary>
    public event Action<string>? ReconnectAsked;

    /// <summary>Told the id of a volume whose clients that are not connected will not come back.</summary>
    public event Action<string>? ForgetAsked;

    /// <summary>Told the id of a volume that is being moved.</summary>
    public event Action<string>? LeaveAsked;

    /// <summary>Told the id of a volume whose header has changed.</summary>
    public event Action<string>? LookAsked;

    /// <summary>Told of what is worth a line in the log.</summary>
    public event Action<string>? Warning;

    /// <summary>Drawn at this start.</summary>
    internal ulong Instance { get; }

    /// <summary>The loop's clock.</summary>
    public TimeProvider Time => _time;

    /// <summary>The bytes that the caches of its volumes share, on all its loops.</summary>
    public long CacheBytes
    {
        get => CacheMemory.Budget;
        set => CacheMemory.Budget = value;
    }

    /// <summary>What the caches of its volumes share.</summary>
    internal CacheMemory CacheMemory { get; private init; } = new();

    /// <summary>The number of its loop; 0 for the first.</summary>
    internal int LoopNumber { get; private init; }

    /// <summary>What the locks of its exported volumes share.</summary>
    internal PollBudget Polls { get; }

    internal IObjectClient Client => _client;

    /// <summary>The volumes that it serves.</summary>
    public VolumeStore Store => _store;

    /// <summary>Makes the same gateway for a further loop, on which this is called. The caller sees to it that a volume
    /// is open on one loop only: each loop takes a lock with the gateway's name for that of an earlier life.</summary>
    /// <param name="store">The volumes, with that loop's client.</param>
    /// <param name="number">The loop's number, from 1.</param>
    /// <param name="calls">Reaches that loop.</param>
    /// <param name="firstCalls">Reaches the loop of this instance.</param>
    public VolumeGateway CreateBranch(VolumeStore store, int number, LoopCalls calls, LoopCalls firstCalls)
    {
        var branch = new GatewayBranch(this, firstCalls, calls);
        return branch.Gateway = new VolumeGateway(store, store.Client, store.Time, Instance, Name, _address)
        {
            _branch = branch,
            _clearings = _clearings,
            CacheMemory = CacheMemory,
            LoopNumber = number,
        };
    }

    /// <summary>Enters a volume that was opened, or a snapshot, before anybody is served with it.</summary>
    /// <param name="volume">The volume; knows its newest header afterwards.</param>
    /// <param name="client">Whom it is opened for.</param>
    /// <param name="load">What its clients do; null if that is not counted.</param>
    /// <returns>The entry; to be left when the last client is gone.</returns>
    /// <exception cref="VolumeException">The volume is gone, or a command is changing it as a whole.</exception>
    public async ValueTask<VolumeRegistration> EnterAsync(Volume volume, VolumeClient client, VolumeLoad? load = null)
    {
        VolumeRegistration registration = Prepare(volume, client, load);
        await EnterAsync(registration);
        return registration;
    }

    /// <summary>Whether an entry in a volume's header may have to wait, because a PG takes no writes.</summary>
    public bool IsKeptFromEntering(VolumeInfo volume) =>
        WriteOutage.MayAffect(_client, volume.PoolId, volume.HeaderObject)
        || WriteOutage.MayAffect(_client, volume.PoolId, GatewayLife.ObjectOf(Name))
        || WriteOutage.MayAffect(_client, volume.PoolId, OpenedIn(volume.PoolId).ObjectName);

    /// <summary>Makes a volume's entry without writing it. Clients may be added to it at once.</summary>
    public VolumeRegistration Prepare(Volume volume, VolumeClient client, VolumeLoad? load)
    {
        long pool = volume.Info.PoolId;
        if (!_keepers.ContainsKey(pool))
        {
            _keepers.Add(pool, new GuaranteeKeeper(this, pool));
            _reports.Add(pool, new ActivityReport(_client, _time, pool, Name, _clearings));
        }

        var registration = new VolumeRegistration(this, volume, _store.NewNumber())
        {
            Load = load ?? new VolumeLoad(_time),
        };
        registration.AddClient(client);
        return registration;
    }

    /// <summary>Writes an entry that was prepared.</summary>
    /// <exception cref="VolumeException">The volume is gone, or a command is changing it as a whole.</exception>
    public async Task EnterAsync(VolumeRegistration registration)
    {
        long pool = registration.Volume.Info.PoolId;
        Task begun = _branch?.BeginAsync(pool) ?? PresenceIn(pool).BeginAsync();
        try
        {
            await begun;
            await registration.EnterAsync();
        }
        catch (Exception e)
        {
            if (e is VolumeException)
            {
                await registration.UnlistAsync();
            }

            End(pool);
            throw;
        }

        _registrations.Add(registration);
    }

    /// <summary>Finds what an earlier life of this gateway had open for clients that nobody saw go.</summary>
    /// <param name="pool">The pool's id.</param>
    /// <param name="poolName">Its name.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <returns>The volumes and snapshots, and who had them open.</returns>
    public async ValueTask<IReadOnlyList<(VolumeName Volume, VolumeOpener Opener)>> FindLeftAsync(
        long pool,
        string poolName,
        CancellationToken cancellation = default
    )
    {
        var left = new List<(VolumeName, VolumeOpener)>();
        IReadOnlyList<GatewayLife> lives = await GatewayLife.ListAsync(_client, pool, Name, cancellation);
        ulong[] earlier = [.. lives.Select(life => life.Instance).Where(life => life != Instance)];
        IReadOnlyList<VolumeInfo> volumes = await OpenedIn(pool).ReadEarlierAsync(poolName, earlier, cancellation);
        foreach (VolumeInfo info in earlier.Length == 0 ? [] : volumes)
        {
            foreach (
                VolumeOpener opener in info.Openers.All.Where(other =>
                    other.Gateway == Name && other.Instance != Instance
                )
            )
            {
                string? snapshot = info.Snapshots.All.FirstOrDefault(shown => shown.Id == opener.Snapshot)?.Name;
                if (opener.Snapshot == 0 || snapshot is not null)
                {
                    left.Add((info.Name with { Snapshot = snapshot }, opener));
                }
            }
        }

        return left;
    }

    internal void Forget(VolumeRegistration registration, long pool)
    {
        if (_registrations.Remove(registration))
        {
            End(pool);
            _reports[pool].Forget(registration.Session);
        }
    }

    /// <summary>Who keeps the guarantees of a pool in which a volume was entered.</summary>
    public GuaranteeKeeper KeeperOf(long pool) => _keepers[pool];

    /// <summary>The list of what this gateway has open in a pool.</summary>
    internal OpenedVolumes OpenedIn(long pool) => new(_store, pool, Name, Instance);

    /// <summary>Raises <see cref="Warning"/>.</summary>
    public void Warn(string text) => Warning?.Invoke(text);

    /// <summary>Shows the sign of life for a volume that a further loop opens.</summary>
    internal Task BeginFor(GatewayBranch branch, long pool)
    {
        if (!_branches.Contains(branch))
        {
            _branches.Add(branch);
        }

        return PresenceIn(pool).BeginAsync();
    }

    /// <summary>A volume needs the sign of life no more.</summary>
    internal void End(long pool)
    {
        if (_branch is null)
        {
            PresenceIn(pool).End();
        }
        else
        {
            _branch.EndAsync(pool).Watch();
        }
    }

    /// <summary>The gateway has shown a sign of life.</summary>
    /// <returns>When all its loops have heard of it.</returns>
    internal Task OnBeatenAsync(long pool)
    {
        VolumeRegistration[] open = [.. _registrations.Where(entry => entry.Volume.Info.PoolId == pool)];
        Array.ForEach(open, entry => entry.OnBeaten());
        _reports.GetValueOrDefault(pool)?.Update(open);
        return Task.WhenAll(_branches.ConvertAll(branch => branch.OnBeatenAsync(pool)));
    }

    /// <summary>The gateway is asked for something.</summary>
    /// <returns>When all its loops have taken the request up.</returns>
    internal Task OnAskedAsync(GatewayRequest request, string volume)
    {
        OnAsked(request, volume);
        return Enum.IsDefined(request)
            ? Task.WhenAll(_branches.ConvertAll(branch => branch.OnAskedAsync(request, volume)))
            : Task.CompletedTask;
    }

    private GatewayPresence PresenceIn(long pool)
    {
        if (!_presences.TryGetValue(pool, out GatewayPresence? presence))
        {
            presence = new GatewayPresence(_client, _time, _store.LockTimes, pool, Name, Instance, _address)
            {
                Asked = OnAskedAsync,
                Warning = Warn,
                Beaten = () => OnBeatenAsync(pool),
            };
            _presences.Add(pool, presence);
        }

        return presence;
    }

    private void OnAsked(GatewayRequest request, string volume)
    {
        switch (request)
        {
            case GatewayRequest.Reconnect:
                ReconnectAsked?.Invoke(volume);
                break;
            case GatewayRequest.Forget:
                ForgetAsked?.Invoke(volume);
                break;
            case GatewayRequest.Leave:
                LeaveAsked?.Invoke(volume);
                break;
            case GatewayRequest.Look:
                LookAsked?.Invoke(volume);
                break;
            default:
                Warn($"a later build asked for {(byte)request} on volume {volume}; this one does not know it");
                break;
        }
    }
}
