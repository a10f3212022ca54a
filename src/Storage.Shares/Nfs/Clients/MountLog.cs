namespace Storage.Nfs;

/// <summary>Tells the gateway's log who mounts and unmounts a share. A client can do that as often as it likes, so
/// only some lines a minute are written, and the others are counted.</summary>
internal sealed class MountLog(INfsHost host, TimeProvider time)
{
    private const int MostOfMinute = 30;

    private long _beganAt = time.GetTimestamp();
    private int _lines;

    /// <summary>A client of NFS 4 has come or gone, and has no other life here.</summary>
    public void Follow(Nfs4Client client)
    {
        // A front withdraws a client that is idle and holds nothing, and introduces it again with its next request.
        bool isOfFront = client.Introduction is not null;
        if (!client.IsGone)
        {
            Add($"{client} has mounted it{(isOfFront ? ", or uses it again" : "")}");
        }
        else if (client is { HasExpired: false, IsEvicted: false, States.Count: 0 })
        {
            Add($"{client} has unmounted it{(isOfFront ? ", or leaves it idle" : "")}");
        }
    }

    public void Add(string text)
    {
        if (++_lines <= MostOfMinute)
        {
            host.Log(text);
        }
    }

    public void Tick()
    {
        if (time.GetElapsedTime(_beganAt) >= TimeSpan.FromMinutes(1))
        {
            Flush();
        }
    }

    /// <summary>Tells of the lines that were left out, and begins to count anew.</summary>
    public void Flush()
    {
        if (_lines > MostOfMinute)
        {
            host.Log($"{_lines - MostOfMinute} further mounts and unmounts are not logged");
        }

        (_beganAt, _lines) = (time.GetTimestamp(), 0);
    }
}
