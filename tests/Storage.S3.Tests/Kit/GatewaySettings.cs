using Storage.Cluster;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.S3.Tests.Kit;

internal static class GatewaySettings
{
    /// <summary>Does what <c>storage config set s3 NAME VALUE</c> does.</summary>
    internal static void SetForGateways(this MemoryObjectClient cluster, string name, string value)
    {
        Assert.Null(KnownSettings.Find(name)!.Judge(value));
        var increment = new ClusterMapIncrement { Epoch = cluster.Map!.Epoch.Next };
        increment.Configuration["s3/" + name] = value;
        cluster.Map = cluster.Map.Apply(increment);
    }
}
