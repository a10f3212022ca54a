using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Reactor.Files;
using Storage.Security;

namespace Storage.Hosting.Folders;

/// <summary>Checks the small files that a daemon reads at its start: its configuration and its identity.</summary>
public static class FolderCheck
{
    /// <summary>Reads them from the disk, and as a start would. Blocking.</summary>
    /// <param name="folder">The daemon's own folder.</param>
    /// <param name="home">Has its identity.</param>
    /// <param name="read">Reads its configuration, and tells whether that still names this daemon.</param>
    /// <param name="findings">Gets what is wrong.</param>
    public static void Run(string folder, DaemonHome home, Func<bool> read, FileFindings findings)
    {
        foreach (
            string path in (string[])
                [
                    Path.Combine(folder, DaemonFile.FileName),
                    Path.Combine(folder, "monitor.json"),
                    Path.Combine(folder, "founding"),
                    Path.Combine(home.Identity.Folder, IdentityFolder.TrustName),
                    Path.Combine(home.Identity.Folder, IdentityFolder.IdentityName),
                ]
        )
        {
            if (File.Exists(path))
            {
                findings.CheckAgainstCache(path);
            }
        }

        findings.Check("its configuration", () =>
        {
            try
            {
                return read() ? null : "it names another daemon or cluster";
            }
            catch (OperatorException error)
            {
                return error.Message;
            }
        });
    }
}
