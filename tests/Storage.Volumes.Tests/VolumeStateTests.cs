using System.Text;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>The bytes that stand for an operation's state in a header.</summary>
public sealed class VolumeStateTests
{
    private readonly VolumeWorld _world = new();

    [Fact]
    public void EachStateIsStoredAndReadWithTheBytesOfEarlierReleases() =>
        _world.Run(async () =>
        {
            var place = new VolumePlace(12, "00000000000000ab");
            (VolumeState State, string? Rollback, string? MadeBy)[] golden =
            [
                (new VolumeState.Importing(new VolumeMaker(place)), ".import", ".moved/12/00000000000000ab"),
                (new VolumeState.Importing(), ".import", null),
                (new VolumeState.Importing(new VolumeMaker(null)), ".import", "create"),
                (VolumeState.Idle, null, null),
                (new VolumeState.RollingBack("import"), "import", null),
                (new VolumeState.Moved(place), ".moved/12/00000000000000ab", null),
            ];
            VolumeStore store = _world.Store;
            VolumeInfo changed = await store.CreateAsync(Name("changed"), 4096);
            foreach ((int index, (VolumeState state, string? rollback, string? madeBy)) in golden.Index())
            {
                changed = await store.Headers.ReplaceHeaderAsync(
                    changed,
                    changed with
                    {
                        State = state,
                    },
                    null,
                    default
                );
                VolumeInfo made = await store.Creation.CreateAsync(Name($"made{index}"), 4096, 16, 0, state, default);
                foreach (VolumeInfo volume in (VolumeInfo[])[changed, made])
                {
                    using OperationResult header = await store.Client.ExecuteAsync(
                        volume.PoolId,
                        volume.HeaderObject,
                        new ObjectOperation().Add(OperationCode.GetAttributes)
                    );
                    var texts = header.AttributesOf(0).ToDictionary(a => a.Key, a => Encoding.UTF8.GetString(a.Value));
                    Assert.Equal(rollback, texts.GetValueOrDefault("rollback"));
                    Assert.Equal(madeBy, texts.GetValueOrDefault("made_by"));
                    Assert.Equal(state, (await store.GetAsync(volume.Name)).State);
                }
            }
        });

    [Fact]
    public void AMakerThatAnOlderReleaseLeftBesideAFinishedVolumeDoesNotCount() =>
        Assert.Equal(
            VolumeState.Idle,
            VolumeState.Decode(new Dictionary<string, byte[]> { ["made_by"] = "create"u8.ToArray() })
        );
}
