using System.Security.Cryptography;

namespace Storage.EndToEnd.Tests.Kit;

/// <summary>Test data.</summary>
public static class TestFiles
{
    /// <summary>A file of random bytes.</summary>
    /// <returns>Its SHA-256 in hexadecimal.</returns>
    public static async Task<string> RandomAsync(string path, int bytes, int seed)
    {
        byte[] data = new byte[bytes];
        new Random(seed).NextBytes(data);
        await File.WriteAllBytesAsync(path, data);
        return Convert.ToHexString(SHA256.HashData(data));
    }

    public static async Task<string> HashAsync(string path)
    {
        await using FileStream stream = File.OpenRead(path);
        return Convert.ToHexString(await SHA256.HashDataAsync(stream));
    }

    /// <summary>An ext4 image without files.</summary>
    public static Task EmptyExtImageAsync(string path, int megabytes) => MakeExtAsync(path, megabytes);

    /// <summary>An ext4 image made from a real tree of files: the test's own programs in at most a quarter of it, and
    /// random data in one half.</summary>
    public static async Task ExtImageAsync(string path, int megabytes)
    {
        string tree = path + ".tree";
        Directory.CreateDirectory(tree);
        long room = (long)megabytes / 4 << 20;
        foreach (FileInfo file in new DirectoryInfo(AppContext.BaseDirectory).EnumerateFiles())
        {
            // The length of a symbolic link is not that of its file.
            long length = (file.ResolveLinkTarget(returnFinalTarget: true) as FileInfo ?? file).Length;
            if (length <= room)
            {
                file.CopyTo(Path.Combine(tree, file.Name), overwrite: true);
                room -= length;
            }
        }

        await RandomAsync(Path.Combine(tree, "random"), megabytes / 2 << 20, 1);
        await MakeExtAsync(path, megabytes, "-d", tree);
        Directory.Delete(tree, recursive: true);
    }

    private static async Task MakeExtAsync(string path, int megabytes, params string[] options)
    {
        await using (FileStream image = File.Create(path))
        {
            image.SetLength((long)megabytes << 20);
        }

        (await Tool.RunAsync("/sbin/mke2fs", ["-q", "-F", "-t", "ext4", .. options, path])).Expect();
    }
}
