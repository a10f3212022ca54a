using System.Collections.Immutable;
using Xunit;
using static Storage.Files.Tests.ShareCalls;

namespace Storage.Files.Tests;

/// <summary>Carries out random operations below one directory, and compares each answer with a model.</summary>
internal sealed class RandomUser(ShareBench bench, ShareFileSystem share, ulong top)
{
    private readonly Random _random = bench.Random;
    private readonly List<ulong> _holds = [];
    private ImmutableSortedDictionary<ulong, ModelFile> _files = ImmutableSortedDictionary<ulong, ModelFile>.Empty;
    private ulong _torn;

    /// <summary>The state before the first operation and after each, and the file that this one may have torn.
    /// </summary>
    public List<(ImmutableSortedDictionary<ulong, ModelFile> Files, ulong Torn)> States { get; } = [];

    /// <summary>The file or directory that the present operation changes.</summary>
    public ulong Busy { get; private set; }

    /// <summary>Some steps send several operations on one file at once.</summary>
    public bool SendsBursts { get; init; }

    public async Task RunAsync(int steps)
    {
        _files = _files.AddRange(await ModelFile.LoadTreeAsync(share, top));
        States.Add((_files, 0));
        for (int i = 0; i < steps; i++)
        {
            _torn = 0;
            await StepAsync();
            States.Add((_files, _torn));
        }

        foreach (ulong held in _holds)
        {
            Assert.Null(_files[held].DifferenceTo(await ModelFile.LoadAsync(share, held)));
            share.Release(held);
        }
    }

    /// <summary>Expects that a share is in the state after so many operations, or after the next one.</summary>
    public async Task ExpectAsync(ShareFileSystem mounted, int acknowledged)
    {
        Dictionary<ulong, ModelFile> found = await ModelFile.LoadTreeAsync(mounted, top);
        ImmutableSortedDictionary<ulong, ModelFile> before = States[acknowledged].Files;
        (ImmutableSortedDictionary<ulong, ModelFile> after, ulong torn) = States[
            Math.Min(acknowledged + 1, States.Count - 1)
        ];
        if (DifferenceTo(after, 0) is { } late && DifferenceTo(before, torn) is { } early)
        {
            Assert.Fail($"after {acknowledged} operations: {early}; after one more: {late}");
        }

        string? DifferenceTo(ImmutableSortedDictionary<ulong, ModelFile> state, ulong mayBeTorn) =>
            found
                .Where(pair => pair.Key != mayBeTorn || !pair.Value.LiesBetween(before[torn], after[torn]))
                .Select(pair =>
                    pair.Value.DifferenceTo(state.GetValueOrDefault(pair.Key)) is { } how
                        ? $"file {pair.Key} differs in {how}"
                        : null
                )
                .FirstOrDefault(difference => difference is not null);
    }

    private Task StepAsync()
    {
        ulong file = Pick(one => one.Type == FileType.Regular);
        int kind = _random.Next(file == 0 ? 20 : 100);
        Busy = kind < 43 ? Pick(one => one.IsDirectory) : file;
        return kind switch
        {
            < 20 => CreateAsync(Busy, PickName(Busy, 1)),
            < 23 => LinkAsync(Pick(_ => true), Busy, PickName(Busy, 1)),
            < 33 => RemoveAsync(Busy, PickName(Busy, 9)),
            < 43 => RenameAsync(Busy, PickName(Busy, 9), Pick(one => one.IsDirectory)),
            < 49 => SetExtendedAsync(Pick(one => one.Type is FileType.Regular or FileType.Directory)),
            < 51 => HoldOrReleaseAsync(file),
            < 55 => AllocateAsync(file),
            < 65 when SendsBursts => Task.WhenAll(Enumerable.Range(0, 8).Select(_ => TransferAsync(file, false))),
            _ => TransferAsync(file, isAlone: true),
        };
    }

    // The oldest files are preferred, so that some get a long history.
    private ulong Pick(Func<ModelFile, bool> fits) =>
        _files.Where(pair => fits(pair.Value)).Take(_random.Next(2) == 0 ? 3 : 1000).ToList() is [_, ..] all
            ? all[_random.Next(all.Count)].Key
            : 0;

    private string PickName(ulong directory, int takenInTen) =>
        _files[directory].Entries is { Count: > 0 } entries && _random.Next(10) < takenInTen
            ? entries.Keys.ElementAt(_random.Next(entries.Count))
            : $"{_random.Next(200)}".PadRight(_random.Next(2) * FileLimits.LongestName, 'n');

    private long PickOffset(ulong file) =>
        _random.Next(12) switch
        {
            < 2 => 0,
            < 4 => _random.Next(3000),
            < 6 => _files[file].Size,
            < 8 => _random.Next(40) * FileLimits.BlockBytes,
            8 => (4 << 20) + _random.Next(-30_000, 30_000),
            _ => _random.Next(150_000),
        };

    private int PickLength() =>
        _random.Next(20) switch
        {
            0 => _random.Next(150_000),
            < 8 => _random.Next(1500),
            < 13 => _random.Next(1, 4) * FileLimits.BlockBytes,
            _ => _random.Next(12_000),
        };

    private ulong Named(ulong directory, string name) => _files[directory].Entries.GetValueOrDefault(name);

    private void Change(ulong file, Func<ModelFile, ModelFile> change) =>
        _files = _files.SetItem(file, change(_files[file]));

    private void AddEntry(ulong directory, string name, ulong file) =>
        Change(directory, old => old with { Entries = old.Entries.Add(name, file), Links = old.Links + LinksBy(file) });

    private void RemoveEntry(ulong directory, string name) =>
        Change(directory, old =>
            old with
            {
                Entries = old.Entries.Remove(name),
                Links = old.Links - LinksBy(old.Entries[name]),
            }
        );

    private uint LinksBy(ulong file) => _files[file].IsDirectory ? 1u : 0;

    private void Unlink(ulong directory, string name)
    {
        ulong file = Named(directory, name);
        RemoveEntry(directory, name);
        Change(file, old => old with { Links = old.IsDirectory ? 0 : old.Links - 1 });
        _files = _files[file].Links == 0 && !_holds.Contains(file) ? _files.Remove(file) : _files;
    }

    private async Task CreateAsync(ulong directory, string name)
    {
        FileType type = _random.Next(2) == 0 ? FileType.Regular : (FileType)Math.Max(2, _random.Next(8));
        string target = "target".PadRight(_random.Next(FileLimits.LongestTarget + 1), 't');
        int mode = _random.Next(0x200);

        // Every kind gets all details, of which it must keep only its own.
        var wanted = new NewFile(type, new() { Mode = mode })
        {
            Target = Name(target),
            Device = 0x7_0000_0100,
            Verifier = (ulong)_random.NextInt64(),
        };
        FileResult<FoundFile> result = await share.Names.CreateAsync(Root, directory, Name(name), wanted);
        Assert.Equal(Named(directory, name) == 0 ? FileError.None : FileError.Exists, result.Error);
        if (result.IsOk)
        {
            var file = new ModelFile(type, mode, type == FileType.Directory ? 2u : 1)
            {
                Detail = type switch
                {
                    FileType.SymbolicLink => target,
                    FileType.Directory => $"{directory}",
                    FileType.BlockDevice or FileType.CharacterDevice => $"{wanted.Device}",
                    _ => "0",
                },
            };
            _files = _files.Add(result.Value.File.Number, file);
            AddEntry(directory, name, result.Value.File.Number);
        }
    }

    private async Task LinkAsync(ulong file, ulong directory, string name)
    {
        FileError expected =
            Named(directory, name) != 0 ? FileError.Exists
            : _files[file].IsDirectory ? FileError.IsDirectory
            : _files[file].Links == 0 ? FileError.NoEntry
            : FileError.None;
        Assert.Equal(expected, (await share.Names.LinkAsync(Root, file, directory, Name(name))).Error);
        if (expected == FileError.None)
        {
            Change(file, old => old with { Links = old.Links + 1 });
            AddEntry(directory, name, file);
        }
    }

    private async Task RemoveAsync(ulong directory, string name)
    {
        ulong file = Named(directory, name);
        FileError expected =
            file == 0 ? FileError.NoEntry
            : _files[file].Entries.IsEmpty ? FileError.None
            : FileError.NotEmpty;
        Assert.Equal(expected, await share.RemoveAsync(directory, name));
        if (expected == FileError.None)
        {
            Unlink(directory, name);
            Assert.Equal(_files.ContainsKey(file), (await share.Attributes.GetAsync(file)).IsOk);
        }
    }

    private async Task RenameAsync(ulong from, string name, ulong to)
    {
        string newName = PickName(to, 3);
        (ulong file, ulong old) = (Named(from, name), Named(to, newName));
        FileError expected =
            file == 0 ? FileError.NoEntry
            : file == old ? FileError.None
            : Holds(file) ? FileError.Invalid
            : old == 0 ? FileError.None
            : _files[file].IsDirectory != _files[old].IsDirectory
                ? (_files[old].IsDirectory ? FileError.IsDirectory : FileError.NotDirectory)
            : _files[old].Entries.IsEmpty ? FileError.None
            : FileError.NotEmpty;
        Assert.Equal(expected, (await share.Names.RenameAsync(Root, (from, Name(name)), (to, Name(newName)))).Error);
        if (expected == FileError.None && file != old)
        {
            if (old != 0)
            {
                Unlink(to, newName);
            }

            RemoveEntry(from, name);
            AddEntry(to, newName, file);
            Change(file, moved => moved.IsDirectory ? moved with { Detail = $"{to}" } : moved);
        }

        bool Holds(ulong above) => above == to || _files[above].Entries.Values.Any(Holds);
    }

    private async Task SetExtendedAsync(ulong file)
    {
        string name = new('a', 1 + (127 * _random.Next(3)));
        int length = _random.Next(8) == 0 ? FileLimits.LongestAttribute : _random.Next(3) * PickLength() % 9000;
        byte[]? value = _random.Next(4) == 0 ? null : bench.Bytes(length);
        bool? mustExist = _random.GetItems<bool?>([null, null, true, false], 1)[0];
        bool exists = _files[file].Attributes.ContainsKey(name);
        FileError expected = mustExist == !exists ? (exists ? FileError.Exists : FileError.NoAttribute) : default;
        Assert.Equal(expected, (await share.Extended.SetAsync(Root, file, Name(name), value, mustExist)).Error);
        if (expected == FileError.None)
        {
            ImmutableSortedDictionary<string, byte[]> others = _files[file].Attributes.Remove(name);
            Change(file, old => old with { Attributes = value is null ? others : others.Add(name, value) });
        }
    }

    private async Task HoldOrReleaseAsync(ulong file)
    {
        if (_holds.Remove(file))
        {
            share.Release(file);
            _files = _files[file].Links == 0 ? _files.Remove(file) : _files;
        }
        else
        {
            (await share.Attributes.GetAsync(file, holds: true)).Ok();
            _holds.Add(file);
        }
    }

    private async Task AllocateAsync(ulong file)
    {
        (long offset, int length) = (PickOffset(file), 1 + PickLength());
        _torn = file;
        Assert.Equal(FileError.None, await share.Space.AllocateAsync(Use(file), offset, length));
        Change(file, old => old with { Size = Math.Max(old.Size, offset + length) });
    }

    // Operations on the same blocks take effect in the order in which they were sent, so the model changes at once.
    private async Task TransferAsync(ulong file, bool isAlone)
    {
        (long offset, int length, ModelFile before) = (PickOffset(file), PickLength(), _files[file]);
        switch (_random.Next(10))
        {
            case < 5:
                byte[] data = bench.Bytes(length);
                Change(_torn = file, old => old.Write(offset, data));
                (await share.WriteAsync(file, offset, data)).Ok();
                break;
            case 5:
                Change(file, old => old.Resize(offset));
                Assert.Equal(FileError.None, await share.ResizeAsync(file, offset));
                break;
            case 6:
                Change(_torn = file, old => old.Punch(offset, offset + length));
                Assert.Equal(FileError.None, await share.Space.DeallocateAsync(Use(file), offset, length));
                break;
            default:
                byte[] read = (await share.ReadAsync(file, offset, length)).Ok();
                Assert.True(!isAlone || read.Length == Math.Clamp(before.Size - offset, 0, length));
                Array.Resize(ref read, length);
                Assert.Equal(length, read.AsSpan().CommonPrefixLength(before.Read(offset, length)));
                break;
        }
    }
}
