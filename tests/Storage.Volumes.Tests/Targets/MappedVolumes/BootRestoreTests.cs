using Storage.MappedVolumes;
using Storage.MappedVolumes.Records;
using Storage.Volumes;
using Xunit;

namespace Storage.Targets.Tests.Mapping;

/// <summary>A machine brings its maps back while their cluster is still starting.</summary>
public sealed class BootRestoreTests
{
    [Fact]
    public async Task MapsWaitForWhatCanPassAndLetTheOthersHaveTheirTurns()
    {
        Exception[] obstacles =
        [
            new MapException(MapProblem.Unreachable, "no monitor answers"),
            new MapException(MapProblem.Failed, "the server does not start") { IsSlow = true },
            new SilentPoolException("pool"),
        ];
        int restored = 0;
        bool hasLastComeBack = false;
        IReadOnlyList<string> failures = await BootRestore
            .RunAsync(Enumerable.Range(0, 11).Select(Record), RestoreAsync, TimeSpan.MaxValue, default)
            .WaitAsync(TimeSpan.FromMinutes(1));
        Assert.Equal(["volume pool/0: it is attached elsewhere"], failures);
        Assert.Equal(10, restored);

        Task RestoreAsync(MapRecord record, CancellationToken cancellation)
        {
            int number = (int)record.SnapshotId;
            if (number == 10)
            {
                hasLastComeBack = true;
            }

            return number == 0 ? Task.FromException(new MapException(MapProblem.Refused, "it is attached elsewhere"))
                : !hasLastComeBack ? Task.FromException(obstacles[number % obstacles.Length])
                : Task.FromResult(Interlocked.Increment(ref restored));
        }
    }

    [Fact]
    public async Task AClusterThatStaysAwayFailsEachMapWhenTheTimeIsUp()
    {
        IReadOnlyList<string> failures = await BootRestore.RunAsync(
            Enumerable.Range(0, 6).Select(Record),
            (_, _) => throw new MapException(MapProblem.Unreachable, "no monitor answers"),
            TimeSpan.FromMilliseconds(200),
            default
        );
        Assert.Equal(6, failures.Count(text => text.EndsWith("no monitor answers", StringComparison.Ordinal)));
    }

    private static MapRecord Record(int number) =>
        new()
        {
            ClusterFolder = "/",
            Volume = $"pool/{number}",
            Uuid = Guid.Empty,
            BlockSize = 512,
            NodeNames = [],
            SnapshotId = (ulong)number,
        };
}
