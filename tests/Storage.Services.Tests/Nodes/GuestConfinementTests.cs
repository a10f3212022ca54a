using Storage.Coding;
using Storage.Nodes.Guests;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nodes.Tests;

/// <summary>What is written and run. <c>tests/system/protected-host</c> has the real protections judge the rules.
/// </summary>
public sealed class GuestConfinementTests : IDisposable
{
    private const string Abstraction = "/etc/apparmor.d/abstractions/libvirt-qemu";
    private const string Local = "/etc/apparmor.d/local/abstractions/libvirt-qemu";
    private const string Debian12 = "#include <local/abstractions/libvirt-qemu>\n";
    private const string Debian13 = Debian12 + "include if exists <abstractions/libvirt-qemu.d>\n";
    private const string Vhost = "/var/lib/storage/sockets/vhost-0123";

    private readonly DirectoryInfo _root = Directory.CreateTempSubdirectory("storage-confinement-");
    private readonly List<string> _commands = [];
    private readonly Dictionary<string, string> _modules = []; // by "PRIORITY NAME"
    private readonly ConfinedMachine _machine;
    private readonly GuestConfinement _confinement;
    private bool _isSemoduleFailing;

    public GuestConfinementTests()
    {
        _machine = new ConfinedMachine(_root.FullName, Run);
        _confinement = new GuestConfinement(_machine);
    }

    public void Dispose() => _root.Delete(recursive: true);

    [Fact]
    public void WithoutAProtectionNothingIsChangedAndTheAdviceIsForAnotherMachine()
    {
        ConfinementReport report = _confinement.Apply(["/srv/a b"]);
        Assert.Null(report.Protection);
        Assert.Empty(_confinement.Revert().Changes);
        Assert.Empty(_root.GetFileSystemInfos());
        Assert.Empty(_commands);
        Assert.EndsWith(
            $"{Local}: \"/var/lib/storage/sockets/vhost-*\" rw,",
            Assert.Single(_confinement.Advise(Vhost, null))
        );
        Assert.Empty(_confinement.Advise(null, "/etc/pki/qemu/storage"));
        Assert.Equal(2, _confinement.Advise(null, "/etc/pki/qemu-other").Count());
    }

    [Theory]
    [InlineData(Debian12, true)]
    [InlineData(Debian13, false)]
    public void ThePackagesRulesAreRepeatedOnlyWhereLibvirtDoesNotReadThem(string abstraction, bool isRepeated)
    {
        SwitchAppArmorOn(abstraction);
        Assert.Equal(isRepeated, _confinement.Advise(Vhost, null).Any());
        Assert.Equal(isRepeated, _confinement.Apply(GuestConfinement.PackagedFolders).Changes.Count > 0);
        Assert.Equal(isRepeated, _machine.Has(Local));
        Assert.Empty(_confinement.Advise(Vhost, null));
    }

    [Fact]
    public void AppArmorsRulesComeOnceReplaceEarlierOnesAndLeaveTheOperatorsLines()
    {
        SwitchAppArmorOn(Debian13);
        _machine.Write(Local, "/srv/images/** rk,");
        _confinement.Apply(["/srv/old"]);
        Assert.Single(_confinement.Apply(["/srv/nbd.0/"], "/srv/identity").Changes);
        Assert.Empty(_confinement.Apply(["/srv/nbd.0"], "/srv/identity").Changes);
        Assert.Equal(
            [
                "/srv/images/** rk,",
                "\"/srv/nbd.0/nbd.sock\" rw,",
                "\"/srv/nbd.0/vhost-*\" rw,",
                "\"/srv/identity/**.pem\" r,",
                "",
            ],
            _machine.Read(Local).Split('\n').Select(line => line.Split(" #")[0])
        );
        Assert.Empty(_confinement.Advise("/srv/nbd.0/vhost-1", "/srv/identity"));
        Assert.Single(_confinement.Revert().Changes);
        Assert.Equal("/srv/images/** rk,\n", _machine.Read(Local));
    }

    [Fact]
    public void RunningGuestsGetTheRules()
    {
        SwitchAppArmorOn(Debian13);
        _machine.Write("/sys/kernel/security/apparmor/profiles", "libvirt-1 (enforce)\nlibvirt-1//passt (enforce)\n");
        _machine.Write("/etc/apparmor.d/libvirt/libvirt-1", "");
        _machine.Write("/etc/apparmor.d/libvirt/libvirt-2", "");
        _confinement.Apply(GuestConfinement.PackagedFolders);
        Assert.EndsWith(" /etc/apparmor.d/libvirt/libvirt-1", Assert.Single(_commands));
    }

    [Fact]
    public void ARuleNamesThePlaceToWhichALinkLeads()
    {
        Directory.CreateSymbolicLink(_machine.PathOf("/link"), "real");
        _root.CreateSubdirectory("real");
        File.CreateSymbolicLink(_machine.PathOf("/real/nbd.sock"), "../real/sockets/nbd.sock");
        SwitchAppArmorOn(Debian13);
        Assert.EndsWith(
            "/real/sockets/nbd.sock\" rw,",
            Assert.Single(_confinement.Advise(_machine.PathOf("/link/nbd.sock"), null))
        );
    }

    [Theory]
    [InlineData("/srv/**")]
    [InlineData("/srv/{a,b}")]
    [InlineData("/srv/a\" rw,\n\"/etc")]
    [InlineData("/srv/a b")]
    [InlineData("/")]
    public void AFolderThatWouldBeSyntaxIsRefused(string folder)
    {
        SwitchAppArmorOn(Debian13);
        Assert.Throws<OperatorException>(() => _confinement.Apply([folder]));
        Assert.Throws<OperatorException>(() => _confinement.Apply([], folder));
        Assert.False(_machine.Has(Local));
    }

    [Fact]
    public void WithThePackagesModuleSelinuxNeedsNoOther()
    {
        SwitchSelinuxOn();
        _modules["200 storage_cluster"] = "";
        Assert.Empty(_confinement.Apply(GuestConfinement.PackagedFolders, "/etc/pki/qemu/storage").Changes);
        Assert.Contains(_commands, line => line.StartsWith("restorecon") && line.EndsWith("/etc/pki/qemu/storage"));
        _confinement.Revert();
        Assert.Equal(["200 storage_cluster"], _modules.Keys);
    }

    [Fact]
    public void AnotherFolderGetsAModuleAlsoAfterAFailureAndLosesItAgain()
    {
        SwitchSelinuxOn();
        _machine.Write("/srv/nbd.0/api.sock", "");
        _machine.Write("/srv/nbd.0/vhost-1", "");
        _confinement.Apply(["/srv/old"]);
        _isSemoduleFailing = true;
        Assert.Throws<OperatorException>(() => _confinement.Apply(["/srv/nbd.0"]));
        Assert.Single(_confinement.Advise("/srv/nbd.0/vhost-1", null));
        _isSemoduleFailing = false;

        Assert.Single(_confinement.Apply(["/srv/nbd.0"]).Changes);
        Assert.Empty(_confinement.Apply(["/srv/nbd.0"]).Changes);
        Assert.Empty(_confinement.Advise("/srv/nbd.0/vhost-1", null));
        Assert.Contains("(type storage_cluster_t)", _modules["150 storage_cluster"]);
        Assert.Contains(@"(filecon ""/srv/nbd\.0/(nbd\.sock|", _modules["150 storage_cluster_local"]);
        Assert.Contains("chcon --type=storage_cluster_socket_t /srv/nbd.0/vhost-1", _commands);
        Assert.DoesNotContain(_commands, line => line.Contains("api.sock"));

        Assert.Equal(2, _confinement.Revert().Changes.Count);
        Assert.Empty(_modules);
        Assert.Empty(_confinement.Revert().Changes);
    }

    private void SwitchAppArmorOn(string abstraction)
    {
        _machine.Write("/sys/module/apparmor/parameters/enabled", "Y\n");
        _machine.Write(Abstraction, abstraction);
        _machine.Write(
            Abstraction + ".d/storage",
            File.ReadAllText(Checkout.PathOf("packaging/apparmor/libvirt-qemu"))
        );
    }

    private void SwitchSelinuxOn() => _machine.Write("/sys/fs/selinux/enforce", "1");

    private string Run(string program, string[] arguments)
    {
        _commands.Add($"{program} {string.Join(' ', arguments)}");
        if (program != "semodule")
        {
            return program == "stat" ? "system_u:object_r:var_t:s0" : "";
        }

        if (arguments is ["--list-modules=full"])
        {
            return string.Join('\n', _modules.Keys.Select(name => $"{name}   cil"));
        }

        string priority = _isSemoduleFailing ? throw new OperatorException("failed") : arguments[0].Split('=')[1];
        foreach (string[] option in arguments[1..].Select(word => word.Split('=')))
        {
            if (option[0] == "--remove")
            {
                Assert.True(_modules.Remove($"{priority} {option[1]}"));
            }
            else
            {
                _modules[$"{priority} {Path.GetFileNameWithoutExtension(option[1])}"] = _machine.Read(option[1]);
            }
        }

        return "";
    }
}
