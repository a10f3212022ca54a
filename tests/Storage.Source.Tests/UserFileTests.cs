using System.Text.RegularExpressions;
using Xunit;

namespace Storage.Source.Tests;

/// <summary>Users' files and tokens are read by <c>UserText</c>, which bounds them and knows their encodings, and
/// written by <c>UserOutputStream</c>, which harms no file when a command fails.</summary>
public sealed partial class UserFileTests
{
    // Code whose files are the program's own, or the kernel's. No user names them, and no editor saves them.
    private static readonly string[] s_ownFiles =
    [
        "src/Storage.Base/Coding/",
        "src/Storage.Reactor/",
        "src/Storage.Monitor/Consensus/Storage/",
        "src/Storage.ObjectStore/",
        "src/Storage.Backup/SessionList.cs",
        "src/Storage.BlockProtocols/Vhost/Disk/SightingFile.cs",
        "src/Storage.Services/Backups/Images/ScratchFile.cs",
        "src/Storage.Cli/Commands/ProfileCache.cs",
        "src/Storage.Csi/Node/Host/",
        "src/Storage.Daemons/Monitors/ClusterObserver.cs",
        "src/Storage.Daemons/Monitors/Dismissal.cs",
        "src/Storage.Daemons/Monitors/QuorumCalls.cs",
        "src/Storage.Hosting/Flight/",
        "src/Storage.Hosting/Incidents/LogExcerpt.cs",
        "src/Storage.Hosting/CrashNotes.cs",
        "src/Storage.Hosting/KeptAuditEntry.cs",
        "src/Storage.Hosting/LogTrimmer.cs",
        "src/Storage.Hosting/NextProgram.cs",
        "src/Storage.Hosting/ProgramBuild.cs",
        "src/Storage.Hosting/WebPort.cs",
        "src/Storage.Hosting/Machine/",
        "src/Storage.MappedVolumes/Host/KernelFiles.cs",
        "src/Storage.Nodes/Administration/DashboardAccess.cs",
        "src/Storage.Nodes/Enrolment.cs",
        "src/Storage.Nodes/Libvirt/HoldProgram.cs",
        "src/Storage.Nodes/NodeUpgrade.cs",
        "src/Storage.Nodes/Processes/DaemonAccount.cs",
        "src/Storage.Nodes/Processes/DaemonProcess.cs",
        "src/Storage.Nodes/Processes/LocalLock.cs",
        "src/Storage.Faults/FaultInjector.cs",
        "src/Storage.Faults/Running/FaultRun.cs",
        "src/Storage.Monitor/MonitorStore.cs",
        "src/Storage.Observability/Export/ExportFolder.cs",
        "src/Storage.Simulation/Disks/RealDisk.cs",
    ];

    [Fact]
    public void OnlyOneReaderAndOneWriterOpenUsersFiles() =>
        Repository.ExpectNone(
            from file in Repository.Files(".cs", ".razor")
            where file.StartsWith("src/", StringComparison.Ordinal)
            where !s_ownFiles.Any(own => file.StartsWith(own, StringComparison.Ordinal))
            from Match call in DirectAccess().Matches(Repository.Read(file))
            select $"{file} has {call.Value}: use UserText or UserOutputStream"
        );

    // Bytes are for images, exports and passphrases. A command that decodes them itself forgets blanks or emptiness.
    [Fact]
    public void ACommandReadsTextOnlyAsADocumentOrASecret() =>
        Repository.ExpectNone(
            from file in Repository.Files(".cs")
            where file.StartsWith("src/Storage.Cli/", StringComparison.Ordinal)
            where !file.EndsWith("/LibvirtHookCommand.cs", StringComparison.Ordinal) // libvirt writes its input
            from Match call in OwnDecoding().Matches(Repository.Read(file))
            select $"{file} has {call.Value}: use UserText.ReadDocument or UserText.ReadSecret"
        );

    [GeneratedRegex(@"\bUserText\s*\.(Decode|ToUtf8|ReadText)\b|\bGetString\(\s*UserText\b")]
    private static partial Regex OwnDecoding();

    [GeneratedRegex(
        @"\bFile\.(Read|Write|Append|Open|Create(Text)?\()\w*|\bConsole\.(In\b|ReadLine|OpenStandard\w+)"
            + @"|\bnew FileStream\(|\bnew Stream(Reader|Writer)\((run\.Get|file\b|path\b)|FromPemFile"
    )]
    private static partial Regex DirectAccess();
}
