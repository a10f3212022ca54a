using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>Parts of requests that go on once something was found out about their volume, or end with what went wrong
/// over it.</summary>
/// <param name="volume">The volume.</param>
/// <param name="look">Finds out; given the parts that wait so far.</param>
internal sealed class WaitingParts(Volume volume, Func<List<ObjectPart>, ValueTask> look)
{
    private readonly List<ObjectPart> _parts = [];
    private bool _isLooking;

    public void Add(ObjectPart part)
    {
        _parts.Add(part);
        if (!_isLooking)
        {
            _isLooking = true;
            volume.Failures.Watch(LookAsync()); // whatever becomes of it, the parts are told
        }
    }

    private async Task LookAsync()
    {
        ResultCode result = ResultCode.Ok;
        Exception? failure = null;
        try
        {
            await look(_parts);
        }
        catch (VolumeException)
        {
            result = ResultCode.IoError; // the volume or the snapshot is gone
        }
        catch (ObjectOperationException exception)
        {
            result = exception.Result is ResultCode.NotFound ? ResultCode.IoError : exception.Result;
        }
#pragma warning disable CA1031 // the callers of the requests that wait are the ones to be told
        catch (Exception exception)
        {
            failure = exception;
        }
#pragma warning restore CA1031

        _isLooking = false;
        ObjectPart[] parts = [.. _parts];
        _parts.Clear();
        foreach (ObjectPart part in parts)
        {
            if (result == ResultCode.Ok && failure is null)
            {
                volume.Send(part);
            }
            else
            {
                part.End(result, failure);
            }
        }
    }
}
