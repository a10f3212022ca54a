namespace Storage.Files;

/// <summary>Why an operation on files was refused. The numbers are those of NFS (RFC 8881, section 15.1).</summary>
public enum FileError
{
    /// <summary>It was carried out.</summary>
    None = 0,

    /// <summary>Only the file's owner, or root, may do this (EPERM).</summary>
    NotOwner = 1,

    /// <summary>The directory has no such name (ENOENT).</summary>
    NoEntry = 2,

    /// <summary>The file's data, or a page that describes it, is damaged (EIO).</summary>
    Io = 5,

    /// <summary>The mode does not allow it (EACCES).</summary>
    Access = 13,

    /// <summary>The name is taken (EEXIST).</summary>
    Exists = 17,

    /// <summary>A directory is needed (ENOTDIR).</summary>
    NotDirectory = 20,

    /// <summary>A directory will not do (EISDIR).</summary>
    IsDirectory = 21,

    /// <summary>An argument makes no sense (EINVAL).</summary>
    Invalid = 22,

    /// <summary>The file would be longer than <see cref="FileLimits.LargestFile"/> (EFBIG).</summary>
    TooLarge = 27,

    /// <summary>The share or its pool is full (ENOSPC).</summary>
    NoSpace = 28,

    /// <summary>A snapshot cannot be changed (EROFS).</summary>
    ReadOnly = 30,

    /// <summary>The file has <see cref="FileLimits.MostLinks"/> names (EMLINK).</summary>
    TooManyLinks = 31,

    /// <summary>A name, or the target of a symbolic link, is too long (ENAMETOOLONG).</summary>
    NameTooLong = 63,

    /// <summary>The directory has entries (ENOTEMPTY).</summary>
    NotEmpty = 66,

    /// <summary>The file no longer exists (ESTALE).</summary>
    Stale = 70,

    /// <summary>The file has no such extended attribute (ENODATA).</summary>
    NoAttribute = 10095,

    /// <summary>An extended attribute is too long, or the file has too many (E2BIG).</summary>
    AttributeTooLarge = 10096,
}

/// <summary>The result of an operation on files, or why it was refused.</summary>
/// <typeparam name="T">The result's type.</typeparam>
/// <param name="Error">Why it was refused.</param>
/// <param name="Value">The result, if it was carried out.</param>
public readonly record struct FileResult<T>(FileError Error, T Value)
{
    /// <summary>Whether the operation was carried out.</summary>
    public bool IsOk => Error == FileError.None;

    /// <summary>A success.</summary>
    public static implicit operator FileResult<T>(T value) => new(FileError.None, value);

    /// <summary>A refusal.</summary>
    public static implicit operator FileResult<T>(FileError error) => new(error, default!);
}
