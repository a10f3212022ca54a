using Storage.Cluster;
using Storage.Machine.Smart;
using Storage.Messaging;
using Storage.Nodes.Administration;
using Storage.Nodes.Results;
using Storage.Rpc.Admin;
using Storage.Wire;
using Xunit;
using OsdInfo = Storage.Rpc.Admin.OsdInfo;

namespace Storage.Nodes.Tests;

/// <summary>The list of nodes, and the way of a node's empty disks into it.</summary>
public sealed class NodeSurveyTests : IDisposable
{
    private static readonly EmptyDisk[] s_empty = [new("/dev/sdb", 4L << 40, "Disk 20 Z1"), new("/dev/sdc", 1, "")];

    private readonly string _folder = Directory.CreateTempSubdirectory("empty-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void AListOfEmptyDisksCountsOnlyWhileItIsWholeAndRecent()
    {
        var file = new EmptyDiskFile(_folder);
        Assert.Empty(file.Read());
        file.Save(s_empty);
        Assert.Equal(s_empty, file.Read());

        string path = Directory.GetFiles(_folder).Single();
        File.SetLastWriteTimeUtc(path, DateTime.UtcNow.AddHours(-2));
        Assert.Empty(file.Read());
        File.WriteAllBytes(path, File.ReadAllBytes(path)[..^3]);
        Assert.Empty(file.Read());
    }

    [Fact]
    public void EmptyDisksReachTheMonitorsFromAnOsdWithoutShardsOrTiers()
    {
        var writer = new WireWriter();
        new OsdStatistics(new OsdId(0), Epoch.None, 0, 0, 0, 0, 0, 0, 0, 0, 0, [])
        {
            Database = new DatabaseSpace(0, 0, 0, default),
            EmptyDisks = s_empty,
        }.Encode(writer);
        Assert.Equal(s_empty, OsdStatistics.Decode(writer.WrittenSpan).EmptyDisks);
    }

    [Fact]
    public void DaemonsAreListedUnderTheirNodesAndATakenDiskIsNotEmpty()
    {
        OsdInfo reporter = Osd(0, isUp: true, databaseRoom: 900);
        reporter.EmptyDisks.Add([new() { Device = "/dev/sdb" }, new() { Device = "/dev/sdc" }]);
        OsdInfo young = Osd(1, isUp: false, databaseRoom: 700);
        young.Disks.Add(new DiskHealthInfo { Device = "/dev/sdb" });

        ListedNode[] nodes = NodeSurvey.List(
            [
                new() { Name = "one" },
                new()
                {
                    Name = "x",
                    Address = "[fd00::2]:10800",
                    State = MonitorState.Down,
                },
            ],
            [reporter, young],
            [
                new()
                {
                    Name = "s3.one:10808",
                    Host = "alias",
                    Address = "10.0.0.1:10808",
                    State = "up",
                    Build = "new",
                },
            ],
            [
                new() { Name = "osd.0", Build = "old" },
                new()
                {
                    Name = "mon.x",
                    Host = "two",
                    Build = "old",
                },
            ]
        );

        Assert.Equal([("one", "10.0.0.1"), ("two", "[fd00::2]")], nodes.Select(node => (node.Name, node.Address)));
        Assert.Equal("osd.0 osd.1 s3.one:10808 mon.one", string.Join(' ', nodes[0].Daemons));
        Assert.Equal("osd.1 mon.x", string.Join(' ', nodes.SelectMany(node => node.Down)));
        Assert.Equal("old new", string.Join(' ', nodes[0].Builds));
        Assert.Equal(700, nodes[0].DatabaseRoomBytes);
        Assert.Equal("/dev/sdc", Assert.Single(nodes[0].EmptyDisks).Device);
    }

    private static OsdInfo Osd(int id, bool isUp, ulong databaseRoom) =>
        new()
        {
            Id = id,
            Up = isUp,
            Address = "10.0.0.1:10820",
            Location = { ["host"] = "one" },
            Database = new() { AvailableBytes = databaseRoom },
        };
}
