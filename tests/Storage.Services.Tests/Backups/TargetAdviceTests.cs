using Storage.Contracts;
using Xunit;

namespace Storage.Services.Tests;

public sealed class TargetAdviceTests
{
    [Fact]
    public void AddingATargetWarnsOfThisClustersOwnKeysAndOfAPassphrase()
    {
        using var world = new DependencyWorld();
        world.Run(async () =>
        {
            await world.AddS3Async();
            Assert.Empty(await AddAsync("far", _ => { }));
            Assert.Empty(await AddAsync("namesake", to => to.AccessKey = world.S3Key.AccessKey));

            List<string> told = await AddAsync("own", to =>
                (to.AccessKey, to.SecretKey) = (world.S3Key.AccessKey, world.S3Key.SecretKey)
            );
            Assert.Contains("lost together with the volumes", Assert.Single(told));

            told = await AddAsync("locked", to =>
                (to.Url, to.Passphrase) = ("bucket/locked", Google.Protobuf.ByteString.CopyFromUtf8("long enough"))
            );
            Assert.Contains("passphrase outside this cluster", Assert.Single(told));
        });

        async Task<List<string>> AddAsync(string name, Action<AddBackupTargetRequest> change)
        {
            List<string> told = [];
            var request = new AddBackupTargetRequest(world.Backups.Target()) { Name = name };
            change(request);
            await world.Services.BackupTargets.AddAsync(request, Caller.Self with { Warn = told.Add }, default);
            return told;
        }
    }
}
