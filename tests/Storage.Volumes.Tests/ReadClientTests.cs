using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Client;
using Xunit;

namespace Storage.Volumes.Tests;

public sealed class ReadClientTests
{
    private readonly VolumeWorld _world = new();

    [Fact]
    public void ANamedClientGetsTheReadsOfAVolumeAndNoneOfItsWrites() =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("disk", 1);
            Volume volume = await _world.Store.OpenAsync(VolumeWorld.Name("disk"));
            var other = new Counting(_world.NewStore().Client);
            volume.ReadClient = () => other;

            await Numbers.WriteAsync(volume, 0, 2);

            Assert.Equal(0, other.Operations);
            Assert.Equal(2, await Numbers.ReadAsync(volume, 0));
            Assert.Equal(1, other.Operations);
        });

    private sealed class Counting(IObjectClient inner) : PassingClient(inner)
    {
        public int Operations { get; private set; }

        public override ValueTask<OperationResult> ExecuteAsync(
            long pool,
            string objectName,
            ObjectOperation operation,
            OperationContext context,
            CancellationToken cancellation = default
        )
        {
            Operations++;
            return Inner.ExecuteAsync(pool, objectName, operation, context, cancellation);
        }
    }
}
