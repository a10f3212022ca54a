using Microsoft.Extensions.Logging;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Messaging.Memory;
using Storage.Simulation.Checking;
using Storage.Simulation.Processes;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Clusters;

/// <summary>A process on a machine of its own, and what outlives it. Starts, dies and starts again.</summary>
internal abstract class SimulatedNode
{
    private readonly EntityKind _kind;
    private readonly ulong _id;
    private readonly List<MemoryTransport> _transports = [];
    private readonly List<NodeLoop> _furtherLoops = [];

    protected SimulatedNode(SimulatedCluster cluster, EntityKind kind, ulong id, string name, string host)
    {
        Cluster = cluster;
        _kind = kind;
        _id = id;
        Name = name;
        Host = host;
        Clock = cluster.DrawClock();
    }

    public SimulatedCluster Cluster { get; }

    /// <summary>As in <c>osd.2</c>.</summary>
    public string Name { get; }

    /// <summary>Its machine.</summary>
    public string Host { get; }

    /// <summary>Its machine's clocks.</summary>
    public MachineClock Clock { get; }

    /// <summary>Whether its process runs, be it paused.</summary>
    public bool IsRunning { get; private set; }

    public bool IsPaused => Loop is { IsPaused: true };

    /// <summary>Times it was started.</summary>
    public int Starts { get; private set; }

    /// <summary>What tells its present life from others; 0 before the first.</summary>
    public ulong Instance { get; private set; }

    /// <summary>The newest formats that the build of its present life reads.</summary>
    public byte Level { get; private set; } = FormatLevel.Newest;

    public NodeLoop? Loop { get; private set; }

    public void Start()
    {
        if ((IsRunning && Loop!.IsAlive && !IsEnding) || !MayStart)
        {
            return;
        }

        Crash(); // it died in a callback that has not returned to the loop yet
        IsRunning = true;
        Starts++;
        var loop = new NodeLoop(Cluster.Loop, Cluster.Trace, Name, Clock) { Lookout = Cluster.Lookouts?.Invoke(this) };
        Loop = loop;
        ulong instance = (ulong)Cluster.NextRandom().NextInt64(1, long.MaxValue);
        Instance = instance;
        Level = Cluster.Upgrade.LevelOf(this, isClient: _kind == EntityKind.Client);
        NodeTransport transport = CreateTransport(_kind, IdOf(instance), CreateWatch());
        Note($"starts (life {Starts})");
        loop.Run(_ => Boot(loop, transport, instance, new NodeLogger(loop, Cluster.Coverage.OnLog)), null);
    }

    /// <summary>Ends the process at once.</summary>
    /// <param name="power">Its machine goes too: peers are not told.</param>
    public void Crash(bool power = false)
    {
        if (!IsRunning)
        {
            return;
        }

        IsRunning = false;
        Cluster.Crashes++;
        Note(power ? "loses power" : "dies");
        Loop!.Kill();
        _furtherLoops.ForEach(loop => loop.Kill());
        _furtherLoops.Clear();
        _transports.ForEach(transport => Cluster.Network.Crash(transport, power));
        _transports.Clear();
        OnDead();
    }

    /// <summary>Ends the process when it is about to have an effect.</summary>
    /// <param name="effects">Effects that it still has before.</param>
    /// <param name="died">Called when it has ended.</param>
    public void CrashAfter(int effects, Action? died = null)
    {
        if (IsRunning)
        {
            Note($"will die after {effects} more effects");
            int life = Starts;
            Loop!.DieAfter(effects, () =>
            {
                if (Starts == life)
                {
                    Crash();
                    died?.Invoke();
                }
            });
        }
    }

    /// <summary>Ends <see cref="CrashAfter"/>.</summary>
    public void Disarm() => Loop?.Disarm();

    public void Pause()
    {
        if (IsRunning && !IsPaused)
        {
            Note("stands still");
            Loop!.Pause();
            _furtherLoops.ForEach(loop => loop.Pause());
        }
    }

    public void Resume()
    {
        if (IsPaused)
        {
            Note("goes on");
            Array.ForEach([Loop!, .. _furtherLoops], loop => loop.Resume());
        }
    }

    /// <summary>Starts one more thread of the present life, with a client under an id of its own.</summary>
    public (NodeLoop Loop, ObjectClient Client) StartFurtherLoop()
    {
        var loop = new NodeLoop(Cluster.Loop, Cluster.Trace, $"{Name}/{_furtherLoops.Count + 1}", Clock);
        _furtherLoops.Add(loop);
        ulong id = (ulong)Cluster.NextRandom().NextInt64(1, long.MaxValue);
        var transport = new NodeTransport(loop, CreateTransport(EntityKind.Client, id, null).Inner);
        ObjectClient? client = null;
        loop.Run(_ => client = new ObjectClient(loop, transport, ClientOptionsFor(id), Cluster.NextRandom()), null);
        return (loop, client!);
    }

    /// <summary>The settings of a client. Unless the cluster is stretched, it takes the host of one of the OSDs for its
    /// own, and so reads from that OSD's copies.</summary>
    /// <param name="instance">Its id, which is random.</param>
    /// <param name="site">Its site in a stretched cluster; null if it does not know that.</param>
    protected ClientOptions ClientOptionsFor(ulong instance, string? site = null) =>
        new()
        {
            MonitorAddresses = Cluster.MonitorAddresses,
            ClientId = instance,
            Location =
                Cluster.Scenario.Sites == 2 || Cluster.Osds.Length == 0
                    ? site
                    : Cluster.Osds[(instance >> 1) % (ulong)Cluster.Osds.Length].Host,
        };

    /// <summary>Gives the present life a network under an identity; it ends with that life.</summary>
    protected NodeTransport CreateTransport(EntityKind kind, ulong id, IMessageWatch? watch)
    {
        _transports.Add(
            Cluster.Network.CreateTransport(Host, new PeerIdentity(kind, id, Instance) { Level = Level }, Cluster.Fsid)
        );
        return new NodeTransport(Loop!, _transports[^1]) { Watch = watch };
    }

    protected void Note(string text) => Cluster.Trace.Add(TraceKind.Fault, Name, Cluster.Loop.Now, text);

    /// <summary>Whether there is any use in starting it.</summary>
    protected virtual bool MayStart => true;

    /// <summary>Whether its process still runs, but only to end.</summary>
    protected virtual bool IsEnding => false;

    /// <summary>The id that a life shows to others.</summary>
    protected virtual ulong IdOf(ulong instance) => _id;

    /// <summary>Looks at what one life receives and sends; null for nobody.</summary>
    protected virtual IMessageWatch? CreateWatch() => null;

    /// <summary>Creates and starts the daemon; called as the process.</summary>
    protected abstract void Boot(NodeLoop loop, NodeTransport transport, ulong instance, ILogger logger);

    /// <summary>The process is gone; what it had not made durable is lost or not, as the disk decides.</summary>
    protected abstract void OnDead();
}
