using System.Diagnostics.CodeAnalysis;
using Storage.Reactor;
using Storage.Services;

namespace Storage.Simulation.Freezes;

/// <summary>A machine with guests, on which an agent runs, is killed, and is started again.</summary>
/// <param name="name">Its name.</param>
/// <param name="guests">The guests of all hypervisors.</param>
[SuppressMessage("Design", "CA1001", Justification = "KillAgent ends the life, which has no handle.")]
internal sealed class SimulatedHypervisor(string name, IReadOnlyList<SimulatedGuest> guests)
{
    private Life? _life;

    /// <summary>Limits that let many freezes fit into a short run.</summary>
    public static FreezeOptions Quick { get; } =
        new()
        {
            Poll = TimeSpan.FromSeconds(0.02),
            Survey = TimeSpan.FromSeconds(0.15),
            Answer = TimeSpan.FromSeconds(0.5),
            Flush = TimeSpan.FromSeconds(1),
            LongestHold = TimeSpan.FromSeconds(1),
            Queue = TimeSpan.FromSeconds(6),
            LateFreeze = TimeSpan.FromSeconds(1),
        };

    public string Name => name;

    /// <summary>Gives the number of steps after which the next <see cref="SimulatedHold"/> is killed.</summary>
    public Func<int> NextHoldSteps { get; set; } = static () => int.MaxValue;

    /// <summary>The processes that were started to freeze or thaw.</summary>
    public List<SimulatedHold> Holds { get; } = [];

    public List<string> Log { get; } = [];

    /// <summary>Starts an agent, in place of the last one.</summary>
    public void StartAgent(ServiceContext process)
    {
        KillAgent();
        _life = new Life(this, process, guests);
        new HypervisorAgent(process, _life, name, Log.Add).RunAsync(_life.Killed).Watch();
    }

    public void KillAgent()
    {
        Holds.ForEach(hold => hold.Orphan());
        _life?.Dispose();
        _life = null;
    }

    // The machine as one agent sees it until that is killed.
    private sealed class Life(SimulatedHypervisor machine, ServiceContext process, IReadOnlyList<SimulatedGuest> guests)
        : IHypervisor,
            IDisposable
    {
        private readonly CancellationTokenSource _killed = new();

        public CancellationToken Killed => _killed.Token;

        public Task<IReadOnlyList<HostedGuest>> ListAsync(Guid? only, CancellationToken cancellation) =>
            Task.FromResult<IReadOnlyList<HostedGuest>>([
                .. from guest in guests
                where guest.Host == machine.Name && guest.Uuid == (only ?? guest.Uuid)
                select new HostedGuest(guest.Uuid, "guest", [.. guest.Disks], true, guest.Mark is not null),
            ]);

        public IHoldProcess Start(Guid guest, bool freezes)
        {
            ObjectDisposedException.ThrowIf(_killed.IsCancellationRequested, this);
            bool isFree = !machine.Holds.Exists(other => other.Guest.Uuid == guest && !other.Ended.IsCompleted);
            var hold = new SimulatedHold(
                guests.First(one => one.Uuid == guest),
                machine.Name,
                process.Time,
                process.Freezes,
                machine.NextHoldSteps()
            );
            machine.Holds.Add(hold);
            hold.RunAsync(freezes ? $"{machine.Name} {machine.Holds.Count}" : null, isFree).Watch();
            return hold;
        }

        public void Dispose() => _killed.Cancel();
    }
}
