using Storage.Simulation.Buckets;
using Storage.Simulation.Running;
using Xunit;

namespace Storage.Simulation.Tests;

/// <summary>The model of S3 keys finds what it is there to find.</summary>
public sealed class KeyModelTests
{
    private readonly KeyModel _key = new("bucket", "key");

    public KeyModelTests()
    {
        _key.Writes.Add(new KeyWrite(1, "old") { ETag = "old", Ended = 2 });
        _key.Writes.Add(new KeyWrite(3, "new") { ETag = "new", Ended = 4 });
        _key.Writes.Add(new KeyWrite(5, "unanswered") { ETag = "unanswered" });
    }

    [Theory]
    [InlineData(null)]
    [InlineData("old")]
    [InlineData("garbage")]
    public void ALostStaleOrDamagedObjectIsFound(string? seen) =>
        Assert.Throws<SimulationFailedException>(() => _key.SeeObject(seen, 6, 7));

    [Fact]
    public void AnUnansweredWriteMayShowLateButThenStays()
    {
        _key.SeeObject("new", 6, 7);
        _key.SeeObject("unanswered", 8, 9);
        Assert.Throws<SimulationFailedException>(() => _key.SeeObject("new", 10, 11));
    }

    [Theory]
    [InlineData("new")]
    [InlineData("old new")]
    [InlineData("new new old")]
    [InlineData("other new old")]
    public void AWrongListOfVersionsIsFound(string listed)
    {
        _key.SeeVersions([("new", "new"), ("old", "old")], 6, 7);
        Assert.Throws<SimulationFailedException>(() =>
            _key.SeeVersions([.. listed.Split(' ').Select(name => (name, (string?)name))], 8, 9)
        );
    }
}
