using System.Net.Sockets;
using System.Text;
using Storage.Coding;
using Storage.Reactor.Files;

namespace Storage.Reactor.Sockets;

/// <summary>The file of a Unix socket that others connect to.</summary>
public static class SocketFile
{
    /// <summary>Bytes of a path that a Unix socket's address can hold.</summary>
    public const int LongestPath = 107;

    /// <summary>Its owner may connect, and its group.</summary>
    public const UnixFileMode Mode =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead | UnixFileMode.GroupWrite;

    /// <summary>Listens at a path, in place of what a killed process has left there.</summary>
    /// <exception cref="OperatorException">The path cannot be had.</exception>
    public static Socket Listen(string path)
    {
        Clear(path);
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            socket.Bind(new UnixDomainSocketEndPoint(path));
            AccessList.Remove(path); // QEMU's user may inherit an entry, which is meant for the sockets of disks
            File.SetUnixFileMode(path, Mode);
            socket.Listen();
            return socket;
        }
        catch (Exception e) when (e is SocketException or IOException or UnauthorizedAccessException)
        {
            socket.Dispose();
            throw new OperatorException($"cannot listen at {path}: {e.Message}", e);
        }
    }

    /// <summary>Makes room for a new one: removes what a process that was killed has left.</summary>
    /// <param name="path">The path.</param>
    /// <exception cref="OperatorException">Somebody listens there, or it is no socket, or the path is too
    /// long.</exception>
    public static void Clear(string path)
    {
        if (Encoding.UTF8.GetByteCount(path) > LongestPath)
        {
            throw new OperatorException($"{path} is longer than the {LongestPath} bytes a socket's path may have.");
        }

        var file = new FileInfo(path);
        if (!file.Exists)
        {
            return;
        }

        if (file.Length > 0)
        {
            throw new OperatorException($"{path} is a file, and no socket.");
        }

        using var probe = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        try
        {
            probe.Connect(new UnixDomainSocketEndPoint(path));
        }
        catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionRefused)
        {
            file.Delete();
            return;
        }
        catch (SocketException e)
        {
            throw new OperatorException($"{path} cannot be used: {e.Message}", e);
        }

        throw new OperatorException($"another process listens at {path}.");
    }
}
