using Storage.Wire;
using Xunit;

namespace Storage.Cluster.Tests;

public sealed class CapabilityTests
{
    [Theory]
    [InlineData(
        "profile rbd pool=vms, profile rbd-read-only pool=images",
        "volumes rw pool=vms, volumes r pool=images"
    )]
    [InlineData("  volumes\trw namespace=acme pool=vms\r\n", "volumes rw pool=vms namespace=acme")]
    [InlineData("allow *", "admin")]
    public void OtherSpellingsMeanTheSame(string written, string meant) =>
        Assert.Equal(meant, Capabilities.Parse(written).ToString());

    [Theory]
    [InlineData("volumes rw pol=vms", "'pol=vms'")]
    [InlineData("volumes rwx", "'rwx'")]
    [InlineData("volumes rw pool=a pool=b", "'pool=b'")]
    [InlineData("volumes rw pool=", "'pool='")]
    [InlineData("volumes rw pool=*", "'pool=*'")]
    [InlineData("volumes rw namespace=acme", "add pool=")]
    [InlineData("cluster r pool=vms", "'pool=vms'")]
    [InlineData("admin pool=vms", "is no capability")]
    [InlineData("s3 r bucket=logs", "S3 users")]
    public void AWordThatWouldNarrowNothingIsRefused(string text, string named) =>
        Assert.Contains(
            named,
            Assert.Throws<FormatException>(() => Capabilities.Parse(text)).Message,
            StringComparison.Ordinal
        );

    [Fact]
    public void DamagedRightsAreRefusedOrReadBackAlike()
    {
        var whole = new ClusterSecurity
        {
            Mode = NetworkMode.Secure,
            Tokens = ClusterSecurity.None.Tokens.Add("t", new TokenInfo(1, 2, 3, 4)),
        }.With(new Entity("x", Capabilities.Parse("volumes rw pool=vms namespace=acme, cluster r"), ["a", "b"]));
        var random = new Random(1);
        int refused = 0;
        for (int i = 0; i < 3000; i++)
        {
            byte[] bytes = whole.ChangesSince(ClusterSecurity.None);
            bytes[random.Next(bytes.Length)] = (byte)random.Next(256);
            ClusterSecurity? read = null;
            if (Record.Exception(() => read = ClusterSecurity.None.Apply(bytes)) is { } failure)
            {
                Assert.IsType<MalformedDataException>(failure);
                refused++;
                continue;
            }

            bytes = read!.ChangesSince(ClusterSecurity.None);
            Assert.Equal(bytes, ClusterSecurity.None.Apply(bytes).ChangesSince(ClusterSecurity.None));
        }

        Assert.InRange(refused, 1, 2999);
    }
}
