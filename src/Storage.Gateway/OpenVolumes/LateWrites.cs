using Storage.Block;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// Ends the connections of an open volume that may hold writes which their clients have repeated at another gateway.
/// A gateway that was frozen or cut off does not see those connections break. A client that is still here connects
/// again, and repeats what it still wants. The gateway learns of the danger from another one, which has passed it over
/// while it was silent, or from its own clock.
/// </summary>
/// <param name="open">The volume.</param>
/// <param name="registry">The gateway.</param>
internal sealed class LateWrites(OpenVolume open, VolumeGateway registry)
{
    private const string Passed = "another gateway has written while this one was silent";

    private VolumeSession[] _doubted = [];
    private long _passedOverAt;

    /// <summary>It has ended the volume's connections.</summary>
    public bool HasDropped { get; private set; }

    /// <summary>Another gateway has written while this one was silent.</summary>
    public void OnPassedOver()
    {
        if (open.Volume.Info.IsShare)
        {
            return; // its owner has ended the connections that this gateway relays
        }

        // A client that has only read is left alone, unless its first write follows.
        (_doubted, _passedOverAt) = ([.. open.Sessions], registry.Time.GetTimestamp());
        if (open.Export is not null || open.Sessions.Exists(session => session.HasWritten))
        {
            Drop(Passed);
        }
    }

    /// <summary>A session is about to write for the first time. The volume is lost afterwards if it must not.</summary>
    public void OnFirstWrite(VolumeSession session)
    {
        if (_doubted.Contains(session) && registry.Time.GetElapsedTime(_passedOverAt) < LockWaiters.LongestDelay)
        {
            Drop(Passed);
        }
    }

    /// <summary>See <see cref="LockWaiters"/>. The hosts of targets and the clients of shares are protected
    /// by their lease.</summary>
    public void OnLockTakenAfterStall(long stallEnded, VolumeOpeners before)
    {
        VolumeOpener? successor = open.Volume.Info.Openers.All.FirstOrDefault(other =>
            other.Gateway != registry.Name
            && other.Writes
            && !before.All.Any(known => known.Session == other.Session)
            && open.Sessions.Exists(own =>
                own.OpenedAt < stallEnded
                && other.Clients.Any(client => own.Client.Host == new VolumeClient(client, []).Host)
            )
        );
        if (successor is not null && open.Export is null && !open.Volume.Info.IsShare)
        {
            Drop($"its guest has moved to {successor.Gateway}");
        }
    }

    private void Drop(string reason)
    {
        if (!open.Volume.IsLost)
        {
            registry.Warn($"the clients of volume {open.Volume.Info.Name} have to connect again: {reason}");
            HasDropped = true;
            open.Fail();
            LockWaiters.Drop(open.Volume.Lock!);
        }
    }
}
