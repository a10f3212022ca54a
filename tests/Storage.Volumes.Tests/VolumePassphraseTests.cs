using System.Text;
using System.Text.Json.Nodes;
using Storage.Block;
using Storage.Luks;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>Key commands that are killed, suspended, or run at the same time.</summary>
public sealed class VolumePassphraseTests
{
    private static readonly VolumeName s_disk = Name("disk");
    private static readonly LuksKeyCost s_cheap = LuksKeyCost.Read(
        JsonNode.Parse("""{"type":"pbkdf2","hash":"sha256","iterations":1,"salt":"c2FsdA=="}""")!
    );
    private static readonly byte[] s_key = [.. Enumerable.Range(1, LuksHeader.KeyLength).Select(i => (byte)i)];
    private static readonly LuksChange s_container = LuksHeader.Create(s_key, "a"u8, s_cheap);

    private readonly VolumeWorld _world = new();

    private VolumeStore Store => _world.Store;

    [Fact]
    public void OfTwoRemovalsAtOnceTheOneForTheLastPassphraseIsRefused() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await Store.Passphrases.ApplyAsync(Addition(await ReadAsync(), "a", "b"));
            KeySlots slots = await ReadAsync();
            Task[] removals =
            [
                _world.NewStore().Passphrases.ApplyAsync(slots.PrepareRemoval(Bytes("a"))).AsTask(),
                _world.NewStore().Passphrases.ApplyAsync(slots.PrepareRemoval(Bytes("b"))).AsTask(),
            ];
            await Assert.ThrowsAsync<LuksException>(() => Task.WhenAll(removals));
            Assert.NotEqual(removals[0].IsCompletedSuccessfully, removals[1].IsCompletedSuccessfully);
            Assert.Equal(removals[0].IsCompletedSuccessfully ? "b" : "a", await OpeningAsync("a", "b"));
        });

    [Fact]
    public void APassphraseThatWasReplacedMeanwhileAddsNoOtherAndRemovesNoSlotOfTheSameNumber() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            KeySlots early = await ReadAsync();
            await Store.Passphrases.ApplyAsync(Addition(early, "a", "b", replaces: true));
            Assert.Equal(0, (await Store.Passphrases.ApplyAsync(Addition(await ReadAsync(), "b", "c"))).Added);
            foreach (KeySlotChange late in (KeySlotChange[])[Addition(early, "a", "d"), early.PrepareRemoval(0)])
            {
                Assert.Equal(
                    VolumeProblem.Conflict,
                    (await RefusalAsync(() => Store.Passphrases.ApplyAsync(late).AsTask())).Problem
                );
            }

            Assert.Equal("bc", await OpeningAsync("a", "b", "c", "d"));
        });

    [Fact]
    public void ALineEndDoesNotKeepAPassphraseFromOpeningButFromRemovingASlot() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await Store.Passphrases.ApplyAsync(Addition(await ReadAsync(), "a\r\n", "b\n"));
            KeySlots slots = await ReadAsync();

            Assert.Equal(s_key, slots.Unlock(Bytes("b")));
            Assert.Equal("b\n", await OpeningAsync("b", "b\n")); // as cryptsetup tries them
            Assert.Matches("line end", Assert.Throws<VolumeException>(() => slots.PrepareRemoval(Bytes("b"))).Message);
        });

    [Fact]
    public void ARemovedPassphraseOpensNoSlotAlsoIfItHadTwo() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await Store.Passphrases.ApplyAsync(Addition(await ReadAsync(), "a", "b"));
            await Store.Passphrases.ApplyAsync(Addition(await ReadAsync(), "a", "b"));
            Assert.Equal(
                [1, 2],
                (await Store.Passphrases.ApplyAsync((await ReadAsync()).PrepareRemoval(Bytes("b")))).Removed
            );
            Assert.Equal("a", await OpeningAsync("a", "b"));
        });

    [Fact]
    [Trait("Length", "long")]
    public void ARotationThatIsKilledAnywhereLeavesTheOldPassphraseOrTheNewOne() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            (string now, string next) = ("a", "b");
            KeySlotChange change = Addition(await ReadAsync(), now, next, replaces: true);
            for (
                int steps = 0;
                !await _world.EndsWithinAsync(steps, store => store.Passphrases.ApplyAsync(change).AsTask());
                steps++
            )
            {
                // The next command takes the lock from the dead one, whatever it then does.
                await RefusalAsync(() =>
                    Store.Passphrases.ApplyAsync(change with { Known = [new LuksSlot(9, "")] }).AsTask()
                );
                string opening = await OpeningAsync("a", "b");
                Assert.True(opening is "a" or "b", $"after {steps} steps '{opening}' open it");
                if (opening == next)
                {
                    (now, next) = (next, now);
                    change = Addition(await ReadAsync(), now, next, replaces: true);
                }
            }

            Assert.Equal(next, await OpeningAsync("a", "b"));
        });

    [Trait("Length", "long")]
    [Fact]
    public void ACommandThatIsSuspendedAnywhereHarmsNoPassphraseThatAnotherOneAdds() =>
        _world.Run(async () =>
        {
            int refused = 0;
            await CreateAsync();
            KeySlots slots = await ReadAsync();
            (KeySlotChange b, KeySlotChange c) = (Addition(slots, "a", "b"), Addition(slots, "a", "c"));
            for (int step = 0; ; step++)
            {
                (bool wasSuspended, Task first) = await _world.SuspendAsync(
                    step,
                    store => store.Passphrases.ApplyAsync(b).AsTask(),
                    () => Store.Passphrases.ApplyAsync(c).AsTask()
                );
                if (!wasSuspended)
                {
                    break;
                }

                bool isRefused = await IsRefusedAsync(first);
                refused += isRefused ? 1 : 0;
                Assert.Equal(isRefused ? "c" : "bc", await OpeningAsync("b", "c"));
                slots = await ReadAsync();
                await Store.Passphrases.ApplyAsync(
                    b with
                    {
                        Known = [.. slots.Header.Slots.Skip(1).Select(slots.Header.GetSlot)],
                        Added = null,
                        RemovesKnown = true,
                    }
                );
            }

            Assert.True(refused >= 4, $"only {refused} times the lock was taken away");
        });

    [Fact]
    [Trait("Length", "long")]
    public void ARollbackBesideAKeyCommandLeavesAHeaderThatOpens() =>
        _world.Run(async () =>
        {
            await CreateAsync();
            await Store.CreateSnapshotAsync(Name("disk@old"));
            KeySlots past = await Store.Passphrases.ReadAsync(Name("disk@old"));
            Assert.Throws<VolumeException>(() => past.PrepareRemoval(0));
            KeySlotChange toB = Addition(await ReadAsync(), "a", "b", replaces: true);
            await Store.Passphrases.ApplyAsync(toB);
            await Store.CreateSnapshotAsync(Name("disk@new"));
            KeySlotChange toC = Addition(await ReadAsync(), "b", "c", replaces: true);
            for (int step = 0; ; step++)
            {
                (bool wasSuspended, Task rotation) = await _world.SuspendAsync(
                    step,
                    store => store.Passphrases.ApplyAsync(toC).AsTask(),
                    () => Store.RollBackAsync(Name("disk@old")).AsTask()
                );
                if (!wasSuspended)
                {
                    break;
                }

                await IsRefusedAsync(rotation);
                Assert.Equal("a", await OpeningAsync("a"));
                await Store.RollBackAsync(Name("disk@new"));
            }
        });

    [Fact]
    [Trait("Length", "long")]
    public void AnEncryptedVolumeWhoseCreationWasKilledIsMadeByTheSameCommandAgain() =>
        _world.Run(async () =>
        {
            for (int steps = 0; !await _world.EndsWithinAsync(steps, CreateAsync); steps++)
            {
                await IsRefusedAsync(CreateAsync()); // it may have been finished
                Assert.Equal([0], (await ReadAsync()).Header.Slots);
                await _world.RemoveAsync("disk");
            }
        });

    private static byte[] Bytes(string passphrase) => Encoding.UTF8.GetBytes(passphrase);

    private static KeySlotChange Addition(KeySlots slots, string known, string added, bool replaces = false) =>
        slots.PrepareAddition(Bytes(known), () => Bytes(added), replaces);

    private static Task CreateAsync(VolumeStore store) =>
        store.Containers.CreateEncryptedAsync(s_disk, 1 << 20, VolumeInfo.DefaultObjectOrder, s_container).AsTask();

    private Task CreateAsync() => CreateAsync(Store);

    private async Task<KeySlots> ReadAsync() => await Store.Passphrases.ReadAsync(s_disk, s_cheap);

    // Those of some passphrases that give the data's key, joined.
    private async Task<string> OpeningAsync(params string[] passphrases)
    {
        byte[] area = await LuksContainers.ReadContainerAsync(await Store.OpenAsync(s_disk));
        LuksHeader header = LuksHeader.Read(area);
        return string.Concat(
            passphrases.Where(one => header.TryUnlock(Bytes(one), area)?.SequenceEqual(s_key) == true)
        );
    }
}
