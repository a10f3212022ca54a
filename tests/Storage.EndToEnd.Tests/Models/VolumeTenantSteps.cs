using System.Net;
using System.Text.Json.Nodes;
using Storage.EndToEnd.Tests.Kit;

namespace Storage.EndToEnd.Tests.Models;

/// <summary>The steps of the model of volumes in which tenants come and go. Each one gets the names of the one before:
/// pool, namespace, identity and volumes. It must inherit nothing, and no other volume may suffer when it leaves.
/// </summary>
internal sealed class VolumeTenantSteps(
    ModelRun run,
    VolumeChecker checker,
    VolumeSite site,
    VolumeCommands commands,
    Uri dashboard
) : IDisposable
{
    private const string Pool = "model-t";
    private const string Tenant = Pool + "/shop";
    private const string User = "model-shop";
    private const string CreateProbe = $"verb=volume+create&name={Tenant}/probe&size=1MiB&back=/api";
    private const string Disk = Tenant + "/disk";
    private const string Borrowed = Tenant + "/borrowed";
    private const string RemovePool = $"pool rm {Pool} --yes-i-really-mean-it";
    private const int TagLength = 8;

    private readonly VolumeImage _empty = new(new byte[2 << 20], []);
    private bool _hasPool;
    private string? _tag; // how the ids of the present tenant's data begin
    private HttpClient? _browser; // logged in as the last tenant

    private VolumeWorld World => checker.World;

    private ModelBill Bill => site.Bill!;

    /// <summary>A tenant comes, leaves data in all places that no list shows, and goes.</summary>
    /// <param name="lender">A volume of the model, of whose snapshot the tenant gets a clone.</param>
    /// <param name="snapshot">That snapshot.</param>
    public async Task ComeAndGoAsync(string lender, string snapshot)
    {
        await ArriveAsync();
        VolumeImage trashed = await CreateAsync();
        await site.RunAsync(VolumeCommands.Trash(Disk).Line);

        // One clone elsewhere needs the tenant's pool, and one in that pool needs another.
        VolumeImage lent = await CreateAsync();
        string heir = commands.NewName();
        await site.RunAsync(VolumeCommands.Snapshot(Disk, "s").Line);
        await checker.RunSomehowAsync(
            new($"volume clone {Disk}@s {heir}", [heir], world => world.Add(heir, new(lent)))
        );
        await site.RunAsync(VolumeCommands.Remove(Disk).Line);
        await site.RunAsync(VolumeCommands.Clone(lender, snapshot, Borrowed).Line);
        await CheckBillAsync();

        await ExpectRefusalAsync(RemovePool + (run.OneIn(2) ? " --now" : ""), heir);
        await checker.SettleAsync([heir], World);
        await checker.RunSomehowAsync(VolumeCommands.Flatten(heir));
        if (run.IsSoak && run.OneIn(2))
        {
            await LeaveNamespaceAsync();
        }
        else
        {
            await LeavePoolAsync(trashed);
        }

        _tag = null;
        await checker.SettleAsync([heir, lender], World);
    }

    /// <summary>Holds the bill against all data of the model's pools. The ids tell whose it is.</summary>
    public Task CheckBillAsync() =>
        Bill.CheckSpaceAsync(async () =>
        {
            var stored = new Dictionary<string, long>();
            foreach (string pool in _hasPool ? VolumeCommands.Pools.Append(Pool) : VolumeCommands.Pools)
            {
                stored[pool] = 0;
                foreach (JsonNode? entry in (await site.JsonAsync($"volume du --pool {pool}")).AsArray())
                {
                    bool isTenants =
                        _tag is not null && ((string)entry!["id"]!).StartsWith(_tag, StringComparison.Ordinal);
                    string owner = isTenants ? Tenant : pool;
                    long bytes = (long)entry!["total"]! - (long)entry["removed_snapshots"]!;
                    Assert.False(bytes > 0 && (string?)entry["held_as"] is "leftover" or "damaged", $"{entry}");
                    stored[owner] = stored.GetValueOrDefault(owner) + bytes;
                }
            }

            return stored;
        });

    public async Task EndAsync()
    {
        await (_browser is null ? Task.CompletedTask : site.RunAsync($"auth rm user.{User}"));
        await (_hasPool ? site.RunAsync(RemovePool + " --now") : Task.CompletedTask);
        Bill.Forget(Tenant);
    }

    public void Dispose() => _browser?.Dispose();

    private async Task ArriveAsync()
    {
        if (!_hasPool)
        {
            await site.RunAsync($"pool create {Pool} --redundancy 3 --application block --pg-num 2");
            _hasPool = true;
        }

        await site.RunAsync($"volume namespace create {Tenant}");
        Bill.BeginAnew(Tenant);
        Assert.Empty((await site.JsonAsync($"volume trash ls --pool {Pool}")).AsArray());
        using HttpClient? former = _browser;
        if (former is not null)
        {
            Assert.Equal(HttpStatusCode.Forbidden, await PostAsync(former, "/change", CreateProbe));
            await site.RunAsync($"auth rm user.{User}");
            await Bill.CheckTransfersAsync();
        }

        await LogInAsync();
        if (former is not null)
        {
            Assert.Equal(HttpStatusCode.Unauthorized, await PostAsync(former, "/change", CreateProbe));
        }
    }

    // The cluster has no certificates, so the tenant's identity is a user of the dashboard.
    private async Task LogInAsync()
    {
        string password = (string)(await site.JsonAsync($"dashboard user {User}"))["password"]!;
        await site.RunAsync(
            $"auth caps user.{User} --allow cluster\tr --allow volumes\trw\tpool={Pool}\tnamespace=shop"
        );
        HttpClient browser = _browser = new HttpClient { BaseAddress = dashboard };
        await ModelRun.WaitAsync("the tenant's first volume", async () =>
            await PostAsync(browser, "/login", $"user={User}&password={password}&back=/api") == HttpStatusCode.OK
            && await PostAsync(browser, "/change", CreateProbe) == HttpStatusCode.OK
        );
        await ModelRun.WaitAsync("its removal", async () =>
            (await site.TryAsync($"volume rm {Tenant}/probe --now")).ExitCode == 0
        );
    }

    private static async Task<HttpStatusCode> PostAsync(HttpClient browser, string path, string form)
    {
        using var content = new StringContent(form, null, "application/x-www-form-urlencoded");
        using HttpResponseMessage answer = await browser.PostAsync(path, content);
        return answer.StatusCode;
    }

    private async Task<VolumeImage> CreateAsync()
    {
        JsonNode made = await site.JsonAsync($"volume create {Disk} --size {_empty.Bytes.Length}");
        _tag = ((string)made["id"]!)[..TagLength];
        return await site.WriteAsync(Disk, _empty);
    }

    private async Task LeaveNamespaceAsync()
    {
        await site.RunAsync(VolumeCommands.Remove(Borrowed).Line);
        await ExpectRefusalAsync($"volume namespace rm {Tenant}", "trash");
        await site.RunAsync(VolumeCommands.Purge(Disk).Line);
        await site.RunAsync($"volume namespace rm {Tenant}");
    }

    private async Task LeavePoolAsync(VolumeImage trashed)
    {
        if (!run.IsSoak || run.OneIn(2))
        {
            await site.RunAsync(RemovePool);
            await site.RunAsync($"pool trash restore {Pool}");
            await site.RunAsync(VolumeCommands.Untrash(Disk).Line);
            Assert.Null(await site.CompareAsync(Disk, trashed));
        }

        await site.RunAsync(RemovePool + " --now");
        _hasPool = false;
        Bill.Forget(Tenant);
    }

    private async Task ExpectRefusalAsync(string line, string named)
    {
        Tool.Result refusal = await site.TryAsync(line);
        Assert.Equal(1, refusal.ExitCode);
        Assert.Contains(named, refusal.Error, StringComparison.Ordinal);
    }
}
