using Storage.Hosting.Configuration;
using Storage.Machine;
using Storage.Nodes.Processes;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Nodes.Tests;

public sealed class DaemonAccountTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-account-").FullName;

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [FactAsRoot]
    public void RootStartsANodesDaemonsAsTheOwnerOfItsFolder()
    {
        new NodeFile("a", "127.0.0.1", "127.0.0.1", 10800, [], new Dictionary<string, string>()).Write(_folder);
        Assert.Null(DaemonAccount.Of(_folder)); // whoever owns the folder stays who they are

        string daemon = Directory.CreateDirectory(Path.Combine(_folder, "nbd.0")).FullName;
        SystemTool.Run("chown", "65123:65124", _folder);
        DaemonAccount account = DaemonAccount.Of(_folder)!;
        account.Prepare(daemon, new Dictionary<string, string?>());

        Assert.Equal(
            "uid=65123 gid=65124 groups=65124",
            SystemTool.Run(account.Launcher[0], [.. account.Launcher[1..], "id"])
        );
        Assert.Equal("65123", SystemTool.Run("stat", "--format=%u", daemon));
    }
}
