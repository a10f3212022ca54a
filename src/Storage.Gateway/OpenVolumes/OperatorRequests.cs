using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Gateway;

/// <summary>Carries out what commands ask of the gateway about its open volumes (<see cref="GatewayRequest"/>).
/// </summary>
internal sealed class OperatorRequests
{
    // The longest that a command needs to move a volume, once nobody has it open any more.
    private static readonly TimeSpan s_move = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(20);

    private readonly VolumeGateway _registry;
    private readonly OpenVolumeTable _table;
    private readonly Dictionary<string, Task> _moves = []; // by the ids of the volumes

    /// <summary>Begins to listen for requests.</summary>
    public OperatorRequests(VolumeGateway registry, OpenVolumeTable table)
    {
        (_registry, _table) = (registry, table);
        registry.ReconnectAsked += id => Array.ForEach(table.WithId(id), AskToReconnect);
        registry.ForgetAsked += id => Array.ForEach(table.WithId(id), ForgetAbsent);
        registry.LookAsked += id =>
            Array.ForEach(table.WithId(id), open => open.Volume.Failures.Watch(RefreshAsync(open)));
        registry.LeaveAsked += id => Array.ForEach(table.WithId(id), BeginToLeave);
    }

    /// <summary>Holds a new client back while its volume is being moved.</summary>
    /// <returns>True if it has waited: the volume is somewhere else now.</returns>
    public async ValueTask<bool> WaitIfMovingAsync(VolumeInfo volume, CancellationToken cancellation)
    {
        if (!_moves.TryGetValue(volume.Id, out Task? move))
        {
            return false;
        }

        await move.WaitAsync(cancellation);
        return true;
    }

    private void AskToReconnect(OpenVolume open)
    {
        List<VolumeSession> asked = open.Sessions.FindAll(session => open.IsMoving || !session.FollowsResize);
        asked.ForEach(session => session.AskToReconnect());

        // The others stay connected, and a tenant who has resized the volume could not tell the gateway.
        if (!open.IsMoving && open.Sessions.Exists(session => session.FollowsResize))
        {
            open.Volume.Failures.Watch(RefreshAsync(open));
        }
    }

    private void ForgetAbsent(OpenVolume open)
    {
        _table.ForgetAbsent(open, _ => true);
        _table.EndGracePeriod(open);
    }

    private async Task RefreshAsync(OpenVolume open)
    {
        try
        {
            await open.RefreshAsync();
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // Either the volume is lost, which its clients learn from their next request. Or the header cannot be read
            // now, and is read when the next client comes.
        }

        _table.ForgetAbsent(open, client => open.Volume.IsLost || open.AccessOf(client) == Access.None);
    }

    private void BeginToLeave(OpenVolume open)
    {
        if (!_moves.ContainsKey(open.Id.Volume))
        {
            _moves.Add(open.Id.Volume, LeaveAsync(open));
        }
    }

    private async Task LeaveAsync(OpenVolume open)
    {
        using VolumeHome? home = _table.Keep(open.Volume.Info); // new clients have to wait on this loop
        open.IsMoving = true;
        ForgetAbsent(open);
        AskToReconnect(open);
        TimeProvider time = _registry.Time;
        long began = time.GetTimestamp();
        while (_table.Contains(open) && time.GetElapsedTime(began) < _registry.Store.LockTimes.Patience)
        {
            await Task.Delay(s_poll, time);
        }

        await Task.Delay(s_move, time);
        open.IsMoving = false; // a client that has stayed goes on as before
        _moves.Remove(open.Id.Volume);
    }
}
