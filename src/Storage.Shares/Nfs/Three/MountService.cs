using System.Text;
using Storage.Files;

namespace Storage.Nfs;

/// <summary>The protocol MOUNT 3 (RFC 1813, appendix I), by which clients of NFS 3 get their first handle.
/// </summary>
internal static class MountService
{
    public const uint Mount = 1;
    public const uint Dump = 2;
    public const uint Unmount = 3;
    public const uint UnmountAll = 4;
    public const uint Export = 5;
    public const uint LastProcedure = Export;
    public const int LongestPath = 1024;

    public static async ValueTask RunAsync(ExportedFiles files, MachineTable machines, RpcCall call)
    {
        byte[] name = Encoding.UTF8.GetBytes(files.Name);
        switch (call.Procedure)
        {
            case Mount when call.LacksGroups:
                call.Reply.Write((int)NfsStatus.Io);
                break;
            case Unmount or UnmountAll:
                machines.HearNfs3(call.Connection, isMounted: false);
                break;
            case Mount:
                FileResult<HandledFile> found = await FindAsync(
                    files,
                    call.Caller,
                    call.Arguments.ReadBytes(LongestPath),
                    name
                );
                call.Reply.Write((int)found.Error);
                if (found.IsOk)
                {
                    machines.HearNfs3(call.Connection, isMounted: true);
                    found.Value.Handle.Write(call.Reply, files.Incarnation, call.Grant);
                    call.Reply.Write(1).Write(1); // one flavor, AUTH_SYS
                }

                break;
            case Dump:
                call.Reply.Write(false);
                break;
            case Export:
                call.Reply.Write(true).WriteOpaque([(byte)'/', .. name]).Write(false).Write(false);
                break;
        }
    }

    // A path may begin with the share's name, which some clients need to have something to mount.
    private static async ValueTask<FileResult<HandledFile>> FindAsync(
        ExportedFiles files,
        FileCaller caller,
        byte[] path,
        byte[] share
    )
    {
        List<byte[]> names =
        [
            .. Encoding
                .Latin1.GetString(path)
                .Split('/', StringSplitOptions.RemoveEmptyEntries)
                .Select(Encoding.Latin1.GetBytes),
        ];
        FileResult<HandledFile> found = new HandledFile(
            FileHandle.Root,
            new Inode(Inode.RootNumber, FileType.Directory)
        );
        for (int i = names is [var first, ..] && first.SequenceEqual(share) ? 1 : 0; i < names.Count && found.IsOk; i++)
        {
            found = await files.LookUpAsync(caller, found.Value.Handle, names[i]);
        }

        return found is { IsOk: true, Value.Inode.IsDirectory: false } ? FileError.NotDirectory : found;
    }
}
