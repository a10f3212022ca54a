using Storage.Cluster;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>Callers with limited rights, for tests of groups, keys, namespaces, limits and mirrors.</summary>
internal static class TenantCallers
{
    /// <summary>Enters an identity into the cluster map.</summary>
    public static Caller AddCaller(this VolumeWorld world, string name, string capabilities)
    {
        ClusterSecurity before = world.Cluster.Monitor.Map.Security;
        ClusterSecurity after = before.With(new Entity(name, Capabilities.Parse(capabilities), ["key"]));
        world.Cluster.Monitor.ChangeNow(increment => increment.Security = after.ChangesSince(before));
        return new Caller(new Principal(name, "key"));
    }

    /// <summary>Makes a namespace in the pool <c>fast</c>, and returns a caller who may use only that.</summary>
    public static async Task<Caller> AddTenantAsync(this VolumeWorld world, string name)
    {
        await world.Store.Namespaces.CreateNamespaceAsync(new VolumeNamespace("fast", name, null, null));
        return world.AddCaller(name, $"volumes rw pool=fast namespace={name}");
    }

    /// <summary>Expects a call to fail with a code, and returns its message.</summary>
    public static async Task<string> FailsAsync(ErrorCode code, Task call)
    {
        Exception failure = await Assert.ThrowsAnyAsync<Exception>(() => call);
        Assert.True(ServiceException.CodeOf(failure) == code, $"expected {code}, but got {failure}");
        return failure.Message;
    }
}
