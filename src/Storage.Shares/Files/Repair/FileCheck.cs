using System.Runtime.InteropServices;
using Storage.Coding;

namespace Storage.Files;

/// <summary>Checks files and directories, whose entries it gets in the order of their keys. Its memory grows with the
/// directories, and with the files whose record and names lie far apart.</summary>
internal sealed class FileCheck(ProblemList problems)
{
    // The names that a file's record promises, less those that were seen.
    private readonly Dictionary<ulong, long> _missingNames = [];
    private readonly Dictionary<ulong, (ulong Parent, uint Links)> _directories = [];
    private readonly HashSet<ulong> _orphans = [];
    private readonly Dictionary<ulong, ulong> _namedBeforeRecord = [];
    private Inode _file;
    private Seen _seen;
    private long _unclaimedApart;

    public long Files { get; private set; }

    public long Directories { get; private set; }

    public ShareTotals? Totals { get; private set; }

    /// <summary>The file whose entries it gets at present.</summary>
    public Inode File => _file;

    /// <exception cref="ShareDamagedException">The entry is malformed.</exception>
    public void Add(TreeEntry entry)
    {
        ulong owner = TreeKeys.OwnerOf(entry.Key);
        switch (owner == TreeKeys.Share, TreeKeys.KindOf(entry.Key))
        {
            case (true, KeyKind.Totals):
                Totals = ShareTotals.Decode(entry.Value);
                break;
            case (true, KeyKind.Orphan):
                _orphans.Add((ulong)TreeKeys.NumberOf(entry.Key));
                break;
            case (true, KeyKind.Client) when entry.Value is [not 0, ..]:
            case (true, KeyKind.Receipt) when CallReceipts.IsWellFormed(entry):
                break;
            case (false, KeyKind.Inline) when owner == TreeKeys.Apart:
                _unclaimedApart++;
                break;
            case (false, KeyKind.Inode) when entry.Key.Length == TreeKeys.PrefixBytes:
                Begin(Inode.Decode(owner, entry.Value));
                break;
            case (false, _) when owner != _file.Number:
                problems.Add(owner, $"has an entry of the kind {TreeKeys.KindOf(entry.Key)}, but no record");
                break;
            case (false, KeyKind.Inline) when !entry.Value.IsEmpty && !_file.IsInlineApart:
                _seen.InlineBytes = entry.Value.Length;
                break;
            case (false, KeyKind.Attribute) when !ExtendedAttributes.NameOf(entry.Key).IsEmpty:
                _seen.Attributes += entry.Key[^1] == 0 ? 1 : 0;
                break;
            case (false, KeyKind.Name or KeyKind.Cookie) when _file.IsDirectory:
                Add(EntryTable.Decode(entry), isByName: TreeKeys.KindOf(entry.Key) == KeyKind.Name);
                break;
            default:
                throw TreeKeys.Malformed(entry.Key);
        }
    }

    /// <summary>Takes the length of the present file's inline data, which lies apart; 0 if it is missing.</summary>
    public void AddApart(int bytes) =>
        (_seen.InlineBytes, _unclaimedApart) = (bytes, _unclaimedApart - Math.Sign(bytes));

    public void Add(ulong owner, FileExtent extent)
    {
        if (owner != _file.Number || _file.Type != FileType.Regular)
        {
            problems.Add(owner, "has an extent, but no record of a regular file");
            return;
        }

        Expect(extent.Block >= Math.Max(_seen.EndBlock, Math.Sign(_seen.InlineBytes)), "has extents that overlap");
        Expect(
            _file.IsBeingCut || (extent.EndBlock <= FileExtent.BlocksFor(_file.Size) && extent.ValidEnd <= _file.Size),
            "has data beyond its end"
        );
        (_seen.EndBlock, _seen.Blocks) = (extent.EndBlock, _seen.Blocks + extent.Run.Count);
    }

    public void Finish()
    {
        EndFile();
        problems.Expect(Totals?.Files == Files, () => $"it counts {Totals?.Files ?? 0} files, and has {Files}");
        problems.Expect(_unclaimedApart == 0, () =>
            $"it has the data of {_unclaimedApart} files without their records"
        );
        problems.Expect(_directories.ContainsKey(Inode.RootNumber), () => "it has no root directory");
        foreach ((ulong file, long missing) in _missingNames.OrderBy(pair => pair.Key))
        {
            problems.Add(
                file,
                missing > 0 ? $"lacks {missing} of its names" : $"has {-missing} names too many, or no record"
            );
        }

        foreach (ulong orphan in _orphans.Order())
        {
            problems.Add(orphan, "is on the orphan list, but has nothing to be freed");
        }

        CheckTree();
    }

    private void Begin(Inode file)
    {
        EndFile();
        (_file, _seen) = (file, default);
        Files++;
        Expect(file.Number < (ulong?)Totals?.NextNumber || Totals is null, "has a number that was not given out yet");
        Expect((file.Links > 0 && !file.IsBeingCut) || _orphans.Remove(file.Number), "is missing from the orphan list");
        if (file is { IsDirectory: true, Links: > 0 })
        {
            Directories++;
            _directories.Add(file.Number, (file.Parent, file.Links));
            if (_namedBeforeRecord.Remove(file.Number, out ulong parent))
            {
                Expect(parent == file.Parent, "does not know its parent");
            }
        }

        _namedBeforeRecord.Remove(file.Number);
        CountNames(
            file.Number,
            file.Number == Inode.RootNumber ? 0
                : file.IsDirectory ? Math.Sign(file.Links)
                : file.Links
        );
    }

    private void Add(StoredEntry entry, bool isByName)
    {
        // Both orders of a directory must hold the same entries, so their sums cancel.
        long sum = Crc32C.Compute(MemoryMarshal.AsBytes<ulong>([entry.File, entry.Cookie]), Crc32C.Compute(entry.Name));
        _seen.EntrySum += isByName ? sum : -sum;
        if (isByName)
        {
            _seen.Names++;
            Expect(entry.Cookie >= EntryTable.FirstCookie && entry.Cookie < _file.NextCookie, "has a wrong cookie");
            CountNames(entry.File, -1);
            if (_directories.TryGetValue(entry.File, out (ulong Parent, uint Links) child))
            {
                problems.Expect(child.Parent == _file.Number, () => $"file {entry.File} does not know its parent");
            }
            else if (entry.File > _file.Number)
            {
                _namedBeforeRecord[entry.File] = _file.Number;
            }
        }
    }

    private void CountNames(ulong file, long names)
    {
        if ((CollectionsMarshal.GetValueRefOrAddDefault(_missingNames, file, out _) += names) == 0)
        {
            _missingNames.Remove(file);
        }
    }

    private void EndFile()
    {
        if (_file.Number != 0)
        {
            Expect(_seen.Blocks == _file.Blocks, "has lost extents, or miscounts its blocks");
            Expect(
                _file.HasInlineData == _seen.InlineBytes > 0 && _seen.InlineBytes <= _file.Size,
                "has wrong inline data, or has lost it"
            );
            Expect(_file.Type != FileType.SymbolicLink || _seen.InlineBytes == _file.Size, "has a wrong target");
            Expect(_file.Links == 0 || _seen.Attributes == _file.AttributeCount, "miscounts its extended attributes");
            Expect(!_file.IsDirectory || (_seen.Names == _file.Size && _seen.EntrySum == 0), "has lost entries");
        }
    }

    private void CheckTree()
    {
        ILookup<ulong, ulong> children = _directories
            .Where(pair => pair.Key != Inode.RootNumber)
            .ToLookup(pair => pair.Value.Parent, pair => pair.Key);
        for (var next = new Stack<ulong>([Inode.RootNumber]); next.TryPop(out ulong directory); )
        {
            if (_directories.Remove(directory, out (ulong Parent, uint Links) found))
            {
                problems.Expect(found.Links == 2 + children[directory].Count(), () =>
                    $"directory {directory} miscounts its links"
                );
                children[directory].ToList().ForEach(next.Push);
            }
        }

        foreach (ulong lost in _directories.Keys.Order())
        {
            problems.Add($"directory {lost} cannot be reached from the root");
        }
    }

    private void Expect(bool holds, string problem)
    {
        if (!holds)
        {
            problems.Add(_file.Number, problem);
        }
    }

    // What the entries of the present file have shown.
    private record struct Seen(long Blocks, long EndBlock, int InlineBytes, int Attributes, long Names, long EntrySum);
}
