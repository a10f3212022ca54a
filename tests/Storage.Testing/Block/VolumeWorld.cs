using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Tests.Kit.Client;
using Storage.Tests.Kit.Osd;
using Storage.Volumes;
using Xunit;

namespace Storage.Tests.Kit.Block;

/// <summary>Real OSDs in virtual time with the pools <c>pool</c>, <c>fast</c> and <c>slow</c>, and commands that can be
/// killed or suspended after any step.</summary>
internal sealed class VolumeWorld
{
    public const int ObjectBytes = 1 << VolumeInfo.SmallestObjectOrder;

    private readonly Random _random = new(5);
    private readonly ClusterAuthority _authority;
    private readonly List<ObjectClient> _processes = [];
    private ulong _clients = 100;

    /// <param name="level">The cluster's format level.</param>
    /// <param name="layout">An erasure code for the pool <c>pool</c>; the others keep copies.</param>
    public VolumeWorld(byte level = FormatLevel.Newest, StripeLayout? layout = null)
    {
        Cluster = VolumeClusters.Create(pgCount: 2, level, layout);
        Cluster.Monitor.ChangeNow(increment =>
        {
            foreach ((long id, string name) in ((long, string)[])[(2, "fast"), (3, "slow")])
            {
                increment.Pools.Add(
                    new PoolInfo
                    {
                        Id = id,
                        Name = name,
                        Size = 3,
                        MinSize = 2,
                        PgCount = 2,
                        Application = "block",
                        Created = increment.Epoch,
                    }
                );
            }
        });
        _authority = new ClusterAuthority(Cluster);
        Cluster.WaitClean();
        Store = NewStore();
        _processes.Clear();
    }

    /// <summary>What stays of a pool's volumes when the last one is gone.</summary>
    public static IReadOnlyList<string> DirectoryObjects { get; } =
    [VolumeObjects.Directory, SecondPlace.NameFor(VolumeObjects.Directory)];

    public OsdCluster Cluster { get; }

    /// <summary>A command that nothing disturbs.</summary>
    public VolumeStore Store { get; }

    public static VolumeName Name(string text) => VolumeName.Parse(text.Contains('/') ? text : "pool/" + text);

    /// <summary>Whether an operation has a step of a kind.</summary>
    public static bool HasStep(ObjectOperation operation, OperationCode code)
    {
        var steps = new Wire.WireReader(operation.EncodedSteps);
        while (steps.Remaining > 0)
        {
            if (OperationStep.Decode(ref steps).Code == code)
            {
                return true;
            }
        }

        return false;
    }

    public static async Task<VolumeException> RefusalAsync(Func<Task> command) =>
        await Assert.ThrowsAsync<VolumeException>(command);

    /// <summary>Whether a command was refused.</summary>
    public static async Task<bool> IsRefusedAsync(Task command)
    {
        try
        {
            await command;
            return false;
        }
        catch (Exception e) when (e is VolumeException or ObjectOperationException { Result: ResultCode.Blocklisted })
        {
            return true;
        }
    }

    /// <summary>A process of its own.</summary>
    /// <param name="steps">It is killed after so many.</param>
    /// <param name="before">Awaited before each of its operations.</param>
    /// <param name="times">The pace of its locks; by default it has a second of patience.</param>
    public VolumeStore NewStore(
        int steps = int.MaxValue,
        Func<string, ObjectOperation, Task>? before = null,
        VolumeLockTimes? times = null
    )
    {
        _processes.Add(Cluster.NewClient(++_clients));
        var client = new MortalClient(new WatchedClient(_processes[^1], before), _authority, steps);
        return new VolumeStore(client, Cluster.Loop.TimeProvider, _random, client)
        {
            LockTimes = times
                ?? new VolumeLockTimes { Patience = TimeSpan.FromSeconds(1), Renewal = TimeSpan.FromSeconds(0.3) },
        };
    }

    /// <summary>Ends all processes but that of <see cref="Store"/>. Each one gets every new map for as long as it
    /// lives, which makes a test with hundreds of them very slow.</summary>
    public void EndProcesses()
    {
        _processes.ForEach(client => client.Dispose());
        _processes.Clear();
    }

    /// <summary>Runs a command that is killed after some steps; true if it has ended before that.</summary>
    public async Task<bool> EndsWithinAsync(int steps, Func<VolumeStore, Task> command)
    {
        try
        {
            await command(NewStore(steps));
            return true;
        }
        catch (ObjectDisposedException)
        {
            return false;
        }
    }

    /// <summary>Runs a command that is killed before the first operation which a condition selects.</summary>
    public Task KillBeforeAsync(Func<string, ObjectOperation, bool> isFatal, Func<VolumeStore, Task> command)
    {
        bool isDead = false;
        VolumeStore store = NewStore(
            before: (name, operation) =>
                (isDead |= isFatal(name, operation))
                    ? Task.FromException(new ObjectDisposedException(name))
                    : Task.CompletedTask
        );
        return Assert.ThrowsAsync<ObjectDisposedException>(() => command(store));
    }

    /// <summary>Suspends a command before one of its operations, runs something else to its end, and lets the command
    /// go on.</summary>
    /// <returns>Whether the command came so far, and its task, which has ended.</returns>
    public async Task<(bool WasSuspended, Task Command)> SuspendAsync(
        int step,
        Func<VolumeStore, Task> command,
        Func<Task> meanwhile
    )
    {
        Task? other = null;
        int steps = 0;
        Task running = command(
            NewStore(before: (_, _) => steps++ == step ? other = meanwhile() : other ?? Task.CompletedTask)
        );
        await Task.WhenAny(running);
        await (other ?? Task.CompletedTask);
        return (other is not null, running);
    }

    /// <summary>Makes a volume of four objects that begins with a number.</summary>
    public async Task CreateAsync(string name, long number)
    {
        await Store.CreateAsync(Name(name), 4 * ObjectBytes, VolumeInfo.SmallestObjectOrder);
        await WriteAsync(name, number);
    }

    public async Task WriteAsync(string name, long number) =>
        Assert.Equal(ResultCode.Ok, await Numbers.WriteAsync(await Store.OpenAsync(Name(name)), 0, number));

    public async Task<long> ReadAsync(string name) => await Numbers.ReadAsync(await Store.OpenAsync(Name(name)), 0);

    public async Task<List<string>> SnapshotsAsync(string name) =>
        [.. (await Store.ListSnapshotsAsync(Name(name))).Select(snapshot => snapshot.Name)];

    public async Task RemoveAsync(string name) =>
        await Store.Trash.TrashOrRemoveAsync(Name(name), null, withSnapshots: true);

    /// <summary>Changes a volume's header object behind the store's back.</summary>
    public async Task ChangeHeaderAsync(VolumeInfo volume, ObjectOperation change) =>
        Assert.Equal(
            ResultCode.Ok,
            await Store.Client.TryRunAsync(volume.PoolId, volume.HeaderObject, change, default)
        );

    public void Run(Func<Task> test) => Cluster.Loop.Run(test, TimeSpan.FromHours(1));

    private sealed class WatchedClient(IObjectClient client, Func<string, ObjectOperation, Task>? before)
        : PassingClient(client),
            IObjectClient
    {
        public override async ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            await (before?.Invoke(objectName, operation) ?? Task.CompletedTask);
            return await Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
        }

        ValueTask<StoredPage> IObjectClient.ListStoredAsync(
            long pool,
            StoredQuery query,
            CancellationToken cancellation
        ) => Inner.ListStoredAsync(pool, query, cancellation);
    }
}
