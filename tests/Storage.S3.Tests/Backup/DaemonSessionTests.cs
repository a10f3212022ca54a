using Xunit;

namespace Storage.Backup.Tests;

/// <summary>Sessions of a process that outlives them, as a gateway does.</summary>
public sealed class DaemonSessionTests
{
    [Fact]
    public async Task ASignThatARunningGatewayCouldNotRemoveDoesNotBlockTheVolume()
    {
        var bucket = new MemoryBucket();
        using Repository repository = await BackupKit.OpenAsync(bucket, null, BackupKit.Quick with { IsDaemon = true });
        BackupSession first = await BackupSession.BeginAsync(repository, "vm", "id", null, default);
        await Assert.ThrowsAsync<BackupRunningException>(() =>
            BackupSession.BeginAsync(repository, "vm", "id", null, default)
        );

        // The bucket was away when the session ended.
        byte[] sign = bucket.Objects[SessionList.Key(first.Id)];
        await first.DisposeAsync();
        bucket.Objects[SessionList.Key(first.Id)] = sign;
        Assert.True(bucket.Objects.TryRemove(SessionList.EndedKey(first.Id), out _));

        await using BackupSession next = await BackupSession.BeginAsync(repository, "vm", "id", null, default);
        Assert.DoesNotContain(SessionList.Key(first.Id), bucket.Objects.Keys);
    }
}
