using Storage.Hosting;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>What a daemon's process learns of how the earlier ones have ended.</summary>
public sealed class CrashNoteTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("storage-crashes-").FullName;
    private readonly List<string> _warnings = [];

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public void AProcessThatWasToldToStopLeavesNothing()
    {
        Start().NotePlannedEnd();

        Assert.Empty(Directory.GetFiles(_folder));
        Assert.Null(Start().MakeReport("osd.1"));
    }

    [Fact]
    public void CrashesWaitWithTheirReasonsUntilTheMonitorsHaveThem()
    {
        Start();
        Start().NoteFailure("the disk has failed");
        Start().NotePlannedEnd();

        CrashNotes notes = Start();
        Assert.Equal(["", "the disk has failed"], notes.MakeReport("osd.1")!.Crashes.Select(crash => crash.Reason));

        notes.NoteReported();
        Assert.Single(Start().MakeReport("osd.1")!.Crashes);
    }

    [Fact]
    public void AKillOnPurposeIsNoCrashAndHidesNoEarlierOne()
    {
        Start().NoteFailure("the disk has failed");
        Start();

        CrashNotes.Excuse(_folder);

        Assert.Equal("the disk has failed", Assert.Single(Start().MakeReport("osd.1")!.Crashes).Reason);
    }

    [Fact]
    public void OnlyAsManyWaitAsOneReportMayHave()
    {
        for (int i = 0; i < 25; i++)
        {
            Start();
        }

        Assert.Equal(20, Start().MakeReport("osd.1")!.Crashes.DistinctBy(crash => crash.Life).Count());
    }

    [Fact]
    public void ADamagedFileIsToldAndReplaced()
    {
        File.WriteAllText(Path.Combine(_folder, "crashes"), "\n\x7f too short");

        Assert.Null(Start().MakeReport("osd.1"));
        Assert.Single(Start().MakeReport("osd.1")!.Crashes);
        Assert.Contains("cannot be read", Assert.Single(_warnings), StringComparison.Ordinal);
    }

    private CrashNotes Start() => new(_folder, "host1", TimeProvider.System, _warnings.Add);
}
