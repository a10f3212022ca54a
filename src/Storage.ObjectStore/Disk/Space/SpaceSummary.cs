using System.Numerics;

namespace Storage.ObjectStore.Disk;

/// <summary>
/// One byte for each page of the space map, always in memory: 128 KiB for a TiB. Its lowest bit says that some unit
/// of the page is shared. The bits above are the page's grade: the lower it is, the better the page is for new data.
/// Grades are coarse, so that most changes of a page leave its byte alone. Loop only.
/// </summary>
internal sealed class SpaceSummary
{
    /// <summary>Pages in a group, which is one record of the database.</summary>
    public const int GroupPages = 1024;

    /// <summary>The byte of a page that is free as a whole.</summary>
    public const byte Empty = 0;

    /// <summary>The worst grade of pages that have a stretch free as a whole.</summary>
    public const int LastWithStretches = 6;

    /// <summary>The grade of pages without a free unit.</summary>
    public const int Full = 15;

    private readonly byte[] _pages;
    private readonly byte[] _bestOfGroup; // no page of the group is better; a search that finds none corrects it
    private readonly int[] _pagesOfGrade = new int[Full + 1];

    /// <summary>All pages are empty.</summary>
    public SpaceSummary(int pages)
    {
        _pages = new byte[pages];
        _bestOfGroup = new byte[(pages + GroupPages - 1) / GroupPages];
        _pagesOfGrade[0] = pages;
    }

    /// <summary>The byte of each page.</summary>
    public ReadOnlySpan<byte> Pages => _pages;

    /// <summary>The best grade that any page has.</summary>
    public int BestGrade => _pagesOfGrade.AsSpan().IndexOfAnyExcept(0);

    /// <summary>The byte that describes a page.</summary>
    public static byte Of(SpacePage page)
    {
        int grade = page.FreeStretches switch
        {
            SpacePage.Stretches => 0,
            >= 24 => 1,
            > 0 => LastWithStretches - BitOperations.Log2((uint)page.FreeStretches),
            _ => page.FreeUnits switch
            {
                >= 1024 => 7,
                >= 768 => 8,
                >= 512 => 9,
                >= 384 => 10,
                >= 256 => 11,
                >= 128 => 12,
                >= 32 => 13,
                > 0 => 14,
                _ => Full,
            },
        };
        return (byte)((grade << 1) | (page.SharedUnits > 0 ? 1 : 0));
    }

    /// <summary>False if a byte says all about its page: that is free, or each unit has one reference.</summary>
    public static bool NeedsRecord(byte summary) => summary is not (Empty or Full << 1);

    /// <summary>False if there is a byte that no page can have.</summary>
    public static bool IsValid(ReadOnlySpan<byte> pages) =>
        !pages.Contains((byte)1) && !pages.ContainsAnyExceptInRange((byte)0, (byte)((Full << 1) | 1));

    /// <summary>True if some unit of a page has more than one reference.</summary>
    public bool HasShared(int page) => (_pages[page] & 1) != 0;

    /// <summary>How many pages have a grade.</summary>
    public int CountOf(int grade) => _pagesOfGrade[grade];

    public void Set(int page, byte summary)
    {
        byte before = _pages[page];
        if (before != summary)
        {
            _pages[page] = summary;
            _pagesOfGrade[before >> 1]--;
            _pagesOfGrade[summary >> 1]++;
            ref byte best = ref _bestOfGroup[page / GroupPages];
            best = Math.Min(best, (byte)(summary >> 1));
        }
    }

    /// <summary>Finds the first page from one on that has a grade; behind the last page comes the first.</summary>
    /// <returns>The page; -1 if none has that grade.</returns>
    public int Find(int grade, int from) =>
        _pagesOfGrade[grade] == 0 ? -1
        : FindFrom(grade, from) is >= 0 and int page ? page
        : FindFrom(grade, 0);

    private int FindFrom(int grade, int from)
    {
        while (from < _pages.Length)
        {
            int skipped = _bestOfGroup.AsSpan(from / GroupPages).IndexOfAnyInRange((byte)0, (byte)grade);
            if (skipped < 0)
            {
                break;
            }

            int group = (from / GroupPages) + skipped;
            int first = group * GroupPages;
            Span<byte> pages = _pages.AsSpan(first, Math.Min(GroupPages, _pages.Length - first));
            int within = Math.Max(0, from - first);
            int found = pages[within..].IndexOfAny((byte)(grade << 1), (byte)((grade << 1) | 1));
            if (found >= 0)
            {
                return first + within + found;
            }

            if (!pages.ContainsAnyInRange((byte)0, (byte)((grade << 1) | 1)))
            {
                _bestOfGroup[group] = (byte)(grade + 1);
            }

            from = first + GroupPages;
        }

        return -1;
    }
}
