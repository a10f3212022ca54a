using Google.Protobuf;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;

namespace Storage.Hosting;

/// <summary>A command's entry that waits in a node's folder for the monitors, as the file <c>audit-ID.pending</c> with
/// an encoded <see cref="AuditEntry"/>. Its command holds a lock on it while it runs.</summary>
public sealed class KeptAuditEntry : IDisposable
{
    /// <summary>How many entries may wait in a folder. Further commands warn that they have left none.</summary>
    public const int MostKept = 1000;

    private const int MostSent = 100;
    private const int LongestFile = 16 << 10;
    private const string Pattern = "audit-*.pending";

    private readonly FileStream _file;

    private KeptAuditEntry(FileStream file) => _file = file;

    /// <summary>Makes the file of a command.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="id">The entry's id.</param>
    /// <returns>Null if the folder is only a client's, cannot be written, or has too many.</returns>
    public static KeptAuditEntry? TryCreate(ClusterFile cluster, ulong id)
    {
        try
        {
            string path = Path.Combine(cluster.Folder, $"audit-{id:x16}.pending");
            return cluster.Daemons.Count > 0 && Directory.GetFiles(cluster.Folder, Pattern).Length < MostKept
                ? new(new FileStream(path, FileMode.CreateNew, FileAccess.Write, FileShare.None, bufferSize: 0))
                : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Gives the monitors the entries that wait in a folder. What they do not take stays there.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="patience">The time for each hundred entries.</param>
    public static async Task DeliverAllAsync(ClusterFile cluster, TimeSpan patience)
    {
        try
        {
            IEnumerable<(string Path, AuditEntry Entry)> waiting =
                from path in cluster.Daemons.Count > 0 ? Directory.GetFiles(cluster.Folder, Pattern) : []
                let entry = TryRead(path)
                where entry is not null
                orderby entry.TimeUnixMs
                select (path, entry);
            foreach ((string Path, AuditEntry Entry)[] some in waiting.Chunk(MostSent))
            {
                await AuditReports.SendAsync(cluster, [.. some.Select(one => one.Entry)], patience);
                Array.ForEach(some, one => File.Delete(one.Path));
            }
        }
        catch (Exception e) when (AuditReports.IsUndelivered(e))
        {
            // The next command tries again, and the monitors keep an entry once however often it comes.
        }
    }

    /// <summary>Replaces the file's entry, and gives it the present time.</summary>
    /// <returns>False if the disk has not taken it.</returns>
    public bool TryWrite(AuditEntry entry)
    {
        try
        {
            long now = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
            _file.Position = 0;
            _file.Write(new AuditEntry(entry) { TimeUnixMs = now }.ToByteArray());
            _file.SetLength(_file.Position);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Removes the file, once the monitors have the entry.</summary>
    public void Remove() => File.Delete(_file.Name);

    /// <summary>Lets go of the file, which the next command then delivers.</summary>
    public void Dispose() => _file.Dispose();

    // Null while its command runs. A file that a power cut has damaged still tells that there was a command.
    private static AuditEntry? TryRead(string path)
    {
        try
        {
            if (AuditEntry.Parser.ParseFrom(UserText.ReadFile(path, LongestFile)) is var entry && IsWhole(entry))
            {
                return entry;
            }
        }
        catch (InvalidProtocolBufferException)
        {
            // It is reported below.
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }

        return new AuditEntry
        {
            Id = ClientSession.RandomId(),
            Face = AuditText.CommandFace,
            Action = "(unknown)",
            Result = AuditResults.Failed,
            Reason = "its entry was damaged while it waited on the node",
        };

        static bool IsWhole(AuditEntry entry) => entry.Id != 0 && AuditResults.All.Contains(entry.Result);
    }
}
