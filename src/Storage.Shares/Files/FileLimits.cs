namespace Storage.Files;

/// <summary>The limits of a share's file system.</summary>
public static class FileLimits
{
    /// <summary>The bytes in which space is counted.</summary>
    public const int BlockBytes = 4096;

    /// <summary>The fewest bytes of a share.</summary>
    public const long SmallestShare = 32 << 20;

    /// <summary>The most bytes of a file: 1 PiB.</summary>
    public const long LargestFile = 1L << 50;

    /// <summary>The most bytes of one read or write.</summary>
    public const int LongestTransfer = 1 << 20;

    /// <summary>The most bytes of a file's or an extended attribute's name.</summary>
    public const int LongestName = 255;

    /// <summary>The most bytes of a symbolic link's target.</summary>
    public const int LongestTarget = 4095;

    /// <summary>The most names of one file.</summary>
    public const int MostLinks = 65_000;

    /// <summary>The most bytes of an extended attribute's value.</summary>
    public const int LongestAttribute = 64 << 10;

    /// <summary>The most extended attributes of one file.</summary>
    public const int MostAttributes = 250;

    /// <summary>The most directories above the place to which a directory is renamed.</summary>
    public const int DeepestRename = 4096;
}
