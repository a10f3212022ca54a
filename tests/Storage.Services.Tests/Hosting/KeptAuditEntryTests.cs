using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class KeptAuditEntryTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory();

    private ClusterFile Node =>
        new()
        {
            Fsid = Guid.Empty,
            Monitors = [],
            Daemons = [new("s3.0", "s3", "")],
            Folder = _folder.FullName,
        };

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public void TheEndOfACommandReplacesItsBeginningWhileNobodyElseCanReadIt()
    {
        using (KeptAuditEntry kept = KeptAuditEntry.TryCreate(Node, 7)!)
        {
            Assert.True(kept.TryWrite(new AuditEntry { Result = AuditResults.Failed, Reason = "it was ended" }));
            Assert.Throws<IOException>(() => Coding.UserText.ReadFile(_folder.GetFiles()[0].FullName));
            Assert.True(kept.TryWrite(new AuditEntry { Result = AuditResults.Ok }));
        }

        AuditEntry left = AuditEntry.Parser.ParseFrom(File.ReadAllBytes(Assert.Single(_folder.GetFiles()).FullName));
        Assert.Equal((AuditResults.Ok, ""), (left.Result, left.Reason));
    }

    [Fact]
    public void OnlyANodeKeepsEntriesAndOnlySoMany()
    {
        Assert.Null(KeptAuditEntry.TryCreate(Node with { Daemons = [] }, 1));
        for (int i = 0; i < KeptAuditEntry.MostKept; i++)
        {
            File.WriteAllBytes(Path.Combine(_folder.FullName, $"audit-{i}.pending"), []);
        }

        Assert.Null(KeptAuditEntry.TryCreate(Node, 1));
    }
}
