using Storage.Block;
using Storage.Files;
using Storage.Gateway;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Shares;

/// <summary>Keeps the <see cref="ShareMark"/> of a share up to date while a gateway owns it. A mark that cannot be
/// written is logged and tried again, and never stops the share. Used on the volume's loop.</summary>
/// <param name="store">The volumes.</param>
/// <param name="volume">The share's volume.</param>
/// <param name="log">Takes a line for the gateway's log.</param>
internal sealed class ShareGauge(VolumeStore store, ShareVolume volume, Action<string> log)
{
    private static readonly TimeSpan s_betweenReadings = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_betweenSmallChanges = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan s_patience = TimeSpan.FromSeconds(1);

    private Task _recording = Task.CompletedTask;
    private ShareMark? _written;
    private long? _readAt;
    private long _writtenAt;
    private bool _hasFailed;

    /// <summary>To be called a few times a second.</summary>
    public void Tick(ShareFileSystem files)
    {
        if (_recording.IsCompleted && (_readAt is not { } at || store.Time.GetElapsedTime(at) >= s_betweenReadings))
        {
            _readAt = store.Time.GetTimestamp();
            _recording = RecordAsync(files, store.Time.GetElapsedTime(_writtenAt) >= s_betweenSmallChanges);
            _recording.Watch();
        }
    }

    /// <summary>Writes the last figures. The share may be unmounted meanwhile.</summary>
    public Task FinishAsync(ShareFileSystem files) => Task.WhenAll(_recording, RecordAsync(files, isExact: true));

    /// <summary>Notes why the share cannot be mounted.</summary>
    public Task NoteDamageAsync(ShareDamagedException damage) => WriteAsync(new(default, damage.Message));

    private async Task RecordAsync(ShareFileSystem files, bool isExact)
    {
        FileResult<ShareUsage> read;
        try
        {
            read = await files.GetUsageAsync();
        }
        catch (ShareStoppedException)
        {
            return; // whoever has mounted it hears why, and the next mount writes the mark
        }

        var mark = new ShareMark(read.Value);
        if (
            read.IsOk
            && mark != _written
            && (
                isExact
                || mark.IsNearlyFull != _written?.IsNearlyFull
                || Math.Abs(mark.Usage.FreeBytes - _written.Usage.FreeBytes) > mark.Usage.TotalBytes / 1000
            )
        )
        {
            await WriteAsync(mark);
        }
    }

    private async Task WriteAsync(ShareMark mark)
    {
        // A fenced gateway's reads fail, which says nothing about the share.
        if (!volume.IsOwned)
        {
            return;
        }

        VolumeInfo share = volume.Session.Info;
        using var patience = new CancellationTokenSource(s_patience, store.Time);
        try
        {
            await mark.WriteAsync(store, share, patience.Token);
            (_written, _writtenAt, _hasFailed) = (mark, store.Time.GetTimestamp(), false);
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            if (!_hasFailed)
            {
                log($"share {share.Name}: its fill was not recorded, so lists may show an older one: {e.Message}");
            }

            (_written, _hasFailed) = (null, true);
        }
    }
}
