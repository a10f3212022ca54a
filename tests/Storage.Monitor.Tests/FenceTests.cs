using Storage.Cluster;
using Storage.Monitor;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>Entries of the blocklist: when they end, and who may end them.</summary>
public sealed class FenceTests
{
    private readonly CoreHarness _core = new();

    [Fact]
    public void AFenceEndsWhenItsTimeHasPassed()
    {
        Add("client.1f", 10, BlocklistKind.Client);
        _core.Pass(8);
        Assert.Contains(0x1fUL, _core.Map.Blocklist.Keys);
        _core.Pass(4);
        Assert.Empty(_core.Map.Blocklist);
    }

    [Fact]
    public void ALeaderWhoseClockIsAMonthAheadEndsNoFenceMuteOrPatience()
    {
        var core = new CoreHarness(osds: 4);
        core.Admin(
            "BlocklistAdd",
            new BlocklistAddRequest
            {
                ClientId = "client.1f",
                DurationSeconds = 900,
                Kind = BlocklistKind.LockOwner,
            }
        );
        core.Admin(
            "HealthMute",
            new HealthMuteRequest
            {
                Code = "OSD_DOWN",
                DurationSeconds = 900,
                Sticky = true,
            }
        );
        core.Leader.HandleStopping(new OsdId(3), 100);
        core.Pass(100, 0, 1, 2);
        core.WallClockError = TimeSpan.FromDays(31);
        MapLeader next = core.Elect();
        core.Pass(10, 0, 1, 2);
        Assert.Single(core.Map.Blocklist);
        Assert.Single(core.Map.Configuration);
        Assert.True(core.Osd(3).IsIn);
        Assert.InRange(next.ToWallClock(core.Map.Blocklist[0x1f].Ends) - core.Unix, 780_000, 860_000);

        // What had passed before counts on.
        core.Pass(560, 0, 1, 2);
        Assert.False(core.Osd(3).IsIn);
        core.Pass(300, 0, 1, 2);
        Assert.Empty(core.Map.Blocklist);
        Assert.Empty(core.Map.Configuration);
    }

    [Fact]
    public void TheFenceOfALockOwnerIsTakenAwayOnlyWhenConfirmed()
    {
        Add("client.a1", 900, BlocklistKind.LockOwner);
        Add("client.a2", 900, BlocklistKind.Unspecified);
        Add("client.a3", 900, BlocklistKind.Client);
        Assert.Contains("held the lock of a volume", Remove("client.a1", false).Message, StringComparison.Ordinal);
        Assert.Contains("may have held the lock", Remove("client.a2", false).Message, StringComparison.Ordinal);
        Assert.Equal(RefusalReason.None, Remove("client.a3", false).Reason);
        Assert.Equal(2, _core.Map.Blocklist.Count);

        // Fenced once more as a mere client it is a lock's owner all the same, and the longer time counts.
        Add("client.a1", 10, BlocklistKind.Client);
        Assert.Equal(RefusalReason.NotAllowedNow, Remove("client.a1", false).Reason);
        Assert.Equal(RefusalReason.None, Remove("client.a1", true).Reason);
        Assert.Equal(RefusalReason.None, Remove("client.a2", true).Reason);
        Assert.Empty(_core.Map.Blocklist);
    }

    private void Add(string client, uint seconds, BlocklistKind kind) =>
        Assert.Equal(
            RefusalReason.None,
            _core
                .Admin(
                    "BlocklistAdd",
                    new BlocklistAddRequest
                    {
                        ClientId = client,
                        DurationSeconds = seconds,
                        Kind = kind,
                    }
                )
                .Refusal.Reason
        );

    private Refusal Remove(string client, bool confirmed) =>
        _core.Admin("BlocklistRemove", new BlocklistRemoveRequest { ClientId = client, Confirmed = confirmed }).Refusal;
}
