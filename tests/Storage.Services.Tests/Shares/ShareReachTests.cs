using Storage.Cluster;
using Storage.Contracts;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>At which port and path a share is said to be, and from when on.</summary>
public sealed class ShareReachTests
{
    private const string OwnLine = "hard,port=20490 10.0.0.2:/ /mnt/team";
    private const string OwnUrl = "nfs://10.0.0.2/team?version=3&nfsport=20490&mountport=20490";

    private readonly List<string> _warnings = [];
    private VolumeWorld _world = new();

    [Fact]
    public void AnotherCommonPortIsNamedAndTheOwnOneStays() =>
        _world.Run(async () =>
        {
            Set("global/share_port", "3049");
            Report("");
            Share share = await CreateAsync();
            Assert.Equal((20490, 3049, "/fast/team"), (share.Port, share.CommonPort, share.Path));
            Assert.EndsWith("hard,port=3049 10.0.0.2:/fast/team /mnt/team", share.Mount);
            Assert.Equal("nfs://10.0.0.2/fast/team?version=3&nfsport=3049&mountport=3049", share.Url);
        });

    [Theory]
    [InlineData(FormatLevel.Shares, "2049", "")]
    [InlineData(FormatLevel.Newest, "0", "")]
    [InlineData(FormatLevel.Newest, "2049", "0,2049")]
    public void WithoutACommonPortAtEveryGatewayTheLinesNameTheOwnOne(byte level, string common, string report)
    {
        _world = new(level);
        _world.Run(async () =>
        {
            Set("global/share_port", common);
            Report(report);
            Share share = await CreateAsync();
            Assert.EndsWith(OwnLine, share.Mount);
            Assert.Equal((OwnUrl, 0, ""), (share.Url, share.CommonPort, share.Path));
            Assert.Equal(report.Length > 0, ShareMessages.Tell(share).Contains("share_port", StringComparison.Ordinal));
        });
    }

    [Fact]
    public void ACreationWaitsForTheGatewaysAndTellsWhichPortsTheyLack() =>
        _world.Run(async () =>
        {
            Set(SharePortHistory.ChangedKey, "9");
            Report("8");
            Task<Share> creation = CreateAsync();
            await Task.Delay(TimeSpan.FromSeconds(5), _world.Store.Time);
            Assert.False(creation.IsCompleted);
            Report("9,111,20490,20495");
            Assert.Collection(
                (await creation).PortProblems,
                problem => Assert.StartsWith("its port 20490 does not listen at nbd.b:1", problem),
                problem => Assert.Contains("no portmapper", problem)
            );
            Assert.Empty(_warnings);
        });

    [Fact]
    public void AGatewayThatHangsIsNamedAndOneThatIsDownIsNotAwaited() =>
        _world.Run(async () =>
        {
            Set(SharePortHistory.ChangedKey, "9");
            Report("8", Cluster.GatewayState.Down);
            await CreateAsync();
            Assert.Empty(_warnings);
            Report("8");
            await _world.NewServices().ShareAccess.AllowAsync(new() { Volume = "fast/team" }, Listener, default);
            Assert.Contains("may not count yet at nbd.b:1", Assert.Single(_warnings));
            await _world.NewServices().ShareAccess.DenyAsync(new() { Volume = "fast/team" }, Listener, default);
            Assert.Equal([_warnings[0], _warnings[0]], _warnings);
        });

    [Fact]
    public void AShareAndAFolderWithOnePathAreToldOf() =>
        _world.Run(async () =>
        {
            _world.Cluster.Monitor.ChangeNow(increment =>
                increment.Pools.Add(_world.Cluster.Monitor.Map.FindPool("slow")! with { Name = "volumes" })
            );
            await _world.Store.Client.ConfirmMapAsync(default);
            await _world.Store.Namespaces.CreateNamespaceAsync(new("fast", "acme", 1L << 30, 4));
            await CreateAsync("fast/acme/first");
            await CreateAsync("fast");
            Assert.Empty(_warnings);

            await CreateAsync("fast/team");
            Assert.Matches("path /fast names both share fast .* mount /volumes/fast$", Assert.Single(_warnings));

            _warnings.Clear();
            await CreateAsync("fast/acme");
            await CreateAsync("fast/acme/second");
            Assert.Equal(2, _warnings.Count(text => text.EndsWith("rename fast/acme NEW'", StringComparison.Ordinal)));

            // A share that gets such a name later is told of too, and a change of its rules is no occasion.
            ClusterServices services = _world.NewServices();
            _warnings.Clear();
            await services.ShareAccess.DenyAsync(new() { Volume = "fast/acme" }, Listener, default);
            await services.Volumes.RenameAsync(new() { Volume = "fast/acme", NewName = "other" }, Listener, default);
            Assert.DoesNotContain(_warnings, text => text.Contains("/fast/acme names", StringComparison.Ordinal));
            await services.Volumes.RenameAsync(new() { Volume = "fast/other", NewName = "acme" }, Listener, default);
            Assert.Single(_warnings, text => text.Contains("/fast/acme names", StringComparison.Ordinal));
            _warnings.Clear();
            await CreateAsync("volumes/team");
            await services.Jobs.RunAsync(
                services.Move,
                new() { Volume = "volumes/team", Target = "fast/acme/team" },
                Listener,
                default
            );
            Assert.Single(_warnings, text => text.Contains("/fast/acme names", StringComparison.Ordinal));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AShareThatAGatewayTriesInVainIsNotCalledServed(bool isByUuid) =>
        _world.Run(async () =>
        {
            Report("");
            Share team = await CreateAsync();
            await CreateAsync("fast/tea");
            Report("", unserved: $"fast/x: full; {(isByUuid ? team.Uuid : "fast/team")}: no passphrase; see above");
            await _world.Store.Client.ConfirmMapAsync(default);

            Share waiting = await GetAsync("fast/team");
            Assert.Equal(("unserved", team.Mount), (waiting.State, waiting.Mount));
            Assert.Equal("its clients wait: nbd.b:1 cannot serve it (no passphrase)", waiting.Notice);
            Assert.Equal("served", (await GetAsync("fast/tea")).State);

            Task<Share> GetAsync(string name) =>
                _world.NewServices().Shares.GetAsync(new() { Volume = name }, Listener, default);
        });

    private Caller Listener => Caller.Self with { Warn = _warnings.Add };

    private Task<Share> CreateAsync(string name = "fast/team") =>
        _world
            .NewServices()
            .Shares.CreateAsync(new() { Volume = name, Size = ShareCreation.SmallestSize }, Listener, default);

    private void Set(string key, string value) =>
        _world.Cluster.Monitor.ChangeNow(increment => increment.Configuration[key] = value);

    private void Report(string ports, Cluster.GatewayState state = Cluster.GatewayState.Up, string unserved = "")
    {
        var gateway = new GatewayRecord("nbd.b:1", "b", "10.0.0.2:1", "")
        {
            State = state,
            Portals = new() { SharePorts = ports, UnservedShares = unserved },
            PortalId = 1,
        };
        Set(GatewayRecord.KeyOf(gateway.Name), gateway.Encode());
    }
}
