using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Storage.Gateway;

namespace Storage.Vhost;

/// <summary>What a volume's header said at a moment when a hypervisor held no request yet that it may later offer as a
/// leftover.</summary>
/// <param name="Process">The hypervisor; see <see cref="SightingFile.IdentifyProcess"/>.</param>
/// <param name="Newest">The header's <see cref="Volumes.HypervisorRecord.Newest"/>.</param>
/// <param name="Generation">The header's <see cref="Volumes.GuestMarks.GenerationOf"/>.</param>
/// <param name="Queues">It holds for the queues with lower numbers than this.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct Sighting(ulong Process, ulong Newest, ulong Generation, long Queues);

/// <summary>
/// Keeps the last <see cref="Sighting"/> of each hypervisor of a socket for the gateway's next process. The
/// <see cref="InflightArea"/> cannot do that: a hypervisor has none before its guest runs, and clears it at each reset
/// of the disk. The file need not survive a power cut, because no hypervisor does. Used on the volume's loop.
/// <code>
/// "seen1." and the socket's name, where 1 is the version: up to 16 sightings of 32 bytes, the newest first
/// </code>
/// </summary>
/// <param name="options">The server's.</param>
/// <param name="export">The socket.</param>
/// <param name="process">The hypervisor; 0 if it is not known, and then nothing is kept.</param>
internal sealed class SightingFile(VhostOptions options, VhostExport export, ulong process)
{
    private const int MostSightings = 16;

    private static readonly Lazy<string> s_processSpace = new(() =>
        File.ReadAllText("/proc/sys/kernel/random/boot_id") + new FileInfo("/proc/self/ns/pid").LinkTarget
    );

    private readonly string _path = PathOf(options.Folder, export);
    private bool _hasWarned;

    // The rules that let guests at their sockets cover all names that begin like those.
    public static string PathOf(string folder, VhostExport export) => Path.Combine(folder, "seen1." + export.FileName);

    /// <summary>A number that no other process has while this one lives, also not in another boot or PID namespace.
    /// It is 0 for a process that the gateway cannot see.</summary>
    public static ulong IdentifyProcess(int id)
    {
        try
        {
            string name = $"{s_processSpace.Value} {id}";
            return id == 0 ? 0 : BitConverter.ToUInt64(SHA256.HashData(Encoding.UTF8.GetBytes(name)));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return 0; // Without /proc, the guard has only the in-flight area.
        }
    }

    /// <summary>The hypervisor's last sighting; null if none is known.</summary>
    public Sighting? Find() =>
        process != 0 && Array.Find(ReadAll(), one => one.Process == process) is { Process: not 0 } found ? found : null;

    /// <summary>Replaces the hypervisor's sighting.</summary>
    public void Put(ulong newest, ulong generation, long queues)
    {
        var sighting = new Sighting(process, newest, generation, queues);
        Sighting[] before = process == 0 ? [sighting] : ReadAll();
        if (before.Contains(sighting))
        {
            return;
        }

        Sighting[] after = [sighting, .. before.Where(one => one.Process != process).Take(MostSightings - 1)];
        try
        {
            // One write within a page, so that a kill leaves the old content or the new one.
            using SafeFileHandle file = File.OpenHandle(_path, FileMode.OpenOrCreate, FileAccess.Write);
            RandomAccess.Write(file, MemoryMarshal.AsBytes(after.AsSpan()), 0);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Warn(e);
        }
    }

    private Sighting[] ReadAll()
    {
        try
        {
            if (!File.Exists(_path))
            {
                return [];
            }

            using SafeFileHandle file = File.OpenHandle(_path);
            var all = new Sighting[MostSightings];
            Span<byte> bytes = MemoryMarshal.AsBytes(all.AsSpan());
            return all[..(RandomAccess.Read(file, bytes, 0) / (bytes.Length / MostSightings))];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Warn(e);
            return [];
        }
    }

    private void Warn(Exception failure)
    {
        if (!_hasWarned)
        {
            _hasWarned = true;
            options.Warn($"an idle vhost guest may lose its disk at the gateway's next restart: {failure.Message}");
        }
    }
}
