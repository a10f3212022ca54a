using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>
/// Clients of an open volume that were asked to reconnect, or whose gateway has restarted. QEMU connects again only
/// when its guest next uses the disk. Until then the header goes on listing the client, so that nobody removes the
/// volume.
/// </summary>
/// <param name="open">The volume.</param>
internal sealed class AbsentClients(OpenVolume open)
{
    private readonly List<VolumeClient> _clients = [];

    public bool Any => _clients.Count > 0;

    /// <summary>Begins to wait for a client whose session has ended.</summary>
    /// <returns>False if there is no use in waiting, or if another client from its machine is connected.</returns>
    public bool TryAdd(VolumeClient client)
    {
        if (open.IsMoving || open.Volume.IsLost || open.Sessions.Exists(other => other.Client.Host == client.Host))
        {
            return false;
        }

        _clients.Add(client);
        open.Registration.SetAbsent(_clients.Count);
        return true;
    }

    /// <summary>Stops waiting for some clients, and takes them out of the header.</summary>
    public void Forget(Func<VolumeClient, bool> which)
    {
        foreach (VolumeClient client in _clients.Where(which).ToArray())
        {
            _clients.Remove(client);
            open.Registration.RemoveClient(client);
            open.Registration.SetAbsent(_clients.Count);
        }
    }
}
