using Storage.Files;

namespace Storage.Nfs;

/// <summary>What a server of NFS 4 keeps in memory about its clients, and how that ends when they stay away.</summary>
internal sealed class Nfs4State
{
    // A client renews its lease well before the end, but its request may be on its way.
    private static readonly TimeSpan s_slack = TimeSpan.FromSeconds(2);

    private readonly ExportedFiles _files;
    private readonly List<Nfs4Client> _leaving = [];
    private readonly SerialWork _revocations;
    private bool _keepsOrphans = true;

    public Nfs4State(
        ExportedFiles files,
        List<ClientRecord> recorded,
        MountOptions options,
        TimeSpan lease,
        StateAccount account
    )
    {
        (_files, Lease, Account) = (files, lease, account);
        Waits = new StateWaits(options.Time);
        Clients = new ClientTable(options.Random);
        Opens = new OpenFileTable(files, Waits, account, (uint)options.Random.Next(1, int.MaxValue));
        Rights = new ReclaimRights(files.Live.Clients, recorded, lease);
        Grace = new GracePeriod(Rights.Recorded);
        _revocations = new SerialWork(files.Live.Parts.Store.Background, RevokeAsync);
        FollowGrace();
    }

    public TimeSpan Lease { get; }

    public StateAccount Account { get; }

    /// <summary>An estimate of its memory.</summary>
    public long Bytes => Opens.Bytes + Clients.All.Sum(client => client.Bytes);

    public StateWaits Waits { get; }

    public ClientTable Clients { get; }

    public OpenFileTable Opens { get; }

    public ReclaimRights Rights { get; }

    public GracePeriod Grace { get; }

    /// <summary>A client has nothing more to reclaim.</summary>
    public void CompleteReclaim(Nfs4Client client)
    {
        client.HasReclaimed = true;
        Grace.Forget(client.Name);
        FollowGrace();
    }

    /// <summary>Confirms a client. If it has restarted, what its earlier life held is free.</summary>
    public void Confirm(Nfs4Client client)
    {
        EndEarlierLife(client.Name);
        Clients.Confirm(client);
    }

    /// <summary>Ends the confirmed client of a name at once. Its record is left to its successor.</summary>
    public void EndEarlierLife(string name)
    {
        if (Clients.Find(name, isConfirmed: true) is { } earlier)
        {
            Clients.Remove(earlier);
            Opens.CloseAll(earlier);
        }
    }

    /// <summary>Ends a client. Its opens and locks are freed once its record is gone.</summary>
    /// <returns>When that has been tried.</returns>
    public Task ExpelAsync(Nfs4Client client)
    {
        Expel(client);
        return _leaving.Count > 0 ? _revocations.RunAsync() : Task.CompletedTask;
    }

    public void Tick(TimeSpan passed)
    {
        // A client that has come back must not lose its state because its reclaim waits for a page.
        bool holdsUpReclaim =
            Grace.IsActive && Clients.All.Any(one => one.IsHeldUp && Grace.Missing.Contains(one.Name));
        Grace.Tick(holdsUpReclaim ? TimeSpan.Zero : passed);
        foreach (Nfs4Client client in Clients.All.ToList())
        {
            client.WasAnswered = false;

            // One that has reclaimed only a part must lose all, or it could reclaim the rest from the next server.
            client.Silence = client.Requests > 0 ? TimeSpan.Zero : client.Silence + passed;
            if (
                client.Silence > Lease + s_slack
                || (Grace.IsOver && client.IsConfirmed && Grace.Missing.Contains(client.Name))
            )
            {
                Expel(client);
            }
        }

        if (_leaving.Count > 0 || Grace is { IsOver: true, IsActive: true })
        {
            _revocations.Start();
        }

        Waits.Wake();
    }

    private void Expel(Nfs4Client client)
    {
        Clients.Remove(client);
        if (client.IsConfirmed)
        {
            _leaving.Add(client);
        }
    }

    // What cannot be written now, in a full pool, is tried again with the next tick.
    private async Task RevokeAsync()
    {
        foreach (Nfs4Client client in _leaving.ToList())
        {
            // A later life of the client has taken the record over, and knows that it has lost this state.
            if (
                Clients.Find(client.Name, isConfirmed: true) is { HasReclaimed: true }
                || await TryRevokeAsync(client.Name)
            )
            {
                _leaving.Remove(client);
                Opens.CloseAll(client);
            }
        }

        foreach (string name in Grace.IsOver ? Grace.Missing.ToList() : [])
        {
            _ = Grace.Missing.Contains(name) && await TryRevokeAsync(name);
        }
    }

    private async Task<bool> TryRevokeAsync(string name)
    {
        if (await Rights.RevokeAsync(name) != FileError.None)
        {
            return false;
        }

        Grace.Forget(name);
        FollowGrace();
        return true;
    }

    private void FollowGrace()
    {
        Waits.Wake();
        if (_keepsOrphans && !Grace.IsActive)
        {
            _keepsOrphans = false;
            _files.Live.ReleaseUnclaimed();
        }
    }
}
