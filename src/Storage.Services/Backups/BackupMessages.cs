using Google.Protobuf;
using Storage.Backup;
using Storage.Coding;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Translates between what a repository holds and the messages of requests and results.</summary>
internal static class BackupMessages
{
    // A thousand backups have to fit into one answer.
    private const int MostNoteBytes = 2 << 10;

    public static Contracts.Backup Describe(BackupName name, VolumeBackup content)
    {
        var shown = new Contracts.Backup
        {
            Name = name.ToString(),
            Volume = name.Volume,
            Time = Times.Text(name.Time),
            Size = content.Size - content.DataOffset,
            EncryptedVolume = content.DataOffset > 0,
            Snapshot = content.Snapshot,
            ReadBytes = content.ReadBytes,
            AddedBytes = content.AddedBytes,
            ByOperator = BackupAccess.IsOperators(content),
            Frozen = content.Freeze?.State == FreezeResults.Frozen,
            Freeze = content.Freeze is { } freeze ? FreezeResults.Of(freeze.State, freeze.Guest, freeze.Reason) : null,
        };
        int room = MostNoteBytes;
        foreach (
            (string key, string value) in (content.Notes ?? new Dictionary<string, string>()).OrderBy(note =>
                note.Key is not (InheritedNotes.Claim or InheritedNotes.ClaimNamespace or InheritedNotes.FileSystem)
            )
        )
        {
            int bytes = CodedOutputStream.ComputeStringSize(key) + CodedOutputStream.ComputeStringSize(value) + 4;
            if (bytes <= room)
            {
                (shown.Notes[key], room) = (value, room - bytes);
            }
        }

        shown.MoreNotes = shown.Notes.Count < content.Notes?.Count;
        return shown;
    }

    public static BackupCheck Check(BackupName name, string? problem) =>
        new()
        {
            Volume = name.Volume,
            Time = Times.Text(name.Time),
            Whole = problem is null,
            Problem = problem,
        };

    /// <exception cref="ServiceException">A number is negative, or the time zone is not known.</exception>
    public static Retention RulesOf(BackupRetention? keep) =>
        keep is null ? new Retention(0, 0, 0, 0, 0)
        : keep is { Last: >= 0, Hourly: >= 0, Daily: >= 0, Weekly: >= 0, Monthly: >= 0 }
            ? new Retention(keep.Last, keep.Hourly, keep.Daily, keep.Weekly, keep.Monthly)
            {
                Zone = keep.TimeZone.Length > 0 ? TypedFields.Read(keep.TimeZone, TimeZones.Find) : TimeZoneInfo.Utc,
            }
        : throw new ServiceException(ErrorCode.Invalid, "the numbers of backups to keep begin at 0");
}
