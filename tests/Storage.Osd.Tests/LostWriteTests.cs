using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Tests.Kit.Osd;
using Xunit;

namespace Storage.Osd.Tests;

/// <summary>After a power cut, disks come back without a write that was acknowledged.</summary>
public sealed class LostWriteTests
{
    private const string Name = "object";
    private static readonly byte[] s_old = Bytes(1);
    private static readonly byte[] s_new = Bytes(2);

    private OsdCluster _cluster = null!;
    private int[] _members = [];
    private ulong[] _beforeWrite = [];

    [Theory]
    [InlineData("3", 0, 2)]
    [InlineData("2+1", 0, 1)]
    [InlineData("2+1", 2, 1)]
    [InlineData("4+2", 0, 1)]
    [InlineData("4+2", 3, 2)]
    public void AWriteThatEnoughMembersHaveIsKept(string redundancy, int first, int count)
    {
        WriteAndCutPower(redundancy);
        Array.ForEach(_members[first..(first + count)], osd => Forget(osd));
        StartAndAssertKept(_members);

        // The rebuilt copies are needed now.
        Array.ForEach(
            [.. _members.Except(_members[first..(first + count)]).Take(redundancy == "3" ? 1 : count)],
            _cluster.Crash
        );
        Assert.Equal(s_new, _cluster.Read(Name));
    }

    [Theory]
    [InlineData("2", 1, false)]
    [InlineData("2", 1, true)]
    [InlineData("3", 2, false)]
    [InlineData("2+1", 2, false)]
    [InlineData("2+1", 2, true)]
    [InlineData("4+2", 4, false)]
    [InlineData("4+2", 4, true)]
    public void TheShortLogWaitsForMembersThatComeLate(string redundancy, int early, bool isTorn)
    {
        WriteAndCutPower(redundancy);
        Forget(_members[early - 1], new JournalDamage(isTorn ? 1u : 0, 0, 0));
        Array.ForEach(_members[..early], _cluster.Start);
        _cluster.RunFor(5);
        _cluster.Crash(_members[early - 1]); // the doubt outlives a restart
        _cluster.Start(_members[early - 1]);
        MarkDown(_members[early..]);
        _cluster.RunFor(isTorn ? 100 : 40);
        Assert.Contains("down", _cluster.StateOf(_cluster.Group), StringComparison.Ordinal);
        StartAndAssertKept(_members[early..]);
    }

    [Fact]
    public void TwoShortLogsWaitForAMemberThatDoesNotKnowOfTheAcknowledgement()
    {
        WriteAndCutPower("3");
        Array.ForEach(_members[..2], osd => Forget(osd));
        MarkDown(_members[2..]);
        Array.ForEach(_members[..2], _cluster.Start);
        _cluster.RunFor(40);
        StartAndAssertKept(_members[2..]);
    }

    [Theory]
    [InlineData("2", 1, 50)]
    [InlineData("3", 2, 50)]
    [InlineData("2+1", 2, 10)]
    public void SoundDisksGoOnWithoutAMemberThatStaysAway(string redundancy, int left, int seconds)
    {
        WriteAndCutPower(redundancy);
        MarkDown(_members[left..]);
        Array.ForEach(_members[..left], _cluster.Start);
        _cluster.RunFor(seconds);
        Assert.StartsWith("active", _cluster.StateOf(_cluster.Group), StringComparison.Ordinal);
        Assert.Equal(s_new, _cluster.Read(Name));
        Assert.All(_members, osd => Assert.Equal(DiskLoss.None, LossOf(osd)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void AnOlderStateIsRecognisedAndReportedUntilItIsCompared(bool monitorsRemember)
    {
        WriteAndCutPower("2");
        StartAndAssertKept(_members);
        _cluster.RunFor(10);
        Array.ForEach(_members, _cluster.Crash);
        if (!monitorsRemember)
        {
            _cluster.Monitor.Statistics.Clear();
        }

        // Only the primary has left its up_thru in the map.
        int older = _members[monitorsRemember ? 1 : 0];
        int[] others = [.. _members.Except([older])];
        Forget(older);
        MarkDown(others);
        _cluster.Start(older);
        _cluster.RunFor(100);
        Assert.Equal(DiskLoss.OlderState, LossOf(older));
        StartAndAssertKept(others);
        _cluster.RunUntil(() => LossOf(older) == DiskLoss.None, "the disk is compared");
    }

    [Fact]
    public void TheShortLogOfAShardThatWasFilledBesideTheMembersWaitsForThem()
    {
        _cluster = new OsdCluster(4, layout: StripeLayout.Parse("2+2"), configure: options =>
            options with
            {
                LargestLag = 0,
            }
        );
        _cluster.WaitClean();
        _members = [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];
        int filled = _members[3];
        _cluster.Crash(filled);
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, s_old));

        // Without a monitor, the shard does not become a member when it is complete.
        _cluster.Monitor.ChangeNow(change => change.Flags = ClusterFlags.NoBackfill);
        _cluster.Start(filled);
        _cluster.RunFor(5);
        _cluster.Network.Block($"host{_members[0]}", "mon");
        _cluster.Monitor.ChangeNow(change => change.Flags = ClusterFlags.None);
        _cluster.RunUntil(() => _cluster.Daemon(filled).ViewOf(_cluster.Group)!.Info.IsComplete, "it is filled");
        _cluster.RunFor(1);
        Assert.DoesNotContain(new OsdId(filled), _cluster.Monitor.Map.Locate(_cluster.Group).Acting);
        _cluster.Disk(filled).KeepPast();
        ulong before = _cluster.Disk(filled).Transactions;
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, s_new));
        Array.ForEach(_members, _cluster.Crash);
        _cluster.Network.HealAll();
        _cluster.Disk(filled).GoBackTo(before);

        MarkDown(_members[1..3]);
        Array.ForEach([_members[0], filled], _cluster.Start);
        _cluster.RunFor(20);

        StartAndAssertKept(_members[1..3]);
    }

    [Fact]
    public void TheOnlyCopyServesOlderDataOnlyAfterAnOperatorHasAgreed()
    {
        WriteAndCutPower("1");
        Forget(0, new JournalDamage(0, RottenAt: 1, CutAt: 1));
        _cluster.Start(0);
        _cluster.RunFor(100);
        Assert.Equal(DiskLoss.JournalCut, LossOf(0));
        Assert.Contains("has lost writes", _cluster.Daemon(0).QueryJson(_cluster.Group), StringComparison.Ordinal);
        _cluster.Crash(0);
        _cluster.Monitor.Edit(new OsdId(0), osd => osd with { LostAt = _cluster.Monitor.Map.Epoch.Next });
        _cluster.Start(0);
        Assert.Equal(s_old, _cluster.Read(Name));
        _cluster.RunUntil(() => LossOf(0) == DiskLoss.None, "the disk is compared");
    }

    private static byte[] Bytes(int seed)
    {
        byte[] bytes = new byte[20_000];
        new Random(seed).NextBytes(bytes);
        return bytes;
    }

    private DiskLoss LossOf(int osd) => _cluster.Monitor.Statistics[new OsdId(osd)].Durability.Loss;

    private void MarkDown(int[] osds) => Array.ForEach(osds, osd => _cluster.Monitor.MarkDown(new OsdId(osd)));

    private void WriteAndCutPower(string redundancy)
    {
        StripeLayout? code = redundancy.Length > 1 ? StripeLayout.Parse(redundancy) : null;
        int size = code?.Shards ?? redundancy[0] - '0';
        _cluster = new OsdCluster(size, size, Math.Max(1, size - 1), layout: code);
        _cluster.WaitClean();
        _members = [.. _cluster.Monitor.Map.Locate(_cluster.Group).Acting.Select(osd => osd.Value)];
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, s_old));
        _cluster.RunFor(2);
        Array.ForEach(_members, osd => _cluster.Disk(osd).KeepPast());
        _beforeWrite = [.. _members.Order().Select(osd => _cluster.Disk(osd).Transactions)];
        Assert.Equal(ResultCode.Ok, _cluster.Write(Name, s_new));
        Array.ForEach(_members, _cluster.Crash);
    }

    private void Forget(int osd, JournalDamage damage = default)
    {
        _cluster.Disk(osd).GoBackTo(_beforeWrite[osd]);
        _cluster.Disk(osd).JournalDamage = damage;
    }

    private void StartAndAssertKept(int[] osds)
    {
        Array.ForEach(osds, _cluster.Start);
        _cluster.RunFor(1);
        _cluster.WaitClean();
        Assert.Equal(s_new, _cluster.Read(Name));
    }
}
