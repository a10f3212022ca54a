using Storage.Rpc.Admin;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class AuditSpoolTests
{
    private readonly AuditSpool _spool = new(TimeProvider.System);
    private readonly List<AuditEntry> _sent = [];

    [Fact]
    public async Task GuessedPasswordsAreCountedAndEveryOneCounts()
    {
        for (int i = 0; i < 1000; i++)
        {
            _spool.AddRefusedLogin("s3", "KEY", "192.0.2.7", "SignatureDoesNotMatch");
            _spool.AddRefusedLogin("s3", $"KEY{i}", "192.0.2.8", "InvalidAccessKeyId");
        }

        _spool.AddRefusedLogin("s3", "LATE", "192.0.2.9", "InvalidAccessKeyId");
        Assert.Equal(0, await EndAsync(monitorsAnswer: true));

        Assert.Contains(_sent, entry => entry.Who == "LATE");
        Assert.Equal([0U, 999U], _sent.Where(entry => entry.Who == "KEY").Select(entry => entry.Count));
        Assert.Equal(2001, _sent.Sum(entry => Math.Max(1, entry.Count)));
        Assert.InRange(_sent.Count, 3, 60);
    }

    [Fact]
    public async Task WhatTheMonitorsDoNotTakeIsSentAgainAndAnOverflowIsTold()
    {
        for (int i = 0; i < 10_003; i++)
        {
            _spool.Add(new AuditEntry { Subject = $"vm{i}", Result = AuditResults.Ok });
        }

        Assert.Equal(10_000, await EndAsync(monitorsAnswer: false));
        Assert.Equal(0, await EndAsync(monitorsAnswer: true));

        Assert.Equal(10_001, _sent.DistinctBy(entry => entry.Id).Count());
        Assert.StartsWith("3 entries were lost", _sent[^1].Reason, StringComparison.Ordinal);
    }

    private Task<int> EndAsync(bool monitorsAnswer) =>
        _spool.RunAsync(
            report =>
            {
                _sent.AddRange(report.Entries);
                return Task.FromResult(monitorsAnswer);
            },
            new CancellationToken(canceled: true)
        );
}
