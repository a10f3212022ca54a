using System.Buffers.Binary;
using Storage.Reactor.Files;
using Storage.Reactor.Native;

namespace Storage.Cli.Commands;

/// <summary>Keeps a user's <see cref="StartupProfile"/>s, one file for each command. The runtime believes what a
/// profile says, so the cache uses only folders that nobody else can change, and only files that are whole.</summary>
/// <param name="root">The user's folder for caches, such as <c>~/.cache</c>.</param>
/// <param name="user">The number of the user who has to own it.</param>
internal sealed class ProfileCache(string root, uint user)
{
    private const int MostBytes = 4 << 20;
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute;

    private readonly string _folder = Path.Combine(root, "storage");

    /// <summary>Returns the cache of this process's user; null if the user has no place for one.</summary>
    public static ProfileCache? OfUser()
    {
        if (Environment.GetEnvironmentVariable("XDG_CACHE_HOME") is ['/', ..] caches)
        {
            return new ProfileCache(caches, LocalUsers.Own);
        }

        // The daemons' account is at home in the node's folder, which is no place for a cache.
        return Environment.GetEnvironmentVariable("HOME") is ['/', ..] home and not NodeFile.DefaultFolder
            ? new ProfileCache(Path.Combine(home, ".cache"), LocalUsers.Own)
            : null;
    }

    /// <summary>Reads a profile; it is empty if there is none that can be used.</summary>
    public ReadOnlySpan<byte> Read(string name)
    {
        var file = new FileInfo(Path.Combine(_folder, name));
        if (file is not { Exists: true, Length: <= MostBytes } || !IsPrivate(root) || !IsPrivate(_folder))
        {
            return [];
        }

        try
        {
            ReadOnlySpan<byte> bytes = File.ReadAllBytes(file.FullName);
            return
                bytes.Length > sizeof(ulong)
                && BinaryPrimitives.ReadUInt64LittleEndian(bytes) == Checksum(bytes[sizeof(ulong)..])
                ? bytes[sizeof(ulong)..]
                : [];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return []; // The command does the same without a profile, only more slowly.
        }
    }

    /// <summary>Replaces a profile. A command that reads it meanwhile sees a wrong checksum, and does without it.
    /// </summary>
    /// <returns>False if the cache cannot be written, or is not the user's alone.</returns>
    public bool TryWrite(string name, ReadOnlySpan<byte> profile)
    {
        try
        {
            if (!TryMakePrivate(root) || !TryMakePrivate(_folder))
            {
                return false;
            }

            byte[] bytes = new byte[sizeof(ulong) + profile.Length];
            BinaryPrimitives.WriteUInt64LittleEndian(bytes, Checksum(profile));
            profile.CopyTo(bytes.AsSpan(sizeof(ulong)));

            // Some file systems write a file out at once when it is truncated or renamed over, but not a new one.
            string path = Path.Combine(_folder, name);
            File.Delete(path);
            File.WriteAllBytes(path, bytes);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    // FNV-1a. The tables of Crc32C take milliseconds to make, and the profile is needed before anything else.
    private static ulong Checksum(ReadOnlySpan<byte> bytes)
    {
        ulong sum = 0xCBF29CE484222325;
        foreach (byte one in bytes)
        {
            sum = (sum ^ one) * 0x100000001B3;
        }

        return sum;
    }

    private bool TryMakePrivate(string folder)
    {
        if (!Directory.Exists(folder) && Path.GetDirectoryName(folder) is { } parent && IsPrivate(parent))
        {
            Directory.CreateDirectory(folder, OwnerOnly);
        }

        return IsPrivate(folder);
    }

    private bool IsPrivate(string folder) =>
        new DirectoryInfo(folder) is { Exists: true } found
        && (found.UnixFileMode & (UnixFileMode.GroupWrite | UnixFileMode.OtherWrite)) == 0
        && FileStatus.Of(folder)?.User == user;
}
