namespace Storage.EndToEnd.Tests.Models;

/// <summary>Converts a pool from copies to an erasure code and back, again and again. So beside whatever else happens,
/// its objects move between tiers, directories are handed over, and tiers are removed.</summary>
internal sealed class PoolConversions(VolumeSite site, string pool) : IAsyncDisposable
{
    private Task _converting = Task.CompletedTask;
    private volatile bool _isEnding;

    /// <summary>Begins; the pool keeps three copies.</summary>
    public async Task StartAsync()
    {
        await site.RunAsync("config set global tier_time_scale 0.01");
        _converting = Task.Run(async () =>
        {
            for (int done = 0; !_isEnding; done++)
            {
                await site.RunAsync($"pool set {pool} redundancy {(done % 2 == 0 ? "2+1" : "3")} --wait");
            }
        });
    }

    /// <summary>Lets the present conversion finish, and throws if one has failed.</summary>
    public Task StopAsync()
    {
        _isEnding = true;
        return _converting;
    }

    /// <summary>Stops too, but does not hide the failure of a step behind that of a conversion.</summary>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAny(StopAsync());
        await site.RunAsync("config reset global tier_time_scale");
    }
}
