using Storage.Block;
using Storage.Messaging;
using Storage.Tests.Kit.Block;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Volumes.Tests;

/// <summary>One command is suspended before each of its operations in turn, while another one runs on the same volume.
/// Those that succeed have their effects in one of the two orders, and one that is refused has none.</summary>
public sealed class VolumeCommandPairTests
{
    private static readonly Dictionary<string, Func<VolumeStore, string, Task>> s_commands = new()
    {
        ["snapshot"] = (store, disk) => store.CreateSnapshotAsync(Name(disk + "@new")).AsTask(),
        ["snapshot rm"] = (store, disk) => store.RemoveSnapshotAsync(Name(disk + "@s")).AsTask(),
        ["rollback"] = (store, disk) => store.RollBackAsync(Name(disk + "@s")).AsTask(),
        ["clone"] = (store, disk) => store.Clones.CloneAsync(Name(disk + "@s"), Name(disk + "-new")).AsTask(),
        ["copy"] = (store, disk) => store.CopyAsync(Name(disk), Name(disk + "-new")).AsTask(),
        ["flatten"] = (store, disk) => store.Flattener.FlattenAsync(Name(disk)).AsTask(),
        ["rename"] = (store, disk) => store.RenameAsync(Name(disk), Name(disk + "-new")).AsTask(),
        ["trash"] = (store, disk) => store.Trash.TrashAsync(Name(disk), TimeSpan.FromDays(1), true).AsTask(),
        ["shrink"] = (store, disk) => store.ResizeAsync(Name(disk), ObjectBytes, allowShrink: true).AsTask(),
        ["grow"] = (store, disk) => store.ResizeAsync(Name(disk), 5 * ObjectBytes, allowShrink: true).AsTask(),
    };

    private readonly VolumeWorld _world = new();
    private readonly Dictionary<string, string?> _inOrder = [];
    private int _disks;

    public static TheoryData<string> Commands => [.. s_commands.Keys];

    private VolumeStore Store => _world.Store;

    [Theory]
    [InlineData("snapshot rm", "clone")]
    [InlineData("snapshot", "rename")]
    [InlineData("snapshot", "trash")]
    public void ACommandBesideAnotherIsDoneOrChangesNothing(string first, string second) => Race(first, [second]);

    [Theory]
    [Trait("Length", "long")]
    [MemberData(nameof(Commands))]
    public void ACommandBesideAnyOtherIsDoneOrChangesNothing(string first) => Race(first, s_commands.Keys);

    private void Race(string first, IEnumerable<string> others) =>
        _world.Run(async () =>
        {
            await _world.CreateAsync("golden", 1);
            await WriteAsync("golden", 2, 2);
            await Store.CreateSnapshotAsync(Name("golden@s"));
            var wrong = new List<string>();
            foreach (string second in others)
            {
                for (int step = 0; await RaceAsync(first, second, step, wrong); step++) { }
            }

            Assert.True(wrong.Count == 0, string.Join('\n', wrong));
        });

    // False if the first command has no such step.
    private async Task<bool> RaceAsync(string first, string second, int step, List<string> wrong)
    {
        string disk = await MakeDiskAsync();
        var done = new List<string>();
        bool hasWaited = false;
        (bool wasSuspended, Task command) = await _world.SuspendAsync(
            step,
            store => s_commands[first](store, disk),
            async () =>
            {
                long began = Store.Time.GetTimestamp();
                done.AddRange(await IsRefusedAsync(s_commands[second](Store, disk)) ? [] : [second]);
                hasWaited = Store.Time.GetElapsedTime(began) >= Store.LockTimes.Patience;
            }
        );
        done.AddRange(await IsRefusedAsync(command) ? [] : [first]);

        // A command that was silent for so long is taken for dead. The tests of killed commands cover that.
        if (!hasWaited && await DescribeAsync(disk) is var found)
        {
            string?[] possible =
            [
                await InOrderAsync(done),
                await InOrderAsync([.. done.AsEnumerable().Reverse()]),
                first == second ? await InOrderAsync([.. done.Take(1)]) : null, // one may find its work done
            ];
            if (!possible.Contains(found))
            {
                wrong.Add($"{second} at step {step}, done [{string.Join(", ", done)}]: {found}; not {possible[0]}");
            }
        }

        _world.EndProcesses();
        return wasSuspended;
    }

    // What the commands leave one after the other; null if one of them is refused.
    private async Task<string?> InOrderAsync(List<string> commands)
    {
        string key = string.Join(',', commands);
        if (!_inOrder.TryGetValue(key, out string? outcome))
        {
            string disk = await MakeDiskAsync();
            bool isRefused = false;
            foreach (string command in commands)
            {
                isRefused |= await IsRefusedAsync(s_commands[command](Store, disk));
            }

            _inOrder[key] = outcome = isRefused ? null : await DescribeAsync(disk);
        }

        return outcome;
    }

    // A clone that differs from its snapshot, which differs from its parent.
    private async Task<string> MakeDiskAsync()
    {
        string disk = $"disk{++_disks}";
        await Store.Clones.CloneAsync(Name("golden@s"), Name(disk));
        await WriteAsync(disk, 3, 3);
        await Store.CreateSnapshotAsync(Name(disk + "@s"));
        await WriteAsync(disk, 3, 4);
        return disk;
    }

    private async Task WriteAsync(string name, int index, long number) =>
        Assert.Equal(
            ResultCode.Ok,
            await Numbers.WriteAsync(await Store.OpenAsync(Name(name)), index * ObjectBytes, number)
        );

    private async Task<string> DescribeAsync(string disk)
    {
        var words = new List<string>();
        if ((await Store.Trash.ListTrashAsync("pool")).FirstOrDefault(one => one.Name == Name(disk)) is { } trashed)
        {
            words.Add("trashed");
            await Store.Trash.RestoreAsync(trashed);
        }

        foreach (string suffix in (string[])["", "-new"])
        {
            if (await Store.GetAsync(Name(disk + suffix)).OrNullAsync() is not { } info)
            {
                continue;
            }

            foreach (string at in info.Snapshots.Visible.Select(snapshot => "@" + snapshot.Name).Prepend(""))
            {
                words.Add($"disk{suffix}{at}:");
                Volume? volume = await Store.OpenAsync(Name(disk + suffix + at)).OrNullAsync();
                for (long offset = 0; offset < volume?.Size; offset += ObjectBytes)
                {
                    words.Add($"{await Numbers.ReadAsync(volume, offset)}");
                }
            }
        }

        return string.Join(' ', words);
    }
}
