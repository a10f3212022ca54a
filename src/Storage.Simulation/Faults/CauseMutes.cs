using Storage.Monitor;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Faults;

/// <summary>Plays an operator who mutes causes for a while. Whichever monitor leads, a sticky mute holds for its time,
/// no other cause is muted, and every mute ends.</summary>
internal sealed class CauseMutes(SimulatedCluster cluster)
{
    // All last equally long, and a cause's are all sticky or none, so a command that comes late only prolongs a mute.
    private const uint Seconds = 20;

    private readonly Dictionary<string, bool> _isSticky = [];
    private int _running;

    /// <summary>Whether no mute is left or under way.</summary>
    public bool HaveEnded =>
        _isSticky.Count == 0 || (_running == 0 && cluster.Leader?.Daemon?.State.Records.Under("mute/").Any() == false);

    /// <summary>Mutes one cause, and looks at health for half of the mute's time; called as the operator.</summary>
    public async Task RunAsync(Fault fault)
    {
        if ((await AskAsync()).Causes is not { Count: > 0 } causes)
        {
            return;
        }

        string id = causes[fault.Targets[0] % causes.Count].Id;
        _isSticky.TryAdd(id, fault.Targets[1] % 2 == 0);
        TimeSpan until = cluster.Loop.Now + TimeSpan.FromSeconds(Seconds / 2);
        _running++;
        for (bool isMuted = await TryMuteAsync(id); isMuted && cluster.Loop.Now < until; )
        {
            HealthCause? cause = (await AskAsync()).Causes.FirstOrDefault(cause => cause.Id == id);
            if (cause is not null && _isSticky[id] && cluster.Loop.Now < until)
            {
                cluster.Coverage.Count("check.mute_holds");
                if (cause is not { HasMute: true, Muted: true })
                {
                    throw new SimulationFailedException($"the sticky mute of {id} has ended before its time");
                }
            }

            await Task.Delay(TimeSpan.FromSeconds(2), cluster.Operator.TimeProvider);
        }

        _running--;
    }

    private async Task<HealthReply> AskAsync()
    {
        HealthReply health = await cluster.CommandAsync("Health", new HealthRequest(), HealthReply.Parser);
        return health.Causes.FirstOrDefault(cause => cause.HasMute && !_isSticky.ContainsKey(cause.Id)) is { } other
            ? throw new SimulationFailedException($"nobody has muted {other.Id}, and it has a mute")
            : health;
    }

    private async Task<bool> TryMuteAsync(string id)
    {
        try
        {
            var request = new HealthMuteRequest
            {
                Cause = id,
                DurationSeconds = Seconds,
                Sticky = _isSticky[id],
            };
            await cluster.CommandAsync("HealthMute", request, ChangeReply.Parser);
            cluster.Coverage.Count("operator.cause_muted");
            return true;
        }
        catch (RefusedException e) when (e.Reason == RefusalReason.NotFound)
        {
            return false; // the cause has ended meanwhile
        }
    }
}
