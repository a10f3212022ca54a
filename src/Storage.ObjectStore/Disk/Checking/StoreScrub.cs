using System.Text;
using Storage.ObjectStore.Metadata;
using Storage.Reactor;
using Storage.Reactor.Files;
using Storage.Wire;

namespace Storage.ObjectStore.Disk;

/// <summary>Checks all that the next mount of an open store needs; see <see cref="IScrubbedStore"/>. The database's
/// files are read on a thread of its own, so that checkpoints do not wait for it. Loop only.</summary>
internal sealed class StoreScrub(
    IEventLoop loop,
    DeviceScrub devices,
    MetadataDatabase database,
    string databasePath,
    DiskStoreOptions options,
    StoreHealth health
)
{
    // It keeps a verdict over a restart, which would else make a damaged store look sound until its next check.
    private const string NoteName = "damage";

    private readonly DatabaseThread _thread = new(options.InlineCheckpoints, "scrub");

    /// <inheritdoc cref="IScrubbedStore.KnownDamage"/>
    public string KnownDamage { get; private set; } =
        File.Exists(Path.Combine(databasePath, NoteName)) ? "damage was found before its last start" : "";

    /// <inheritdoc cref="IScrubbedStore.ScrubAsync"/>
    public async Task<FileFindings?> RunAsync(Func<int, Task> turn)
    {
        var findings = new FileFindings();
        try
        {
            await devices.RunAsync(findings, turn);
            await turn(UncachedFile.WindowBytes);
            List<string> tables = [];
            await RunOffLoopAsync(() =>
            {
                options.CheckOtherFiles?.Invoke(findings);
                CheckLogs(findings);
                tables = database.ListTables();
            });
            foreach (string table in tables)
            {
                await CheckTableAsync(table, findings, turn);
            }

            await RunOffLoopAsync(() => KeepVerdict(findings));
        }
        catch (Exception error) when (!health.IsRunning && error is not Invariants.InvariantException)
        {
            return null; // the store's failure is told elsewhere
        }
        catch (IOException error)
        {
            findings.Damaged.Add($"the database's folder: {error.Message}");
        }

        KnownDamage = findings.Summary;
        return findings;
    }

    /// <summary>The store is closed; blocks until the present step has ended.</summary>
    public void Stop() => _thread.Stop();

    private void CheckLogs(FileFindings findings)
    {
        // A compaction may be appending to the manifest, or replacing it. So only a second look counts.
        findings.Check(
            "the database's manifest",
            () => IsManifestSound() ? null : ManifestCheck.FindDamage(databasePath),
            database.RewriteManifest
        );

        // Nothing is written to RocksDB's own journal, but a mount reads it.
        foreach (string log in Directory.GetFiles(databasePath, "*.log"))
        {
            findings.Check(
                $"the database's file {Path.GetFileName(log)}",
                () =>
                    new FileInfo(log) is { Exists: true, Length: > 0 }
                        ? ManifestCheck.FindDamage(UncachedFile.ReadAll(log))
                        : null,
                () => File.Open(log, FileMode.Truncate, FileAccess.Write, FileShare.ReadWrite).Dispose()
            );
        }

        bool IsManifestSound()
        {
            var first = new FileFindings();
            first.Check("", () => ManifestCheck.FindDamage(databasePath));
            return first.Damaged.Count == 0;
        }
    }

    private async Task CheckTableAsync(string name, FileFindings findings, Func<int, Task> turn)
    {
        string path = Path.Combine(databasePath, name);
        using var check = new TableCheck(path);
        try
        {
            while (!check.IsOver)
            {
                await turn(UncachedFile.WindowBytes);
                await RunOffLoopAsync(check.Continue);
            }
        }
        catch (Exception error) when (error is IOException or MalformedDataException)
        {
            await RunOffLoopAsync(JudgeAndMend);
        }

        // A file that a compaction has replaced meanwhile is of no concern. The page cache may still have what the
        // disk has lost.
        void JudgeAndMend()
        {
            var own = new FileFindings();
            own.Check($"the database's file {name}", FindDamage, () =>
            {
                TableCheck.Run(path, usesCache: true);
                UncachedFile.RewriteFromCache(path);
            });
            if (database.ListTables().Contains(name))
            {
                findings.Mended.AddRange(own.Mended);
                findings.Damaged.AddRange(own.Damaged);
            }
        }

        string? FindDamage()
        {
            TableCheck.Run(path, usesCache: false);
            return null;
        }
    }

    private void KeepVerdict(FileFindings findings)
    {
        string path = Path.Combine(databasePath, NoteName),
            text = string.Concat(findings.Damaged.Select(line => line + "\n"));
        findings.Check("the database's folder", () =>
        {
            if (text.Length > 0)
            {
                WholeFile.Replace(path, Encoding.UTF8.GetBytes(text));
            }
            else if (File.Exists(path))
            {
                File.Delete(path);
            }

            return null;
        });
    }

    private Task RunOffLoopAsync(Action work)
    {
        health.ThrowIfStopped();
        var done = new TaskCompletionSource();
        _thread.Run(() =>
        {
            try
            {
                work();
                loop.Post(_ => done.SetResult(), null);
            }
            catch (Exception error) when (error is IOException or MalformedDataException)
            {
                loop.Post(_ => done.SetException(error), null);
            }
        });
        return done.Task;
    }
}
