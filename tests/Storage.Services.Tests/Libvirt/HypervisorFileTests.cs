using System.Diagnostics;
using System.Xml.Linq;
using Storage.Coding;
using Storage.Nodes.Libvirt;
using Xunit;
using static Storage.Nodes.Tests.FakeHypervisor;

namespace Storage.Nodes.Tests;

public sealed class HypervisorFileTests : IDisposable
{
    private const string Plain = "<domain><name>db</name><uuid>6f1c0f0e-0000-4000-8000-000000000001</uuid>{0}</domain>";

    private readonly string _folder = Directory.CreateTempSubdirectory("libvirt it's-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Theory]
    [InlineData("prepare begin", "<source protocol='nbd'><host name='far' port='10809'/>", false, 0)]
    [InlineData("prepare begin", "<host transport='unix' socket='/sockets/nbd.sock'/>", true, 1)]
    [InlineData("migrate begin", "<source path='/sockets/vhost-1'/>", true, 1)]
    [InlineData("restore begin", LibvirtGuest.NoteNamespace, true, 1)]
    [InlineData("reconnect begin", LibvirtGuest.NoteNamespace, false, 0)]
    [InlineData("started begin", LibvirtGuest.NoteNamespace, false, 0)]
    [InlineData("release end", "", false, 0)]
    public void TheScriptStartsTheProgramOnlyForGuestsWithVolumes(string call, string part, bool starts, int code)
    {
        var setup = new LibvirtSetup
        {
            Cluster = "/cluster",
            Node = "a",
            WaitSeconds = 10,
            ApiSocket = "/sockets/api.sock",
            VhostFolder = "/sockets",
            NbdServer = "/sockets/nbd.sock",
            Folder = _folder,
        };
        string seen = Path.Combine(_folder, "seen");
        string xml = Plain.Replace("{0}", part, StringComparison.Ordinal);
        string script = HookScript.TextOf(setup, ["/bin/sh", "-c", "cat >\"$0\"; exit 3", seen]);
        File.WriteAllText(Path.Combine(_folder, "xml"), xml);
        using Process hook = Process.Start(
            new ProcessStartInfo("/bin/sh", ["-c", $"exec <xml\n{script}", "hook", "db", .. call.Split(' '), "-"])
            {
                WorkingDirectory = _folder,
            }
        )!;
        hook.WaitForExit();
        Assert.Equal(
            (code, starts ? xml + "\n" : null),
            (hook.ExitCode, File.Exists(seen) ? File.ReadAllText(seen) : null)
        );
    }

    [Fact]
    public void TheScriptReplacesAndRemovesOnlyItself()
    {
        var script = new HookScript(_folder);
        string text = HookScript.TextOf(
            new()
            {
                Cluster = "/",
                Node = "a",
                WaitSeconds = 10,
            },
            ["/usr/bin/storage"]
        );
        Assert.Equal(2, script.Install(text).Count);
        Assert.Empty(script.Install(text));

        string path = Path.Combine(_folder, "qemu.d/storage");
        File.WriteAllText(path, "#!/bin/sh\nmine");
        Assert.Contains(
            "somebody else's",
            Assert.Throws<OperatorException>(() => script.Install(text)).Message,
            StringComparison.Ordinal
        );
        Assert.Single(script.Remove());
        Assert.Equal("#!/bin/sh\nmine", File.ReadAllText(path));
    }

    [Theory]
    [InlineData("", true, "memfd")]
    [InlineData("<memoryBacking><hugepages/></memoryBacking>", true, null)]
    [InlineData("<memoryBacking><source type='file'/></memoryBacking>", true, "file")]
    [InlineData("<memoryBacking><access mode='private'/></memoryBacking>", false, null)]
    [InlineData("<cpu><numa><cell memAccess='shared'/><cell memAccess='private'/></numa></cpu>", false, null)]
    public void MemoryIsSharedUnlessItsOwnerHasChosenOtherwise(string part, bool can, string? source)
    {
        var guest = LibvirtGuest.Parse(Plain.Replace("{0}", part, StringComparison.Ordinal));
        Assert.Equal((false, can), (guest.HasSharedMemory, GuestEdit.CanShareMemory(guest)));
        if (can)
        {
            var shared = LibvirtGuest.Parse(GuestEdit.Of(guest).WithSharedMemory().ToString());
            Assert.True(shared.HasSharedMemory);
            Assert.Equal(source, shared.Domain.Descendants("source").SingleOrDefault()?.Attribute("type")?.Value);
        }
    }

    [Fact]
    public void AReplacedDiskKeepsItsPlaceAndGetsItsNote()
    {
        LibvirtGuest guest = Guest(
            "db",
            NbdXml("old", more: "<boot order='1'/><address slot='7'/>") + NbdXml("log", "vdb")
        );
        var note = new DiskNote("new", "new", Guid.NewGuid());
        var after = LibvirtGuest.Parse(
            GuestEdit.Of(guest).WithDisk(XElement.Parse(NbdXml("new")), "vda").WithNotes([note]).ToString()
        );
        Assert.Equal([("log", null), ("new", note)], after.Disks.Select(disk => (disk.Source, disk.Note)));
        Assert.Equal(
            ["boot", "address"],
            after.ElementOf(after.Disks[1]).Elements().TakeLast(2).Select(one => one.Name.LocalName)
        );
    }

    [Fact]
    public void TheFirstFreeTargetIsChosen()
    {
        Assert.Equal("vdb", DiskAddition.FreeTarget(["vda", "vdc", "sdb"]));
        Assert.Equal("vdaa", DiskAddition.FreeTarget(Enumerable.Range('a', 26).Select(letter => $"vd{(char)letter}")));
    }

    [Theory]
    [InlineData("")]
    [InlineData("<network/>")]
    [InlineData("<domain><name>db</name></domain>")]
    [InlineData("<!DOCTYPE domain [<!ENTITY a 'b'>]><domain/>")]
    public void WhatIsNoGuestIsRefused(string xml) => Assert.Throws<OperatorException>(() => LibvirtGuest.Parse(xml));
}
