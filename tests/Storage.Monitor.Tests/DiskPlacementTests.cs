using Google.Protobuf;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Monitor.Tests;

/// <summary>Copies stay apart when disks move between hosts, and when OSDs share a device.</summary>
public sealed class DiskPlacementTests
{
    private const int Groups = 128;
    private CoreHarness _core = new(osds: 16, hosts: 8);

    [Fact]
    public void AMovedDiskKeepsEveryCopyThatItsNewHostDoesNotHaveAlready()
    {
        CreatePool("host");
        int[][] before = Placement();

        var reply = (OsdMoveReply)Ok("OsdMove", Move("host1", 0));

        int doubled = before.Count(osds => osds.Contains(0) && (osds.Contains(1) || osds.Contains(9)));
        Assert.InRange(doubled, 1, (int)reply.PgsHeld / 2);
        Assert.Equal(doubled, CopiesSince(before));
        Assert.Equal((uint)doubled, reply.PgsCopied);
        AssertApart(HostOf);
    }

    [Fact]
    public void AllDisksOfAHostMoveToANewMachineWithoutAnyException()
    {
        CreatePool("host");
        int[][] before = Placement();

        Ok("OsdMove", Move("spare", 0, 8));

        Assert.Equal(0, CopiesSince(before));
        Assert.Empty(_core.Map.UpmapItems);
        Assert.Equal("spare", HostOf(8));
    }

    [Fact]
    public void AMoveThatLeavesTooFewHostsIsRefusedAndACheckChangesNothing()
    {
        _core = new CoreHarness(osds: 3, hosts: 3);
        CreatePool("host");
        Epoch epoch = _core.Map.Epoch;

        Assert.Contains("2 of the 3 places", _core.Admin("OsdMove", Move("host1", 0)).Refusal.Message);
        Ok("OsdMove", new OsdMoveRequest(Move("host1", 0)) { Confirmed = true, CheckOnly = true });

        Assert.Equal(epoch, _core.Map.Epoch);
    }

    [Theory]
    [InlineData("host", 1)]
    [InlineData("host", 2)]
    [InlineData("osd", 3)]
    [InlineData("osd", 4)]
    public void NoChangeOfTheMapPutsTwoCopiesOnOneHostOrDevice(string domain, int seed)
    {
        var random = new Random(seed);
        _core = new CoreHarness(osds: 24, hosts: 6);
        ShareDevices(osd => osd % 6);
        CreatePool(domain);
        for (int step = 0; step < 40; step++)
        {
            int osd = random.Next(24);
            _ = random.Next(5) switch
            {
                0 => _core.Admin("OsdOut", new OsdIdsRequest { Osds = { osd } }),
                1 => _core.Admin("OsdIn", new OsdIdsRequest { Osds = { osd } }),
                2 => _core.Admin(
                    "OsdReweight",
                    new OsdReweightRequest
                    {
                        Osd = osd,
                        CrushWeight = true,
                        Weight = random.Next(3),
                    }
                ),
                3 => _core.Admin("Balance", new BalanceRequest { Execute = true }),
                _ => _core.Admin(
                    "OsdMove",
                    Move($"host{random.Next(7)}", [.. Enumerable.Range(0, 4).Select(i => (osd % 6) + (6 * i))])
                ),
            };
            AssertApart(one => one % 6);
            if (domain == "host")
            {
                AssertApart(HostOf);
            }
        }
    }

    [Fact]
    public void OsdsOfOneDeviceGetEqualSharesAndOnlyDoubledCopiesMove()
    {
        _core = new CoreHarness(osds: 16, hosts: 1);
        CreatePool("osd");
        int[][] before = Placement();

        ShareDevices(osd => osd / 4);

        AssertApart(osd => osd / 4);
        Assert.Equal(before.Sum(osds => 3 - osds.DistinctBy(osd => osd / 4).Count()), CopiesSince(before), 12d);
        Assert.All(Placement().SelectMany(osds => osds).CountBy(osd => osd), one => Assert.InRange(one.Value, 10, 40));
    }

    [Fact]
    public void APoolWithMoreCopiesThanDevicesIsRefused()
    {
        _core = new CoreHarness(osds: 8, hosts: 1);
        ShareDevices(osd => osd / 4);

        Assert.Contains("2 of the 3 places", _core.Admin("PoolCreate", Pool("osd")).Refusal.Message);
    }

    [Fact]
    public void NoDeviceIsSharedWhileOlderMonitorsMayComeBack()
    {
        _core = new CoreHarness(osds: 1, level: FormatLevel.Sites);

        Assert.Contains("upgrade finish", _core.Admin("OsdSetDevice", Share(0, 0)).Refusal.Message);
    }

    private static OsdMoveRequest Move(string host, params int[] osds) =>
        new() { Osds = { osds }, Location = { ["host"] = host, ["root"] = CrushPlan.Root } };

    private static OsdSetDeviceRequest Share(int osd, int device) =>
        new()
        {
            Osd = osd,
            Device = new SharedDeviceInfo { Id = CoreHarness.Uuid(device).ToString() },
        };

    private static PoolCreateRequest Pool(string domain) =>
        new()
        {
            Name = "p",
            Size = 3,
            PgNum = Groups,
            FailureDomain = domain,
        };

    private void CreatePool(string domain) => Ok("PoolCreate", Pool(domain));

    private void ShareDevices(Func<int, int> deviceOf)
    {
        foreach (int osd in _core.Map.Osds.Select(osd => osd.Id.Value).ToArray())
        {
            Ok("OsdSetDevice", Share(osd, deviceOf(osd)));
        }
    }

    private IMessage Ok(string method, IMessage request)
    {
        (Refusal refusal, IMessage? reply) = _core.Admin(method, request);
        Assert.Equal(Refusal.None, refusal);
        return reply!;
    }

    private string? HostOf(int osd) => _core.Map.Crush.GetFailureDomain(osd, "host");

    private int[][] Placement() =>
        [
            .. from seed in Enumerable.Range(0, Groups)
            let id = new PgId(_core.Map.FindPool("p")!.Id, (uint)seed)
            select _core.Map.Locate(id).Up.Select(osd => osd.Value).ToArray(),
        ];

    private int CopiesSince(int[][] before) => Placement().Zip(before, (now, then) => now.Except(then).Count()).Sum();

    private void AssertApart<T>(Func<int, T> domainOf) =>
        Assert.All(Placement(), osds => Assert.Equal(3, osds.Select(domainOf).Distinct().Count()));
}
