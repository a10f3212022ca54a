using Microsoft.AspNetCore.Http;
using Storage.Coding;
using Storage.Dashboard.Tenants.Views;
using Storage.S3Client;
using Storage.Services;

namespace Storage.Dashboard.Tenants;

/// <summary>Carries out the forms for buckets, objects and keys, and leads to the page that shows the result.</summary>
internal sealed class TenantForms(TenantVisit tenant)
{
    private HttpContext Call => tenant.Visit.Call;

    private CancellationToken Aborted => Call.RequestAborted;

    public async Task CreateBucketAsync()
    {
        var bucket = new TenantBucket(tenant.Gateway, tenant.FormField("name").Trim());
        await bucket.SendAsync(new StoreRequest(HttpMethod.Put, ""), Aborted);
        if (Call.Request.Form.ContainsKey("versions"))
        {
            await ContinueAsync(bucket.KeepVersionsAsync(Aborted), "the bucket was created, but it keeps no versions");
        }

        Call.Response.Redirect(tenant.To("/my/bucket", ("bucket", bucket.Name)));
    }

    public async Task RemoveBucketAsync()
    {
        await tenant.Bucket.SendAsync(new StoreRequest(HttpMethod.Delete, ""), Aborted);
        Call.Response.Redirect(tenant.To("/my"));
    }

    public async Task KeepVersionsAsync()
    {
        await tenant.Bucket.KeepVersionsAsync(Aborted);
        Call.Response.Redirect(tenant.ToFolder(""));
    }

    public async Task CreateFolderAsync()
    {
        string folder = $"{tenant.Visit["prefix"]}{tenant.FormField("name").TrimEnd('/')}/";
        var marker = new TenantObject(tenant.Bucket, folder);
        var headers = TenantObject.EncryptionHeaders(Call.Request.Form["encryption"], Call.Request.Form["kms-key"]);
        await marker.CreateEmptyAsync(headers, Aborted);
        Call.Response.Redirect(tenant.ToFolder(folder));
    }

    public async Task DeleteFilesAsync()
    {
        string[] keys = [.. Call.Request.Form["ticked"].Select(key => Uri.UnescapeDataString(key ?? ""))];
        if (keys.Length is 0 or > TenantBucket.PageRows)
        {
            throw new OperatorException($"tick 1 to {TenantBucket.PageRows} files, and press the button again.");
        }

        foreach ((int done, string key) in keys.Index())
        {
            await ContinueAsync(
                new TenantObject(tenant.Bucket, key).DeleteAsync(Aborted),
                $"{done} of {keys.Length} files were deleted, and then {KeyPaths.NameOf(key)} failed"
            );
        }

        Call.Response.Redirect(tenant.ToFolder(tenant.Visit["prefix"]));
    }

    public async Task ChangeObjectAsync(Func<CancellationToken, Task> change)
    {
        await change(Aborted);
        Call.Response.Redirect(tenant.ToObject("/my/object", tenant.Key));
    }

    public Task DeleteVersionAsync() =>
        ChangeObjectAsync(cancellation =>
            tenant.Stored.DeleteListedAsync(tenant.FormField("modified"), tenant.FormField("size"), cancellation)
        );

    public async Task ShareAsync()
    {
        Uri endpoint = S3Fields.Address(tenant.FormField("endpoint"));
        long seconds = Amount.ParseCount(tenant.FormField("seconds"), "seconds");
        tenant.NewLink = await TenantLink.MakeAsync(tenant.Stored, endpoint, seconds, Aborted);
        await PageRenderer.RenderAsync(tenant.Visit, typeof(OwnLink));
    }

    // The secret stands in this one answer: no address has it, and the monitor does not keep it.
    public async Task ShowKeysAsync(Func<CancellationToken, Task<LoginKeys>> make)
    {
        tenant.NewKeys = await make(Aborted);
        await PageRenderer.RenderAsync(tenant.Visit, typeof(OwnNewKeys));
    }

    public async Task RemoveKeyAsync()
    {
        await tenant.Account.RemoveKeyAsync(tenant.Visit["id"], Aborted);
        Call.Response.Redirect(tenant.To("/my/keys"));
    }

    // The refusal of a later step has to say what the earlier steps have done.
    private static async Task ContinueAsync(Task step, string state)
    {
        try
        {
            await step;
        }
        catch (StoreException e)
        {
            throw new IOException($"{state}: {TenantRefusal.Of(e)?.Text}", e);
        }
    }
}
