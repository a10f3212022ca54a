using Storage.Coding;

namespace Storage.Services;

/// <summary>
/// A temporary file for a whole image, in <c>$TMPDIR</c> or else <c>/var/tmp</c>. It has no name, so it is gone when
/// the command is killed.
/// </summary>
internal static class ScratchFile
{
    // The disk may be a node's, whose OSDs take no new data once it has less than 512 MiB free. So a conversion leaves
    // this much, or a quarter of a disk that is too small for that.
    private const long MostReserve = 2L << 30;

    private static string Folder =>
        Environment.GetEnvironmentVariable("TMPDIR") is { Length: > 0 } folder ? folder : "/var/tmp";

    public static FileStream Create()
    {
        string path = Path.Combine(Folder, $"storage-import-{Guid.NewGuid():N}");
        var options = new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.ReadWrite,
            Share = FileShare.ReadWrite,
            BufferSize = 0,
        };
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }

        var file = new FileStream(path, options);
        File.Delete(path);
        return file;
    }

    /// <summary>Copies a stream into such a file.</summary>
    /// <exception cref="OperatorException">The disk is nearly full.</exception>
    public static async Task FillAsync(FileStream file, Stream from, CancellationToken cancellation)
    {
        var buffer = new byte[4 << 20];
        int count;
        while ((count = await from.ReadAtLeastAsync(buffer, buffer.Length, false, cancellation)) > 0)
        {
            ExpectRoom();
            await file.WriteAsync(buffer.AsMemory(0, count), cancellation);
        }
    }

    /// <exception cref="OperatorException">The disk is nearly full.</exception>
    public static void ExpectRoom()
    {
        var disk = new DriveInfo(Folder);
        if (disk.AvailableFreeSpace < Math.Min(disk.TotalSize / 4, MostReserve))
        {
            throw new OperatorException(
                $"{Folder} has too little room to convert the image: name another folder in $TMPDIR, "
                    + "or import a raw image."
            );
        }
    }
}
