using Grpc.Core;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Machine.Disks;
using Storage.Reactor.Files;
using Storage.Rpc.Admin;

namespace Storage.Hosting.Folders;

/// <summary>Gets the passphrases of an encrypted OSD from the monitors. They are never written to a disk.</summary>
public static class OsdKeys
{
    // The unit storage-unlock@ runs only for folders that have this file.
    private const string MarkName = "encrypted";

    /// <summary>Whether an OSD's folder says that its disks are encrypted.</summary>
    public static bool IsMarked(string folder) => File.Exists(Path.Combine(folder, MarkName));

    /// <summary>Notes in an OSD's folder that its disks are encrypted, if they are.</summary>
    public static void Mark(string folder, OsdParts parts)
    {
        if (parts.AreEncrypted && !IsMarked(folder))
        {
            WholeFile.Replace(Path.Combine(folder, MarkName), []);
        }
    }

    /// <summary>Gives a function that asks the monitors once, under the identity of the node that has an OSD's folder.
    /// It throws <see cref="OperatorException"/> if they do not answer.</summary>
    public static Func<IReadOnlyList<byte[]>> Of(string folder, Guid store)
    {
        byte[][]? known = null;
        return () => known ??= Ask(folder, store);
    }

    /// <summary>Whether a failure to open a disk will end when the monitors have a quorum.</summary>
    public static bool IsWaitingForMonitors(OperatorException failure) =>
        failure.InnerException is RpcException { StatusCode: StatusCode.Unavailable or StatusCode.DeadlineExceeded };

    private static byte[][] Ask(string folder, Guid store)
    {
        string path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(folder));
        using AdminClient admin = ClusterFile.Find(Path.GetDirectoryName(path)).ConnectAdmin(onlyTls: true);
        try
        {
            DiskKeys reply = admin.DiskKeyGetAsync(new() { Store = $"{store}" }).ResponseAsync.GetAwaiter().GetResult();
            return [.. reply.Keys.Select(key => key.ToByteArray())];
        }
        catch (RpcException e)
        {
            throw new OperatorException(
                $"the disk of {Path.GetFileName(path)} is encrypted, and the monitors do not give its key "
                    + $"({e.Status.Detail}). Run 'storage node start' when they have a quorum; if they are lost, run "
                    + "'storage osd unlock --export FILE'.",
                e
            );
        }
    }
}
