using Storage.Coding;
using Storage.Faults;
using Storage.Hosting.Configuration;
using Xunit;

namespace Storage.Cli.Tests;

public sealed class FaultPromptTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    public void Dispose() => _folder.Delete(recursive: true);

    [Theory]
    [InlineData(FaultKind.Kill)]
    [InlineData(FaultKind.Pause)]
    [InlineData(FaultKind.Restart)]
    public async Task TheQuestionIsAboutTheChosenDaemonsAndANoLeavesNothingBehind(FaultKind kind)
    {
        var cluster = new ClusterFile
        {
            Folder = _folder.FullName,
            Fsid = Guid.Empty,
            Monitors = [],
            Daemons = [new("osd.0", "osd", ""), new("osd.1", "osd", ""), new("s3.0", "s3", "")],
        };
        var control = new FaultControl(cluster)
        {
            BeforeStop = (names, _) => throw new OperatorException("not " + string.Join(' ', names)),
        };
        var request = new FaultRequest
        {
            Kind = kind,
            Targets = ["osds"],
            Duration = TimeSpan.FromSeconds(10),
        };

        OperatorException refusal = await Assert.ThrowsAsync<OperatorException>(() =>
            control.InjectAsync(request, admin: null!, new Random(1), default)
        );

        Assert.Equal("not osd.0 osd.1", refusal.Message);
        Assert.Empty(_folder.EnumerateFileSystemInfos());
    }
}
