using System.Diagnostics;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>Runs commands alone, two at once, or with a kill, and holds what the cluster then has against the
/// model.</summary>
internal sealed class VolumeChecker(ModelRun run, VolumeSite site)
{
    private const int Tries = 4;
    private readonly Dictionary<string, TimeSpan> _durations = [];

    public VolumeWorld World { get; set; } = VolumeWorld.Empty;

    /// <summary>Runs a command in one of the three ways.</summary>
    /// <returns>Whether it has had its effect; only one that may be refused can give false.</returns>
    public Task<bool> RunSomehowAsync(VolumeCommand command) =>
        run.Random.Next(run.IsSoak ? 5 : 12) switch
        {
            0 => RunKilledAsync(command),
            1 => RunTwiceAsync(command),
            _ => RunAsync(command),
        };

    public async Task<bool> RunAsync(VolumeCommand command)
    {
        var took = Stopwatch.StartNew();
        Tool.Result result = await InsistAsync(command);
        if (result.ExitCode != 0)
        {
            Assert.True(command.MayBeRefused, $"'{command.Line}' was refused: {result.Error}");
            await SettleAsync(command.Names, World);
            return false;
        }

        _durations[command.Verb] = took.Elapsed;
        await SettleAsync(command.Names, command.Effect(World));
        return true;
    }

    /// <summary>Kills a command and repeats it. The repetition may be refused only if the first one had done its
    /// work.</summary>
    public async Task<bool> RunKilledAsync(VolumeCommand command)
    {
        // The first third of a command's time goes into starting the process.
        TimeSpan usual = _durations.GetValueOrDefault(command.Verb, _durations.Values.Min());
        await site.TryAsync(command.Line, usual * (0.4 + (0.6 * run.Random.NextDouble())));
        bool isRefused = (await InsistAsync(command)).ExitCode != 0;
        VolumeWorld before = World;
        VolumeWorld? once = command.Effect(before);
        VolumeWorld? twice = command.AddsUp && !isRefused && once is not null ? command.Effect(once) : null;
        await SettleAsync(command.Names, once, twice, isRefused && command.MayBeRefused ? before : null);
        return !ReferenceEquals(World, before) || !(isRefused && command.MayBeRefused);
    }

    /// <summary>Runs two commands at once. Those that succeed must have had their effects in one of the two orders, and
    /// those that are refused none.</summary>
    /// <returns>Whether any succeeded.</returns>
    public async Task<bool> RunTogetherAsync(VolumeCommand first, VolumeCommand second)
    {
        run.Note("at once:");
        Tool.Result[] results = await Task.WhenAll(site.TryAsync(first.Line), site.TryAsync(second.Line));
        VolumeCommand[] done = [.. new[] { first, second }.Where((_, index) => results[index].ExitCode == 0)];
        await SettleAsync(
            [.. first.Names.Union(second.Names)],
            After(done),
            After(done.AsEnumerable().Reverse()),
            first == second ? After(done.Take(1)) : null // the later one may find that its work is done
        );
        return done.Length > 0;

        VolumeWorld? After(IEnumerable<VolumeCommand> commands) =>
            commands.Aggregate((VolumeWorld?)World, (world, command) => world is null ? null : command.Effect(world));
    }

    /// <summary>Takes the first of the possible worlds that the cluster agrees with, and fails if there is
    /// none.</summary>
    public async Task SettleAsync(IEnumerable<string> names, params VolumeWorld?[] possible)
    {
        var differences = new List<string>();
        foreach (VolumeWorld world in possible.OfType<VolumeWorld>().Distinct())
        {
            string? difference = null;
            foreach (string name in names)
            {
                difference ??= await site.CompareAsync(name, world.Find(name), SnapshotsToRead(name, world));
            }

            if (difference is null)
            {
                World = world;
                return;
            }

            differences.Add(difference);
        }

        Assert.Fail(
            differences.Count == 0 ? "what succeeded cannot succeed in any order" : string.Join("; or ", differences)
        );
    }

    // The new ones, and one of the older ones.
    private IEnumerable<string> SnapshotsToRead(string name, VolumeWorld after)
    {
        string[] all = [.. after.Find(name)?.Snapshots.Keys ?? []];
        string[] older = [.. all.Intersect(World.Find(name)?.Snapshots.Keys ?? [])];
        return older.Length == 0 ? all : all.Except(older).Append(run.Pick(older));
    }

    private async Task<bool> RunTwiceAsync(VolumeCommand command) =>
        await RunTogetherAsync(command, command) || await RunAsync(command);

    // Follows the advice of a refusal that says to try again.
    private async Task<Tool.Result> InsistAsync(VolumeCommand command)
    {
        for (int tried = 1; ; tried++)
        {
            Tool.Result result = await site.TryAsync(command.Line);
            if (result.ExitCode == 0 || tried == Tries || !result.Error.Contains("try again", StringComparison.Ordinal))
            {
                return result;
            }
        }
    }
}
