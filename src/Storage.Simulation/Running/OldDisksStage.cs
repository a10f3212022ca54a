using System.Text.Json.Nodes;
using Storage.Client;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Status;
using Storage.Rpc.Admin;
using Storage.Simulation.Clusters;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Simulation.Running;

/// <summary>
/// Enough disks of one PG to serve it come back from older copies, and its other OSDs stay away until it has served
/// and taken new writes. Each acknowledged write has to be kept, or its object named. No history is linearizable
/// then, so this stage has objects and a model of its own.
/// </summary>
internal sealed class OldDisksStage(SimulatedCluster cluster, RunClock clock, ClientNode client, LostData lost)
{
    private const int PartBytes = 3000;
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan s_absence = TimeSpan.FromSeconds(70);

    private readonly Random _random = cluster.NextRandom();
    private readonly PgId _group = new(cluster.Pool, 0);

    // What each object is after all acknowledged writes; null if it is absent.
    private readonly SortedDictionary<string, byte[]?> _ideal = new(StringComparer.Ordinal);

    private PoolInfo Pool => cluster.NewestMap!.FindPool(cluster.Pool)!;

    private OsdNode Primary => cluster.Osds[cluster.NewestMap!.Locate(_group).Primary.Value];

    /// <summary>Plays it, checks the objects, and removes them.</summary>
    public void Run()
    {
        Await(cluster.IsClean, "not clean before disks go back");
        int needed = Pool.Layout?.DataShards ?? 1;
        OsdNode[] members = [.. cluster.NewestMap!.Locate(_group).Acting.Select(osd => cluster.Osds[osd.Value])];
        _random.Shuffle(members);
        OsdNode[] old = members[..Math.Min(members.Length - 1, Math.Max(2, Pool.MinSize))],
            sound = members[old.Length..];
        string[] names = [.. NamesInGroup().Take(12)];
        Array.ForEach(names, name => _ideal[name] = null);
        Change(names[..9], part: 0);
        clock.RunFor(TimeSpan.FromSeconds(1));
        ulong[] copied = Array.ConvertAll(old, osd => osd.Disk.Transactions);

        string[] forgotten = Draw(names);
        Change(forgotten, part: 1);
        if (sound.Length >= needed)
        {
            OutrunLog(forgotten[0], part: 1); // too few shards with such a log would leave the PG incomplete for good
        }

        clock.RunFor(TimeSpan.FromSeconds(1));
        CutPower(old, copied, sound);
        cluster.Destroyed.UnionWith(old.Take(needed - sound.Length)); // more have forgotten than the code survives

        // Monitors that remember how far the disks were keep the PG down.
        clock.RunFor(s_absence);
        string[] rewritten =
            Primary.FindGroup(_group) is { IsServing: true } && old.Length >= Pool.MinSize ? Draw(names) : [];
        Change(rewritten, part: 2);
        Array.ForEach(rewritten.Except(forgotten).Take(1).ToArray(), name => OutrunLog(name, part: 2));
        Return(sound);
        cluster.Coverage.Count(rewritten.Length > 0 ? "old_disks.served" : "old_disks.waited");
        Check(mayLose: sound.Length < needed ? forgotten : [.. forgotten.Intersect(rewritten)]);
        Accept(hasUnfound: sound.Length < needed);
        Array.ForEach(names, name => Execute(name, new ObjectOperation().Add(OperationCode.Remove)));
    }

    private IEnumerable<string> NamesInGroup() =>
        Enumerable
            .Range(0, int.MaxValue)
            .Select(i => $"old-disks-{i}")
            .Where(name => ClusterMap.GroupOf(Pool, Placement.HashName(name)) == _group);

    private string[] Draw(string[] names) => [.. names.OrderBy(_ => _random.Next()).Take(_random.Next(1, 8))];

    // Each period writes another part of an object, so no later write makes up for a lost one.
    private void Change(string[] names, int part)
    {
        foreach (string name in names)
        {
            if (part == 0 || _random.Next(4) > 0)
            {
                Write(name, part);
            }
            else if (Execute(name, new ObjectOperation().Add(OperationCode.Remove)) is not null)
            {
                _ideal[name] = null;
            }
        }
    }

    private void OutrunLog(string name, int part)
    {
        for (int i = _random.Next(3) == 0 ? Math.Min(200, cluster.Scenario.LogEntries * 2) : 0; i > 0; i--)
        {
            Write(name, part);
        }
    }

    private void Write(string name, int part)
    {
        byte[] data = new byte[PartBytes];
        _random.NextBytes(data);
        Execute(name, new ObjectOperation().AddData(OperationCode.Write, part * PartBytes, data));
        byte[] whole = _ideal[name] ?? [];
        Array.Resize(ref whole, Math.Max(whole.Length, (part + 1) * PartBytes));
        data.CopyTo(whole, part * PartBytes);
        _ideal[name] = whole;
    }

    private void CutPower(OsdNode[] old, ulong[] copied, OsdNode[] sound)
    {
        cluster.Disturb(s_absence + s_patience);
        bool takesMonitors = _random.Next(4) > 0;
        SimulatedNode[] hit = [.. cluster.Daemons.Where(node => takesMonitors || node is OsdNode)];
        foreach ((OsdNode osd, ulong transactions) in old.Zip(copied))
        {
            osd.RestoreOlderDisk(0, transactions);
        }

        Array.ForEach([.. hit.Except(old)], node => node.Crash(power: true));
        cluster.ForgetCommitted();
        Array.ForEach([.. hit.Except(sound)], node => node.Start());
    }

    // Sometimes the PG has moved away from the sound OSDs, which are then strays.
    private void Return(OsdNode[] sound)
    {
        var ids = new OsdIdsRequest { Osds = { sound.Select(osd => osd.Id.Value) }, Confirmed = true };
        if (cluster.SpareOsds >= sound.Length && _random.Next(2) == 0)
        {
            cluster.Command("OsdIn", ids, OsdIdsReply.Parser); // if the monitors marked it out, it would come back in
            cluster.Command("OsdOut", ids, OsdIdsReply.Parser);
            cluster.Coverage.Count("old_disks.moved");
            clock.RunFor(TimeSpan.FromSeconds(10));
        }

        foreach (OsdNode osd in sound)
        {
            osd.Start();
            clock.RunFor(TimeSpan.FromSeconds(_random.Next(12)));
        }

        cluster.Command("OsdIn", ids, OsdIdsReply.Parser);
        Await(
            () =>
                cluster.IsClean()
                || (
                    Primary.FindGroup(_group) is { IsActive: true } primary
                    && primary.StateWords.Contains("unfound", StringComparison.Ordinal)
                ),
            "the PG does not settle after its sound OSDs are back"
        );
        clock.RunFor(TimeSpan.FromSeconds(10));
    }

    private void Check(string[] mayLose)
    {
        JsonNode report = JsonNode.Parse(Primary.ListInconsistent(_group)!)!;
        ILookup<string, bool> named = report["lost"]!
            .AsArray()
            .ToLookup(entry => (string)entry!["object"]!, entry => (bool?)entry!["outdated"] == true);
        bool isReported = cluster
            .Leader!.Daemon!.Health()
            .Checks.Any(finding => finding.Is(HealthCodes.ObjectOutdated, HealthCodes.ObjectUnfound));
        foreach ((string name, byte[]? ideal) in _ideal)
        {
            bool isUnfound = named[name].Contains(false);
            byte[]? found = isUnfound ? [] : Execute(name, new ObjectOperation().Add(OperationCode.Read, 0, 1 << 16));
            if (found is null ? ideal is null : ideal is not null && found.AsSpan().SequenceEqual(ideal))
            {
                cluster.Coverage.Count("old_disks.kept");
            }
            else if (isReported && (named.Contains(name) || (bool)report["lost_is_cut"]!) && mayLose.Contains(name))
            {
                cluster.Coverage.Count("old_disks.named");
            }
            else
            {
                throw new SimulationFailedException(
                    $"{name} lacks an acknowledged write, "
                        + (mayLose.Contains(name) ? "and nothing names it" : "which could have been kept")
                );
            }
        }
    }

    private void Accept(bool hasUnfound)
    {
        if (hasUnfound && !cluster.IsClean())
        {
            cluster.IsDataGivenUp = true;
            lost.GiveUpUnfound();
        }

        Await(cluster.IsClean, "not clean after disks went back");
        cluster.Destroyed.Clear();
        Primary.GiveUpUnfound(_group, revert: true);
        Await(
            () => !cluster.Leader!.Daemon!.Health().Checks.Any(finding => finding.Is(HealthCodes.ObjectOutdated)),
            "accepted objects are still named"
        );
    }

    // Returns what a read has got, and null if the object is absent.
    private byte[]? Execute(string name, ObjectOperation operation)
    {
        byte[]? answer = null;
        Task call = client.Do(async () =>
        {
            using OperationResult result = await client.Client!.ExecuteAsync(cluster.Pool, name, operation);
            operation.Clear();
            answer = result.Result switch
            {
                ResultCode.Ok => result.DataOf(0).Span.ToArray(),
                ResultCode.NotFound => null,
                _ => throw new SimulationFailedException($"a call for {name} has ended with {result.Result}"),
            };
        });
        clock.AwaitAll([call], s_patience, $"a call for {name} has no answer");
        return answer;
    }

    private void Await(Func<bool> condition, string otherwise) =>
        clock.Await(condition, cluster.Loop.Now + s_patience, otherwise, cluster.WhyNotClean);
}
